//! What a leader and its standbys write into the lock about the deputy, and what they send to each other.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{CallerId, DeputyId, DialId, Identity, MachineId, Revision};
use strum::{IntoStaticStr, VariantArray};

/// How standbys reach the heartbeat port of a leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// `host:port`
    pub address: Arc<str>,
    /// Each process has another one.
    pub key: HeartbeatKey,
    /// Where the leader runs.
    pub machine: MachineId,
}

/// Signs the messages of a heartbeat. It is a secret, so `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct HeartbeatKey(pub [u8; 16]);

impl fmt::Debug for HeartbeatKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HeartbeatKey")
    }
}

/// The deputy, as the lock names it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NamedDeputy {
    /// Only this field gives the right to release the lock.
    pub id: DeputyId,
    /// The standby, for people.
    pub identity: Identity,
    /// Where it runs.
    pub machine: MachineId,
    /// It does not reach the store. So standbys behind the front of the line call the leader too.
    pub lacks_store: bool,
}

/// What a standby says about its use as a deputy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fitness {
    /// It does not reach the store, so it cannot release.
    WithoutStore,
    /// It can release, but its pod is deleted or is a Job's.
    EndsSoon,
    /// It was told to stop, and waits for its dismissal.
    Stops,
    /// None of these applies.
    Fit,
}

/// A standby is willing to be the deputy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Offer {
    /// The token of the term whose leader it has called.
    pub token: Revision,
    /// Its name.
    pub identity: Identity,
    /// Where it runs.
    pub machine: MachineId,
    /// Whether it can release, now and later.
    pub fitness: Fitness,
}

/// A leader asks for a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ping {
    /// The id that the leader has given to this connection.
    pub deputy: DeputyId,
    /// Grows with each ping for that id.
    pub number: u64,
    /// The leader's `--failover-time`, or more while the store is slow. The standby's own plays no part, so the two can
    /// differ in an update.
    pub promise: Duration,
    /// The leader cannot write a dismissal, so it asks the standby never to release for this id. In a promise, the
    /// standby agrees to that.
    pub dismisses: bool,
}

/// What a standby sends to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StandbyMessage {
    /// The first message. It is repeated while no pings come.
    Offer(Offer),
    /// "I send no release for the time that this ping asks for."
    Promise {
        /// The ping that this answers.
        ping: Ping,
        /// As in an offer.
        fitness: Fitness,
    },
}

/// What the driver must do for the heartbeat. A connection delivers its messages in order, or ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HeartbeatEffect {
    /// Send this to a standby that has called.
    Ping(CallerId, Ping),
    /// Close the connection of this standby, and report nothing more about it.
    HangUp(CallerId),
    /// Connect to a leader, and send this offer.
    Dial(DialId, Peer, Offer),
    /// Send this to that leader.
    Send(DialId, StandbyMessage),
    /// Close the connection to that leader, and report nothing more about it.
    Close(DialId),
}

/// What happened to the heartbeat. The driver reports only messages that are signed with the leader's key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HeartbeatEvent {
    /// A standby has sent this. The first message of a connection brings its id.
    Heard(CallerId, StandbyMessage),
    /// The connection of that standby has ended.
    CallerGone(CallerId),
    /// The leader has sent this.
    Pinged(DialId, Ping),
    /// The connection to the leader has ended or has failed, for this reason.
    Closed(DialId, Arc<str>),
}

/// Why a leader gives up its deputy: the `reason` label of `bellwether_deputy_dismissals_total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Dismissal {
    /// A ping had no answer in time.
    Silent,
    /// The connection has ended, or the deputy wants to stop.
    Closed,
    /// A better standby waits: it is on another machine, or it reaches the store and the deputy does not.
    Replaced,
    /// etcd has raised its CORRUPT alarm, so it would refuse both a release and a later dismissal.
    Corrupt,
}
