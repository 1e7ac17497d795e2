//! The places in the lines for locks. They are records like claims, in a folder of their own.

use bellwether_locks::{Answer, Operation, Space};
use bellwether_store::claim_access::WithPeers;
use bellwether_store::formats::claim::name_hash;

use super::entries::{self, LINES};
use super::record_folders::{Fault, RecordFolders};
use super::{open_or_create, without_folder};

pub(super) fn is_only_about_lines(operation: &WithPeers) -> bool {
    if let Operation::Claim(slot, _) | Operation::Release(slot, _) = operation {
        return slot.name.space() == Space::Waiters;
    }
    matches!(operation, Operation::Read { name, .. } if name.space() == Space::Waiters)
        || *operation == Operation::ListSpace(Space::Waiters)
}

/// That folder, if the operation needs it. The first place creates it.
pub(super) fn folder_for(
    locks: &RecordFolders<'_>,
    operation: &WithPeers,
) -> Result<Option<RecordFolders<'static>>, Fault> {
    let folder = if is_only_about_lines(operation) && matches!(operation, Operation::Claim(..)) {
        Some(open_or_create(locks, LINES)?)
    } else if is_only_about_lines(operation)
        || matches!(operation, Operation::ListOwn(_) | Operation::ListClaims(_))
        || matches!(operation, Operation::Claim(_, by) if by.yields_to_line())
    {
        locks.open(LINES)?
    } else {
        None
    };
    Ok(folder.map(RecordFolders))
}

/// The answer, if what [`folder_for`] has found decides it.
pub(super) fn answer_first(lines: Option<&RecordFolders<'_>>, operation: &WithPeers) -> Result<Option<Answer>, Fault> {
    match (lines, operation) {
        (None, _) => Ok(is_only_about_lines(operation).then(|| without_folder(operation))),
        (Some(lines), Operation::Claim(slot, by)) if by.yields_to_line() => {
            let hash = name_hash(&slot.name.line());
            let places = lines.0.list(|entry| entries::claim_in(entry).is_some_and(|(its, _)| its == hash))?;
            Ok((!places.is_empty()).then_some(Answer::OthersWait))
        }
        (Some(_), _) => Ok(None),
    }
}
