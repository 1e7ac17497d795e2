//! Rolling updates, during which no process crashes.

use super::{InvariantResult, broken};

/// The leader's pod is replaced at some time, which is one handover. If it is the first pod to be replaced, an old pod
/// must take over, and that one is replaced as well. By then there is a new pod, which keeps the lock.
pub(crate) fn an_update_hands_over_twice_at_most(handovers: u64) -> InvariantResult {
    if handovers <= 2 {
        return Ok(());
    }
    broken("an_update_hands_over_twice_at_most", format!("the lock has changed hands {handovers} times"))
}
