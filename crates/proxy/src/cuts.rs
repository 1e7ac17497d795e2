//! When a connection to the next hop must end.
//!
//! With `tcp`, an idle connection looks like a busy one, so it delays a switchover by the answer validity. A connection
//! to a frozen leader stays open while its client keeps sending, and one that is opened during a switchover may pass
//! through the old leader's sidecar and end with it.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Lead, StoreContact, View};
use bellwether_process::clock;
use bellwether_types::ids::Protocol;
use bellwether_types::time::Instant;
use prometheus::IntCounter;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::route::{HANDOVER_TIMEOUT, Peer, Route, WAIT_TIMEOUT, may_stay};
use super::socket::Traffic;

/// How long a connection to a former leader may be silent. That leader may let it wait for `WAIT_TIMEOUT`, and the next
/// leader's application gets the same time to answer.
const SILENCE_TIMEOUT: Duration = WAIT_TIMEOUT.saturating_mul(2);
/// How much later than other sidecars this one may learn of a handover.
const NEWS_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Cuts {
    views: watch::Sender<Arc<View>>,
    /// `--forward-protocol`
    protocol: Protocol,
    all: Notify,
    counter: IntCounter,
}

impl Cuts {
    pub(super) fn new(views: watch::Sender<Arc<View>>, protocol: Protocol, counter: IntCounter) -> Rc<Self> {
        Rc::new(Self { views, protocol, all: Notify::new(), counter })
    }

    pub(super) fn cut_all(&self) {
        self.all.notify_waiters();
    }

    /// Completes when a connection that was just made for this route must end.
    pub(super) fn of(self: &Rc<Self>, route: Route, traffic: Rc<Traffic>) -> impl Future<Output = ()> + use<> {
        let cuts = Rc::clone(self);
        async move {
            let is_over = async {
                match &route {
                    Route::Application(lead) => cuts.term_ended(*lead).await,
                    Route::Leader(peer) => cuts.former_leader_is_silent(peer, &traffic).await,
                    Route::Wait(_) => {}
                }
                if !traffic.is_idle.get() {
                    cuts.counter.inc();
                }
            };
            tokio::select! {
                biased;
                () = is_over => {}
                () = cuts.all.notified() => {}
            }
            traffic.is_cut.set(true);
        }
    }

    async fn term_ended(&self, mut lead: Lead) {
        let mut views = self.views.subscribe();
        loop {
            let now = clock::now();
            let Some(current) = may_stay(&views.borrow_and_update(), lead, now) else { return };
            lead = current;
            timeout(lead.until.remaining(now), views.changed()).await.ok();
        }
    }

    /// Completes when the peer does not lead any more, and has given no sign of life for a while. One that runs either
    /// closes the connection itself, or passes it to the next leader: such a connection must not be cut. One that is
    /// frozen or cut off would keep it open for ever.
    ///
    /// The kernel of a frozen peer still takes bytes. So that is a sign of life only where no other can be expected.
    async fn former_leader_is_silent(&self, peer: &Peer, traffic: &Traffic) {
        let leads = |view: &View| view.leader_address.as_ref().is_some_and(|its| its.as_str() == peer.address.as_str());
        let (mut views, opened) = (self.views.subscribe(), clock::now().boot);
        loop {
            views.wait_for(|view| !leads(view)).await.ok();
            let may_be_passed_on = self.may_be_passed_on(peer, opened, traffic);
            while !leads(&views.borrow()) {
                let (reads, writes) = (traffic.reads.get(), traffic.writes.get());
                sleep(SILENCE_TIMEOUT).await;
                let view = views.borrow();
                let may_lead = view.leader.is_none() && view.contact != StoreContact::Connected;
                let lives =
                    traffic.reads.get() > reads || (traffic.writes.get() > writes && (may_be_passed_on || may_lead));
                if !lives && !leads(&view) {
                    return;
                }
            }
        }
    }

    /// Whether a peer whose term has just ended may pass this connection to the next leader.
    fn may_be_passed_on(&self, peer: &Peer, opened: Instant, traffic: &Traffic) -> bool {
        let now = clock::now().boot;
        match peer.address.protocol {
            // It takes this sidecar for a client, whose requests it routes one by one.
            Protocol::Http => self.protocol == Protocol::Tcp,
            // Only a connection that has not reached its application yet.
            Protocol::Tcp => {
                now.since(opened) < HANDOVER_TIMEOUT + NEWS_DELAY
                    && traffic.first_read.get().is_none_or(|first| now.since(first) < NEWS_DELAY)
            }
        }
    }
}
