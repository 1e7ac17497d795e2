//! The core through its public API: tests for every rule of the protocol.
#![expect(clippy::unchecked_time_subtraction, reason = "a test that subtracts too much should panic")]

mod adversity;
mod announcement;
mod application;
mod balance;
mod campaign;
mod deleted_lock;
mod endpoints;
mod etcd;
mod handover;
mod invitation;
mod jeopardy;
mod late;
mod late_answers;
mod lease;
mod lease_move;
mod line;
mod line_check;
mod lost_answers;
mod observation;
mod once;
mod pods;
mod priorities;
mod publication;
mod queue;
mod random_walks;
mod recovery;
mod renewal;
mod reporting;
mod resets;
mod row;
mod scene;
mod standing_down;
mod turn;
mod vetoes;
mod work;
