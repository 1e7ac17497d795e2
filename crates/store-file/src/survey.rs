//! Reads the state of elections, for the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::Holder;
use bellwether_process::clock;
use bellwether_store::{
    ELECTIONS_LISTED_MAX, ElectionName, ElectionState, LockState, StoreCall, StoreError, Survey, SurveyScope, Surveyor,
};
use bellwether_types::ids::Server;
use nix::unistd::geteuid;

use super::fault::{FolderFault, no_answer};
use super::folder::Folder;
use super::location::Location;
use super::names::Names;
use super::threads::Threads;
use super::{life, record, records};

pub(super) struct FolderSurveyor {
    location: Arc<Location>,
    own: ElectionName,
    timeout: Duration,
    threads: Threads,
}

impl FolderSurveyor {
    pub(super) fn new(location: &Arc<Location>, own: &ElectionName, timeout: Duration) -> Self {
        Self { location: Arc::clone(location), own: own.clone(), timeout, threads: Threads::new() }
    }
}

impl Surveyor for FolderSurveyor {
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey> {
        let (location, own) = (Arc::clone(&self.location), self.own.clone());
        Box::pin(async move {
            let late = no_answer(&location.path, self.timeout);
            let read = self.threads.run(move || read_folder(&location, |found| scope.includes(&own, found)));
            Ok(tokio::time::timeout(self.timeout, read).await.map_err(|_elapsed| late)??)
        })
    }
}

fn read_folder(location: &Location, is_wanted: impl Fn(&ElectionName) -> bool) -> Result<Survey, FolderFault> {
    // The usual advice is for a candidate. Whoever follows it could take the lock.
    if std::fs::read_dir(&location.path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        let why = format!(
            "cannot be read by user {}; let that user read and enter it, for example with setfacl -m u:USER:rx",
            geteuid()
        );
        return Err(FolderFault::new(&location.path, &why));
    }
    let (own, copies) = (location.open_if_present()?, location.copies_if_usable());
    let folders: Vec<_> = own.iter().chain(&copies).collect();
    let Some(folder) = folders.first() else {
        let notes = vec![format!("the folder {} does not exist", location.path.display())];
        return Ok(Survey { notes, ..Survey::default() });
    };
    let mut found: BTreeMap<ElectionName, BTreeSet<String>> = BTreeMap::new();
    for file in records::list_all(&folders, |_| true)? {
        if let Some(election) = Names::election_in(&file).filter(&is_wanted) {
            found.entry(election).or_default().insert(file);
        }
    }
    let mut survey = Survey { is_cut: found.len() > ELECTIONS_LISTED_MAX, ..Survey::default() };
    for (name, files) in found.into_iter().take(ELECTIONS_LISTED_MAX) {
        let names = Names::of(&name);
        survey.elections.push(ElectionState {
            name,
            kind: "file",
            place: location.path.join(names.record()).display().to_string(),
            lock: read_lock(folder, &names).map_err(StoreError::from),
            records: Ok(records::read_all(&folders, &names, &files)),
        });
    }
    Ok(survey)
}

fn read_lock(folder: &Folder<'_>, names: &Names) -> Result<LockState, FolderFault> {
    let file = names.record();
    let Some(content) = folder.read(&file)?.filter(|content| !record::is_blank(content) && !is_foreign(content)) else {
        return Ok(LockState::Missing);
    };
    let mut record = record::parse(&content).map_err(|why| folder.fault(&file, &why.to_string()))?;
    let holder_has_gone = record.holder().is_some_and(|holder| life::has_gone(folder, names, holder));
    record
        .note
        .standbys
        .retain(|it| !it.nonce.is_some_and(|nonce| life::has_gone(folder, names, &Holder::of(&it.identity, nonce))));
    // The holder runs on this machine, so it has the same clock.
    let unrenewed_for = record.spec.renewed.map(|renewed| clock::now().wall.since(renewed));
    Ok(LockState::Record { record: Box::new(record), holder_has_gone, unrenewed_for, server: Server::ONLY })
}

/// Another program's file can have the name of a lock, such as `package.lock.json`.
fn is_foreign(content: &[u8]) -> bool {
    let lacks_ours = |json: serde_json::Value| ["revision", "uid"].iter().all(|field| json.get(field).is_none());
    serde_json::from_slice(content).is_ok_and(lacks_ours)
}
