//! The requirements that the results must meet.

use std::time::Duration;

use crate::cost::{Costs, Role};
use crate::deputy::{Contestant, Deputies, Idle};
use crate::elector::Elector::{
    self, Bellwether, BellwetherAtOnce, BellwetherLease, BellwetherLeaseAtOnce, ClientGo, EtcdElection, EtcdRecipe,
};
use crate::failover::{Failover, Origin, Trials};
use crate::growth::Size;
use crate::load::Connections;
use crate::names::Names;
use crate::names::tables::ratio;
use crate::poll::{Polls, Server};
use crate::results::Results;
use crate::shards::Shards;
use crate::shards::tables::Goal;
use crate::stats::{mebibytes, three_digits};
use Bound::{AtLeast, AtMost};

/// A handover takes three steps on etcd. Bellwether may take as long again to notice and to answer.
const FLOOR_RATIO: Bound = AtMost(2.0);
/// How many times as long client-go with its defaults must take.
const CLIENT_GO_RATIO: Bound = AtLeast(100.0);
/// The same, compared with Bellwether on a Lease, whose writes take longer than etcd's.
const CLIENT_GO_LEASE_RATIO: Bound = AtLeast(50.0);
/// How long an answer is valid by default. A release waits for that.
const ANSWER_VALIDITY: Duration = Duration::from_secs(1);
/// A release, a claim, and the transactions or requests of the next candidates in line. This must not grow with the
/// number of candidates.
const CALLS_PER_FAILOVER: Bound = AtMost(10.0);
/// The requests while nothing happens, divided by those of three candidates. Only the leader sends any.
const IDLE_GROWTH_RATIO: Bound = AtMost(1.5);
/// An idle sidecar runs code on less than 3 MiB of its binary's pages. But that code is scattered, and Linux maps 64 KiB
/// around each such page. So about 10 MiB of the binary are resident, and this figure grows with the binary's size.
const RESIDENT_MIB: Bound = AtMost(13.0);
/// The same, divided by that of the smallest sidecar in Go.
const RESIDENT_RATIO: Bound = AtMost(0.75);
/// What each further sidecar on a machine costs, because they share the binary's pages. It is about 1.5 MiB.
const ANONYMOUS_MIB: Bound = AtMost(2.0);
/// Like the floor, each of the two steps is one request to the store. The price is an HTTP request to the sidecar before
/// it, and what a claim checks besides: that its session lives and nobody waits, and on PostgreSQL that the server is
/// the same. There it also writes the next fencing token. Together that makes 1.5 to 1.8 times the floor.
const FREE_LOCK_RATIO: Bound = AtMost(2.2);

/// A bound. The measured number may be equal to it.
#[derive(Clone, Copy, Debug)]
enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

/// One requirement, and what was measured.
#[derive(Debug)]
pub struct Requirement {
    /// The description. It says what is divided by what.
    pub what: String,
    bound: Bound,
    measured: f64,
    /// With a space before it; empty for a count.
    unit: &'static str,
}

impl Requirement {
    pub fn holds(&self) -> bool {
        match self.bound {
            AtMost(limit) => self.measured <= limit,
            AtLeast(limit) => self.measured >= limit,
        }
    }

    pub fn formatted_bound(&self) -> String {
        match self.bound {
            AtMost(limit) => format!("≤ {}{}", three_digits(limit), self.unit),
            AtLeast(limit) => format!("≥ {}{}", three_digits(limit), self.unit),
        }
    }

    /// A number beyond its bound must not look equal to it after rounding.
    pub fn formatted_measurement(&self) -> String {
        let (limit, beyond) = match self.bound {
            AtMost(limit) => (limit, "> "),
            AtLeast(limit) => (limit, "< "),
        };
        let number = three_digits(self.measured);
        let sign = if !self.holds() && number == three_digits(limit) { beyond } else { "" };
        format!("{sign}{number}{}", self.unit)
    }
}

/// All requirements with their results. Requirements whose figures were not measured are left out.
pub fn of(results: &Results) -> Vec<Requirement> {
    let mut all = Requirements(Vec::new());
    all.stops(&results.failover);
    all.crashes(&results.failover);
    if let Some(polls) = &results.polls {
        all.polls(polls);
    }
    if let Some(costs) = &results.costs {
        all.costs(costs);
    }
    all.growth(results);
    for it in &results.port {
        for (load, [ours, haproxy]) in &it.rates {
            let (protocol, way) = (it.protocol.as_str(), it.way());
            let what = format!("leader port, {protocol}, {way}, {load}, answers per CPU second: Bellwether ÷ HAProxy");
            let goal = match (protocol, it.has_two_hops) {
                ("tcp", _) => 1.0,
                (_, false) => 0.9,
                (_, true) => 0.8,
            };
            all.ratio(&what, AtLeast(goal), Some(*ours), Some(*haproxy));
        }
    }
    if let Some(names) = &results.names {
        all.names(names);
    }
    for it in &results.shards {
        all.shards(it);
    }
    all.deputies(results);
    all.0
}

struct Requirements(Vec<Requirement>);

impl Requirements {
    fn add(&mut self, what: &str, bound: Bound, measured: Option<f64>, unit: &'static str) {
        self.0.extend(measured.map(|measured| Requirement { what: what.to_owned(), bound, measured, unit }));
    }

    fn ratio(&mut self, what: &str, bound: Bound, of: Option<f64>, to: Option<f64>) {
        self.add(what, bound, of.zip(to).map(|(of, to)| of / to), " ×");
    }

    /// A bound on the ratio of two figures that have names.
    fn compare(&mut self, what: &str, bound: Bound, of: (&str, Option<f64>), to: (&str, Option<f64>)) {
        self.ratio(&format!("{what}: {} ÷ {}", of.0, to.0), bound, of.1, to.1);
    }

    fn deputies(&mut self, results: &Results) {
        let Deputies { outages, changes, idle, total_losses, .. } = &results.deputies;
        let failover = |who| results.deputies.failover(who);
        for (ours, peer, bound) in
            [(Contestant::Etcd, Contestant::EtcdElection, 3.0), (Contestant::Lease, Contestant::ClientGo, 4.0)]
        {
            self.ratio(
                &format!("lost leader, worst median: {peer} ÷ {ours}"),
                AtLeast(bound),
                failover(peer),
                failover(ours),
            );
        }
        let slowest = Contestant::ONE_SECOND.into_iter().filter_map(failover).reduce(f64::max);
        self.add("lost leader with --failover-time 1s, worst median", AtMost(1.1), slowest, " s");
        let defaults = total_losses.iter().filter(|(who, _)| Contestant::DEFAULTS.contains(who));
        let longest = defaults.map(|(_, time)| time.as_secs_f64()).reduce(f64::max);
        self.add("deputy, after all replicas were killed", AtMost(20.0), longest, " s");
        let took = changes.iter().map(|(.., (took, _))| *took).max();
        self.add("deputy, until there is another", AtMost(20.0), took.map(|it| it.as_secs_f64()), " s");
        // The outages last longer than the default lease, so only the long lease can survive them.
        let outages = outages.iter().filter(|(who, ..)| *who == Contestant::LongLease);
        let faults = outages.map(|(.., (_, it))| it).chain(changes.iter().map(|(.., (_, it))| it));
        let busy = results.busy.iter().filter(|(who, _)| Contestant::DEFAULTS.contains(who));
        let pauses = faults.chain(busy.map(|(_, it)| it)).filter_map(|it| it.pauses).max();
        let pauses = pauses.map(|count| f64::from(u32::try_from(count).unwrap_or(u32::MAX)));
        self.add("deputy, stops of the leader, except in outages beyond the lease", AtMost(0.0), pauses, "");
        let worst = |of: fn(&[Idle; 2]) -> f64| idle.iter().map(|(.., both)| of(both)).reduce(f64::max);
        let cpu = worst(|[_, with]| with.leader_cpu_percent.max(with.standby_cpu_percent));
        self.add("deputy, idle: the most of a core", AtMost(0.2), cpu, " %");
        let requests = worst(|[without, with]| with.requests / without.requests);
        // With a deputy on etcd, the sidecars also read the leader's lease, to tell later how its term ended.
        self.add("deputy, idle: requests with one ÷ without", AtMost(1.5), requests, " ×");
    }

    /// Only etcd on the normal disk has requirements. The times on other storage only help to explain these.
    fn stops(&mut self, failover: &Failover) {
        let Some(clean) = failover.on_disk() else { return };
        let of = |who| median(&clean.trials, who, Origin::Signal);
        let what = "SIGTERM, etcd on disk, median from the signal";
        self.compare(what, FLOOR_RATIO, of(BellwetherAtOnce), floor(failover));
        self.compare(what, AtMost(1.0), of(BellwetherAtOnce), of(EtcdElection));
        self.compare(what, AtMost(1.0), of(BellwetherAtOnce), of(EtcdRecipe));
        let beyond = of(Bellwether).1.map(|seconds| (seconds - ANSWER_VALIDITY.as_secs_f64()).max(0.0));
        self.compare(what, FLOOR_RATIO, ("Bellwether, time beyond 1 s", beyond), floor(failover));
        self.compare(what, AtMost(1.0), of(Bellwether), of(ClientGo));
        self.compare(what, CLIENT_GO_RATIO, of(ClientGo), of(BellwetherAtOnce));
        let what = "SIGTERM, the same API server, median from the signal";
        self.compare(what, CLIENT_GO_LEASE_RATIO, of(ClientGo), of(BellwetherLeaseAtOnce));
    }

    fn crashes(&mut self, failover: &Failover) {
        let what = "kill -9, etcd on disk, median from the lock's deletion";
        for who in [BellwetherAtOnce, Bellwether] {
            self.compare(what, FLOOR_RATIO, median(&failover.crash, who, Origin::Release), floor(failover));
        }
        let of = |who| median(&failover.crash, who, Origin::Signal);
        let what = "kill -9, the same API server and lease, median from the signal";
        self.compare(what, AtMost(1.0), of(BellwetherLease), of(ClientGo));
    }

    fn polls(&mut self, polls: &Polls) {
        for connections in Connections::ALL {
            let [ours, go] = Server::ALL.map(|server| {
                let rate = polls.most.iter().find(|it| (it.server, it.connections) == (server, connections));
                rate.map(|it| it.per_cpu_second)
            });
            let what = format!("/leader, {}, answers per CPU second: Bellwether ÷ Go handler", connections.name());
            self.ratio(&what, AtLeast(1.5), ours, go);
        }
        for connections in Connections::ALL {
            let [ours, go] =
                Server::ALL.map(|server| Some(polls.at_half_load(server, connections)?.latency(99.0)?.as_secs_f64()));
            let what = format!("/leader, {}, p99 at half load: Bellwether ÷ Go handler", connections.name());
            self.ratio(&what, AtMost(1.0), ours, go);
        }
    }

    fn costs(&mut self, costs: &Costs) {
        let idle = |who, role| costs.idle.iter().find(move |it| (it.elector, it.role) == (who, role));
        for role in [Role::Leader, Role::Standby] {
            let what = format!("idle {}, anonymous memory: Bellwether", role.name());
            self.add(&what, ANONYMOUS_MIB, idle(Bellwether, role).map(|it| mebibytes(it.held.anonymous)), " MiB");
            let what = format!("idle {}, resident memory: Bellwether", role.name());
            let ours = idle(Bellwether, role).map(|it| mebibytes(it.held.resident));
            // All Go sidecars, in the settings that people use.
            let go = [EtcdElection, EtcdRecipe, ClientGo].into_iter().filter_map(|go| idle(go, role));
            if let Some(leanest) = go.min_by_key(|it| it.held.resident) {
                let what = format!("{what} ÷ {}, the smallest in Go", leanest.elector.name());
                self.ratio(&what, RESIDENT_RATIO, ours, Some(mebibytes(leanest.held.resident)));
            }
            self.add(&what, RESIDENT_MIB, ours, " MiB");
        }
        let cpu = idle(Bellwether, Role::Leader).map(|it| it.cpu_percent);
        self.add("idle leader, CPU: Bellwether", AtMost(0.05), cpu, " % of a core");
    }

    fn names(&mut self, names: &Names) {
        for it in &names.free {
            let what = format!("take and release a free lock, median: {} ÷ two conditional writes", it.name);
            self.add(&what, FREE_LOCK_RATIO, it.floor.as_ref().and_then(|floor| ratio(&it.times, floor)), " ×");
        }
        // Go's queue needs one write less for a handover.
        for (what, least, rates) in [("a name each", 1.0, names.a_name_each), ("one name", 0.5, names.one_name)] {
            let [ours, go] = rates.map(|it| Some(it.per_second));
            self.ratio(&format!("locks per second, {what}: Bellwether ÷ Go's Mutex"), AtLeast(least), ours, go);
        }
        self.add(
            "one name: the smallest share ÷ a fair one",
            AtLeast(0.5),
            Some(names.one_name[0].smallest_share),
            " ×",
        );
        let [ours, etcdctl] = &names.commands;
        self.add("lock -- true, median: Bellwether ÷ etcdctl", AtMost(1.0), ratio(ours, etcdctl), " ×");
        let [one, many, _] = names.held.map(|it| Some(it.requests_per_minute));
        self.ratio("requests to etcd while names are held: 1,000 ÷ 1", AtMost(1.2), many, one);
        let [_, many, most] = names.held;
        self.add(
            "memory of each held name",
            AtMost(2.0),
            Some(mebibytes(most.bytes) * 1024.0 / f64::from(most.names)),
            " KiB",
        );
        self.ratio(
            "memory of held names: 10,000 ÷ 1,000",
            AtMost(12.0),
            Some(mebibytes(most.bytes)),
            Some(mebibytes(many.bytes)),
        );
        self.add("time to take names: 10,000 ÷ 1,000", AtMost(12.0), Some(most.took.div_duration_f64(many.took)), " ×");
    }

    fn shards(&mut self, it: &Shards) {
        let on = format!("shards on {}", it.store.name());
        let mut add =
            |what: &str, goal: Goal| self.add(&format!("{on}, {what}"), AtMost(goal.most), Some(goal.ratio), " ×");
        for (event, moves, goal) in it.events() {
            add(&format!("a replica {event}: median ÷ floor"), goal);
            add(&format!("a replica {event}: shards moved ÷ those that must"), moves.excess());
        }
        for (what, _, goal) in it.growth() {
            add(&format!("{what}: with ten times the shards"), goal);
        }
        let what = format!("{on}, records written at rest, except sessions");
        self.add(&what, AtMost(0.0), Some(it.rest.others.into()), "");
    }

    fn growth(&mut self, results: &Results) {
        let on_etcd = |candidates| results.growth.iter().find(move |it| it.size == Size { elections: 1, candidates });
        let median = |candidates| Some(on_etcd(candidates)?.trials.times(Origin::Signal).median()?.as_secs_f64());
        let what = "SIGTERM, median from the signal: 1,000 candidates of one election ÷ 3";
        self.ratio(what, AtMost(3.0), median(1000), median(3));
        let what = "transactions per failover among 1,000 candidates";
        self.add(what, CALLS_PER_FAILOVER, on_etcd(1000).map(|it| it.transactions), "");

        let ours = || results.api_load.iter().filter(|it| it.elector == BellwetherLeaseAtOnce);
        let [few, many] = [3, 1000].map(|candidates| ours().find(|it| it.candidates == candidates));
        let what = "requests to the API server per failover among 1,000 candidates on a Lease";
        self.add(what, CALLS_PER_FAILOVER, many.map(|it| it.per_failover), "");
        let what = "requests to the API server while nothing happens: 1,000 candidates on a Lease ÷ 3";
        self.ratio(what, IDLE_GROWTH_RATIO, many.map(|it| it.per_hour), few.map(|it| it.per_hour));
    }
}

/// The elector's name, and its median in seconds.
fn median(trials: &[(Elector, Trials)], who: Elector, origin: Origin) -> (&'static str, Option<f64>) {
    let median = trials.iter().find(|(it, _)| *it == who).and_then(|(_, trials)| trials.times(origin).median());
    (who.name(), median.map(|it| it.as_secs_f64()))
}

fn floor(failover: &Failover) -> (&'static str, Option<f64>) {
    ("floor", failover.on_disk().and_then(|clean| clean.floor.settled.median()).map(|it| it.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake;

    #[test]
    fn each_requirement_is_computed_from_its_own_figures() {
        let measured: Vec<String> = of(&fake::results()).iter().map(|it| three_digits(it.measured)).collect();
        assert_eq!(measured[..7], ["1.25", "0.714", "0.625", "1.50", "0.838", "240", "80.0"], "stops");
        assert_eq!(measured[7..10], ["0.750", "0.750", "0.988"], "crashes");
        assert_eq!(measured[10..14], ["2.00", "1.60", "0.500", "0.900"], "polls");
        assert_eq!(measured[14..21], ["2.00", "0.333", "6.00", "2.00", "0.294", "5.00", "0.020"], "costs");
        assert_eq!(measured[21..25], ["3.50", "8.00", "5.00", "1.10"], "growth");
        assert_eq!(measured[25..26], ["2.00"], "leader port");
        assert_eq!(
            measured[26..35],
            ["1.20", "1.50", "0.750", "0.900", "0.500", "1.10", "1.00", "8.00", "11.0"],
            "names"
        );
        assert_eq!(measured[35..41], ["2.00", "1.00", "2.50", "1.00", "3.00", "1.50"], "shards that move");
        assert_eq!(measured[41..45], ["9.00", "11.0", "8.00", "0.000"], "more shards, and shards at rest");
        assert_eq!(measured[45..], ["10.7", "16.0", "2.00", "0.000", "0.100", "0.500"], "deputies");
        assert!(of(&Results::default()).is_empty());
    }

    #[test]
    fn a_value_may_equal_its_bound_and_one_beyond_it_never_looks_equal() {
        for (bound, measured, holds, text) in [
            (AtMost(1.0), 1.0, true, "1.00"),
            (AtMost(1.0), 1.003, false, "> 1.00"),
            (AtMost(1.0), f64::NAN, false, "NaN"),
            (AtLeast(100.0), 100.0, true, "100"),
            (AtLeast(100.0), 99.97, false, "< 100"),
        ] {
            let it = Requirement { what: String::new(), bound, measured, unit: "" };
            assert_eq!((it.holds(), it.formatted_measurement().as_str()), (holds, text));
        }
    }
}
