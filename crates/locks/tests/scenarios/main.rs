//! Named locks and shards. All scenarios run on one [`stage`], against the model of each store.

mod balance;
mod commands;
mod dead_members;
mod deletions;
mod failovers;
mod few_reads;
mod leftovers;
mod line;
mod members;
mod new_raft_term;
mod raised_lease;
mod requests;
mod sessions;
mod slow_store;
mod slow_work;
mod spread;
mod stage;
mod stops;
mod takeovers;
mod unhealthy;
mod waiters;
