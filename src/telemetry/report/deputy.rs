//! The log lines about the deputy.

use std::fmt;
use std::time::Duration;

use bellwether_election::Dismissal;
use bellwether_process::input::{HumanDuration, printable};
use bellwether_types::ids::Identity;
use bellwether_types::timings::Timings;
use tracing::{info, warn};

#[derive(Clone, Copy, Debug)]
pub(super) struct DeputyLog {
    lease_ttl: HumanDuration,
    is_asked_for: bool,
}

impl DeputyLog {
    pub(super) const fn new(timings: &Timings) -> Self {
        Self { lease_ttl: HumanDuration(timings.lease_ttl()), is_asked_for: timings.asks_for_deputy() }
    }

    /// Without the default deputy, a failover takes as long as with other tools. Nobody has to act on that.
    fn lack(self, message: fmt::Arguments<'_>) {
        if self.is_asked_for {
            warn!("{message}");
        } else {
            info!("{message}");
        }
    }

    pub(super) fn named(self, deputy: &Identity, shares_machine: bool) {
        let (deputy, lease_ttl) = (printable(deputy.as_str()), self.lease_ttl);
        if shares_machine {
            info!(
                "{deputy} is the deputy, on this leader's machine. If the machine is lost, the next leader waits up to \
                 {lease_ttl}; a standby on another machine would replace it"
            );
        } else {
            info!("{deputy} is the deputy: it watches this leader, and releases the lock if this leader fails");
        }
    }

    pub(super) fn dismissed(self, deputy: &Identity, why: Dismissal) {
        let deputy = printable(deputy.as_str());
        match why {
            Dismissal::Silent => {
                self.lack(format_args!("dismissing the deputy {deputy}: it has not responded to a heartbeat in time"));
            }
            Dismissal::Closed => info!("dismissing the deputy {deputy}: it stops, or its connection has ended"),
            Dismissal::Replaced => info!("dismissing the deputy {deputy}: another standby is better suited"),
            Dismissal::Corrupt => {
                info!("dismissing the deputy {deputy}: etcd is corrupt, and would refuse its release");
            }
        }
    }

    pub(super) fn slow(self, standby: &Identity, penalty: Duration) {
        self.lack(format_args!(
            "{} has missed one of its first heartbeats, so other standbys are preferred as the deputy for {}. Check its load, \
             and the network to it",
            printable(standby.as_str()),
            HumanDuration(penalty)
        ));
    }

    pub(super) fn gives_up(self) {
        warn!(
            "this sidecar stops although the leader may still count on it as its deputy. If the leader is lost or cannot \
             write to the store, nobody may lead for up to {}",
            self.lease_ttl
        );
    }

    pub(super) fn without_store(self, deputy: &Identity) {
        self.lack(format_args!(
            "the deputy {} does not reach the store, so this leader's loss would cost up to {}. Its log says why",
            printable(deputy.as_str()),
            self.lease_ttl
        ));
    }

    pub(super) fn missing(self, after: Duration) {
        let flag = if self.is_asked_for { " with --failover-time" } else { "" };
        self.lack(format_args!(
            "this leader has had no deputy for {}, so its loss would cost up to {} without a leader. A deputy is a second \
             replica{flag} that can reach this one's --heartbeat-port",
            HumanDuration(after),
            self.lease_ttl
        ));
    }

    pub(super) fn not_wanted(self, leader: &Identity) {
        let leader = printable(leader.as_str());
        if self.is_asked_for {
            warn!(
                "the leader {leader} has no --failover-time, so its loss would cost its whole lease. Give that flag to all \
                 replicas"
            );
        } else {
            info!("the leader {leader} runs without a deputy, so its loss would cost its whole lease");
        }
    }

    pub(super) fn short_lease(self, lease: Duration, remaining: Duration) {
        warn!(
            "--lease-ttl was raised, and this leader keeps to {} for {} more. Until then it outlasts no longer outage than \
             before, and a slow restart of PostgreSQL costs {} without a leader",
            HumanDuration(lease),
            HumanDuration(Duration::from_secs(remaining.as_secs())),
            self.lease_ttl
        );
    }

    pub(super) fn unreachable(self, address: &str, why: &str) {
        self.lack(format_args!(
            "the lock names a leader, but this standby cannot reach its heartbeat port {}: {why}. If the leader and its \
             deputy are both lost, nobody leads until the lease of {} ends. If the leader runs, check {}firewalls and \
             network policies between the replicas",
            printable(address),
            self.lease_ttl,
            if self.is_asked_for { "its --advertise, and " } else { "" }
        ));
    }
}

pub(super) fn slowed(failover_time: Duration) {
    info!(
        "the store responds slowly, so a failover takes about {:.1}s for now. This leader needs that time to dismiss a \
         deputy that is lost",
        failover_time.as_secs_f64()
    );
}

pub(super) fn delays_stop(patience: Duration) {
    info!(
        "this sidecar is the deputy, so it stops only when the leader no longer counts on it, which can take {} or more",
        HumanDuration(Duration::from_secs(patience.as_secs()))
    );
}

pub(super) fn long_lease(lease: Duration, remaining: Duration) {
    warn!(
        "--lease-ttl was longer until lately. For {} more, a slow restart of PostgreSQL costs {} without a leader",
        HumanDuration(Duration::from_secs(remaining.as_secs())),
        HumanDuration(lease)
    );
}

pub(super) fn releasing(leader: &Identity) {
    warn!(
        "the leader {} has sent no heartbeat for the failover time, so this sidecar releases its lock",
        printable(leader.as_str())
    );
}
