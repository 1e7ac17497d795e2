//! All faults: the name of each, what it does, and how long it lasts.

use std::time::Duration;

/// A fault. Its target is chosen when it strikes. A fault for a sidecar hits the leader in three of four cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    SidecarKilled,
    SidecarStopped,
    SidecarTerminated,
    SidecarResigned,
    SidecarCutOff,
    SidecarUnheard,
    SidecarDeaf,
    SidecarUnplugged,
    SidecarReset,
    SidecarStarved,
    WallClockForward,
    WallClockBack,
    ConnectionsReset,
    ProxySilent,
    ProxySilentToEtcd,
    ProxySilentFromEtcd,
    SlowLink,
    LinkTooSlow,
    WatchSilentlyDead,
    MemberKilled,
    MemberStopped,
    MemberCutOff,
    MemberUnplugged,
    MemberWiped,
    MemberAdded,
    EtcdLeaderKilled,
    EtcdLeaderStopped,
    EtcdLeaderCutOff,
    EtcdLeaderUnheard,
    EtcdLeaderDeaf,
    EtcdLeaderReset,
    EtcdLeaderDiskStalled,
    QuorumLost,
    Compacted,
    NoSpace,
    KeyDeleted,
    LeaseRevoked,
    ClientCertificateRotated,
    ServerCertificateRotated,
    TokensForgotten,
}

/// What a fault affects. Two faults of the same area can interfere with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultArea {
    /// One sidecar, its host, or the network between it and etcd.
    Sidecar,
    /// An etcd member. Two such faults at once can cost the quorum.
    Etcd,
    /// Something that an operator does to the cluster. It needs the quorum.
    Operator,
}

/// How long the time without a leader may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaderless {
    /// No client should notice the fault. The bound only covers a busy machine.
    Unnoticed,
    /// A voluntary handover.
    Handover,
    /// etcd elects a leader. The leading sidecar keeps its lead meanwhile, or goes into Jeopardy and resumes.
    EtcdElection,
    /// The lease has to expire.
    Expiry,
    /// The lease has to expire, but keep-alives can still reach etcd, unanswered, for as long as the candidate sends
    /// them.
    LateExpiry,
    /// For as long as the fault lasts, and then until the lease has expired.
    WhileItLasts,
}

// How long a fault lasts, in milliseconds: the minimum and the maximum.

/// The fault is over at once, or ends by itself.
const OVER: (u64, u64) = (500, 1500);
/// Shorter than the rest of a lease, or longer than a whole one.
const SHORT_OR_LONG: (u64, u64) = (200, 7000);
/// The same for faults that are noticed only after a while.
const OUTAGE: (u64, u64) = (1000, 9000);
/// Long enough for several renewals.
const RENEWALS: (u64, u64) = (4000, 8000);
/// Long enough for every sidecar to be affected.
const MET_BY_ALL: (u64, u64) = (2000, 4000);
/// The maximum is longer than unanswered keep-alives can prolong a lease.
const UNANSWERED: (u64, u64) = (5000, 16000);
/// Always longer than the lease.
const BEYOND_THE_LEASE: (u64, u64) = (7000, 10000);

impl FaultKind {
    /// Every kind, in the order of the report.
    pub const ALL: [Self; 40] = [
        Self::SidecarKilled,
        Self::SidecarStopped,
        Self::SidecarTerminated,
        Self::SidecarResigned,
        Self::SidecarCutOff,
        Self::SidecarUnheard,
        Self::SidecarDeaf,
        Self::SidecarUnplugged,
        Self::SidecarReset,
        Self::SidecarStarved,
        Self::WallClockForward,
        Self::WallClockBack,
        Self::ConnectionsReset,
        Self::ProxySilent,
        Self::ProxySilentToEtcd,
        Self::ProxySilentFromEtcd,
        Self::SlowLink,
        Self::LinkTooSlow,
        Self::WatchSilentlyDead,
        Self::MemberKilled,
        Self::MemberStopped,
        Self::MemberCutOff,
        Self::MemberUnplugged,
        Self::MemberWiped,
        Self::MemberAdded,
        Self::EtcdLeaderKilled,
        Self::EtcdLeaderStopped,
        Self::EtcdLeaderCutOff,
        Self::EtcdLeaderUnheard,
        Self::EtcdLeaderDeaf,
        Self::EtcdLeaderReset,
        Self::EtcdLeaderDiskStalled,
        Self::QuorumLost,
        Self::Compacted,
        Self::NoSpace,
        Self::KeyDeleted,
        Self::LeaseRevoked,
        Self::ClientCertificateRotated,
        Self::ServerCertificateRotated,
        Self::TokensForgotten,
    ];

    /// Its name in the report and for `ONLY=`: `NoSpace` is "no space".
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push(' ');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    /// What is done and undone, for the report.
    pub const fn means(self) -> &'static str {
        match self {
            Self::SidecarKilled => "SIGKILL; started again",
            Self::SidecarStopped => "SIGSTOP, SIGCONT",
            Self::SidecarTerminated => "SIGTERM; started again",
            Self::SidecarResigned => "`POST /resign`",
            Self::SidecarCutOff => "firewall on its host drops everything both ways",
            Self::SidecarUnheard => "firewall drops what it sends",
            Self::SidecarDeaf => "firewall drops what is sent to it",
            Self::SidecarUnplugged => "the link of its host is taken down",
            Self::SidecarReset => "firewall answers everything with a reset",
            Self::SidecarStarved => "5 % of a processor, by cgroup",
            Self::WallClockForward => "its wall clock jumps ahead (preloaded), by seconds to an hour, and back",
            Self::WallClockBack => "its wall clock jumps back (preloaded), by seconds to an hour, and forward again",
            Self::ConnectionsReset => "its proxies reset every connection, three times",
            Self::ProxySilent => "its proxies hold everything back",
            Self::ProxySilentToEtcd => "its proxies hold back what it sends",
            Self::ProxySilentFromEtcd => "its proxies hold back what is sent to it",
            Self::SlowLink => "its proxies delay by 20 to 80 ms each way",
            Self::LinkTooSlow => "its proxies delay by 400 to 900 ms each way, longer than an attempt may take",
            Self::WatchSilentlyDead => "the heir receives no more watch events, and the leader is terminated",
            Self::MemberKilled => "SIGKILL of a follower; started again, in one of three cases at once",
            Self::MemberStopped => "SIGSTOP of a follower, SIGCONT",
            Self::MemberCutOff => "a follower is cut off by firewall, from the other members or from all hosts",
            Self::MemberUnplugged => "the link of a member's host is taken down",
            Self::MemberWiped => "a member loses its data, is removed from the cluster and added again",
            Self::MemberAdded => "a fourth member joins, and is removed again",
            Self::EtcdLeaderKilled => "SIGKILL of the etcd leader; started again",
            Self::EtcdLeaderStopped => "SIGSTOP of the etcd leader, SIGCONT",
            Self::EtcdLeaderCutOff => {
                "the etcd leader is cut off by firewall, from the other members or from all hosts"
            }
            Self::EtcdLeaderUnheard => "firewall drops what the etcd leader sends to the other members",
            Self::EtcdLeaderDeaf => "firewall drops what the other members send to the etcd leader",
            Self::EtcdLeaderReset => "firewall answers everything at the etcd leader with a reset",
            Self::EtcdLeaderDiskStalled => "its fdatasync takes longer than the lease (strace)",
            Self::QuorumLost => "two members are killed; started again",
            Self::Compacted => "compaction to the newest revision, defragmentation of each member",
            Self::NoSpace => "the quota is filled up; room is made and the alarm disarmed",
            Self::KeyDeleted => "an operator deletes the lock key",
            Self::LeaseRevoked => "an operator revokes the leader's lease",
            Self::ClientCertificateRotated => "a new client certificate, SIGHUP to every sidecar",
            Self::ServerCertificateRotated => {
                "a new server certificate, and the members are restarted one after the other"
            }
            Self::TokensForgotten => {
                "an operator sets the sidecars' password again, which makes all their tokens invalid"
            }
        }
    }

    /// What it affects, how long it lasts, and how long the time without a leader may be if no other fault strikes.
    const fn traits(self) -> (FaultArea, (u64, u64), Leaderless) {
        use FaultArea::{Etcd, Operator, Sidecar};
        use Leaderless::{EtcdElection, Expiry, Handover, LateExpiry, Unnoticed, WhileItLasts};
        match self {
            Self::SidecarKilled => (Sidecar, SHORT_OR_LONG, Expiry),
            Self::SidecarStopped => (Sidecar, OUTAGE, Expiry),
            Self::SidecarTerminated => (Sidecar, OVER, Handover),
            Self::SidecarResigned => (Sidecar, OVER, Handover),
            Self::SidecarCutOff => (Sidecar, OUTAGE, Expiry),
            Self::SidecarUnheard => (Sidecar, OUTAGE, Expiry),
            Self::SidecarDeaf => (Sidecar, UNANSWERED, LateExpiry),
            Self::SidecarUnplugged => (Sidecar, OUTAGE, Expiry),
            Self::SidecarReset => (Sidecar, OUTAGE, Expiry),
            Self::SidecarStarved => (Sidecar, RENEWALS, Expiry),
            Self::WallClockForward => (Sidecar, MET_BY_ALL, EtcdElection),
            // When the clock is corrected, it jumps forward.
            Self::WallClockBack => (Sidecar, MET_BY_ALL, EtcdElection),
            Self::ConnectionsReset => (Sidecar, OVER, Unnoticed),
            Self::ProxySilent => (Sidecar, OUTAGE, Expiry),
            Self::ProxySilentToEtcd => (Sidecar, OUTAGE, Expiry),
            Self::ProxySilentFromEtcd => (Sidecar, UNANSWERED, LateExpiry),
            Self::SlowLink => (Sidecar, RENEWALS, Unnoticed),
            Self::LinkTooSlow => (Sidecar, RENEWALS, LateExpiry),
            Self::WatchSilentlyDead => (Sidecar, OVER, EtcdElection),
            Self::MemberKilled => (Etcd, SHORT_OR_LONG, EtcdElection),
            Self::MemberStopped => (Etcd, OUTAGE, EtcdElection),
            Self::MemberCutOff => (Etcd, OUTAGE, EtcdElection),
            Self::MemberUnplugged => (Etcd, OUTAGE, EtcdElection),
            Self::MemberWiped => (Operator, OVER, EtcdElection),
            Self::MemberAdded => (Operator, MET_BY_ALL, EtcdElection),
            Self::EtcdLeaderKilled => (Etcd, SHORT_OR_LONG, EtcdElection),
            Self::EtcdLeaderStopped => (Etcd, OUTAGE, EtcdElection),
            Self::EtcdLeaderCutOff => (Etcd, OUTAGE, EtcdElection),
            Self::EtcdLeaderUnheard => (Etcd, OUTAGE, EtcdElection),
            Self::EtcdLeaderDeaf => (Etcd, OUTAGE, EtcdElection),
            Self::EtcdLeaderReset => (Etcd, OUTAGE, EtcdElection),
            Self::EtcdLeaderDiskStalled => (Etcd, BEYOND_THE_LEASE, EtcdElection),
            Self::QuorumLost => (Etcd, RENEWALS, WhileItLasts),
            Self::Compacted => (Operator, OVER, Unnoticed),
            Self::NoSpace => (Operator, MET_BY_ALL, Unnoticed),
            Self::KeyDeleted => (Operator, OVER, EtcdElection),
            Self::LeaseRevoked => (Operator, OVER, EtcdElection),
            Self::ClientCertificateRotated => (Sidecar, OVER, Unnoticed),
            Self::ServerCertificateRotated => (Operator, OVER, EtcdElection),
            Self::TokensForgotten => (Operator, MET_BY_ALL, Unnoticed),
        }
    }

    /// What it affects.
    pub const fn area(self) -> FaultArea {
        self.traits().0
    }

    /// How long the time without a leader may be if no other fault strikes.
    pub const fn leaderless(self) -> Leaderless {
        self.traits().2
    }

    /// Whether it needs the proxies between a sidecar and etcd.
    pub const fn needs_proxies(self) -> bool {
        matches!(
            self,
            Self::ConnectionsReset
                | Self::ProxySilent
                | Self::ProxySilentToEtcd
                | Self::ProxySilentFromEtcd
                | Self::SlowLink
                | Self::LinkTooSlow
        )
    }

    /// Whether it needs members that authenticate their clients.
    pub const fn needs_authentication(self) -> bool {
        matches!(self, Self::ClientCertificateRotated | Self::ServerCertificateRotated | Self::TokensForgotten)
    }

    /// How long it lasts: the minimum and the maximum.
    pub const fn lasts(self) -> (Duration, Duration) {
        let (least, most) = self.traits().1;
        (Duration::from_millis(least), Duration::from_millis(most))
    }
}

/// Whether these faults can strike together. No fault may need a quorum that another one removes. An operator's fault
/// needs a cluster that can do what the operator asks for.
pub fn can_be_combined(kinds: &[FaultKind]) -> bool {
    let count = |area: FaultArea| kinds.iter().filter(|kind| kind.area() == area).count();
    let proxied = kinds.iter().filter(|kind| kind.needs_proxies()).count();
    let all_different = kinds.iter().enumerate().all(|(place, kind)| !kinds[..place].contains(kind));
    // At least one of the three members is left.
    let most_for_members = if kinds.contains(&FaultKind::QuorumLost) { 1 } else { 2 };
    all_different
        && proxied <= 1
        && count(FaultArea::Etcd) <= most_for_members
        && (count(FaultArea::Operator) == 0 || (count(FaultArea::Operator) == 1 && count(FaultArea::Etcd) == 0))
}
