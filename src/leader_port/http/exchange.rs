//! One request. It waits for a next hop, and goes elsewhere only as long as no application can have seen it.

use std::rc::Rc;

use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode, Uri, Version};
use tokio::time::timeout;

use super::answers::{Answer, Flaw, refusal, refused, report_unanswered, step_answer, unanswered, unavailable};
use super::body::{Holdings, PassedBody};
use super::headers::{self, ASK_PATH, ELECTION, Step, add_client, remove_hop_by_hop, remove_own};
use super::upload::Upload;
use super::upstream::{SendError, Upstream};
use super::{Connection, Sequel};
use crate::api::ReleaseHold;
use crate::clock;
use crate::election::Lead;
use crate::ids::Protocol;
use crate::leader_port::route::{Obstacle, Route};
use crate::leader_port::router::{Phase, WAIT_TIMEOUT, Wait};
use crate::telemetry::metrics::RequestResult;

struct Exchange {
    connection: Rc<Connection>,
    head: Parts,
    body: Option<Rc<Upload>>,
    is_upgrade: bool,
    holdings: Holdings,
}

pub(super) async fn answer(connection: Rc<Connection>, request: Request<Incoming>) -> Answer {
    let ((mut head, body), router) = (request.into_parts(), Rc::clone(&connection.router));
    let is_first = Rc::strong_count(&connection.slot) == 1;
    let slot = if is_first { Some(Rc::clone(&connection.slot)) } else { router.slots.take().map(Rc::new) };
    let has_slot = slot.is_some();
    let holdings = Holdings { client: Some((connection.usage.begin(), slot)), ..Holdings::default() };
    let (election, step) = (head.headers.get(ELECTION).cloned(), Step::of(&head.headers));
    let is_upgrade = head.version == Version::HTTP_11 && headers::offers_upgrade(&head.headers);
    let (version, is_too_large) = (head.version, election.is_none() && headers::is_too_large(&head));
    clean(&mut head, is_upgrade);
    if election.is_none() {
        add_client(&mut head.headers, &connection.client);
    }
    let exchange = Exchange { connection, head, body: Upload::of(body, version), is_upgrade, holdings };
    let mut answer = match election {
        _ if is_too_large => refused(&router, Flaw::LargeHead),
        _ if exchange.head.method == Method::CONNECT => refused(&router, Flaw::Connect),
        Some(_) if !has_slot => step_answer(Step::Full),
        Some(election) => exchange.for_sidecar(&election, step).await.unwrap_or_else(step_answer),
        None if !has_slot => unavailable(&router, &Obstacle::Full(router.slots.limit)),
        None => exchange.for_client().await.unwrap_or_else(|obstacle| unavailable(&router, &obstacle)),
    };
    // A connection that the port closed later could be closed just when the client uses it. That includes one whose
    // body nobody reads to its end.
    let is_last = router.phase.get() != Phase::Open
        || router.is_crowded.get()
        || exchange.body.as_ref().is_some_and(|body| !body.has_ended())
        || exchange.connection.sequel.borrow().is_some();
    let goes_on = answer.status() == StatusCode::SWITCHING_PROTOCOLS || step == Some(Step::Ask);
    if is_last && !goes_on && version != Version::HTTP_2 {
        answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    answer.body_mut().destination.clone_from(&exchange.connection.traffic);
    answer.body_mut().holdings.client = exchange.holdings.client;
    answer
}

fn clean(head: &mut Parts, is_upgrade: bool) {
    remove_hop_by_hop(&mut head.headers, is_upgrade);
    remove_own(&mut head.headers);
    // hyper answers it when the next hop begins to read the body.
    head.headers.remove(header::EXPECT);
    if head.version == Version::HTTP_10 {
        head.version = Version::HTTP_11;
        head.headers.entry(header::HOST).or_insert(HeaderValue::from_static("localhost"));
    }
    // HTTP/2 allows `host` in its place, but hyper does not send that.
    if head.version == Version::HTTP_2 && head.uri.authority().is_none() {
        let host = head.headers.get(header::HOST).map_or(&b"localhost"[..], HeaderValue::as_bytes);
        let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
        if let Ok(uri) = Uri::builder().scheme("http").authority(host).path_and_query(path).build() {
            head.uri = uri;
        }
    }
}

impl Exchange {
    async fn for_client(&self) -> Result<Answer, Obstacle> {
        let (router, mut wait) = (&self.connection.router, Wait::begin());
        loop {
            let (route, release, (upstream, step)) =
                router.next_hop(&mut wait, async |route| self.reach(route).await).await?;
            let waited = clock::now().boot.since(wait.began);
            let obstacle = match self.send(upstream, step, release).await {
                Ok(answer) => {
                    if let (Route::Leader(peer), Some(step)) = (&route, Step::of(answer.headers())) {
                        refusal(peer, Some(step))
                    } else {
                        router.metrics.observe_wait(waited);
                        return Ok(answer);
                    }
                }
                Err(_) if !router.route().is_same(&route) => Obstacle::Handover,
                Err(error) => router.failure_of(&route, &error.to_string()),
            };
            if !self.end_attempt() {
                return Err(obstacle);
            }
            router.pause(&mut wait, &route, obstacle).await?;
        }
    }

    /// A request of another sidecar goes only to the application. If it cannot, that sidecar waits.
    async fn for_sidecar(&self, election: &HeaderValue, step: Option<Step>) -> Result<Answer, Step> {
        let router = &self.connection.router;
        let named = election.to_str().ok().and_then(|named| named.rsplit_once('/'));
        let (_, term) = named.filter(|(name, _)| *name == router.election).ok_or(Step::OtherElection)?;
        let is_named = |lead: &Lead| term.parse() == Ok(lead.term.token.0);
        let accepted = (step == Some(Step::Accepted)).then(|| router.acceptances.take()).flatten();
        let (lead, release) = match (accepted.filter(|(lead, _)| is_named(lead)), router.route()) {
            (Some(accepted), _) => accepted,
            (None, Route::Application(lead)) if is_named(&lead) => {
                (lead, router.hold_release().map_err(|_| Step::Handover)?)
            }
            (None, Route::Wait(Obstacle::Handover)) => return Err(Step::Handover),
            (None, _) => return Err(Step::NotLeading),
        };
        let route = Route::Application(lead);
        // The application may have closed the first connection.
        for _ in 0..2 {
            let reached = timeout(WAIT_TIMEOUT, self.upstream(&route)).await;
            let upstream = reached.map_err(|_elapsed| Step::NoApplication)?.map_err(|_| Step::NoApplication)?;
            if step == Some(Step::Ask) {
                // It must still be fresh when the request comes.
                drop(upstream.usage.begin());
                router.acceptances.add(lead, release, router.slots.limit);
                return Ok(step_answer(Step::Accept));
            }
            match self.send(upstream, None, Some(release.clone())).await {
                Ok(answer) => return Ok(answer),
                Err(_) if !router.route().is_same(&route) => return Err(Step::Handover),
                Err(_) if self.end_attempt() => {}
                Err(_) => break,
            }
        }
        Err(Step::NoApplication)
    }

    /// Returns whether the request can go again.
    fn end_attempt(&self) -> bool {
        self.body.as_deref().is_none_or(Upload::end_attempt)
    }

    /// Returns when the next hop will take the request. Nothing of the request is sent yet, so it is cancel-safe.
    async fn reach(&self, route: &Route) -> Result<(Rc<Upstream>, Option<Step>), Obstacle> {
        let upstream = self.upstream(route).await?;
        let Route::Leader(peer) = route else { return Ok((upstream, None)) };
        if peer.address.protocol == Protocol::Tcp || (upstream.is_verified.get() && self.body.is_none()) {
            return Ok((upstream, None));
        }
        let _in_use = upstream.usage.begin();
        let failed = |why: &str| self.connection.router.failure_of(route, why);
        let answer = upstream.send(self.question(&upstream)).await.map_err(|it| failed(&it.error.to_string()))?;
        match Step::of(answer.headers()) {
            Some(Step::Accept) if upstream.is_ready().await => upstream.is_verified.set(true),
            Some(Step::Accept) => return Err(failed("it has closed the connection")),
            other => return Err(refusal(peer, other)),
        }
        Ok((upstream, Some(Step::Accepted)))
    }

    /// It has the request's host, by which the proxy of a service mesh routes.
    fn question(&self, upstream: &Upstream) -> Request<PassedBody> {
        let mut uri = self.head.uri.clone().into_parts();
        uri.path_and_query = Some(ASK_PATH.try_into().expect("the path is valid"));
        let mut question = Request::new(PassedBody::text(""));
        *question.method_mut() = Method::OPTIONS;
        *question.uri_mut() = Uri::from_parts(uri).unwrap_or_else(|_| Uri::from_static(ASK_PATH));
        *question.version_mut() = self.head.version;
        let headers = question.headers_mut();
        headers.extend(self.head.headers.get(header::HOST).map(|host| (header::HOST, host.clone())));
        headers.extend(upstream.headers.iter().cloned());
        Step::Ask.add_to(headers);
        question
    }

    /// A connection to the next hop that takes a request now.
    async fn upstream(&self, route: &Route) -> Result<Rc<Upstream>, Obstacle> {
        let (router, is_http_2) = (&self.connection.router, self.head.version == Version::HTTP_2);
        self.connection.passed_on.take();
        // Such a leader cannot tell an idle connection from a busy one, so its release would wait for it.
        if matches!(route, Route::Leader(peer) if peer.address.protocol == Protocol::Tcp) {
            return Box::pin(Upstream::open(router, route, is_http_2)).await;
        }
        let mut kept = self.connection.upstream.lock().await;
        if let Some(upstream) = kept.as_ref().filter(|it| it.route.is_same(route) && it.takes_a_request()) {
            return Ok(Rc::clone(upstream));
        }
        *kept = None;
        Ok(Rc::clone(kept.insert(Box::pin(Upstream::open(router, route, is_http_2)).await?)))
    }

    /// # Errors
    /// Only if the next hop cannot have seen the request.
    async fn send(
        &self,
        upstream: Rc<Upstream>,
        step: Option<Step>,
        release: Option<ReleaseHold>,
    ) -> hyper::Result<Answer> {
        let (router, is_http_2) = (&self.connection.router, self.head.version == Version::HTTP_2);
        let result = if release.is_some() { RequestResult::Application } else { RequestResult::Leader };
        let mut holdings = Holdings { next_hop: Some((upstream.usage.begin(), release)), ..self.holdings.clone() };
        if !is_http_2 {
            self.connection.passed_on.replace(Some((Rc::downgrade(&upstream), self.body.as_ref().map(Rc::downgrade))));
        }
        let (mut head, body) = match upstream.send(self.request(&upstream, step, &holdings)).await {
            Ok(answer) => answer.into_parts(),
            Err(_) if self.body.as_deref().is_some_and(Upload::is_broken) => {
                return Ok(refused(router, Flaw::BrokenBody));
            }
            Err(SendError { error, is_unsent: true }) => return Err(error),
            Err(SendError { error, is_unsent: false }) => {
                // Many servers take a half-close for an abort.
                if !upstream.is_half_closed() {
                    report_unanswered(router, &upstream, error);
                }
                return Ok(unanswered());
            }
        };
        let is_switch = self.is_upgrade && head.status == StatusCode::SWITCHING_PROTOCOLS;
        remove_hop_by_hop(&mut head.headers, is_switch || (head.status == StatusCode::UPGRADE_REQUIRED && !is_http_2));
        // Otherwise an application with HTTP/1.0 would end the client's connection.
        head.version = self.head.version;
        let is_of_sidecar = matches!(&upstream.route, Route::Leader(peer) if peer.address.protocol == Protocol::Http);
        if !is_of_sidecar {
            remove_own(&mut head.headers);
        }
        if !is_of_sidecar || Step::of(&head.headers).is_none() {
            router.metrics.count_request(result);
            self.body.as_deref().map(Upload::keep_nothing);
            if is_switch {
                self.connection.sequel.replace(Some(Sequel::Tunnel(Rc::clone(&upstream))));
            } else if !is_http_2 && self.body.as_ref().is_some_and(|body| !upstream.has_sent(Some(body))) {
                self.connection.sequel.replace(Some(Sequel::Upload(Rc::clone(&upstream))));
            }
        }
        holdings.upstream = Some(upstream);
        let body =
            PassedBody::of_answer(&head, body, self.body.as_ref().map(Rc::downgrade).unwrap_or_default(), holdings);
        Ok(Answer::from_parts(head, body))
    }

    fn request(&self, upstream: &Upstream, step: Option<Step>, holdings: &Holdings) -> Request<PassedBody> {
        let body = self.body.as_ref().map(|upload| PassedBody::of_request(upload, holdings.clone()));
        let mut request = Request::new(body.unwrap_or_else(|| PassedBody::text("")));
        (*request.method_mut(), *request.uri_mut()) = (self.head.method.clone(), self.head.uri.clone());
        (*request.version_mut(), *request.headers_mut()) = (self.head.version, self.head.headers.clone());
        for (name, value) in &upstream.headers {
            request.headers_mut().insert(name, value.clone());
        }
        if let Some(step) = step {
            step.add_to(request.headers_mut());
        }
        request
    }
}
