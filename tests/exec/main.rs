//! What runs only while a candidate leads: `bellwether exec` and the hooks, with the real
//! binary. The lock is a file, or a real etcd where a test needs it.
//!
//! The command is a witness: this test program itself, which writes every few milliseconds that it is alive, and in
//! which term. Whatever happens to bellwether or to its guardian, no witness may be alive outside
//! its term.

mod command_health;
mod commands;
mod failing_command;
mod fixture;
mod hooks;
mod kills_and_freezes;
mod planned_stops;
mod scene;
mod stops;
mod terminal;
mod trials;
mod unusual_processes;
mod witness;
