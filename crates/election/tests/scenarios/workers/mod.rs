//! A leader without a worker: what counts as one, and when the lock moves.

mod command;
mod handover;
mod requests;
