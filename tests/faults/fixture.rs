//! What most of these tests start with.

use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use support::etcd::{EtcdOptions, EtcdServer};

pub const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");

/// With these flags every 200 is valid up to `until` itself. So a poller sees how far away `until` is, and the final
/// judgement requires that the next leader does not answer 200 before it.
pub const VALID_UNTIL_LEASE_END: [&str; 4] = ["--answer-validity", "60s", "--drain-timeout", "60s"];

/// For tests in which a term must go on. The lease and the reconnect window are longer than any pause of a busy machine.
/// Renewals are frequent, because these tests wait for them.
pub const STEADY: [&str; 6] = ["--lease-ttl", "10m", "--reconnect-window", "5m", "--keepalive-interval", "300ms"];

/// One etcd member, as most of these tests have it.
pub async fn one_member() -> Result<EtcdServer> {
    EtcdServer::start_with(EtcdOptions::fast()).await
}

/// Three members. On a busy machine they would lose their leader again and again with the times of [`EtcdOptions::fast`].
pub fn three_members() -> EtcdOptions {
    EtcdOptions {
        members: 3,
        heartbeat_interval: Duration::from_millis(50),
        election_timeout: Duration::from_millis(500),
        ..EtcdOptions::fast()
    }
}

/// Runs this many elections at once, each on its own thread. `election` gets the number of one.
pub fn in_parallel<T: Send>(count: usize, election: impl Fn(usize) -> Result<T> + Sync) -> Result<Vec<T>> {
    let election = &election;
    thread::scope(|scope| {
        let running: Vec<_> = (0..count).map(|number| scope.spawn(move || election(number))).collect();
        let ended = running.into_iter().map(thread::ScopedJoinHandle::join);
        ended.map(|ended| ended.map_err(|_panic| anyhow!("an election's thread panicked"))?).collect()
    })
}
