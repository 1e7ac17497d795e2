//! Asks whether a command may start: a running sidecar, or the store itself.

use std::cmp::Ordering;
use std::time::Duration;

use bellwether_jobs::{Ending, JobName, KeepAlive, RunGrant, StartDecision, StartReply, StartRequest};
use bellwether_process::input::HumanDuration;
use bellwether_process::timestamps::{millis, parse_time, timestamp};
use bellwether_types::ids::Identity;
use bellwether_types::timings::LEASE_TTL_DEFAULT;
use hyper::{Method, StatusCode};

use crate::cli::ask::{AskError, HttpAnswer, ask};
use crate::cli::sidecar_client::{AskFault, SIDECAR_TIMEOUT, check_sidecar, explain, refusal, request};
use crate::jobs::{ANSWER_TIMEOUT, ASK_AGAIN, AnswerJson, CLAIM_IS_SENT, JobError, Jobs};
use crate::settings::wanted::WantedSidecar;
use crate::settings::{ApiAddress, OnceConfig, Target};

/// The time between two requests when the answer does not say how long to wait.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Sends the requests about one job.
pub(super) struct JobClient {
    job: JobName,
    backend: JobBackend,
}

enum JobBackend {
    Sidecar(ApiAddress, WantedSidecar),
    Store(Box<Jobs>),
}

impl From<JobError> for AskFault {
    fn from(error: JobError) -> Self {
        if error.is_final() { Self::Refused(error.to_string()) } else { Self::NotKnown(error.to_string()) }
    }
}

/// A reply, with its body if the record could be read.
type JobReply = (StartReply, Option<Box<AnswerJson>>);

impl JobClient {
    pub(super) fn new(config: &OnceConfig) -> Self {
        let backend = match &config.target {
            Target::Sidecar(address, wanted) => JobBackend::Sidecar(address.clone(), wanted.clone()),
            Target::Store { store, identity } => JobBackend::Store(Box::new(Jobs::without_sidecar(&**store, identity))),
        };
        Self { job: config.job.clone(), backend }
    }

    pub(super) const fn job(&self) -> &JobName {
        &self.job
    }

    /// Asks whether the command may start, or continue.
    pub(super) async fn ask(&self, question: &StartRequest) -> JobReply {
        match &self.backend {
            JobBackend::Sidecar(address, wanted) => {
                // A run that has begun is renewed also by a sidecar that has restarted under another identity.
                if question.taken_by.is_none()
                    && let Err(fault) = check_sidecar(address, wanted).await
                {
                    return failed(fault);
                }
                self.ask_sidecar(address, wanted, question).await
            }
            JobBackend::Store(jobs) => {
                let asker = jobs.asker(&self.job, question.run);
                match jobs.ask(&self.job, question, None, None).await {
                    Ok(job_answer) => {
                        asker.gets(&job_answer);
                        let is_known = !matches!(job_answer.answer, StartDecision::Unknown(_));
                        reply(question, is_known, AnswerJson::of(&self.job, &job_answer))
                    }
                    Err(error) => failed(error.into()),
                }
            }
        }
    }

    async fn ask_sidecar(&self, address: &ApiAddress, wanted: &WantedSidecar, question: &StartRequest) -> JobReply {
        let answer = match post(address, &path(&self.job, question)).await {
            Ok(answer) => answer,
            Err(error) => return unknown(explain(wanted, &error)),
        };
        match (answer.status, serde_json::from_str::<AnswerJson>(&answer.body)) {
            (StatusCode::OK | StatusCode::CONFLICT, Ok(body)) => reply(question, true, body),
            (StatusCode::SERVICE_UNAVAILABLE, Ok(body)) => reply(question, false, body),
            (StatusCode::SERVICE_UNAVAILABLE, Err(_)) => {
                unknown(reason(&self.job, &refusal(address, &answer)).to_owned())
            }
            (StatusCode::NOT_FOUND, _) => {
                refused(format!("{address} does not support jobs; name the local API (port 4040) of a sidecar"))
            }
            (_other, _) => refused(refusal(address, &answer)),
        }
    }

    /// Reports that the run of this start has ended. After an error it must be reported again.
    pub(super) async fn end(&self, start: StartRequest, ending: Ending) -> Result<(), String> {
        let StartRequest { run, taken_by, .. } = start;
        match &self.backend {
            JobBackend::Sidecar(address, wanted) => {
                let exit_code = match ending {
                    Ending::Exited(code) => format!("&exit_code={code}"),
                    Ending::Stopped => String::new(),
                };
                let by = query([("by", taken_by.map(|by| by.as_str().to_owned()))]);
                let path = format!("/once/{}/end?run={run}{exit_code}&{by}", self.job);
                let answer = post(address, &path).await.map_err(|error| explain(wanted, &error))?;
                if answer.status == StatusCode::SERVICE_UNAVAILABLE {
                    return Err(reason(&self.job, &refusal(address, &answer)).to_owned());
                }
                Ok(())
            }
            JobBackend::Store(jobs) => {
                // Whoever has interrupted a command before its start must not wait for a store that is away.
                let limit = if taken_by.is_none() { ANSWER_TIMEOUT } else { Duration::MAX };
                let ended = tokio::time::timeout(limit, jobs.end(&self.job, run, taken_by.as_ref(), ending)).await;
                ended
                    .map_err(|_elapsed| format!("there was no answer within {limit:?}"))?
                    .map(drop)
                    .map_err(|it| it.to_string())
            }
        }
    }

    /// Removes the record of the job. `false`: there was none.
    pub(super) async fn forget(&self) -> Result<bool, AskFault> {
        match &self.backend {
            JobBackend::Sidecar(address, wanted) => {
                check_sidecar(address, wanted).await?;
                let answer =
                    request(address, wanted, Method::DELETE, &format!("/once/{}", self.job), SIDECAR_TIMEOUT).await?;
                match answer.status {
                    StatusCode::OK => Ok(true),
                    StatusCode::NOT_FOUND if answer.body.contains("forgotten") => Ok(false),
                    _refused => Err(AskFault::NotKnown(refusal(address, &answer))),
                }
            }
            JobBackend::Store(jobs) => Ok(jobs.forget(&self.job).await?),
        }
    }
}

async fn post(address: &ApiAddress, path: &str) -> Result<HttpAnswer, AskError> {
    ask(address, Method::POST, path, SIDECAR_TIMEOUT).await
}

fn path(job: &JobName, question: &StartRequest) -> String {
    let StartRequest { run, every, slot, keep_alive, .. } = question;
    let slot = slot.map_or_default(|slot| format!("&slot={}", timestamp(slot)));
    let keep_alive =
        keep_alive.map_or_default(|it| format!("&ttl={}&take_over={}", HumanDuration(it.ttl()), it.take_over));
    let others = query([
        ("previous_slot", question.neighbours.map(|it| timestamp(it.previous).to_string())),
        ("next_slot", question.neighbours.map(|it| timestamp(it.next).to_string())),
        ("again", Some(question.again.to_string())),
        ("program", question.program.as_deref().map(str::to_owned)),
        ("by", question.taken_by.as_ref().map(|by| by.as_str().to_owned())),
        ("retry_failed", is_retry(question).then(|| "true".to_owned())),
        ("command_hash", question.command_hash.filter(|_| question.taken_by.is_none()).map(|hash| hash.to_string())),
    ]);
    format!("/once/{job}?run={run}&every={}{slot}{keep_alive}&{others}", HumanDuration(every.interval()))
}

fn query<const N: usize>(parameters: [(&str, Option<String>); N]) -> String {
    let given = parameters.into_iter().filter_map(|(name, value)| Some((name, value?)));
    form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
}

/// A renewal repeats nothing, and `again` repeats any run.
const fn is_retry(question: &StartRequest) -> bool {
    question.retry_failed && question.taken_by.is_none() && !question.again
}

fn reply(question: &StartRequest, is_known: bool, mut body: AnswerJson) -> JobReply {
    // The exit code of a retry says how the run has ended. So it waits for that.
    if is_retry(question)
        && !body.yours
        && body.run.state == "running"
        && body.run.order_of(question) == Some(Ordering::Equal)
    {
        let interval = question.keep_alive.map_or(RETRY_INTERVAL, KeepAlive::look_again_after);
        body.ask_again_in_ms.get_or_insert(millis(interval));
    }
    let (run, again) = (&body.run, body.ask_again_in_ms.map(Duration::from_millis));
    let reply = if !is_known {
        StartReply::Unknown {
            ask_again_in: again.unwrap_or(RETRY_INTERVAL),
            why: body.error.clone().unwrap_or_default(),
            watched_ttl: run.ttl_ms.map(Duration::from_millis),
        }
    } else if body.yours {
        let Some(slot) = parse_time(&run.slot) else { return refused("the answer has no scheduled time".into()) };
        StartReply::Yours(RunGrant { by: Identity::new(&run.by), slot, starts: run.starts })
    } else {
        StartReply::NotYours { look_again_in: again }
    };
    (reply, Some(Box::new(body)))
}

fn failed(fault: AskFault) -> JobReply {
    match fault {
        AskFault::NotKnown(why) => unknown(why),
        AskFault::Refused(why) => refused(why),
    }
}

fn unknown(why: String) -> JobReply {
    // To give up at the end of `--wait` would lose that run.
    let watched_ttl = why.contains(CLAIM_IS_SENT).then_some(LEASE_TTL_DEFAULT);
    (StartReply::Unknown { ask_again_in: RETRY_INTERVAL, why, watched_ttl }, None)
}

fn refused(why: String) -> JobReply {
    (StartReply::Refused(why), None)
}

/// Removes the job's name and the advice to ask again, which is for applications: this program asks again by itself.
fn reason<'a>(job: &JobName, words: &'a str) -> &'a str {
    let words = words.strip_suffix(ASK_AGAIN).unwrap_or(words);
    words.strip_prefix(job.as_str()).and_then(|words| words.strip_prefix(": ")).unwrap_or(words)
}
