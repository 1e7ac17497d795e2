//! An application that takes a lock, keeps it for a while, and then releases it or becomes silent.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use super::{Shared, name_and_slots};
use crate::rig::ledger::Hold;
use crate::{HttpClient, HttpResponse, Random, Sidecar};

/// Longer than most freezes, so that clients also get answers that have expired on the way.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// The longest pause between two requests. A client sends about four in a second.
const PAUSE_MAX: Duration = Duration::from_millis(400);
const WAITS: [&str; 3] = ["0s", "500ms", "2s"];
/// Each request chooses anew, so an earlier answer often ends after a later one. The longest outlasts a failover.
const VALIDITIES: [&str; 3] = ["300ms", "1s", "4s"];
/// Most locks are held for about a second at most.
const KEEPS_MAX: usize = 5;
/// Others are held for longer than a failover and than a lease.
const KEEPS_OF_LONG_USE_MAX: usize = 60;
/// Then about half of the holders at any time are in a long use.
const LONG_ONE_IN: usize = 10;
/// One owner in so many does not release its lock.
const SILENT_ONE_IN: usize = 6;

pub struct Client {
    http: HttpClient,
    sidecar: String,
    number: usize,
    random: Random,
    shared: Arc<Shared>,
}

impl Client {
    pub(super) fn new(sidecar: &Sidecar, number: usize, seed: u64, shared: &Arc<Shared>) -> Self {
        Self {
            http: HttpClient::new(sidecar.http(), REQUEST_TIMEOUT),
            sidecar: sidecar.identity().to_owned(),
            number,
            random: Random::seeded(seed),
            shared: Arc::clone(shared),
        }
    }

    pub fn run(mut self) {
        let mut uses = 0_u64;
        while !self.shared.must_stop.load(Ordering::Relaxed) {
            uses += 1;
            self.use_a_lock(&format!("{}-{}-{uses}", self.sidecar, self.number));
            self.pause();
        }
    }

    fn use_a_lock(&mut self, owner: &str) {
        let (name, slots) = name_and_slots(self.random.below(self.shared.amounts.names));
        let path = format!("/locks/{name}?owner={owner}");
        let is_long = self.random.below(LONG_ONE_IN) == 0;
        // The shortest validity can end within a pause.
        let (keeps_max, validities) =
            if is_long { (KEEPS_OF_LONG_USE_MAX, &VALIDITIES[1..]) } else { (KEEPS_MAX, &VALIDITIES[..]) };
        let (wait, valid_for) = (self.random.one_of(&WAITS), self.random.one_of(validities));
        let take = format!("{path}&of={slots}&wait={wait}&valid_for={valid_for}");
        // A released sidecar answers 403 if etcd is full.
        let Some(taken) = self.ask("takes", "POST", &take, &[200, 403, 409, 503]).filter(|it| it.status == 200) else {
            return;
        };
        let Some(hold) = self.enter(&name, slots, owner, &taken) else { return };
        self.shared.ledger.lock().last_takes.insert(self.sidecar.clone(), taken.sent);
        for _ in 0..self.random.below(keeps_max + 1) {
            if self.shared.must_stop.load(Ordering::Relaxed) {
                break;
            }
            self.pause();
            let keep = format!("{path}&term={}&valid_for={}", hold.term.1, self.random.one_of(validities));
            match self.ask("keeps", "POST", &keep, &[200, 412, 503]) {
                Some(kept) if kept.status == 200 => drop(self.enter(&name, slots, owner, &kept)),
                // The owner may still act until its earlier answers end, so it releases nothing.
                Some(lost) if lost.status == 412 => return,
                Some(_) | None => {}
            }
        }
        if self.random.below(SILENT_ONE_IN) == 0 {
            return self.shared.ledger.lock().count("locks: owners that became silent".to_owned());
        }
        self.shared.ledger.lock().give_up(&hold);
        self.ask("releases", "DELETE", &path, &[204]);
    }

    fn ask(&mut self, what: &str, method: &str, path: &str, expected: &[u16]) -> Option<HttpResponse> {
        let answer = self.http.request(method, path, &[]).ok();
        self.shared.ledger.lock().record(
            &format!("locks: {what}"),
            &format!("{method} {path}"),
            answer.as_ref(),
            expected,
        );
        answer
    }

    fn enter(&self, name: &str, slots: u64, owner: &str, answer: &HttpResponse) -> Option<Hold> {
        let (hold, mut ledger) =
            (Hold::of(name, owner, answer).filter(|it| it.slot.1 < slots), self.shared.ledger.lock());
        match &hold {
            Some(hold) => ledger.enter(hold.clone()),
            None => ledger.violations.push(format!("a wrong answer for {name} of {slots}: {}", answer.text())),
        }
        hold
    }

    fn pause(&mut self) {
        thread::sleep(self.random.between(Duration::ZERO, PAUSE_MAX));
    }
}
