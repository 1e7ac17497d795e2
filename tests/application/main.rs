//! The health of the application decides whether a candidate may lead. The tests use the real binary, a file as the lock, and
//! applications that become unhealthy.

mod exec;
mod fixture;
mod gate;
#[path = "../faults/group.rs"]
#[expect(dead_code, reason = "the faults need more of it than the applications")]
mod group;
mod languages;
mod never_lead;
mod stop;
