//! `--lock file`: the records of an election and of its jobs are files in one folder of this machine.

mod access;
mod folder;
mod life;
mod location;
mod mounts;
mod names;
mod record;
mod records;
mod replace;
mod survey;
mod threads;
mod watch;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use self::access::FileAccess;
use self::location::Location;
use self::mounts::Mounts;
use self::names::Names;
use self::records::RecordFiles;
use crate::contract::{
    ElectionName, Lock, LockAddress, Records, Store, StoreCall, StoreDescription, StoreError, Survey, SurveyScope,
};
use crate::election::{Holder, Identity, Nonce, RecordKind, Timings};
use crate::input::{FaultPhrase, Faults, GivenFlag};
use crate::record_lock::RecordLock;

const FLAG: &str = "--lock-dir";

/// The settings of `--lock file`.
#[derive(Args, Clone, Debug, Default)]
pub struct FileFlags {
    /// With --lock file: the folder of the lock, on a local file system and the same for all replicas. The packaged
    /// service uses /var/lib/bellwether [default: /tmp/bellwether-UID, one for each user]
    #[arg(long, value_name = "DIR", env = "BELLWETHER_LOCK_DIR")]
    pub lock_dir: Option<String>,
}

impl FileFlags {
    pub(crate) fn given(&self) -> Vec<GivenFlag<'_>> {
        vec![(FLAG, self.lock_dir.as_ref())]
    }

    pub(crate) fn parse(&self, election: Option<&ElectionName>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let given = faults.name_of_lock(FLAG, self.lock_dir.as_ref(), check_folder).ok()?;
        let (names, election) = (Names::of(election?), election?.clone());
        let location = match given {
            // Each spelling of a path must give the same text, because the state folder compares it.
            Some(path) => Location::given(Path::new(&path).components().collect::<PathBuf>(), names),
            None => Location::default_for(names),
        };
        warn_of_container(&location.path, faults);
        let address = LockAddress::Record {
            kind: RecordKind::Plain,
            place: location.path.join(location.names.record()).display().to_string(),
            scope: location.path.display().to_string(),
            folder: Some(location.path.clone()),
        };
        let description = StoreDescription { election, lock: "file", title: "the folder of the lock", address };
        Some(Arc::new(FileStore { location: Arc::new(location), description }))
    }

    /// The warning of a sidecar, for `bellwether once`. cron mails each warning, so a folder that a person has chosen
    /// gets only one: from the start that creates it.
    pub fn warn_job(&self, folder: &Path, faults: &mut Faults) {
        if faults.raw_value(FLAG, self.lock_dir.as_ref()).is_none() || !folder.exists() {
            warn_of_container(folder, faults);
        }
    }
}

/// This is no fault, because all replicas may run in this one container.
fn warn_of_container(folder: &Path, faults: &mut Faults) {
    // The folder may not exist yet.
    let real = folder.ancestors().find_map(|path| path.canonicalize().ok());
    if real.is_some_and(|real| Mounts::read().hide_in_container(&real)) {
        faults.warn(format!(
            "{FLAG}: {} is on no volume, so only this container sees it, and each other container would lead and run \
             jobs too; stop all of them, then give them one volume as {FLAG}",
            folder.display()
        ));
    }
}

fn check_folder(text: &str) -> Result<(), FaultPhrase> {
    if text.chars().any(char::is_control) {
        return Err("contains a control character; leave it out".into());
    }
    if !text.starts_with('/') {
        return Err("is not an absolute path, and replicas may start in different folders; write for example \
                    /var/lib/bellwether"
            .into());
    }
    Ok(())
}

#[derive(Debug)]
struct FileStore {
    location: Arc<Location>,
    description: StoreDescription,
}

impl Store for FileStore {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, identity: &Identity, nonce: Nonce, _: &Timings) -> Result<Box<dyn Lock>, StoreError> {
        Ok(RecordLock::boxed(FileAccess::open(Arc::clone(&self.location), &Holder::of(identity, nonce))?))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(RecordFiles::new(Arc::clone(&self.location)))
    }

    fn survey(&self, scope: SurveyScope, timeout: Duration) -> StoreCall<'_, Survey> {
        Box::pin(survey::survey(Arc::clone(&self.location), self.description.election.clone(), scope, timeout))
    }
}
