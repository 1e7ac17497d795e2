//! What a run puts on its agenda.

use bellwether_locks::WatchReport;

use super::Outcome;
use super::call::Sent;
use super::fault_kinds::PlannedLockFault;

pub(super) enum Event {
    /// A call reaches the store.
    Arrives(Sent),
    /// A call ends for its process, unless it has ended before.
    Ends(Sent, Outcome),
    /// The watch with this number reports to this machine.
    Reports(usize, u64, WatchReport),
    Thaws(usize),
    Starts(usize),
    /// The client acts, unless it has made another plan since the one with this number.
    Acts(usize, u64),
    /// The same for a worker.
    Works(usize, u64),
    /// The fault with this number happens.
    Fault(usize, PlannedLockFault),
    /// All faults of this member of etcd end.
    Repairs(usize),
    /// etcd gets another leader while claims move.
    Elects,
    /// The run looks whether its phase is over.
    Review,
}
