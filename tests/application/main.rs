//! The health of the application decides whether a candidate may lead. The tests use the real binary, a file as the lock, and
//! applications that become unhealthy.

mod exec;
mod fixture;
mod gate;
mod languages;
mod never_lead;
mod stop;
