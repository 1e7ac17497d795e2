//! Requests that would reach another row than that of the election: in the table of another schema, on a former
//! primary, or in a new cluster. Nothing judges those rows: a candidate that leads with one is a second leader.

use bellwether_election::{RecordError, RecordErrorKind, SharedRecord};
use bellwether_types::ids::Server;
use bellwether_types::table_choice::{FoundTable, TableChoice};
use models::RowStore;

use super::RowWorld;
use crate::record::SentRequest;

/// Times are nanoseconds.
pub(super) struct Elsewhere {
    second_table: Option<RowStore>,
    /// It has had fewer failovers than the primary.
    server_behind: Option<RowStore>,
    /// That of each machine.
    ways: Vec<Way>,
}

#[derive(Clone, Copy, Default)]
struct Way {
    /// Until then the `search_path` leads to the second schema.
    other_path_until: u64,
    /// The process with this life has used this table.
    used: Option<(u64, usize)>,
    /// The process with this life reaches the server that is behind, until this time.
    behind: Option<(u64, u64)>,
}

impl Elsewhere {
    pub(super) fn new(machines: usize) -> Self {
        Self { second_table: None, server_behind: None, ways: vec![Way::default(); machines] }
    }
}

impl RowWorld {
    /// A limit: if the second schema has a table, only the row shows which table is that of the election.
    pub(super) fn changes_search_path(&mut self, nodes: &[usize], has_table: bool, lasts: u64) -> bool {
        let store = &mut self.store;
        if store.data.record().is_none() {
            return false;
        }
        if has_table {
            store.elsewhere.second_table.get_or_insert_with(|| RowStore::new(store.data.server()));
        }
        for node in nodes {
            store.elsewhere.ways[*node].other_path_until = self.now + lasts;
        }
        true
    }

    /// The former primary boots again, or else a new cluster gets the address. A limit: a process that has never
    /// reached the primary cannot notice that.
    pub(super) fn misleads(&mut self, nodes: &[usize], is_new_cluster: bool, lasts: u64) -> bool {
        let Some(log) = self.store.replication.earlier_log.clone() else { return false };
        let timeline = if is_new_cluster { 1 } else { self.store.data.server().timeline - 1 };
        let server = self.store.replication.server(timeline, self.now, self.control);
        let mut behind = RowStore::new(server);
        if !is_new_cluster {
            behind.promote(server, log);
        }
        let failovers = SharedRecord::failovers(behind.record(), server);
        self.store.elsewhere.server_behind = Some(behind);
        // A process that an earlier fault has misled may not know enough to notice this server.
        self.store.elsewhere.ways.iter_mut().for_each(|way| way.behind = None);
        let mut is_any_misled = false;
        for &node in nodes {
            let machine = &self.nodes[node];
            let leader = machine.process.as_ref().and_then(|process| process.published.leader.as_ref());
            let knows = leader.is_some_and(|leader| leader.term.token.0 >> Server::CLOCK_BITS > failovers);
            self.store.elsewhere.ways[node].behind = knows.then_some((machine.life, self.now + lasts));
            is_any_misled |= knows;
        }
        is_any_misled
    }

    /// Answers the request unless it is for the row of the election. Returns whether it has. Each request may have a new
    /// connection, so the table is chosen each time.
    pub(super) fn answers_elsewhere(&mut self, sent: &SentRequest) -> bool {
        let (data, now) = (&self.store.data, self.now);
        let Elsewhere { second_table, server_behind, ways } = &mut self.store.elsewhere;
        let way = &mut ways[sent.node];
        let used = way.used.filter(|(life, _)| *life == sent.life).map(|(_, table)| table);
        // The same limit: a new process cannot tell two tables apart while the row is missing.
        let has_other_path = now < way.other_path_until && (used.is_some() || data.record().is_some());
        let found = |table: &RowStore, is_on_path| FoundTable { is_on_path, has_election: table.record().is_some() };
        let second = second_table.as_ref().map(|table| found(table, has_other_path));
        let tables: Vec<_> = [found(data, !has_other_path)].into_iter().chain(second).collect();
        let table = match TableChoice::among(&tables, used) {
            TableChoice::Use(table) => table,
            TableChoice::Create => 1,
            TableChoice::Ambiguous => {
                self.send_answer(sent, 0, Err(RecordError::new(RecordErrorKind::Refused, "choose a schema")));
                return true;
            }
        };
        way.used = way.used.max(Some((sent.life, table)));
        let row = match server_behind {
            Some(behind) if way.behind.is_some_and(|(life, until)| life == sent.life && now < until) => behind,
            Some(_) | None if table == 1 => second_table.get_or_insert_with(|| RowStore::new(data.server())),
            Some(_) | None => return false,
        };
        let result = row.call(&sent.call, self.store.replication.clock(now));
        self.send_answer(sent, 0, result.map_err(|kind| RecordError::new(kind, "the record has changed")));
        true
    }
}
