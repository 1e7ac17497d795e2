//! What most of these tests start with.

use anyhow::Result;
use support::etcd::{EtcdOptions, EtcdServer};

/// With these flags every 200 is valid up to `until` itself. So a poller sees how far away `until` is, and the final
/// judgement requires that the next leader does not answer 200 before it.
pub const VALID_UNTIL_LEASE_END: [&str; 4] = ["--answer-validity", "60s", "--drain-timeout", "60s"];

/// One etcd member, as most of these tests have it.
pub async fn one_member() -> Result<EtcdServer> {
    EtcdServer::start_with(EtcdOptions::fast()).await
}
