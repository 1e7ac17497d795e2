//! Scheduled jobs: at each scheduled time one replica runs the job. It need not be the leader.
//!
//! The scheduler of every replica fires, and each replica asks whether to start. The state of a job is one [`JobRecord`]
//! in the lock's store. A record is replaced only if its version has not changed, so only one of two requests at the
//! same time gets the run. This crate decides, and does no IO: [`rules`] decides which replica may start, [`JobRequest`]
//! which calls the store gets, and [`Runner`] what the replica must do. The program's `src/jobs/` carries this out.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod failovers;
mod history;
mod job;
mod record;
mod request;
pub mod rules;
mod runner;
mod trouble;
mod ungranted;

pub use history::{History, JOBS_MAX};
pub use job::{CommandHash, JobInterval, JobName, KeepAlive, Neighbours, RunId, SAME_TIME_WITHIN, StartRequest};
pub use record::{JobRecord, RunState, STARTS_MAX};
pub use request::{
    JobAnswer, JobMemory, JobObstacle, JobRequest, JobStep, JobTask, JobWrite, StartDecision, TRIES_MAX,
};
pub use rules::{Ending, ObservedJob, RefusalReason, StartVerdict, UnknownStartReason};
pub use runner::{
    CommandOutcome, OnceResult, RunGrant, RunLimits, Runner, RunnerAction, RunnerReply, RunnerRequest, RunnerWarning,
    StartReply,
};
pub use trouble::{Report, Trouble};
