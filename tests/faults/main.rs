//! Tests of the real binary with a real etcd, with faults that are caused on purpose.
//!
//! Each test polls every sidecar from its start, usually every 4 ms or faster. At the end it judges all answers: there
//! are never two leaders at one instant, every answer stays true for its validity, and terms only grow. The measured
//! figures go to stderr, past the capture of the test harness.

mod bounds;
mod circumstances;
mod etcd_gone;
mod fixture;
mod handover;
mod members;
mod mixed;
mod moves;
mod network;
mod not_etcd;
mod operator;
mod resignation;
mod resume;
mod rollout;
mod secured;
mod stale_reads;
mod store;
mod thaw;
mod two_stores;
mod wall_clock;

mod slow {
    mod stalled_disk;
    mod succession;
}
