//! The scenario `shards`: all replicas work, and their shards move while replicas join, leave and crash.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Scope};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::sidecar::LockStore;
use support::{HttpClient, Moment, Sidecar};

use crate::cluster::{CHECK_INTERVAL, DemoOptions, WAIT_TIMEOUT};
use crate::log::EventLog;
use crate::shard_board::{Board, NOBODY, SHARDS};
use crate::text::introduction_to_shards;

/// How long each balanced state is shown.
const BALANCE_SHOWN: Duration = Duration::from_secs(1);
const STEPS: [(char, Step); 6] = [
    ('a', Step::Join),
    ('b', Step::Join),
    ('c', Step::Join),
    ('d', Step::Join),
    ('b', Step::Leave),
    ('c', Step::Crash),
];

#[derive(Clone, Copy, Debug)]
enum Step {
    Join,
    Leave,
    Crash,
}

/// What the applications' threads share with the one that plays the steps.
struct Show {
    log: EventLog,
    /// With the last picture that was printed.
    board: Mutex<(Board, String)>,
}

/// Fails if a shard has had two owners, or if the replicas do not get equal shares.
pub(crate) fn play_and_check(options: &DemoOptions) -> Result<()> {
    let log = EventLog::plain(&introduction_to_shards(options.lock, options.ttl), false);
    let (_runtime, store) = options.start_store(&log)?;
    let show = Show { log, board: Mutex::new((Board::default(), Board::default().picture(Moment::now()))) };
    let began = Moment::now();
    thread::scope(|scope| show.play(scope, options, &store))?;
    show.check()?;
    let (moved, longest) = show.board().0.moves(began);
    let longest = longest.as_secs_f64();
    show.log.add(&format!("PASS shards: {moved} moved, longest without an owner {longest:.2} s, none had two"));
    Ok(())
}

impl Show {
    /// Dropping the sidecars kills them, and that ends the applications.
    fn play<'a>(&'a self, scope: &'a Scope<'a, '_>, options: &DemoOptions, store: &LockStore) -> Result<()> {
        let mut sidecars = BTreeMap::new();
        for (name, step) in STEPS {
            let began = Moment::now();
            match step {
                Step::Join => {
                    self.log.add(&format!("{name} joins."));
                    let sidecar = options.start_sidecar(store, &name.to_string())?;
                    let address = sidecar.http();
                    sidecars.insert(name, sidecar);
                    thread::Builder::new().spawn_scoped(scope, move || self.application(name, address))?;
                }
                Step::Leave => {
                    self.log.add(&format!("{name} leaves (SIGTERM). It stops its work, and hands its shards over."));
                    let mut sidecar = sidecars.remove(&name).expect("it has joined");
                    sidecar.signal(Signal::SIGTERM)?;
                    let status = sidecar.wait_exit()?;
                    ensure!(status.success(), "{name}'s sidecar ended with {status} after SIGTERM");
                }
                Step::Crash => {
                    self.log.add(&format!(
                        "{name} crashes (kill -9). The others keep working, and take its shards when its lease has \
                         ended. Outside this demo a lease is 15 s by default."
                    ));
                    sidecars.remove(&name).expect("it has joined").kill9()?;
                    self.draw(|board, now| board.on_crash(now, name));
                }
            }
            self.wait_for_balance(options, &sidecars)?;
            let (moved, longest) = self.board().0.moves(began);
            if moved > 0 {
                let longest = longest.as_secs_f64();
                self.log.add(&format!("{moved} shards moved. They had no owner for up to {longest:.3} s."));
            }
            options.pause(BALANCE_SHOWN)?;
        }
        Ok(())
    }

    fn wait_for_balance(&self, options: &DemoOptions, sidecars: &BTreeMap<char, Sidecar>) -> Result<()> {
        let deadline = Moment::now().after(2 * options.ttl + 3 * WAIT_TIMEOUT);
        loop {
            // An answer that expires changes the picture too.
            let picture = self.draw(|_, _| {});
            self.check()?;
            if sidecars.keys().all(|name| picture.matches(*name).count() == SHARDS / sidecars.len()) {
                return Ok(());
            }
            if deadline.passed() {
                let tail = |it: &Sidecar| format!("--- log of {}:\n{}", it.identity(), it.log_tail());
                bail!("the shares stay unequal\n{}", sidecars.values().map(tail).collect::<Vec<_>>().join("\n"));
            }
            options.pause(CHECK_INTERVAL)?;
        }
    }

    fn check(&self) -> Result<()> {
        match self.board().0.overlap() {
            Some((shard, first, second)) => bail!("shard {shard} had two owners at once: {first} and {second}"),
            None => Ok(()),
        }
    }

    /// Asks for its shards until its sidecar has gone. It has no work to wait for, so it says `stopped` at once.
    fn application(&self, name: char, sidecar: SocketAddr) {
        let mut sidecar = HttpClient::new(sidecar, 3 * WAIT_TIMEOUT);
        let join = format!("/shards/customers?owner={name}&of={SHARDS}");
        let mut path = join.clone();
        while let Ok(answer) = sidecar.request("POST", &path, &[]) {
            let body = answer.json();
            let Some((listed, valid_for, version)) = read_answer(&body) else {
                thread::sleep(CHECK_INTERVAL);
                continue;
            };
            self.draw(|board, now| board.on_answer(now, name, &listed, answer.sent.after(valid_for)));
            path = format!("{join}&wait=5s&seen={version}&stopped={version}");
        }
    }

    /// Changes the board, and prints its picture if that is new.
    fn draw(&self, change: impl FnOnce(&mut Board, Moment)) -> String {
        let (board, shown) = &mut *self.board();
        let now = Moment::now();
        change(board, now);
        let picture = board.picture(now);
        if picture != *shown {
            let mut counts = BTreeMap::<_, usize>::new();
            picture.chars().filter(|it| *it != NOBODY).for_each(|name| *counts.entry(name).or_default() += 1);
            let counts: Vec<_> = counts.iter().map(|(name, count)| format!("{name} has {count}")).collect();
            self.log.add(&format!("  {picture}   {}", counts.join(", ")));
            shown.clone_from(&picture);
        }
        picture
    }

    fn board(&self) -> MutexGuard<'_, (Board, String)> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The shards of a 200, its validity from the request on, and its version.
fn read_answer(body: &Value) -> Option<(Vec<usize>, Duration, &str)> {
    let listed = body["shards"].as_array()?.iter().map(|shard| shard["index"].as_u64()?.try_into().ok());
    let valid_for = Duration::from_millis(body["waited_ms"].as_u64()? + body["valid_for_ms"].as_u64()?);
    Some((listed.collect::<Option<_>>()?, valid_for, body["version"].as_str()?))
}
