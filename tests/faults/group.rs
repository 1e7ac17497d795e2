//! The sidecars of one election. Each is polled from its start, and all are judged together at the end.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::Value;
pub use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdOptions, EtcdServer};
use support::{Audit, Moment, Poller, PollerOptions, Sample, Sidecar, SidecarOptions, audit};
pub use support::{figure, wait_until};

/// The time limit for conditions that must come true. A loaded machine needs far less, so only failing tests reach it.
pub const PATIENCE: Duration = Duration::from_secs(90);
/// How long another sidecar may lead before [`SidecarGroup::elect`] asks it to resign.
const RESIGN_AFTER: Duration = Duration::from_millis(500);
/// The pause between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The metric of confirmed renewals.
const RENEWALS: &str = "bellwether_renewals_total{result=\"ok\"}";
/// The metric of how often a candidate held the lock and could not renew in time.
const JEOPARDY: &str = "bellwether_jeopardy_episodes_total";
/// With these flags every 200 is valid up to `until` itself. So a poller sees how far away `until` is, and the final
/// judgement requires that the next leader does not answer 200 before it.
pub const VALID_UNTIL_LEASE_END: [&str; 4] = ["--answer-validity", "60s", "--drain-timeout", "60s"];

/// A lease that no test outlives. So nothing in the test happens because the lease expired.
pub const NEVER_EXPIRES: [&str; 2] = ["--lease-ttl", "10m"];

/// For tests in which a term must go on. The lease and the reconnect window are longer than any pause of a busy machine.
/// Renewals are frequent, because these tests wait for them.
pub const STEADY: [&str; 6] = ["--lease-ttl", "10m", "--reconnect-window", "5m", "--keepalive-interval", "300ms"];

/// One etcd member, as most of these tests have it.
pub async fn one_member() -> Result<EtcdServer> {
    EtcdServer::start_with(EtcdOptions::fast()).await
}

/// Three members. On a busy machine they would lose their leader again and again with the times of [`EtcdOptions::fast`].
pub fn three_members() -> EtcdOptions {
    EtcdOptions {
        members: 3,
        heartbeat_interval: Duration::from_millis(50),
        election_timeout: Duration::from_millis(500),
        ..EtcdOptions::fast()
    }
}

/// Waits until the condition holds.
pub fn wait_for(what: &str, is_so: impl Fn() -> bool) -> Result<()> {
    support::wait_for(what, PATIENCE, || Ok(is_so()))
}

/// Runs this many elections at once, each on its own thread. `election` gets the number of one.
pub fn in_parallel<T: Send>(count: usize, election: impl Fn(usize) -> Result<T> + Sync) -> Result<Vec<T>> {
    let election = &election;
    thread::scope(|scope| {
        let running: Vec<_> = (0..count).map(|number| scope.spawn(move || election(number))).collect();
        let ended = running.into_iter().map(thread::ScopedJoinHandle::join);
        ended.map(|ended| ended.map_err(|_panic| anyhow!("an election's thread panicked"))?).collect()
    })
}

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

struct GroupMember {
    name: String,
    sidecar: Sidecar,
    poller: Poller,
}

/// The sidecars of one election. The name of each is also its identity, unless two of them share one identity.
pub struct SidecarGroup {
    endpoints: Vec<String>,
    arguments: Vec<String>,
    election: String,
    /// The protection that all sidecars run without.
    sabotage: Option<&'static str>,
    polling: PollerOptions,
    members: Vec<GroupMember>,
    /// The samples of additional pollers.
    more: Vec<(String, Vec<Sample>)>,
}

impl SidecarGroup {
    /// An election whose sidecars get these endpoints and arguments.
    pub fn new(endpoints: Vec<String>, arguments: &[&[&str]]) -> Self {
        let arguments = arguments.concat().iter().map(ToString::to_string).collect();
        let polling = PollerOptions { timeout: PATIENCE, ..PollerOptions::default() };
        let election = "test".to_owned();
        Self { endpoints, arguments, election, sabotage: None, polling, members: Vec::new(), more: Vec::new() }
    }

    /// Sets the name of the election.
    pub fn in_election(mut self, election: &str) -> Self {
        election.clone_into(&mut self.election);
        self
    }

    /// Turns this protection off in all sidecars, for a control.
    pub const fn without(mut self, protection: Option<&'static str>) -> Self {
        self.sabotage = protection;
        self
    }

    /// Sets the interval between two polls.
    pub fn polled_every(mut self, interval: Duration) -> Self {
        self.polling.interval = interval;
        self
    }

    /// Sets the path and the query of the polls.
    pub const fn polled_at(mut self, target: &'static str) -> Self {
        self.polling.target = target;
        self
    }

    /// The options with which a sidecar of this election is started.
    pub fn options(&self, identity: &str) -> SidecarOptions {
        let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), identity, &self.endpoints);
        options.election.clone_from(&self.election);
        options.arguments.clone_from(&self.arguments);
        match self.sabotage {
            Some(protection) => options.with_env("BELLWETHER_SABOTAGE", protection),
            None => options,
        }
    }

    /// Starts a sidecar and waits until it is a standby or leads. So the order of joining is the order in the line.
    pub fn join(&mut self, identity: &str) -> Result<()> {
        self.join_through(identity, &self.endpoints.clone())
    }

    /// Starts a sidecar that reaches etcd through these endpoints, and waits as [`join`](Self::join) does.
    pub fn join_through(&mut self, identity: &str, endpoints: &[String]) -> Result<()> {
        let mut options = self.options(identity);
        options.etcd_endpoints = endpoints.to_vec();
        self.join_as(identity, &options)?;
        self.wait_for(identity, |_, body| body["state"] != "starting")?;
        Ok(())
    }

    /// Starts a sidecar with these options and polls it. Does not wait for anything.
    pub fn join_as(&mut self, name: &str, options: &SidecarOptions) -> Result<()> {
        let sidecar = Sidecar::start(options)?;
        let poller = sidecar.poll(self.polling)?;
        self.members.push(GroupMember { name: name.to_owned(), sidecar, poller });
        Ok(())
    }

    /// The sidecar of this name.
    pub fn sidecar(&mut self, name: &str) -> Result<&mut Sidecar> {
        let member = self.members.iter_mut().find(|member| member.name == name);
        Ok(&mut member.with_context(|| format!("there is no {name}"))?.sidecar)
    }

    /// The poller of this sidecar.
    pub fn poller(&self, name: &str) -> Result<&Poller> {
        Ok(&self.member(name)?.poller)
    }

    fn member(&self, name: &str) -> Result<&GroupMember> {
        self.members.iter().find(|member| member.name == name).with_context(|| format!("there is no {name}"))
    }

    /// The names, in order of joining.
    pub fn names(&self) -> Vec<String> {
        self.members.iter().map(|member| member.name.clone()).collect()
    }

    /// Waits until `/leader` of this sidecar gives an answer for which `is_it` is true.
    pub fn wait_for(&self, name: &str, is_it: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        self.member(name)?.sidecar.wait_for(PATIENCE, is_it)
    }

    /// Waits for a line in the log of this sidecar.
    pub fn wait_for_log(&self, name: &str, text: &str) -> Result<String> {
        self.member(name)?.sidecar.wait_for_log(text, PATIENCE)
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
        let deadline = Moment::now().after(PATIENCE);
        loop {
            let now = Moment::now();
            let led = self
                .poller(name)?
                .wait_for(now, now.after(RESIGN_AFTER), |sample| sample.sent >= now && sample.leading().is_some());
            if let Some(sample) = led
                && let Some(answer) = sample.leading()
            {
                return Ok(LeadingAnswer { name: name.to_owned(), term: (answer.epoch, answer.term), sample });
            }
            ensure!(!deadline.passed(), "{name} does not lead: {}", self.describe_answers());
            for other in self.members.iter().filter(|other| other.name != name) {
                if matches!(other.sidecar.leader(), Ok((200, _))) {
                    // Its term may end by itself in between.
                    other.sidecar.resign("1s").ok();
                }
            }
        }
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
        let deadline = Moment::now().after(PATIENCE);
        loop {
            for member in self.members.iter().filter(|member| names.contains(&member.name)) {
                let leads = |sample: &Sample| {
                    sample.leading().map(|answer| (answer.epoch, answer.term)).filter(|term| wanted(*term))
                };
                let samples = member.poller.samples_since(since);
                if let Some((sample, term)) = samples.iter().find_map(|sample| Some((*sample, leads(sample)?))) {
                    return Ok(LeadingAnswer { name: member.name.clone(), term, sample });
                }
            }
            ensure!(
                !deadline.passed(),
                "none of {names:?} leads within {PATIENCE:?}; their answers: {}",
                self.describe_answers()
            );
            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Waits for the first answer of this sidecar, received at or after `since`, that is not a 200.
    pub fn wait_for_not_leading(&self, name: &str, since: Moment) -> Result<Sample> {
        let deadline = Moment::now().after(PATIENCE);
        let sample = self.poller(name)?.wait_for(since, deadline, |sample| sample.leading().is_none());
        sample.with_context(|| format!("{name} still answers 200 after {PATIENCE:?}: {}", self.describe_answers()))
    }

    /// Every 200 of this sidecar so far.
    pub fn leading_answers(&self, name: &str) -> Result<Vec<LeadingAnswer>> {
        let lead = |sample: &Sample| {
            let answer = sample.leading()?;
            Some(LeadingAnswer { name: name.to_owned(), term: (answer.epoch, answer.term), sample: *sample })
        };
        Ok(self.poller(name)?.samples().iter().filter_map(lead).collect())
    }

    /// Checks that no sidecar has answered 200 since this moment. Waits for one more answer of each sidecar first.
    pub fn nobody_led_since(&self, since: Moment) -> Result<()> {
        for member in &self.members {
            member.poller.catch_up(Moment::now())?;
            let led = member.poller.samples_since(since).into_iter().find(|sample| sample.leading().is_some());
            ensure!(led.is_none(), "{} led: {led:?}", member.name);
        }
        Ok(())
    }

    /// Waits until this sidecar has renewed its lease `more` times.
    pub fn wait_for_renewals(&mut self, name: &str, more: u32) -> Result<()> {
        let sidecar = &self.member(name)?.sidecar;
        let renewals = || sidecar.metric(RENEWALS).ok().flatten().unwrap_or(0.0);
        let enough = renewals() + f64::from(more);
        wait_for(&format!("{name} renews {more} more times"), || renewals() >= enough)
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
            let more = || sidecar.metric(RENEWALS).ok().flatten().is_some_and(|now| now > *before);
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
        let GroupMember { sidecar, poller, .. } = self.member(&lead.name)?;
        poller.catch_up(Moment::now())?;
        let in_term = |sample: &Sample| sample.leading().is_some_and(|it| (it.epoch, it.term) == lead.term);
        let interrupted = poller.samples_since(lead.sample.sent).into_iter().find(|sample| !in_term(sample));
        ensure!(interrupted.is_none(), "{lead:?}, then {interrupted:?}\n{}", sidecar.log_tail());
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

    fn describe_answers(&self) -> String {
        let say = |member: &GroupMember| {
            let answer = member.sidecar.leader();
            format!("\n{}: {answer:?}\n{}", member.name, member.sidecar.log_tail())
        };
        self.members.iter().map(say).collect()
    }

    /// Ends the polling and judges all answers. The sidecars must have kept the whole promise.
    pub fn end(self) -> Result<Audit> {
        let audit = self.end_without_judgement();
        ensure!(audit.keeps_the_promise(), "{audit}");
        Ok(audit)
    }

    /// Ends the polling without a judgement.
    pub fn end_without_judgement(self) -> Audit {
        let mut samples = self.more;
        for member in self.members {
            samples.push((member.name, member.poller.stop()));
        }
        audit(samples.iter().map(|(name, samples)| (name.as_str(), samples.as_slice())))
    }
}
