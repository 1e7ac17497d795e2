//! The leader port, with real sidecars.

mod clients;
mod cuts;
mod endings;
mod faults;
mod fixture;
mod handovers;
mod http_1;
mod http_2;
mod limits;
mod released;
mod script;
mod web;
