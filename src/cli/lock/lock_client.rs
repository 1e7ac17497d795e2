//! Sends the requests about one lock: to a running sidecar, or to a session of this process.

use std::cell::RefCell;
use std::io::{self, IsTerminal as _};
use std::os::fd::BorrowedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bellwether_locks::{
    CommandReply, LockName, LockNotice, LockSettings, Process, REPLY_TIMEOUT, Reply, Request, RequestKind,
};
use bellwether_process::clock;
use bellwether_process::input::printable;
use bellwether_store::{Claims, ClaimsUser};
use bellwether_types::ids::Epoch;
use bellwether_types::owner::Owner;
use hyper::{Method, StatusCode};

use super::causes::Causes;
use crate::cli::ask::HttpAnswer;
use crate::cli::output::print_error;
use crate::cli::sidecar_client::{AskFault, check_sidecar, refusal, request};
use crate::cli::standalone::name_of;
use crate::locks::{self, EpochGuard, GrantJson, HeldJson, IfBehind, LockClient, LockDriver, UnknownJson};
use crate::settings::wanted::WantedSidecar;
use crate::settings::{ApiAddress, LockConfig, Target};

/// How much longer than the sidecar itself a request waits.
const SIDECAR_SLACK: Duration = Duration::from_secs(1);

pub(super) struct LockAsker {
    name: LockName,
    owner: Owner,
    process: Process,
    backend: Backend,
    causes: Rc<RefCell<Causes>>,
}

enum Backend {
    Sidecar(ApiAddress, WantedSidecar),
    Store(LockClient, Arc<EpochGuard>),
}

/// The session of this process, if it asks no sidecar.
pub(super) struct OwnSession(Option<LockDriver>, Rc<RefCell<Causes>>);

impl OwnSession {
    /// Runs the session while `work` runs, and then until it is released. If the store is away, it expires instead.
    pub(super) async fn run_beside<T>(self, work: impl Future<Output = T>) -> T {
        let Some(driver) = self.0 else { return work.await };
        let note = |notice| {
            if let LockNotice::Failed(why) = notice {
                self.1.borrow_mut().on_failure(why.to_string());
            } else if let LockNotice::Deletion(wait) = notice {
                self.1.borrow_mut().on_deletion();
                print_error(&format!("warning: {}\n", locks::why_deleted(wait)));
            } else if let LockNotice::LeaseLimited(raise) = notice {
                self.1.borrow_mut().on_limit(raise.from, clock::now().boot.after(raise.remaining));
                warn_on_terminal(&locks::why_limited(raise));
            }
        };
        let (mut driver, mut work) = (std::pin::pin!(driver.run(note)), std::pin::pin!(work));
        let result = tokio::select! {
            result = &mut work => result,
            () = &mut driver => return work.await,
        };
        tokio::time::timeout(REPLY_TIMEOUT, driver).await.ok();
        result
    }
}

impl LockAsker {
    pub(super) fn new(config: &LockConfig, random: u128) -> (Self, OwnSession) {
        let (backend, driver) = match &config.target {
            Target::Sidecar(address, wanted) => (Backend::Sidecar(address.clone(), wanted.clone()), None),
            Target::Store { store, identity } => {
                let (epoch, if_behind) = config.epoch.map_or((Epoch(0), IfBehind::Follow), |it| (it, IfBehind::Refuse));
                let claims = EpochGuard::new(store.claims(ClaimsUser::Command), epoch, if_behind, warn_on_terminal);
                let (identity, timings) = (identity.clone(), config.timings);
                let seed = u64::try_from(random >> 64).expect("half of the bits are left");
                let settings = LockSettings { identity, epoch, timings, store: claims.capabilities(), seed };
                let (client, driver) = locks::start(Arc::<EpochGuard>::clone(&claims), settings);
                (Backend::Store(client, claims), Some(driver))
            }
        };
        let owner = Owner::parse(&format!("{random:032x}")).expect("it has 32 digits");
        let causes = Rc::default();
        // An operator stops the command with a SIGTERM to this process.
        let program = config.command.first().and_then(|program| name_of(program)).unwrap_or_default();
        let process = Process::new(std::process::id(), &program);
        (
            Self { name: config.name.clone(), owner, process, backend, causes: Rc::clone(&causes) },
            OwnSession(driver, causes),
        )
    }

    pub(super) async fn ask(&self, kind: RequestKind) -> CommandReply {
        if kind == RequestKind::Release {
            self.causes.borrow_mut().on_release();
        }
        let reply = match &self.backend {
            Backend::Store(client, claims) => {
                let mut reply = client
                    .ask(Request {
                        name: self.name.clone(),
                        owner: self.owner.clone(),
                        kind,
                        process: Some(self.process.clone()),
                    })
                    .await;
                if let Reply::Granted(grant) = &mut reply {
                    grant.term.epoch = claims.epoch();
                    if matches!(kind, RequestKind::Take { .. }) {
                        self.causes.borrow_mut().on_grant();
                    }
                }
                reply.into()
            }
            Backend::Sidecar(address, wanted) => match self.ask_sidecar(address, wanted, kind).await {
                Ok(answer) => reply_of(address, &answer),
                Err(AskFault::NotKnown(why)) => CommandReply::Unknown(why, None),
                Err(AskFault::Refused(why)) => CommandReply::Refused(why),
            },
        };
        if let CommandReply::Unknown(why, _) | CommandReply::Refused(why) = &reply {
            self.causes.borrow_mut().on_failed_request(why.clone());
        }
        reply
    }

    /// Why the last request, which was the release, may have had no effect.
    pub(super) fn failure_of_release(&self) -> Option<String> {
        self.causes.borrow().of_release()
    }

    /// Why the session was not renewed, or where to read that.
    pub(super) fn failure_of_renewal(&self) -> String {
        match self.backend {
            Backend::Sidecar(..) => {
                "the sidecar may be stopping; its log says why, unless it or this process was paused".into()
            }
            Backend::Store(..) => self.causes.borrow().of_renewal(),
        }
    }

    /// See [`Causes::note_of_limit`].
    pub(super) fn note_of_limit(&self) -> String {
        self.causes.borrow().note_of_limit(clock::now().boot)
    }

    async fn ask_sidecar(
        &self,
        address: &ApiAddress,
        wanted: &WantedSidecar,
        kind: RequestKind,
    ) -> Result<HttpAnswer, AskFault> {
        let (method, query, wait) = match kind {
            RequestKind::Take { of, wait, valid_for } => {
                check_sidecar(address, wanted).await?;
                // The reply must not come before the end of `--wait`.
                let millis = wait.as_nanos().div_ceil(1_000_000);
                let program: String = form_urlencoded::byte_serialize(self.process.program().as_bytes()).collect();
                let process = format!("pid={}&program={program}", self.process.pid());
                (
                    Method::POST,
                    format!("&of={of}&wait={millis}ms&valid_for={}ms&{process}", valid_for.as_millis()),
                    wait,
                )
            }
            RequestKind::Keep { token, valid_for } => {
                (Method::POST, format!("&term={token}&valid_for={}ms", valid_for.as_millis()), Duration::ZERO)
            }
            RequestKind::Release => (Method::DELETE, String::new(), Duration::ZERO),
        };
        // In a path, `+` is no space.
        let name =
            form_urlencoded::byte_serialize(self.name.as_str().as_bytes()).collect::<String>().replace('+', "%20");
        let path = format!("/locks/{name}?owner={}{query}", self.owner.as_str());
        let timeout = wait + REPLY_TIMEOUT + SIDECAR_SLACK;
        request(address, wanted, method, &path, timeout).await
    }

    /// See [`Claims::sign_of_life`].
    pub(super) fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        if let Backend::Store(_, claims) = &self.backend { claims.sign_of_life() } else { None }
    }

    /// Begins the end of the own session.
    pub(super) fn stop(&self) {
        if let Backend::Store(client, _) = &self.backend {
            client.stop();
        }
    }
}

/// For a condition that outlasts this run. cron would send a mail about it for every run.
fn warn_on_terminal(why: &str) {
    if io::stderr().is_terminal() {
        print_error(&format!("warning: {}\n", printable(why)));
    }
}

fn reply_of(address: &ApiAddress, answer: &HttpAnswer) -> CommandReply {
    let body = answer.body.as_str();
    let reply = match answer.status {
        StatusCode::OK => serde_json::from_str(body).ok().map(|json: GrantJson| CommandReply::Granted(json.grant())),
        StatusCode::CONFLICT => serde_json::from_str(body).ok().map(|json: HeldJson| CommandReply::Held(json.holder)),
        StatusCode::NO_CONTENT | StatusCode::PRECONDITION_FAILED => Some(CommandReply::Over),
        StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => None,
        status if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            let known_in = serde_json::from_str(body).ok().and_then(|json: UnknownJson| json.known_in_ms);
            Some(CommandReply::Unknown(refusal(address, answer), known_in.map(Duration::from_millis)))
        }
        _refused => Some(CommandReply::Refused(refusal(address, answer))),
    };
    reply.unwrap_or_else(|| {
        CommandReply::Refused(format!("{address} has no named locks; name the local API (port 4040) of a sidecar"))
    })
}
