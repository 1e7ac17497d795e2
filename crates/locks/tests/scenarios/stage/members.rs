//! The owners that ask for shards.

use bellwether_locks::{
    ListParameters, ListVersion, LockEvent, Note, ShardList, ShardReply, ShardRequest, ShardRequestKind, Ticket,
};
use models::StoreKind;

use super::{LEASE, Stage};

impl Stage {
    /// They have equal shares. A fourth process is no member.
    pub fn with_three_members(kind: StoreKind, parameters: &ListParameters) -> Self {
        let mut stage = Self::new(kind, 4);
        for process in 0..3 {
            stage.join(process, parameters.clone());
        }
        stage.play(LEASE);
        assert_eq!(stage.shares(), [usize::from(parameters.of) / 3; 3]);
        stage
    }

    /// Changes what the owner says, and asks at once.
    pub fn say(&mut self, process: usize, change: impl FnOnce(&mut ListParameters)) {
        let mut parameters = self[process].member.take().expect("it is a member");
        change(&mut parameters);
        // This ends the request that waits.
        self.ask_for_shards(process, ShardRequestKind::List(parameters.clone()));
        self.join(process, parameters);
    }

    /// The notes in the store.
    pub fn notes(&self) -> Vec<Note> {
        self.store.claims().values().filter_map(|claim| claim.content.by.purpose.note()).collect()
    }

    /// The owner becomes a member of the group, and keeps asking.
    pub fn join(&mut self, process: usize, parameters: ListParameters) {
        self[process].member = Some(parameters);
        self.ask_again(process, None);
    }

    pub fn send_for_shards(&mut self, process: usize, kind: ShardRequestKind) -> Ticket {
        let owner = self[process].member_name.clone();
        let ticket = self.ticket(self.group.shards(), owner.clone());
        // The work on the other shards has stopped.
        let shards = &self.processes[process].shards;
        let is_kept = |index| match &kind {
            ShardRequestKind::List(list) => {
                list.stopped.is_none() || list.busy.contains(&index) || shards.iter().any(|(its, _)| *its == index)
            }
            ShardRequestKind::Leave => false,
        };
        self.rights.retain(|slot, (at, ..)| *at != process || slot.name != self.group.shards() || is_kept(slot.index));
        let request = ShardRequest { group: self.group.clone(), owner, kind };
        self[process].inbox.push_back(LockEvent::ShardRequest(ticket, request));
        ticket
    }

    pub fn ask_for_shards(&mut self, process: usize, kind: ShardRequestKind) -> ShardReply {
        let ticket = self.send_for_shards(process, kind);
        self.wait_for_shards(ticket)
    }

    pub fn wait_for_shards(&mut self, ticket: Ticket) -> ShardReply {
        self.play_until(|stage| stage.shard_replies.contains_key(&ticket));
        self.shard_replies[&ticket].clone()
    }

    pub(super) fn ask_again(&mut self, process: usize, seen: Option<ListVersion>) {
        if let Some(parameters) = self[process].member.clone() {
            self.send_for_shards(process, ShardRequestKind::List(ListParameters { seen, stopped: seen, ..parameters }));
        }
    }

    pub(super) fn on_list(&mut self, at: usize, ticket: Ticket, list: &ShardList) {
        for (index, _) in &list.shards {
            self.grant(at, ticket, *index, list.valid_for);
        }
        for shard in &list.stopping {
            self.grant(at, ticket, shard.index, shard.valid_for);
        }
        self[at].stopping = list.stopping.iter().map(|shard| shard.index).collect();
        let (now, process) = (self.now, &mut self[at]);
        process.has_lapsed |= !process.shards.is_empty() && now >= process.until;
        (process.shards, process.until) = (list.shards.clone(), now + list.valid_for);
    }

    /// How many shards the last list of each of these processes has.
    pub fn shares<const N: usize>(&self) -> [usize; N] {
        std::array::from_fn(|process| self[process].shards.len())
    }
}
