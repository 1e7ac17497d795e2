//! The modelled etcd, and the errors that it can make on purpose.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bellwether_election::etcd::{Call, CallError, CallErrorKind, Response, WatchTarget};
use bellwether_types::ids::{Identity, LeaseId, Revision};
use simulation::etcd::{
    Behaviour, ClientRequest, ClusterOptions, ClusterOutput, LeaseExtension, ModelledCluster, OperatorAction, Ticket,
};

use crate::tested_etcd::{ClusterShape, GrantedLeases, KeepAliveResult, SentCall, TestedEtcd, WatchReport};

/// An error of a wrong model. The comparison must notice each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModelDefect {
    /// A keep-alive of a lease that does not exist renews it.
    MissingLeaseLives,
    /// Leases do not expire.
    NothingExpires,
    /// A claim with a lease that is gone wins.
    LostLeaseClaims,
    /// A resume that finds no candidate key is won.
    EveryResumeIsWon,
    /// An announcement is made without the lock.
    AnybodyAnnounces,
    /// A watch from before a compaction is silent.
    CompactionGoesUnsaid,
}

pub struct ModelEtcd {
    cluster: ModelledCluster,
    behaviour: Behaviour,
    now: u64,
    tickets: u64,
    defect: Option<ModelDefect>,
    granted: BTreeSet<LeaseId>,
    leases: GrantedLeases,
    answered: BTreeMap<Ticket, Result<Response, CallError>>,
    renewed: BTreeMap<Ticket, KeepAliveResult>,
    heard: BTreeMap<Ticket, VecDeque<WatchReport>>,
    /// Until when a call may take, and to which member it was sent.
    patience: BTreeMap<Ticket, (u64, usize)>,
}

impl ModelEtcd {
    pub fn new(shape: ClusterShape, behaviour: Behaviour, seed: u64, defect: Option<ModelDefect>) -> Self {
        let options = ClusterOptions {
            members: shape.members,
            behaviour,
            extension: LeaseExtension::Full,
            election_timeout: shape.election_timeout,
            seed,
            layout: shape.layout,
        };
        Self {
            cluster: ModelledCluster::new(options),
            behaviour,
            now: 0,
            tickets: 0,
            defect,
            granted: BTreeSet::new(),
            leases: GrantedLeases::new(shape.layout),
            answered: BTreeMap::new(),
            renewed: BTreeMap::new(),
            heard: BTreeMap::new(),
            patience: BTreeMap::new(),
        }
    }

    fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket(self.tickets)
    }

    fn ask(&mut self, member: usize, asked: ClientRequest) -> Ticket {
        let ticket = self.ticket();
        self.cluster.ask(self.now, member, ticket, asked);
        // A refusal comes at once. Waiting for the next event would use up the leases of the scenario.
        self.take_outputs();
        ticket
    }

    /// Advances to the next event, or to `until`.
    fn step(&mut self, until: u64) {
        self.now = self.cluster.next_at().map_or(until, |at| at.clamp(self.now, until));
        self.cluster.advance(self.now);
        self.take_outputs();
    }

    fn take_outputs(&mut self) {
        while let Some(output) = self.cluster.poll_output() {
            self.take(output);
        }
    }

    fn take(&mut self, output: ClusterOutput) {
        let heard = match output {
            ClusterOutput::Answered { ticket, result } => {
                self.answered.insert(ticket, result);
                return;
            }
            ClusterOutput::KeptAlive { ticket, header, ttl_seconds } => {
                self.renewed.insert(ticket, Ok((header, ttl_seconds)));
                return;
            }
            ClusterOutput::StreamEnded { ticket, error } => {
                self.renewed.insert(ticket, Err(error));
                return;
            }
            ClusterOutput::WatchCreated { ticket, header } => (ticket, WatchReport::Created(header)),
            ClusterOutput::WatchChanged { ticket, header, change } => (ticket, WatchReport::Changed(header, change)),
            ClusterOutput::WatchEnded { error, .. }
                if error.kind == CallErrorKind::Compacted && self.defect == Some(ModelDefect::CompactionGoesUnsaid) =>
            {
                return;
            }
            ClusterOutput::WatchEnded { ticket, error } => (ticket, WatchReport::Ended(error)),
            ClusterOutput::ClaimsAnswered { .. } | ClusterOutput::ClaimsChanged { .. } => {
                unreachable!("no scenario uses named locks")
            }
        };
        self.heard.entry(heard.0).or_default().push_back(heard.1);
    }

    fn run(&mut self, time: Duration) {
        let until = self.now + nanos(time);
        while self.now < until {
            self.step(until);
        }
    }

    /// Runs until the condition holds, or until the time is over.
    fn run_until(&mut self, within: Duration, holds: impl Fn(&Self) -> bool) -> bool {
        let until = self.now + nanos(within);
        loop {
            if holds(self) {
                return true;
            }
            if self.now >= until {
                return false;
            }
            self.step(until);
        }
    }

    fn call_before(&self, call: &Call) -> Option<Call> {
        match (self.defect, call) {
            (Some(ModelDefect::LostLeaseClaims), Call::Claim { lease, .. } | Call::Register { lease, .. })
                if !self.cluster.has_lease(*lease) =>
            {
                Some(Call::Grant { lease: *lease, ttl: Duration::from_secs(10) })
            }
            (Some(ModelDefect::EveryResumeIsWon), Call::Resume { lease, record, .. }) => {
                Some(Call::Register { lease: *lease, record: record.clone() })
            }
            (Some(ModelDefect::AnybodyAnnounces), Call::Announce { .. }) => {
                let lock = self.cluster.lock()?;
                Some(Call::Announce { lease: lock.lease?, token: lock.create_revision, version: lock.create_revision })
            }
            _ => None,
        }
    }
}

impl TestedEtcd for ModelEtcd {
    fn behaviour(&self) -> Behaviour {
        self.behaviour
    }

    fn clock(&self) -> Duration {
        Duration::from_nanos(self.now)
    }

    fn slack(&self) -> Duration {
        Duration::from_millis(50)
    }

    async fn rest(&mut self, time: Duration) -> Result<()> {
        if self.defect != Some(ModelDefect::NothingExpires) {
            self.run(time);
            return Ok(());
        }
        let until = self.now + nanos(time);
        while self.now < until {
            for lease in self.granted.clone() {
                self.ask(0, ClientRequest::KeepAlive { lease });
            }
            self.run(Duration::from_millis(100).min(Duration::from_nanos(until - self.now)));
        }
        Ok(())
    }

    async fn send(&mut self, who: &'static str, member: usize, patience: Duration, call: Call) -> Result<SentCall> {
        let (identity, queued) = (Identity::new(who), self.leases.queued(who, &call));
        if let Some(first) = self.call_before(&call) {
            self.ask(member, ClientRequest::Call { identity: identity.clone(), queued, call: first });
            self.run(Duration::from_millis(20));
        }
        if let Call::Grant { lease, .. } = call {
            self.granted.insert(lease);
        }
        let ticket = self.ask(member, ClientRequest::Call { identity, queued, call });
        self.patience.insert(ticket, (self.now + nanos(patience), member));
        if !self.cluster.is_running(member) {
            self.answered.insert(ticket, Err(refused()));
        }
        Ok(SentCall { who, id: ticket.0 })
    }

    async fn outcome(&mut self, sent: SentCall) -> Result<Result<Response, CallError>> {
        let ticket = Ticket(sent.id);
        let (until, _) = self.patience.remove(&ticket).context("the request was not sent")?;
        let within = Duration::from_nanos(until.saturating_sub(self.now));
        if self.run_until(within, |model| model.answered.contains_key(&ticket)) {
            return self.answered.remove(&ticket).context("the answer is missing");
        }
        self.cluster.forget(ticket);
        Ok(Err(CallError { kind: CallErrorKind::Timeout, message: String::new() }))
    }

    async fn keep_alive(&mut self, member: usize, patience: Duration, lease: LeaseId) -> Result<KeepAliveResult> {
        if !self.cluster.is_running(member) {
            return Ok(Err(refused()));
        }
        let ticket = self.ask(member, ClientRequest::KeepAlive { lease });
        if !self.run_until(patience, |model| model.renewed.contains_key(&ticket)) {
            self.cluster.forget(ticket);
            return Ok(Err(CallError { kind: CallErrorKind::Timeout, message: String::new() }));
        }
        let renewed = self.renewed.remove(&ticket).context("the answer is missing")?;
        Ok(match (self.defect, renewed) {
            (Some(ModelDefect::MissingLeaseLives), Ok((header, 0))) => Ok((header, 15)),
            (_, renewed) => renewed,
        })
    }

    async fn watch(
        &mut self,
        who: &'static str,
        member: usize,
        target: WatchTarget,
        from: Revision,
    ) -> Result<SentCall> {
        let ticket = self.ticket();
        self.cluster.watch(self.now, member, ticket, target, from);
        Ok(SentCall { who, id: ticket.0 })
    }

    async fn heard(&mut self, watch: SentCall, within: Duration) -> Result<Option<WatchReport>> {
        let ticket = Ticket(watch.id);
        let until = self.now + nanos(within);
        while self.heard.get(&ticket).is_none_or(VecDeque::is_empty) && self.now < until {
            let lives_on = self.defect == Some(ModelDefect::NothingExpires);
            let time = Duration::from_millis(if lives_on { 100 } else { 1 });
            self.rest(time.min(Duration::from_nanos(until - self.now))).await?;
        }
        Ok(self.heard.get_mut(&ticket).and_then(VecDeque::pop_front))
    }

    async fn operate(&mut self, operation: OperatorAction) -> Result<()> {
        self.leader().await?;
        ensure!(self.cluster.operate(self.now, operation), "the cluster has no leader");
        self.run(Duration::from_millis(20));
        Ok(())
    }

    async fn leader(&mut self) -> Result<usize> {
        ensure!(
            self.run_until(Duration::from_secs(30), |model| model.cluster.leader().is_some()),
            "no leader was elected"
        );
        // Until all members know the leader.
        self.run(Duration::from_millis(20));
        self.cluster.leader().context("the cluster has no leader")
    }

    async fn kill(&mut self, member: usize) -> Result<()> {
        self.cluster.kill(self.now, member);
        for (ticket, _) in self.patience.iter().filter(|(_, (_, at))| *at == member) {
            self.answered.entry(*ticket).or_insert_with(|| Err(refused()));
        }
        Ok(())
    }

    async fn restart(&mut self, member: usize) -> Result<()> {
        self.cluster.restart(self.now, member);
        let ready = |model: &Self| model.cluster.leader().is_some();
        ensure!(self.run_until(Duration::from_secs(30), ready), "no leader was elected");
        self.run(Duration::from_millis(20));
        Ok(())
    }

    async fn stop(&mut self, member: usize) -> Result<()> {
        self.cluster.stop(self.now, member);
        Ok(())
    }

    async fn continue_process(&mut self, member: usize) -> Result<()> {
        self.cluster.continue_process(self.now, member);
        Ok(())
    }

    async fn stall(&mut self, member: usize) -> Result<()> {
        self.cluster.stall(self.now, member);
        Ok(())
    }

    async fn end_stall(&mut self, member: usize) -> Result<()> {
        self.cluster.end_stall(self.now, member);
        Ok(())
    }

    async fn fill(&mut self) -> Result<()> {
        self.cluster.fill(self.now);
        let call = Call::Grant { lease: LeaseId(999), ttl: Duration::from_secs(60) };
        let sent = self.send("filler", 0, Duration::from_secs(5), call).await?;
        ensure!(self.outcome(sent).await?.is_err(), "a full store accepted a write");
        self.run(Duration::from_millis(20));
        Ok(())
    }

    async fn make_room(&mut self) -> Result<()> {
        ensure!(self.cluster.make_room(self.now), "the cluster has no leader");
        self.run(Duration::from_millis(20));
        Ok(())
    }

    async fn wipe(&mut self) -> Result<()> {
        self.cluster.wipe(self.now);
        self.leader().await?;
        Ok(())
    }
}

/// The error of a request to a process that does not exist.
fn refused() -> CallError {
    CallError { kind: CallErrorKind::Unavailable, message: String::new() }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a scenario lasts less than 584 years")
}
