//! The leader port, with real sidecars.

mod cuts;
mod endings;
mod faults;
mod fixture;
mod handovers;
mod http_1;
mod http_2;
mod limits;
mod script;
mod web;

mod slow {
    mod clients;
    mod released;
}
