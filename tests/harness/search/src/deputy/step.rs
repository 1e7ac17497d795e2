//! What leads from one state to the next.

/// A number stands for a replica, or for a place among the messages or the connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Tick,
    /// The replica's timer fires.
    Wake(u8),
    /// The message arrives. A call is carried out.
    Deliver(u8),
    /// Only before a search: one more replica starts.
    Join,
    /// A candidate of any version claims, because the lock allows it.
    StrangerClaims,

    Hold(u8),
    /// The call fails for its sender, and is held up.
    Fail(u8),
    Cut(u8),
    Freeze(u8),
    Isolate(u8),
    Deafen(u8),
    Restart(u8),
    Resign(u8),
    /// With this many lost writes.
    FailOver(u8),

    // The end of a fault does not count as another one.
    LetGo(u8),
    Thaw(u8),
    Reconnect(u8),
}
