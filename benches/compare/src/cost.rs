//! What a sidecar costs while nothing happens: memory, CPU time, wake-ups, threads and connections. Also how soon it
//! answers after its start, and how large it is. The connections to the stores use TLS.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use support::etcd::ClientTls;
use support::kubernetes::{ApiClient, ApiServer, PodOptions};
use support::{HttpClient, Moment, Process};

use crate::amounts::Amounts;
use crate::elector::Elector;
use crate::environment::{Programs, Storage, Stores, start_etcd};
use crate::group::{Group, WAIT_TIMEOUT};
use crate::process_cost::{HeldResources, held, used};
use crate::stats::Times;

/// Electors whose settings do not change their cost are left out.
const ELECTORS: [Elector; 8] = [
    Elector::Bellwether,
    Elector::BellwetherLease,
    Elector::EtcdElection,
    Elector::EtcdRecipe,
    Elector::Javascript,
    Elector::ClientGo,
    Elector::ClientGoFast,
    Elector::Nais,
];
/// The namespace of all elections on the API server.
const NAMESPACE: &str = "default";
/// A leader and a standby.
const MEMBERS: usize = 2;
/// From the last start until the idle time is measured. By then, allocators and connections have settled. Go's garbage
/// collector runs at least every two minutes, so it also runs within the measured time.
const SETTLE: Duration = Duration::from_secs(30);
/// The time between two attempts to connect to a process that is starting. The measured times of a start are only as
/// exact as this.
const CONNECT_INTERVAL: Duration = Duration::from_micros(200);

pub const AMOUNTS: Amounts<Amount> = Amounts {
    // More than twice the longest time between two runs of Go's garbage collector, and the same for all electors.
    whole: Amount { idle: Duration::from_mins(5), starts: 20 },
    quick: Amount { idle: Duration::from_secs(5), starts: 2 },
};

/// The role of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Holds the lock.
    Leader,
    /// Waits for it.
    Standby,
}

impl Role {
    /// The name in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Standby => "standby",
        }
    }
}

/// An elector in one of the roles.
pub type Subject = (Elector, Role);

/// One idle process.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct IdleCost {
    pub elector: Elector,
    pub role: Role,
    /// What it holds at the end.
    pub held: HeldResources,
    /// Percent of a core.
    pub cpu_percent: f64,
    /// Per second.
    pub context_switches: f64,
}

/// An elector's program.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Program {
    pub elector: Elector,
    /// Bytes of the program, and for Node.js also of the files that it loads.
    pub bytes: u64,
    /// From its start to its first answer, whatever the status.
    pub to_first_answer: Times,
    /// From its start to its first 200, if the lock is free.
    pub to_first_200: Times,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Costs {
    /// Leader and standby of each.
    pub idle: Vec<IdleCost>,
    /// Processes that ended while nothing happened. They have no figures.
    #[serde(default)]
    pub ended: Vec<Subject>,
    /// How long they were watched.
    pub idle_time: Duration,
    /// Size and start of each.
    pub programs: Vec<Program>,
    /// Bytes of all files in Bellwether's image, if it was built.
    pub image_bytes: Option<u64>,
}

/// How much to measure.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// How long idle processes are watched.
    pub idle: Duration,
    /// Starts of each.
    pub starts: usize,
}

/// Measures all costs.
///
/// # Errors
/// When a program does not start.
pub fn measure(programs: &Programs, amount: Amount) -> Result<Costs> {
    let api_server = ApiServer::start()?;
    let etcd = start_etcd(Storage::Memory, ClientTls::Mutual)?;
    let stores = Stores::of(&etcd, Some(&api_server));
    let electors: Vec<_> = ELECTORS.into_iter().filter(|it| *it != Elector::Nais || programs.nais.is_some()).collect();
    if electors.contains(&Elector::Nais) {
        create_pods_of_nais(api_server.admin())?;
    }
    let (idle, ended) = idle(&electors, programs, &stores, amount.idle)?;
    let programs = starts(&electors, programs, &stores, amount.starts)?;
    Ok(Costs { idle, ended, idle_time: amount.idle, programs, image_bytes: image_bytes()? })
}

/// `nais/elector` looks for the pod that it runs in. A pod needs a service account, and an API server alone
/// creates none.
fn create_pods_of_nais(admin: &ApiClient) -> Result<()> {
    const ACCOUNT: &str = "default";
    admin.create_service_account(NAMESPACE, ACCOUNT)?;
    for member in 0..MEMBERS {
        admin.create_pod(NAMESPACE, &PodOptions::new(&Elector::Nais.identity(member), ACCOUNT))?;
    }
    Ok(())
}

/// The size of the image that `make image-binary` has built for this architecture, if there is one.
fn image_bytes() -> Result<Option<u64>> {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let folder = Path::new("target/image").join(architecture).join("root");
    if folder.exists() { folder_bytes(&folder).map(Some) } else { Ok(None) }
}

/// All electors run at the same time, so that other load on the machine affects all of them.
fn idle(
    electors: &[Elector],
    programs: &Programs,
    stores: &Stores,
    length: Duration,
) -> Result<(Vec<IdleCost>, Vec<Subject>)> {
    let start = |&elector: &Elector| Group::start(elector, programs, stores, "idle", MEMBERS);
    let mut groups = electors.iter().map(start).collect::<Result<Vec<_>>>()?;
    std::thread::sleep(SETTLE);
    let mut subjects = Vec::new();
    for group in &mut groups {
        let leader = group.wait_until_settled()?;
        for (role, member) in [(Role::Leader, leader), (Role::Standby, 1 - leader)] {
            let pid = group.members[member].pid();
            subjects.push((group.elector, role, pid));
        }
    }
    let begun = Moment::now();
    let before = subjects.iter().map(|(_, _, pid)| used(*pid)).collect::<Result<Vec<_>>>()?;
    std::thread::sleep(length);
    let (mut rows, mut ended) = (Vec::new(), Vec::new());
    for ((elector, role, pid), before) in subjects.into_iter().zip(before) {
        // client-go with its shortest lease may end by itself, when it has reached its own limit of requests.
        let (Ok(after), Ok(held)) = (used(pid), held(pid)) else {
            ended.push((elector, role));
            continue;
        };
        let spent = after.since(before);
        let seconds = Moment::now().since(begun).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
        let switches = spent.context_switches as f64;
        rows.push(IdleCost {
            elector,
            role,
            held,
            cpu_percent: spent.cpu.as_secs_f64() / seconds * 100.0,
            context_switches: switches / seconds,
        });
    }
    Ok((rows, ended))
}

/// Starts the electors in turn, each in its own election.
fn starts(electors: &[Elector], programs: &Programs, stores: &Stores, amount: usize) -> Result<Vec<Program>> {
    let mut rows = Vec::new();
    for &elector in electors {
        let bytes = bytes_of(elector, programs)?;
        rows.push(Program { elector, bytes, to_first_answer: Times::default(), to_first_200: Times::default() });
    }
    for turn in 0..amount {
        for row in &mut rows {
            let (answered, led) = start(row.elector, programs, stores, turn)?;
            row.to_first_answer.push(answered);
            row.to_first_200.push(led);
        }
    }
    Ok(rows)
}

/// The times from the start of a process in a new election to its first answer, and to its first 200.
pub fn start(elector: Elector, programs: &Programs, stores: &Stores, turn: usize) -> Result<(Duration, Duration)> {
    let identity = elector.identity(0);
    let (mut command, address) = elector.command(programs, stores, &format!("start-{turn}"), &identity)?;
    command.stderr(std::process::Stdio::null());
    let begun = Moment::now();
    let _process = Process::spawn(command)?;
    let mut client = HttpClient::new(address, WAIT_TIMEOUT);
    let mut answered = None;
    loop {
        if let Ok(answer) = client.get("/leader") {
            let first = *answered.get_or_insert(answer.received);
            if elector.reports_leading(&identity, &answer) {
                return Ok((first.since(begun), answer.received.since(begun)));
            }
        }
        ensure!(!begun.after(WAIT_TIMEOUT).passed(), "{}: no 200 in time", elector.name());
        std::thread::sleep(CONNECT_INTERVAL);
    }
}

fn bytes_of(elector: Elector, programs: &Programs) -> Result<u64> {
    let modules = if elector == Elector::Javascript { folder_bytes(&programs.javascript)? } else { 0 };
    Ok(std::fs::metadata(elector.file(programs)?)?.len() + modules)
}

fn folder_bytes(folder: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let about = entry.metadata()?;
        bytes += if about.is_dir() { folder_bytes(&entry.path())? } else { about.len() };
    }
    Ok(bytes)
}
