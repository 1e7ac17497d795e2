//! Steps that follow from a seed, and the answers to them.

use std::time::Duration;

use anyhow::{Result, bail};
use bellwether_election::{
    Holder, RecordAnswer, RecordCall, RecordCreation, RecordErrorKind, RecordNote, RecordSpec, RecordWrite,
    SharedRecord,
};
use bellwether_types::ids::{Revision, Server, Uid};
use support::Random;

use super::tested_store::{CallResult, TestedLeaseStore};

#[derive(Clone, Copy, Debug)]
pub enum StoreStep {
    Create,
    Delete,
    WriteAnother,
    /// Replaces the object as it was shown `back` versions ago. 0 is the version that was shown last.
    Write {
        back: usize,
        holder: usize,
    },
    /// Writes the content that the object has already.
    WriteTheSame,
    /// With the last version, and the uid of an object that never existed.
    WriteWithAWrongUid,
}

/// Steps of this seed.
pub fn steps(seed: u64, count: usize) -> Vec<StoreStep> {
    let mut random = Random::seeded(seed);
    let step = |_| match random.below(16) {
        0..3 => StoreStep::Create,
        3 | 4 => StoreStep::Delete,
        5 => StoreStep::WriteAnother,
        6 | 7 => StoreStep::WriteTheSame,
        8 => StoreStep::WriteWithAWrongUid,
        9..12 => StoreStep::Write { back: 1 + random.below(4), holder: random.below(3) },
        _ => StoreStep::Write { back: 0, holder: random.below(3) },
    };
    (0..count).map(step).collect()
}

/// What one store has shown so far.
pub struct StoreHistory {
    shown: Vec<SharedRecord>,
    pub now: Option<SharedRecord>,
    /// The store's version at the last read.
    at: Revision,
}

impl StoreHistory {
    pub const fn new() -> Self {
        Self { shown: Vec::new(), now: None, at: Revision(0) }
    }

    /// Plays one step. Returns the answer and the state afterwards, without the details that always differ.
    pub fn play(&mut self, store: &mut impl TestedLeaseStore, step: StoreStep) -> Result<String> {
        let (what, said) = match step {
            StoreStep::Create => (
                "create",
                Some(
                    store
                        .call(&RecordCall::Create(RecordCreation { server: Server::ONLY, duration: Duration::ZERO }))?,
                ),
            ),
            StoreStep::Delete => {
                store.delete()?;
                ("delete", None)
            }
            StoreStep::WriteAnother => {
                store.write_another()?;
                ("write something else", None)
            }
            StoreStep::Write { .. } | StoreStep::WriteTheSame | StoreStep::WriteWithAWrongUid => {
                let Some(write) = self.write(step) else { return Ok("nothing to write yet".into()) };
                (self.kind_of(&write), Some(store.call(&RecordCall::Write(Box::new(write)))?))
            }
        };
        let said = said.map_or_else(|| Ok("done".into()), |said| self.outcome(said))?;
        let counts = matches!(step, StoreStep::WriteAnother) || matches!(step, StoreStep::Delete) && self.now.is_some();
        Ok(format!("{what}: {said}; {}", self.look(store, counts)?))
    }

    fn write(&self, step: StoreStep) -> Option<RecordWrite> {
        let back = if let StoreStep::Write { back, .. } = step { back } else { 0 };
        let SharedRecord { uid, version, spec, .. } = self.shown.iter().rev().nth(back)?.clone();
        let (uid, spec) = match step {
            StoreStep::Write { holder, .. } => (uid, held_by(&format!("web-{holder}"))),
            StoreStep::WriteWithAWrongUid => (Uid("00000000-0000-4000-8000-000000000000".into()), held_by("nobody")),
            StoreStep::WriteTheSame | StoreStep::Create | StoreStep::Delete | StoreStep::WriteAnother => (uid, spec),
        };
        Some(RecordWrite { uid, version, server: Server::ONLY, begins_term: false, spec, note: RecordNote::default() })
    }

    fn kind_of(&self, write: &RecordWrite) -> &'static str {
        match &self.now {
            None => "write to a deleted object",
            Some(now) if now.uid != write.uid => "write to another object",
            Some(now) if now.version != write.version => "write to an old version",
            Some(now) if now.spec == write.spec => "write of the same",
            Some(_) => "write",
        }
    }

    fn outcome(&mut self, said: CallResult) -> Result<String> {
        Ok(match said {
            Ok(RecordAnswer::Written(object)) => {
                let words = format!("written, {}", self.words(Some(&object)));
                self.shown.push(object);
                words
            }
            Ok(answer @ RecordAnswer::Read { .. }) => bail!("not an answer to a write: {answer:?}"),
            Err(RecordErrorKind::Conflict) => "conflict".into(),
            Err(RecordErrorKind::NotFound) => "not found".into(),
            Err(kind) => bail!("{kind:?}"),
        })
    }

    /// Reads the current state. The store's version must never fall, and with `counts` it must have grown.
    fn look(&mut self, store: &mut impl TestedLeaseStore, counts: bool) -> Result<String> {
        let Ok(RecordAnswer::Read { record: object, at, .. }) = store.call(&RecordCall::Read)? else {
            bail!("the read failed")
        };
        let now = self.words(object.as_ref());
        let newest = object.as_ref().map_or(self.at, |object| object.version);
        let is_right = at >= self.at.max(newest) && (at > self.at || !counts);
        (self.now, self.at) = (object, at);
        Ok(format!("now {now}{}", if is_right { "" } else { ", and the store's version is too low" }))
    }

    /// Describes an object, compared with the object at the last read.
    fn words(&self, object: Option<&SharedRecord>) -> String {
        let Some(SharedRecord { uid, version, spec, .. }) = object else { return "nothing".into() };
        let age = match &self.now {
            Some(now) if now.uid == *uid && now.version == *version => "as it was",
            _ if *version > self.at => "newer than all before",
            _ => "older than something before",
        };
        format!("held by {}, {age}", spec.holder.as_ref().map_or("nobody", Holder::as_str))
    }
}

fn held_by(holder: &str) -> RecordSpec {
    RecordSpec { holder: Some(Holder::new(holder)), ..RecordSpec::default() }
}
