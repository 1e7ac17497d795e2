//! Routes one request of either version. It waits for a next hop, and goes elsewhere only as long as no application can
//! have seen it. The one exception is [`Failure::Stale`].

use bellwether_election::Lead;
use bellwether_process::clock;
use bellwether_proxy_framing::headers::{Relayed, Step};
use bellwether_proxy_framing::own::{Flaw, Own};
use tokio::time::timeout;

use super::answers::{Loss, refusal, refused, unanswered, unavailable};
use crate::ReleaseHold;
use crate::metrics::RequestResult;
use crate::route::{Obstacle, Route, WAIT_TIMEOUT};
use crate::router::{Router, Wait};

/// What a version of HTTP does with one request. Each call may be cancelled.
pub(super) trait Exchange {
    /// The start of the next hop's answer.
    type Answer;

    /// Finds or opens a connection that takes the request.
    async fn connect(&mut self, route: &Route) -> Result<(), Obstacle>;
    /// Whether no sidecar has answered on that connection yet, or the body may be too large to keep.
    fn must_ask(&self) -> bool;
    /// Sends [`Step::Ask`] on that connection. Returns the step of the answer, or why there is no answer.
    async fn ask(&mut self) -> Result<Option<Step>, String>;
    async fn send(&mut self, steps: &[Step]) -> Result<Self::Answer, Failure>;
    /// Whether another attempt would have the whole body.
    fn is_kept(&self) -> bool;
    /// Whether it is a GET or a HEAD without a body.
    fn is_repeatable(&self) -> bool;
}

/// Why [`Exchange::send`] has no answer for the client.
pub(super) enum Failure {
    /// The next hop cannot have seen the request.
    Unsent(String),
    /// The same, because the connection has as many streams as its server allows.
    NoRoom,
    /// Only from a sidecar.
    Refused(Step),
    /// A connection that had served before has ended without a byte of an answer. The application may have closed it
    /// just then, as idle. Clients repeat a GET after that, but they cannot tell this case from other causes of a 502.
    Stale(String),
    Lost(Loss),
    BrokenBody,
    /// The client has gone, or the application has taken its half-close for that.
    Abandoned,
}

/// An answer of the application, and the hold on the release if the application is this sidecar's.
pub(super) type Forwarded<A> = Result<(A, Option<ReleaseHold>), Own>;

pub(super) async fn forward<E: Exchange>(
    router: &Router,
    exchange: &mut E,
    relayed: Option<Relayed>,
) -> Forwarded<E::Answer> {
    let (answer, release) = match relayed {
        Some(relayed) => for_sidecar(router, exchange, &relayed).await?,
        None => for_client(router, exchange).await?,
    };
    router.metrics.count_request(if release.is_some() { RequestResult::Application } else { RequestResult::Leader });
    Ok((answer, release))
}

async fn for_client<E: Exchange>(router: &Router, exchange: &mut E) -> Forwarded<E::Answer> {
    let (mut wait, mut seen_by) = (Wait::begin(), None);
    let obstacle = loop {
        let (route, release, step) =
            match router.next_hop(&mut wait, async |route| reach(router, exchange, route).await).await {
                Ok(reached) => reached,
                Err(obstacle) => break obstacle,
            };
        let waited = clock::now().boot.since(wait.began);
        let may_repeat = exchange.is_repeatable() && seen_by.is_none();
        let steps: Vec<_> = step.into_iter().chain((may_repeat && route.reads_http()).then_some(Step::Again)).collect();
        let failure = match exchange.send(&steps).await {
            Ok(answer) => {
                router.metrics.observe_wait(waited);
                return Ok((answer, release));
            }
            Err(failure) => failure,
        };
        drop(release);
        let obstacle = match (failure, &route) {
            (Failure::Stale(_), Route::Application(_)) | (Failure::Refused(Step::Again), _) if may_repeat => {
                (wait, seen_by) = (Wait::begin(), Some(route));
                continue;
            }
            (Failure::NoRoom, _) => {
                wait = Wait::begin();
                continue;
            }
            (Failure::Refused(step), Route::Leader(peer)) if step != Step::Again => refusal(peer, Some(step)),
            (Failure::Unsent(_), _) if !router.route().is_same(&route) => Obstacle::Handover,
            (Failure::Unsent(why), _) => router.failure_of(&route, &why),
            (failure, _) => return Err(give_up(router, &route, failure)),
        };
        if !exchange.is_kept() {
            break obstacle;
        }
        if let Err(obstacle) = router.pause(&mut wait, &route, obstacle).await {
            break obstacle;
        }
    };
    Err(match seen_by {
        Some(route) => unanswered(router, &route, &Loss::Ended(obstacle.to_string())),
        None => unavailable(router, &obstacle),
    })
}

/// Returns when the next hop will take the request. Nothing of the request is sent yet.
async fn reach(router: &Router, exchange: &mut impl Exchange, route: &Route) -> Result<Option<Step>, Obstacle> {
    exchange.connect(route).await?;
    match route {
        Route::Leader(peer) if route.reads_http() && exchange.must_ask() => match exchange.ask().await {
            Ok(Some(Step::Accept)) => Ok(Some(Step::Accepted)),
            Ok(other) => Err(refusal(peer, other)),
            Err(why) => Err(router.failure_of(route, &why)),
        },
        Route::Leader(_) | Route::Application(_) | Route::Wait(_) => Ok(None),
    }
}

/// A request of another sidecar goes only to the application. If it cannot, that sidecar waits.
async fn for_sidecar<E: Exchange>(router: &Router, exchange: &mut E, relayed: &Relayed) -> Forwarded<E::Answer> {
    let (lead, release) = admit(router, relayed).map_err(Own::Step)?;
    let (route, mut has_failed) = (Route::Application(lead), false);
    loop {
        if !matches!(timeout(WAIT_TIMEOUT, exchange.connect(&route)).await, Ok(Ok(()))) {
            return Err(Own::Step(Step::NoApplication));
        }
        if relayed.steps.contains(&Step::Ask) {
            router.acceptances.add(lead, release, router.slots.limit);
            return Err(Own::Step(Step::Accept));
        }
        return Err(match exchange.send(&[]).await {
            Ok(answer) => return Ok((answer, Some(release))),
            Err(Failure::NoRoom) => continue,
            Err(Failure::Unsent(_)) if !router.route().is_same(&route) => Own::Step(Step::Handover),
            // The application may have closed the first connection.
            Err(Failure::Unsent(_)) if !std::mem::replace(&mut has_failed, true) && exchange.is_kept() => continue,
            Err(Failure::Unsent(_)) => Own::Step(Step::NoApplication),
            Err(Failure::Stale(_)) if relayed.steps.contains(&Step::Again) => Own::Step(Step::Again),
            Err(failure) => give_up(router, &route, failure),
        });
    }
}

/// Checks that the request is meant for this leader.
fn admit(router: &Router, relayed: &Relayed) -> Result<(Lead, ReleaseHold), Step> {
    let named = str::from_utf8(&relayed.election).ok().and_then(|named| named.rsplit_once('/'));
    let (_, term) = named.filter(|(name, _)| *name == router.election).ok_or(Step::OtherElection)?;
    let is_named = |lead: &Lead| term.parse() == Ok(lead.term.token.0);
    let accepted = relayed.steps.contains(&Step::Accepted).then(|| router.acceptances.take()).flatten();
    match (accepted.filter(|(lead, _)| is_named(lead)), router.route()) {
        (Some(accepted), _) => Ok(accepted),
        (None, Route::Application(lead)) if is_named(&lead) => {
            Ok((lead, router.hold_release().map_err(|_| Step::Handover)?))
        }
        (None, Route::Wait(Obstacle::Handover)) => Err(Step::Handover),
        (None, _) => Err(Step::NotLeading),
    }
}

fn give_up(router: &Router, route: &Route, failure: Failure) -> Own {
    let loss = match failure {
        Failure::BrokenBody => return refused(router, Flaw::BrokenBody),
        Failure::Abandoned => return Own::Unanswered,
        Failure::Lost(loss) => loss,
        Failure::Stale(why) | Failure::Unsent(why) => Loss::Ended(why),
        Failure::Refused(_) | Failure::NoRoom => Loss::Ended("its repeat has failed too".into()),
    };
    unanswered(router, route, &loss)
}
