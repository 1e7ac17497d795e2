//! `/once`: whether a scheduled job may start here. The responses do not say who leads, so no release waits for them.

mod parameters;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, State};
use axum::http::request::Parts;
use axum::http::{Response, StatusCode, Uri, header};
use bellwether_election::{NotLeading, Participation};
use bellwether_jobs::{JobName, StartDecision};
use serde::Serialize;

use self::parameters::{read_ask, read_end};
use crate::api::error::HttpError;
use crate::api::job_requests::{in_time, late};
use crate::api::query::{bad_request, truncated};
use crate::api::refusal::{Refusal, json, whole_seconds};
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::jobs::{ASK_AGAIN, AnswerJson, CLAIM_IS_SENT, JobError, RunJson};

/// How often the metrics of jobs are read from the store: as often as Prometheus scrapes by default.
const METRICS_INTERVAL: Duration = Duration::from_mins(1);

/// The body of `GET /once`.
#[derive(Serialize)]
struct JobsBody {
    jobs: Vec<RunJson>,
}

/// The body of `DELETE /once/<job>`.
#[derive(Serialize)]
struct ForgottenBody<'a> {
    forgotten: bool,
    job: &'a str,
}

/// The job in the path of a request. A client that may not do this is refused.
pub(super) struct Job(JobName);

impl FromRequestParts<Arc<Shared>> for Job {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> Result<Self, Refusal> {
        Allowed::from_request_parts(parts, shared).await?;
        let name =
            Path::<String>::from_request_parts(parts, shared).await.map_err(|fault| bad_request(fault.body_text()))?;
        JobName::parse(&name).map(Self).map_err(|why| bad_request(format!("{:?} {why}", truncated(&name))))
    }
}

pub(super) async fn ask(State(shared): State<Arc<Shared>>, Job(job): Job, uri: Uri) -> Result<Response<Body>, Refusal> {
    let ask = read_ask(&uri, shared.now().wall)?;
    if shared.info.part == Participation::Observer {
        return Err(Refusal::new(
            StatusCode::FORBIDDEN,
            "this sidecar was started with --never-lead, and takes no runs",
        ));
    }
    // A start that comes during a stop begins nothing, so clients that keep asking do not delay the exit.
    let obstacle = shared.obstacle(NotLeading::forbids_jobs);
    let _open = obstacle.is_none().then(|| shared.running_jobs().open_request());
    let start = shared.job_requests.start(&job, ask.run);
    let _waiting = obstacle.is_none().then(|| start.clients.join());
    let asker = shared.jobs.asker(&job, ask.run);
    let calls = {
        let (jobs, job, ask, start) = (Arc::clone(&shared.jobs), job.clone(), ask.clone(), Arc::clone(&start));
        // Without the box, each future that passes this one on would have room for a copy.
        Box::pin(async move { jobs.ask(&job, &ask, obstacle.as_deref(), Some(&start.clients)).await })
    };
    let job_answer = shared.job_requests.carry_out(Arc::clone(&start), calls).await;
    let job_answer = job_answer.map_err(|error| {
        if error.is_final() {
            Refusal::new(StatusCode::FORBIDDEN, error.to_string())
        } else if start.clients.is_claimed_for() && [late(), JobError::NoTurn].contains(&error) {
            tracing::warn!(
                %job,
                %error,
                "the store has not confirmed a run in time; it is lost unless this start or the next one gets it from this sidecar"
            );
            not_known(&job, &format!("{error}{CLAIM_IS_SENT}"))
        } else {
            not_known(&job, &error)
        }
    })?;
    asker.gets(&job_answer);
    shared.metrics.observe_job(&job, &job_answer.record, job_answer.record.trouble());
    match ask.keep_alive.filter(|_| job_answer.answer == StartDecision::Yours) {
        Some(keep_alive) => shared.running_jobs().keep(&job, ask.run, shared.now().boot.after(keep_alive.ttl())),
        None => shared.running_jobs().forget(&job, ask.run),
    }
    let status = match job_answer.answer {
        StartDecision::Yours => StatusCode::OK,
        StartDecision::NotYours(_) => StatusCode::CONFLICT,
        StartDecision::Unknown(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    let mut response = json(status, &AnswerJson::of(&job, &job_answer));
    if let (StartDecision::Unknown(_), Some(after)) = (job_answer.answer, job_answer.ask_again_in()) {
        response.headers_mut().insert(header::RETRY_AFTER, whole_seconds(after));
    }
    Ok(response)
}

pub(super) async fn end(State(shared): State<Arc<Shared>>, Job(job): Job, uri: Uri) -> Result<Response<Body>, Refusal> {
    let (run, taken_by, ending) = read_end(&uri)?;
    let _open = shared.running_jobs().open_request();
    let (jobs, name, start) = (Arc::clone(&shared.jobs), job.clone(), shared.job_requests.start(&job, run));
    let calls = Box::pin(async move { jobs.end(&name, run, taken_by.as_ref(), ending).await });
    let ended = shared.job_requests.carry_out(start, calls).await.map_err(|fault| not_known(&job, &fault))?;
    shared.running_jobs().forget(&job, run);
    let Some(record) = ended else {
        let why = "this run does not belong to this sidecar, or its end was already reported";
        return Err(Refusal::new(StatusCode::CONFLICT, why));
    };
    shared.metrics.observe_job(&job, &record, record.trouble());
    Ok(json(StatusCode::OK, &RunJson::of(&job, &record, record.trouble())))
}

pub(super) async fn list(State(shared): State<Arc<Shared>>) -> Result<Response<Body>, Refusal> {
    let fault = |fault: JobError| Refusal::unavailable(format!("the jobs cannot be read: {fault}"));
    let jobs = Arc::clone(&shared.jobs);
    let jobs = shared.job_requests.carry_out(Arc::default(), async move { jobs.list().await }).await.map_err(fault)?;
    let now = shared.now().wall;
    shared.metrics.update_jobs(&jobs, now);
    let jobs = jobs.iter().map(|(job, record)| RunJson::listed(job, record, now)).collect();
    Ok(json(StatusCode::OK, &JobsBody { jobs }))
}

/// Keeps the metrics of jobs current between requests, because runs end and get lost on other replicas. It never returns.
pub async fn follow_jobs(shared: Arc<Shared>) -> HttpError {
    loop {
        tokio::time::sleep(METRICS_INTERVAL).await;
        // The election reports a store that fails.
        if shared.metrics.has_jobs()
            && let Ok(jobs) = shared.jobs.list().await
        {
            shared.metrics.update_jobs(&jobs, shared.now().wall);
        }
    }
}

pub(super) async fn forget(State(shared): State<Arc<Shared>>, Job(job): Job) -> Result<Response<Body>, Refusal> {
    // A removal must not outlive its request: it could hit a run that the operator has not seen.
    let forgotten = in_time(shared.jobs.forget(&job)).await.map_err(|fault| not_known(&job, &fault))?;
    shared.metrics.forget_job(&job);
    let status = if forgotten { StatusCode::OK } else { StatusCode::NOT_FOUND };
    Ok(json(status, &ForgottenBody { forgotten, job: job.as_str() }))
}

fn not_known(job: &JobName, fault: &impl Display) -> Refusal {
    Refusal::unavailable(format!("{job}: {fault}{ASK_AGAIN}"))
}
