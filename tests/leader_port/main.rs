//! The leader port, with real sidecars and an application that echoes lines.

mod faults;
mod fixture;
mod handovers;
mod limits;
mod released;
