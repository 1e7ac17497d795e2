//! The steps that lead from one state to the next.

/// One step. The first number is the process, and the second one of its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A second passes. That disturbs the open calls of processes that run.
    Tick,
    /// The store carries out a call, and the process gets the answer.
    Serve(usize, usize),
    /// A fault. From now on the call can take any time, and can fail.
    Disturb(usize, usize),
    /// The store carries out the call, but its answer does not arrive yet.
    Land(usize, usize),
    /// That answer arrives.
    Answer(usize, usize),
    /// The call is disturbed, and fails for its process. If it has not landed, it still can.
    Fail(usize, usize),
    /// The process does nothing until it thaws, which may be never. Its open calls can still land.
    Freeze(usize),
    /// The search tries only this, because a freeze between two ticks is just another order of the steps.
    FreezeAndTick(usize),
    Thaw(usize),
    /// A new owner asks for the lock and waits. When it has the lock, it asks to keep it after each step of its process.
    Take(usize),
    /// The owner releases the lock, or stops waiting.
    Release(usize),
    /// A fault. The owner asks for the shortest answer, and then nothing more.
    FallSilent(usize),
    /// PostgreSQL's replica server gets no more writes.
    Lag,
    /// PostgreSQL fails over, or etcd elects a new leader.
    ChangeServer,
    /// A fault. etcd's previous leader answers a keep-alive.
    Mislead(usize, usize),
    /// A former leader of etcd revokes the leases that have ended by its own clock.
    Revoke,
    /// An operator deletes the claim.
    DeleteClaim,
}
