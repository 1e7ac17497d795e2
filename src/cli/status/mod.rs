//! `bellwether status`: shows the leader, since when it leads, the other candidates, the jobs, the locks and the shards.

mod election;
mod jobs;
mod list;
mod locks;
mod page;
mod report;
mod roles;
mod screen;
mod shards;
mod shorten;
mod sidecar;
mod store;
mod stored_lock;
mod terms;
mod watch;

use std::fmt::Write as _;
use std::io::{IsTerminal as _, stdout};

use anyhow::anyhow;
use bellwether_election::WorkStatus;
use bellwether_process::clock;
use bellwether_process::input::{ConfigFault, Setting, is_unprintable};
use serde::Serialize;

use self::list::ElectionList;
use self::page::{Page, Style};
use self::report::StatusReport;
use self::screen::Screen;
use self::store::Connections;
use super::exit::Exit;
use super::output::{no_answer, print};
use super::running_sidecar::RunningSidecar;
use crate::settings::{StatusConfig, StatusFlags, StatusFormat, StatusSource};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
The output shows the role of each replica. The leader holds the leader lock, and standbys wait for it. The heir is \
the standby that will try to acquire the lock first. During a rolling update, the heir is a pod of the newest \
--pod-revision. Observers (--never-lead) and replicas with an unhealthy application do not wait for the lock.

A holder that has missed two renewals is shown as silent, and does not count as a leader.

With etcd, replicas are listed in the order in which they registered. With a Lease, a file or PostgreSQL, the output \
lists only the leader and up to three standbys.

Exit codes:
  0   The status was printed, even if there is no leader or the election was not found.
  1   The status was printed, but you passed --require-leader and no leader is known to be alive and working.
  2   The store did not respond, or no sidecar of this election responded.
  64  A flag or an environment variable is invalid.

Examples:
  bellwether status
  bellwether status --watch
  bellwether status --api http://localhost:5040
  kubectl exec web-0 -c bellwether -- bellwether status --output json
  bellwether status --election web --etcd-endpoints http://localhost:2379
  bellwether status --election web --postgres-url 'postgresql://app@db/shop?schema=bellwether'
  bellwether status --all --etcd-endpoints http://localhost:2379";

/// What was read.
#[derive(Serialize)]
#[serde(untagged)]
enum Status {
    One(Box<StatusReport>),
    All(ElectionList),
}

impl Status {
    fn page(&self, style: Style) -> Page {
        match self {
            Self::One(report) => report.page(style),
            Self::All(list) => list.page(style),
        }
    }
}

/// Reads the status and prints it.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &StatusFlags) -> Result<Exit, Vec<ConfigFault>> {
    let StatusConfig { source, format, requires_leader, watches } = StatusConfig::parse(&with_store_of_sidecar(flags))?;
    let mut reader = Reader { source, kept: Connections::default() };
    if watches {
        return Ok(watch::run(reader, format).await);
    }
    let status = match reader.read().await {
        Ok(status) => status,
        Err(error) => return Ok(no_answer(format!("{error:#}"))),
    };
    print(&match format {
        StatusFormat::Table => table(&status),
        StatusFormat::Json => json(&status),
    });
    let is_working = match status {
        Status::One(report) => report.work == WorkStatus::Running,
        Status::All(list) => list.has_all_leaders(),
    };
    Ok(if requires_leader && !is_working { Exit::No } else { Exit::Done })
}

/// On a terminal, a table that is too wide shows ages instead of times, and then shortens its cells.
fn table(status: &Status) -> String {
    let full = Style::full(clock::now().wall);
    let mut page = status.page(full);
    if !stdout().is_terminal() {
        return page.in_full();
    }
    let screen = Screen::of_stdout();
    for (table, brief) in page.tables.iter_mut().zip(status.page(Style { is_brief: true, ..full }).tables) {
        if !screen.fits(table) {
            *table = brief;
        }
    }
    screen.whole(&page)
}

/// A read of the store needs no flags beside a sidecar.
fn with_store_of_sidecar(flags: &StatusFlags) -> StatusFlags {
    let mut flags = flags.clone();
    if (flags.all.is_set() || flags.from.text() == Some("store"))
        && let Some(RunningSidecar { mut store, .. }) = RunningSidecar::unless(&flags.store)
    {
        if flags.all.is_set() {
            store.lock.election.unset();
            store.lock.lock_names().into_iter().for_each(Setting::unset);
        }
        flags.store = store;
    }
    flags
}

/// One JSON object on several lines.
fn json(status: &impl Serialize) -> String {
    escape_unprintable(&serde_json::to_string_pretty(status).expect("a report has string keys only")) + "\n"
}

/// JSON is read on terminals too, and its writer escapes only the first 32 characters. Programs read the same values.
fn escape_unprintable(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        if c == '\n' || !is_unprintable(c) {
            text.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            let _infallible = write!(text, "\\u{unit:04x}");
        }
    }
    text
}

struct Reader {
    source: StatusSource,
    kept: Connections,
}

impl Reader {
    async fn read(&mut self) -> anyhow::Result<Status> {
        let query = match &self.source {
            StatusSource::Store(query) => return Ok(store::read_status(query, &mut self.kept).await?),
            StatusSource::Sidecar(query) => query,
        };
        match (sidecar::read_status(query).await, &query.otherwise) {
            (Ok(report), _) => Ok(Status::One(Box::new(report))),
            (Err(error), Some(Ok(query))) => match store::read_status(query, &mut self.kept).await {
                // The sidecar may have other settings for the store than the defaults here.
                Ok(Status::One(report)) if report.missing => Err(anyhow!(
                    "{error:#}. And the election {} has no entry at {}",
                    report.election,
                    query.store.description().name()
                )),
                Ok(status) => Ok(status),
                Err(of_store) => Err(anyhow!("{error:#}. The store cannot be read either: {of_store}")),
            },
            (Err(error), Some(Err(faults))) => {
                Err(anyhow!("{error:#}. The store cannot be read either: {}", faults[0]))
            }
            (Err(error), None) => Err(error),
        }
    }
}
