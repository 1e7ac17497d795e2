//! What the steps do that come from outside of the processes.

use super::network::Body;
use super::replica::Replica;
use super::{STRANGER, State, Step};
use crate::deputy::Violation;
use crate::deputy::hashed::Hashed;
use crate::deputy::process::{self, Input};
use crate::deputy::search::Search;
use crate::deputy::store::Call;

impl State {
    pub(super) fn disturb(&mut self, search: &Search, step: Step) -> Result<(), Violation> {
        self.faults_left -= u8::from(step.fault().is_some());
        match step {
            Step::Hold(place) => self.network.messages[usize::from(place)].is_held = true,
            Step::LetGo(place) => self.network.messages[usize::from(place)].is_held = false,
            Step::Fail(place) => self.fail(place.into()),
            Step::Cut(link) => self.network.cut(self.network.links[usize::from(link)].caller),
            Step::Freeze(replica) => self.replica(replica).is_frozen = true,
            Step::Thaw(replica) => self.replica(replica).is_frozen = false,
            Step::Isolate(replica) => self.isolate(replica),
            Step::Deafen(replica) => self.replica(replica).is_deaf = true,
            Step::Reconnect(replica) => {
                let it = self.replica(replica);
                (it.is_isolated, it.is_deaf) = (false, false);
            }
            Step::Join => return self.join(search),
            Step::Restart(replica) => return self.restart(search, replica),
            Step::Resign(replica) => self.network.send(replica, Body::Local(Input::Resign)),
            Step::StrangerClaims => {
                let claim = self.store.claim_of_stranger(search.bound.lease, self.now(search, STRANGER));
                self.write_as_stranger(search, claim);
            }
            Step::FailOver(lost) => self.fail_over(search, lost.into()),
            Step::Tick | Step::Wake(_) | Step::Deliver(_) => unreachable!("{step:?} disturbs nothing"),
        }
        Ok(())
    }

    fn fail(&mut self, place: usize) {
        let message = &mut self.network.messages[place];
        let Body::Call(call, awaited) = &mut message.body else { unreachable!("only a call can fail") };
        let (awaited, replica) = (awaited.take().expect("a call fails once"), message.replica);
        let failure = Input::Failed(awaited.id, call.clone());
        message.is_held = true;
        self.network.send(replica, Body::Answer(failure, awaited));
    }

    /// Its calls are lost from now on. Answers and reports wait. A call that is held up has left the replica already.
    fn isolate(&mut self, replica: u8) {
        self.replica(replica).is_isolated = true;
        self.network.messages.retain(|it| it.replica != replica || it.is_held || !matches!(it.body, Body::Call(..)));
    }

    fn join(&mut self, search: &Search) -> Result<(), Violation> {
        let replica = u8::try_from(self.replicas.len()).expect("a bound has few replicas");
        let (process, outputs) = process::start(search.bound, replica, 0, None, self.now(search, replica))?;
        self.replicas.push(Replica::new(process.clone()));
        self.carry_out(search, replica, Ok((process, outputs)))
    }

    /// The next process gets the state folder only when the command has ended. Answers stay valid.
    fn restart(&mut self, search: &Search, replica: u8) -> Result<(), Violation> {
        let now = self.now(search, replica);
        self.network.remove(replica);
        let it = self.replica(replica);
        *it = Replica {
            generation: it.generation + 1,
            is_frozen: false,
            watches: Vec::new(),
            settling: None,
            work: None,
            ..it.clone()
        };
        let start = || process::start(search.bound, replica, it.generation, it.saved.as_ref(), now);
        let reaction = search.turns.get((replica, it.generation, &it.saved, now), start);
        self.carry_out(search, replica, reaction)
    }

    fn write_as_stranger(&mut self, search: &Search, calls: impl IntoIterator<Item = Call>) {
        for call in calls {
            self.land(search, STRANGER, &Hashed::by_text(call));
        }
        self.report_changes();
    }

    /// The watches of a row end with the old server. Its answers may still arrive.
    fn fail_over(&mut self, search: &Search, lost: usize) {
        self.store = self.store.fail_over(lost, self.now(search, STRANGER));
        for (replica, it) in (0..).zip(&mut self.replicas) {
            for watch in it.watches.extract_if(.., |watch| watch.key.is_none()) {
                self.network.send(replica, Body::Watch(Input::WatchEnded(watch.id)));
            }
        }
    }
}
