//! The groups of shards, by replica.
//!
//! If no process works on a group any more, only the sidecars that once had a request for it still list it.

use std::collections::BTreeMap;

use bellwether_locks::MemberState;
use bellwether_process::input::printable;

use super::page::Table;
use super::report::StatusReport;
use crate::locks::{GroupJson, GroupsJson, MemberJson};

/// More would not fit on a line. The JSON has all.
const RANGES_MAX: usize = 6;

impl StatusReport {
    /// Adds the groups, or the note that says why there is no list.
    pub fn add_groups(&mut self, groups: Result<GroupsJson, String>) {
        match groups {
            Ok(GroupsJson { groups, is_cut }) => {
                self.notes.extend(groups.iter().flat_map(|group| group.members.iter().flat_map(|it| notes(group, it))));
                self.notes.dedup();
                self.shards = groups;
                self.notes
                    .extend(is_cut.then(|| "the list of shards is cut; ask for one group at /shards/<group>".into()));
            }
            Err(note) => self.notes.push(note),
        }
    }
}

/// What is wrong with a member.
fn notes(group: &GroupJson, member: &MemberJson) -> impl Iterator<Item = String> {
    let (name, replica, count) = (printable(&group.group), printable(&member.holder), member.failing_count);
    let state = match member.state.parse() {
        Ok(MemberState::Leaving) => {
            Some(format!("{replica} is leaving the group {name}, and waits for its work to stop"))
        }
        Ok(MemberState::Unhealthy) => Some(format!(
            "{replica} is unhealthy, and keeps shards of the group {name} only while no member is healthy"
        )),
        Ok(MemberState::Working) | Err(_) => None,
    };
    let more = if usize::from(count) > member.failing.len() { " and more" } else { "" };
    let failing = format!(
        "on {replica}, the work fails or cannot start for {count} of the shards of the group {name}: {}{more}; see the \
         application's log",
        ranges(&member.failing)
    );
    state.into_iter().chain((count > 0).then_some(failing))
}

/// One row for each replica in each group, and one for the shards without an owner.
pub fn table(groups: &[GroupJson]) -> Table {
    Table::new(["GROUP", "REPLICA", "OWNERS", "SHARDS", "INDEXES"], groups.iter().flat_map(rows))
}

fn rows(group: &GroupJson) -> Vec<[String; 5]> {
    let mut replicas = BTreeMap::<_, (usize, Vec<_>)>::new();
    for member in &group.members {
        let (owners, indexes) = replicas.entry(printable(&member.holder)).or_default();
        *owners += 1;
        indexes.extend(member.shards.iter().map(|shard| shard.index));
    }
    let unowned = (!group.unowned.is_empty()).then(|| ("(no owner)".to_owned(), (0, group.unowned.clone())));
    let row = |(replica, (owners, mut indexes)): (String, (usize, Vec<u16>))| {
        indexes.sort_unstable();
        let share = format!("{} of {}", indexes.len(), group.of);
        [printable(&group.group), replica, owners.to_string(), share, ranges(&indexes)]
    };
    replicas.into_iter().chain(unowned).map(row).collect()
}

/// `0-3, 7`
fn ranges(sorted: &[u16]) -> String {
    let range = |(at, run): (usize, &[u16])| match run {
        _ if at == RANGES_MAX => "…".to_owned(),
        [first, .., last] => format!("{first}-{last}"),
        only => only[0].to_string(),
    };
    let runs = sorted.chunk_by(|one, next| one.checked_add(1) == Some(*next));
    let text = runs.enumerate().take(RANGES_MAX + 1).map(range).collect::<Vec<_>>().join(", ");
    if text.is_empty() { "-".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::locks::ShardJson;

    #[test]
    fn the_table_has_each_replica_once_and_the_shards_without_an_owner() {
        let member = |holder: &str, indexes: &[u16]| MemberJson {
            holder: holder.into(),
            epoch: 0,
            since: String::new(),
            shards: indexes.iter().map(|&index| ShardJson { index, term: 1 }).collect(),
            state: "working".into(),
            failing: Vec::new(),
            failing_count: 0,
        };
        let members = vec![member("web-1", &[]), member("web-0", &[2, 4]), member("web-0", &[0, 1])];
        let unowned = (3..20).step_by(2).collect();
        assert_eq!(
            table(&[GroupJson { group: "a\u{1b}".into(), of: 20, members, unowned }]).to_string(),
            "\n\
             GROUP    REPLICA     OWNERS  SHARDS   INDEXES\n\
             a\\u{1b}  web-0       2       4 of 20  0-2, 4\n\
             a\\u{1b}  web-1       1       0 of 20  -\n\
             a\\u{1b}  (no owner)  0       9 of 20  3, 5, 7, 9, 11, 13, …\n"
        );
        assert_eq!(table(&[]).to_string(), "");
    }
}
