//! The sidecars of one election: the one way in which tests start several. Usually each is polled from its start, and
//! all answers are judged together.

#![expect(clippy::missing_errors_doc, reason = "each method fails if there is no such sidecar, or if it waits in vain")]

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::{
    Audit, Moment, PATIENCE, Poller, PollerOptions, Proxy, Sample, Sidecar, SidecarOptions, audit, wait_for,
    wait_for_some,
};

/// How many lines of a sidecar's log a report shows: those of the last few trials.
const LOG_LINES_MAX: usize = 400;
/// How long another sidecar may lead before [`SidecarGroup::elect`] asks it to resign.
const RESIGN_AFTER: Duration = Duration::from_millis(500);
/// The metric of confirmed renewals.
const RENEWALS: &str = "bellwether_renewals_total{result=\"ok\"}";
/// The metric of how often a candidate held the lock and could not renew in time.
const JEOPARDY: &str = "bellwether_jeopardy_episodes_total";

/// A lease that no test outlives. So nothing in the test happens because the lease expired.
pub const NEVER_EXPIRES: [&str; 2] = ["--lease-ttl", "10m"];
/// For tests in which a term must go on. The lease and the reconnect window are longer than any pause of a busy machine.
/// Renewals are frequent, because these tests wait for them.
pub const STEADY: [&str; 6] = ["--lease-ttl", "10m", "--reconnect-window", "5m", "--keepalive-interval", "300ms"];

/// An answer with status 200.
#[derive(Clone, Debug)]
pub struct LeadingAnswer {
    /// The sidecar that gave it.
    pub name: String,
    /// Epoch, then term.
    pub term: (u64, u64),
    /// The request and its answer.
    pub sample: Sample,
}

impl LeadingAnswer {
    fn of(name: &str, sample: Sample) -> Option<Self> {
        sample.leading().map(|answer| Self { name: name.to_owned(), term: (answer.epoch, answer.term), sample })
    }
}

/// A sidecar of a group, and what is between it and the store.
pub struct Member {
    pub name: String,
    /// Dropped before the poller, which may be waiting for its answer.
    pub sidecar: Sidecar,
    poller: Option<Poller>,
    /// One for each server. Empty if the sidecar reaches the store directly.
    pub proxies: Vec<Proxy>,
    /// The log of its earlier processes.
    past: Vec<String>,
}

impl Member {
    /// Kills the sidecar if it runs, and starts it again on the same ports. So the polling goes on.
    pub fn restart(&mut self) -> Result<()> {
        self.past = self.log();
        self.past.push(format!("--- started again, at {:?}", Moment::now()));
        self.sidecar.restart()
    }

    pub fn poller(&self) -> Result<&Poller> {
        self.poller.as_ref().with_context(|| format!("{} is not polled", self.name))
    }

    /// The samples since the last call.
    pub fn take_samples(&self) -> Vec<Sample> {
        self.poller.as_ref().map_or_default(Poller::take)
    }

    fn log(&self) -> Vec<String> {
        let mut lines = [self.past.clone(), self.sidecar.log()].concat();
        lines.split_off(lines.len().saturating_sub(LOG_LINES_MAX))
    }
}

/// The name of each sidecar is also its identity, unless two of them share one identity. As a slice, the group has its
/// members in the order of joining.
pub struct SidecarGroup {
    /// What all sidecars are started with.
    common: SidecarOptions,
    polling: Option<PollerOptions>,
    members: Vec<Member>,
    /// The samples of other pollers.
    more: Vec<(String, Vec<Sample>)>,
}

impl Deref for SidecarGroup {
    type Target = [Member];

    fn deref(&self) -> &[Member] {
        &self.members
    }
}

impl DerefMut for SidecarGroup {
    fn deref_mut(&mut self) -> &mut [Member] {
        &mut self.members
    }
}

impl SidecarGroup {
    /// An election whose sidecars get these arguments. The endpoints are empty unless the lock is in etcd.
    pub fn new(etcd_endpoints: &[String], arguments: &[&[&str]]) -> Self {
        let common = SidecarOptions::new("", etcd_endpoints).with(&arguments.concat());
        let polling = Some(PollerOptions { timeout: PATIENCE, ..PollerOptions::default() });
        Self { common, polling, members: Vec::new(), more: Vec::new() }
    }

    /// Sets the name of the election.
    #[must_use]
    pub fn in_election(mut self, election: &str) -> Self {
        election.clone_into(&mut self.common.election);
        self
    }

    /// Turns this protection off in all sidecars, for a control.
    #[must_use]
    pub fn without(mut self, protection: Option<&'static str>) -> Self {
        if let Some(protection) = protection {
            self.common = self.common.with_env("BELLWETHER_SABOTAGE", protection);
        }
        self
    }

    /// Sets how each sidecar is polled from its start. `None`: not at all, because a 200 delays the next release.
    #[must_use]
    pub const fn polled(mut self, polling: Option<PollerOptions>) -> Self {
        self.polling = polling;
        self
    }

    /// Sets the interval between two polls.
    #[must_use]
    pub fn polled_every(self, interval: Duration) -> Self {
        let polling = self.polling.unwrap_or_default();
        self.polled(Some(PollerOptions { interval, ..polling }))
    }

    /// Sets the path and the query of the polls.
    #[must_use]
    pub fn polled_at(self, target: &'static str) -> Self {
        let polling = self.polling.unwrap_or_default();
        self.polled(Some(PollerOptions { target, ..polling }))
    }

    /// The options with which a sidecar of this election is started.
    pub fn options(&self, identity: &str) -> SidecarOptions {
        SidecarOptions { identity: identity.to_owned(), ..self.common.clone() }
    }

    /// Starts a sidecar and waits until it is a standby or leads. So the order of joining is the order in the line.
    pub fn join(&mut self, identity: &str) -> Result<()> {
        self.join_through(identity, &self.common.etcd_endpoints.clone())
    }

    /// Starts a sidecar that reaches etcd through these endpoints, and waits as [`join`](Self::join) does.
    pub fn join_through(&mut self, identity: &str, endpoints: &[String]) -> Result<()> {
        let mut options = self.options(identity);
        options.etcd_endpoints = endpoints.to_vec();
        self.join_as(identity, &options)?;
        self.member(identity)?.sidecar.wait_until_in_line()
    }

    /// Starts a sidecar with these options. Waits only until it listens.
    pub fn join_as(&mut self, name: &str, options: &SidecarOptions) -> Result<()> {
        self.join_behind(name, options, Vec::new())
    }

    /// The same for a sidecar whose options name these proxies. It replaces a sidecar of the same name.
    pub fn join_behind(&mut self, name: &str, options: &SidecarOptions, proxies: Vec<Proxy>) -> Result<()> {
        let sidecar = Sidecar::start(options)?;
        let poller = self.polling.map(|polling| sidecar.poll(polling)).transpose()?;
        let member = Member { name: name.to_owned(), sidecar, poller, proxies, past: Vec::new() };
        match self.members.iter_mut().find(|former| former.name == name) {
            Some(former) => self.more.push((name.to_owned(), std::mem::replace(former, member).take_samples())),
            None => self.members.push(member),
        }
        Ok(())
    }

    /// Starts to poll a sidecar of a group that is not polled.
    pub fn poll_with(&mut self, name: &str, polling: PollerOptions) -> Result<()> {
        let member = self.member_mut(name)?;
        member.poller = Some(member.sidecar.poll(polling)?);
        Ok(())
    }

    pub fn member(&self, name: &str) -> Result<&Member> {
        self.members.iter().find(|member| member.name == name).with_context(|| format!("there is no {name}"))
    }

    pub fn member_mut(&mut self, name: &str) -> Result<&mut Member> {
        self.members.iter_mut().find(|member| member.name == name).with_context(|| format!("there is no {name}"))
    }

    pub fn sidecar(&mut self, name: &str) -> Result<&mut Sidecar> {
        Ok(&mut self.member_mut(name)?.sidecar)
    }

    pub fn sidecars(&self) -> Vec<&Sidecar> {
        self.members.iter().map(|member| &member.sidecar).collect()
    }

    pub fn poller(&self, name: &str) -> Result<&Poller> {
        self.member(name)?.poller()
    }

    /// The names, in order of joining.
    pub fn names(&self) -> Vec<String> {
        self.members.iter().map(|member| member.name.clone()).collect()
    }

    /// Waits until `/leader` of this sidecar gives an answer for which `is_it` is true.
    pub fn wait_for(&self, name: &str, is_it: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        self.member(name)?.sidecar.wait_for(is_it)
    }

    /// Waits for a line in the log of this sidecar.
    pub fn wait_for_log(&self, name: &str, text: &str) -> Result<String> {
        self.member(name)?.sidecar.wait_for_log(text)
    }

    /// How many lines in the log of this sidecar contain the text.
    pub fn times_logged(&self, name: &str, text: &str) -> Result<usize> {
        Ok(self.member(name)?.sidecar.log().iter().filter(|line| line.contains(text)).count())
    }

    /// Waits for the first 200 of any sidecar to a request that was sent at or after `since`.
    pub fn wait_for_lead_since(&self, since: Moment) -> Result<LeadingAnswer> {
        self.wait_for_lead(since, &self.names(), |_| true)
    }

    /// Waits for the first 200 of this sidecar to a request that was sent at or after `since`.
    pub fn wait_for_lead_of(&self, name: &str, since: Moment) -> Result<LeadingAnswer> {
        self.wait_for_lead(since, &[name.to_owned()], |_| true)
    }

    /// Waits until this sidecar leads. On a busy machine a short lease can expire before the test begins, and another
    /// sidecar then leads: it is asked to resign.
    pub fn elect(&self, name: &str) -> Result<LeadingAnswer> {
        let led = wait_for_some(&format!("{name} leads"), || {
            let now = Moment::now();
            let leads = |sample: &Sample| sample.sent >= now && sample.leading().is_some();
            if let Some(sample) = self.poller(name)?.wait_for(now, now.after(RESIGN_AFTER), leads) {
                return Ok(LeadingAnswer::of(name, sample));
            }
            for other in self.members.iter().filter(|other| other.name != name) {
                if matches!(other.sidecar.leader(), Ok((200, _))) {
                    // Its term may end by itself in between.
                    other.sidecar.resign("1s").ok();
                }
            }
            Ok(None)
        });
        led.with_context(|| self.describe_answers())
    }

    /// Waits for the first 200 of any sidecar in a higher term than this one.
    pub fn wait_for_next_term(&self, after: &LeadingAnswer) -> Result<LeadingAnswer> {
        self.wait_for_lead(after.sample.sent, &self.names(), |term| term > after.term)
    }

    fn wait_for_lead(
        &self,
        since: Moment,
        names: &[String],
        wanted: impl Fn((u64, u64)) -> bool,
    ) -> Result<LeadingAnswer> {
        let led = wait_for_some(&format!("one of {names:?} leads"), || {
            for member in self.members.iter().filter(|member| names.contains(&member.name)) {
                let samples = member.poller()?.samples_since(since).into_iter();
                let mut leads = samples.filter_map(|sample| LeadingAnswer::of(&member.name, sample));
                if let Some(lead) = leads.find(|lead| wanted(lead.term)) {
                    return Ok(Some(lead));
                }
            }
            Ok(None)
        });
        led.with_context(|| self.describe_answers())
    }

    /// Waits for the first answer of this sidecar, received at or after `since`, that is not a 200.
    pub fn wait_for_not_leading(&self, name: &str, since: Moment) -> Result<Sample> {
        let deadline = Moment::now().after(PATIENCE);
        let sample = self.poller(name)?.wait_for(since, deadline, |sample| sample.leading().is_none());
        sample.with_context(|| format!("{name} still answers 200 after {PATIENCE:?}: {}", self.describe_answers()))
    }

    /// Every 200 of this sidecar so far.
    pub fn leading_answers(&self, name: &str) -> Result<Vec<LeadingAnswer>> {
        Ok(self.poller(name)?.samples().into_iter().filter_map(|sample| LeadingAnswer::of(name, sample)).collect())
    }

    /// The last 200 of this term so far.
    pub fn last_of_term(&self, lead: &LeadingAnswer) -> Result<Sample> {
        let leads = self.leading_answers(&lead.name)?;
        let last = leads.iter().filter(|later| later.term == lead.term).max_by_key(|later| later.sample.received);
        Ok(last.context("the leader of this term has never answered 200")?.sample)
    }

    /// Checks that no sidecar has answered 200 since this moment. Waits for one more answer of each sidecar first.
    pub fn nobody_led_since(&self, since: Moment) -> Result<()> {
        for member in &self.members {
            member.poller()?.catch_up(Moment::now())?;
            let led = member.poller()?.samples_since(since).into_iter().find(|sample| sample.leading().is_some());
            ensure!(led.is_none(), "{} led: {led:?}", member.name);
        }
        Ok(())
    }

    /// Waits until this sidecar has renewed its lease `more` times.
    pub fn wait_for_renewals(&mut self, name: &str, more: u32) -> Result<()> {
        let sidecar = &self.member(name)?.sidecar;
        let renewals = || anyhow::Ok(sidecar.metric(RENEWALS)?.unwrap_or(0.0));
        let enough = renewals()? + f64::from(more);
        wait_for(&format!("{name} renews {more} more times"), || Ok(renewals()? >= enough))
            .with_context(|| self.describe_answers())
    }

    /// How often each sidecar has renewed so far.
    pub fn renewals(&mut self) -> Result<Vec<f64>> {
        let mut renewals = Vec::new();
        for name in self.names() {
            renewals.push(self.sidecar(&name)?.metric(RENEWALS)?.unwrap_or(0.0));
        }
        Ok(renewals)
    }

    /// Waits until each sidecar has renewed more often than these counts say.
    pub fn wait_until_all_renew(&mut self, than: &[f64]) -> Result<()> {
        let names = self.names();
        for (name, before) in names.iter().zip(than) {
            let sidecar = &*self.sidecar(name)?;
            let more = || Ok(sidecar.metric(RENEWALS)?.is_some_and(|now| now > *before));
            wait_for(&format!("{name} renews again"), more)?;
        }
        Ok(())
    }

    /// The number of Jeopardy episodes of all sidecars together.
    pub fn jeopardy_episodes(&mut self) -> Result<f64> {
        let mut episodes = 0.0;
        for name in self.names() {
            episodes += self.sidecar(&name)?.metric(JEOPARDY)?.with_context(|| format!("{name} lacks {JEOPARDY}"))?;
        }
        Ok(episodes)
    }

    /// Checks that the leader has answered 200 in the same term since this answer. Waits for one more answer first.
    pub fn has_led_since(&self, lead: &LeadingAnswer) -> Result<()> {
        let (sidecar, poller) = (&self.member(&lead.name)?.sidecar, self.poller(&lead.name)?);
        poller.catch_up(Moment::now())?;
        let in_term = |sample: &Sample| sample.leading().is_some_and(|it| (it.epoch, it.term) == lead.term);
        let interrupted = poller.samples_since(lead.sample.sent).into_iter().find(|sample| !in_term(sample));
        ensure!(interrupted.is_none(), "{lead:?}, then {interrupted:?}\n{}", sidecar.log_tail());
        Ok(())
    }

    /// Starts a sidecar again that has exited or was killed, and waits until it is a standby.
    pub fn come_back(&mut self, name: &str) -> Result<()> {
        self.member_mut(name)?.restart()?;
        self.wait_for(name, |_, body| body["state"] == "standby")?;
        Ok(())
    }

    /// Kills a sidecar, if it runs, and starts it again on the same ports, with more arguments.
    pub fn restart_with(&mut self, name: &str, arguments: &[&str]) -> Result<()> {
        let options = self.options(name).with(arguments);
        let sidecar = self.sidecar(name)?;
        let (http, telemetry) = (sidecar.http(), sidecar.telemetry());
        if sidecar.exited()?.is_none() {
            sidecar.kill9()?;
        }
        *sidecar = Sidecar::start_at(options, http, telemetry)?;
        Ok(())
    }

    /// Adds the samples of another poller of this sidecar.
    pub fn add_samples(&mut self, name: &str, samples: Vec<Sample>) {
        self.more.push((name.to_owned(), samples));
    }

    /// The end of each sidecar's log, also of its earlier processes.
    pub fn logs(&self) -> String {
        let log = |member: &Member| format!("--- {}:\n{}\n", member.name, member.log().join("\n"));
        self.members.iter().map(log).collect()
    }

    /// The answer of each sidecar now and its last log lines, for an error.
    pub fn describe_answers(&self) -> String {
        let say = |member: &Member| {
            let answer = member.sidecar.leader();
            format!("\n{}: {answer:?}\n{}", member.name, member.sidecar.log_tail())
        };
        self.members.iter().map(say).collect()
    }

    /// What the answers since the last call prove.
    pub fn audit(&mut self) -> Audit {
        let mut samples = std::mem::take(&mut self.more);
        samples.extend(self.members.iter().map(|member| (member.name.clone(), member.take_samples())));
        audit(samples.iter().map(|(name, samples)| (name.as_str(), samples.as_slice())))
    }

    /// The same, and the sidecars must have kept the whole promise.
    pub fn judge(&mut self) -> Result<Audit> {
        let audit = self.audit();
        ensure!(audit.keeps_the_promise(), "{audit}");
        Ok(audit)
    }

    /// Ends the polling and judges all answers.
    pub fn end(mut self) -> Result<Audit> {
        self.stop_polling();
        self.judge()
    }

    /// Ends the polling without a judgement.
    pub fn end_without_judgement(mut self) -> Audit {
        self.stop_polling();
        self.audit()
    }

    fn stop_polling(&mut self) {
        for member in &mut self.members {
            self.more.extend(member.poller.take().map(|poller| (member.name.clone(), poller.stop())));
        }
    }
}
