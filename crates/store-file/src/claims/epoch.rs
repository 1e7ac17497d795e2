//! The highest epoch of the election. It is in a file beside the election's record.

use bellwether_store::formats::epoch::{epoch_json, read_epoch};
use bellwether_types::ids::Epoch;

use crate::fault::FolderFault;
use crate::folder::Folder;
use crate::names::Names;
use crate::record;
use crate::replace::{Survives, replace};

/// `None`: another process has written the file meanwhile.
pub(super) fn raise(folder: &Folder<'_>, names: &Names, own: Epoch) -> Result<Option<Epoch>, FolderFault> {
    let name = names.epoch();
    let content = folder.read(&name)?;
    let noted = content.as_deref().map_or(Ok(Epoch(0)), read_epoch);
    let noted = noted.map_err(|why| folder.fault(&name, &why.to_string()))?;
    // The sidecars report a record that is damaged. Locks do not depend on it.
    let term = folder.read(&names.record())?.and_then(|content| record::parse(&content).ok()?.note.term);
    let highest = term.map_or(own, |term| term.epoch.max(own)).max(noted);
    let is_noted = highest == noted
        || replace(folder, &name, content.as_deref(), epoch_json(highest).as_bytes(), Survives::PowerCut)?;
    Ok(is_noted.then_some(highest))
}
