//! What operators see: the log and the metrics.

pub mod logs;
pub mod metrics;
pub mod outlet;
pub mod report;
