//! `--watch`: reads again and again, and redraws a terminal or writes each change to a pipe.

use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::input::{HumanDuration, printable};
use bellwether_process::timestamps::seconds;
use bellwether_types::time::WallTime;
use futures_util::StreamExt as _;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde_json::json;
use signal_hook::consts::{SIGCONT, SIGINT, SIGTERM, SIGWINCH};
use signal_hook::flag::register_conditional_shutdown;
use signal_hook_tokio::Signals;

use super::page::{Style, labelled};
use super::report::{ReportSource, StatusReport};
use super::screen::Screen;
use super::{Reader, Status, escape_unprintable};
use crate::cli::exit::Exit;
use crate::cli::output::{fail, no_answer, print};
use crate::settings::StatusFormat;
use crate::survey::WaitReason;

/// As in watch(1). A read is about six calls to the store.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The pause is so many times as long as the read. So a store that is slow, or has many shards, is asked less often.
const PAUSE_PER_READ: u32 = 4;
/// After a longer pause the screen would look dead.
const PAUSE_MAX: Duration = Duration::from_secs(20);

/// What is known.
#[derive(Default)]
struct Known {
    /// The last status, and when it was read.
    status: Option<(Status, WallTime)>,
    /// Why the last read has failed.
    failure: Option<String>,
}

/// Runs until a signal ends the process, or nobody reads its output any more.
pub async fn run(mut reader: Reader, format: StatusFormat) -> Exit {
    let mut redraws = match listen_for_signals() {
        Ok(redraws) => redraws,
        Err(error) => return fail(Exit::CannotStart, format!("cannot listen for signals: {error}")),
    };
    let is_dumb = std::env::var_os("TERM").is_some_and(|it| it == "dumb");
    let draws = format == StatusFormat::Table && io::stdout().is_terminal() && !is_dumb;
    let (mut known, mut written, mut pause) = (Known::default(), None, Duration::ZERO);
    if draws {
        print(&Screen::of_stdout().make_room());
    }
    while has_reader() {
        let next = read_after(pause, &mut reader);
        let (result, took) = if draws { known.draw_until(next, &mut redraws).await } else { next.await };
        pause = if result.is_ok() { (took * PAUSE_PER_READ).clamp(PAUSE_MIN, PAUSE_MAX) } else { PAUSE_MIN };
        match result {
            Ok(status) => known = Known { status: Some((status, clock::now().wall)), failure: None },
            Err(error) => known.failure = Some(printable(&format!("{error:#}"))),
        }
        if !draws && written.replace(known.essence()) != written {
            known.write(format);
        }
    }
    Exit::Done
}

/// Also says how long the read has taken.
async fn read_after(pause: Duration, reader: &mut Reader) -> (anyhow::Result<Status>, Duration) {
    tokio::time::sleep(pause).await;
    let began = clock::now().boot;
    (reader.read().await, clock::now().boot.since(began))
}

/// Returns the signals after which the screen is out of date. Ctrl-C needs no handler, because there is nothing to
/// undo. Only the first process of a container would ignore it.
fn listen_for_signals() -> io::Result<Signals> {
    if std::process::id() == 1 {
        for signal in [SIGINT, SIGTERM] {
            register_conditional_shutdown(
                signal,
                Exit::of_signal(signal).code().into(),
                Arc::new(AtomicBool::new(true)),
            )?;
        }
    }
    Signals::new([SIGWINCH, SIGCONT])
}

/// Without a change nothing is written, so no write would show that the pipe is closed.
fn has_reader() -> bool {
    let stdout = io::stdout();
    poll(&mut [PollFd::new(stdout.as_fd(), PollFlags::empty())], PollTimeout::ZERO) != Ok(1)
}

impl Known {
    async fn draw_until<T>(&self, next: impl Future<Output = T>, redraws: &mut Signals) -> T {
        let mut next = std::pin::pin!(next);
        loop {
            self.draw();
            tokio::select! {
                result = &mut next => return result,
                _signal = redraws.next() => {}
            }
        }
    }

    fn draw(&self) {
        let (screen, style) = (Screen::of_stdout(), Style { now: clock::now().wall, is_brief: true });
        let read = match (&self.status, &self.failure) {
            (None, None) => "not yet".to_owned(),
            (None, Some(_)) => "never".to_owned(),
            (Some((_, at)), None) => seconds(*at),
            (Some((_, at)), Some(_)) => {
                let age = Duration::from_secs(style.now.since(*at).as_secs());
                format!("{} ago, so all below may be out of date", HumanDuration(age))
            }
        };
        let mut header = Vec::new();
        header.extend(self.failure.iter().flat_map(|why| screen.wrapped("Error", &format!("no answer: {why}"))));
        header.push(labelled("Read", &format!("{read}; Ctrl-C ends")));
        let page = self.status.as_ref().map_or_default(|(status, _)| status.page(style));
        print(&screen.draw(&screen.lay_out(&header, &page)));
    }

    fn write(&self, format: StatusFormat) {
        match (&self.failure, &self.status, format) {
            (Some(why), _, _) => {
                no_answer(why);
                // A program must not take the last line for the present.
                if format == StatusFormat::Json {
                    print(&format!("{}\n", json!({"error": why})));
                }
            }
            (None, Some((status, at)), StatusFormat::Table) => {
                print(&format!("{}\n{}\n", labelled("Read", &seconds(*at)), status.page(Style::full(*at)).in_full()));
            }
            (None, Some((status, _)), StatusFormat::Json) => {
                let line = serde_json::to_string(status).expect("a report has string keys only");
                print(&(escape_unprintable(&line) + "\n"));
            }
            (None, None, _) => {}
        }
    }

    /// It differs after a change that is worth a line.
    fn essence(&self) -> Result<(Vec<StatusReport>, Vec<String>), Option<String>> {
        match (&self.failure, &self.status) {
            (None, Some((Status::One(report), _))) => Ok((vec![without_renewals(report)], Vec::new())),
            (None, Some((Status::All(list), _))) => {
                Ok((list.elections.iter().map(without_renewals).collect(), [&*list.notes, &*list.warnings].concat()))
            }
            (failure, _) => Err(failure.clone()),
        }
    }
}

/// The report without what changes by time alone.
fn without_renewals(report: &StatusReport) -> StatusReport {
    let mut report = report.clone();
    if let Some(leader) = &mut report.leader {
        leader.lease_remaining_s = None;
    }
    if let ReportSource::Etcd { revision, .. } = &mut report.told_by {
        *revision = 0;
    }
    for job in &mut report.jobs {
        job.renewed_at = None;
    }
    if let Some(wait) = &mut report.wait {
        let sentences = wait.sentences("");
        report.notes.retain(|note| !sentences.iter().any(|it| note.starts_with(it)));
        (report.since, wait.remaining_s) = (None, None);
        if let WaitReason::SilentHolder(silence) = &mut wait.reason {
            (silence.silent_since, silence.silent_for_s) = (String::new(), 0);
        }
    }
    report
}
