//! An election with a deputy. Unless a test sets a lease, none ends during it, so each failover is the deputy's.

mod bad_days;
mod events;
mod names;
mod port;
mod postgres;
mod random;
mod soak;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use support::group::{LeadingAnswer, NEVER_EXPIRES, SidecarGroup};
use support::heartbeat::{behind_proxy, deputy_of};
use support::sidecar::{Lock, LockStore};
use support::{Moment, Proxy, SidecarOptions, wait_for_some};

/// Longer than the pauses of a busy machine, which would otherwise end a term that must go on.
const FAILOVER_TIME: Duration = Duration::from_secs(5);

fn with_value(mut options: SidecarOptions, flag: &str, value: &str) -> SidecarOptions {
    let place = options.arguments.iter().position(|it| it == flag).expect("each sidecar has the flag");
    value.clone_into(&mut options.arguments[place + 1]);
    options
}

struct Election {
    group: SidecarGroup,
    /// The proxy before each sidecar's heartbeat port.
    ports: BTreeMap<String, Proxy>,
    store: LockStore,
}

impl Election {
    /// `protection` is turned off in all sidecars.
    async fn on(lock: Lock, protection: Option<&'static str>) -> Result<Self> {
        Ok(Self::in_store(LockStore::start(lock).await?, protection))
    }

    fn in_store(store: LockStore, protection: Option<&'static str>) -> Self {
        let flags = ["--failover-time", &format!("{FAILOVER_TIME:?}"), "--log-level", "debug"];
        let group = SidecarGroup::new(&[], &[&store.arguments(), &NEVER_EXPIRES, &flags]);
        let group = group.without(protection).polled_every(Duration::from_millis(20));
        Self { group, ports: BTreeMap::new(), store }
    }

    /// The leader `a` reaches the store through the proxy.
    async fn of_three_with_a_proxy(lock: Lock) -> Result<(Self, Proxy)> {
        let mut election = Self::on(lock, None).await?;
        let (redirected, to_store) = election.store.behind_proxy()?;
        let flags = redirected.chunks(2);
        election.join("a", |options| flags.fold(options, |options, flag| with_value(options, &flag[0], &flag[1])))?;
        election.group.elect("a")?;
        ["b", "c"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
        Ok((election, to_store))
    }

    fn join(&mut self, name: &str, change: impl FnOnce(SidecarOptions) -> SidecarOptions) -> Result<()> {
        let (options, port) = behind_proxy(change(self.group.options(name)))?;
        self.ports.insert(name.to_owned(), port);
        self.group.join_as(name, &options)?;
        self.group.member(name)?.sidecar.wait_until_in_line()
    }

    /// Waits until a sidecar leads and has a deputy. Returns its answer and the deputy.
    fn leader_and_deputy(&self) -> Result<(LeadingAnswer, String)> {
        wait_for_some("a leader has a deputy", || {
            let lead = self.group.wait_for_lead_since(Moment::now())?;
            Ok(deputy_of(&self.group.member(&lead.name)?.sidecar)?.map(|deputy| (lead, deputy)))
        })
    }
}
