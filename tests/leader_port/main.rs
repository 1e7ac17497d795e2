//! The leader port, with real sidecars.

mod changes;
mod cuts;
mod empty_frames;
mod endings;
mod faults;
mod fixture;
mod handovers;
mod http_1;
mod http_2;
mod kept;
mod limits;
mod memory;
mod party;
mod repeats;
mod requests;
mod script;
mod table;
mod web;

mod slow {
    mod applications;
    mod clients;
    mod released;
}
