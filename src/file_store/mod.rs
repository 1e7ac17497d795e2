//! `--lock file`: the records of an election and of its jobs are files in one folder of this machine.

mod access;
mod folder;
mod jobs;
mod life;
mod location;
mod mounts;
mod names;
mod record;
mod replace;
mod threads;
mod watch;

use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;

use self::access::FileAccess;
use self::jobs::JobFiles;
use self::location::Location;
use self::mounts::Mounts;
use self::names::Names;
use crate::cli::flags::KindFlags;
use crate::config::{ElectionName, FaultPhrase, Faults, ProcessEnvironment};
use crate::election::{Holder, RecordKind};
use crate::jobs::JobRecords;
use crate::record_store::{RecordAccess, RecordStore, StoreChoice, StoreDescription};

const FLAG: &str = "--lock-dir";

/// The settings of `--lock file`.
#[derive(Args, Clone, Debug, Default)]
pub struct FileFlags {
    /// With --lock file: the folder of the lock, on a local file system and the same for all replicas. The packaged
    /// service uses /var/lib/bellwether [default: /tmp/bellwether-UID, one for each user]
    #[arg(long, value_name = "DIR", env = "BELLWETHER_LOCK_DIR")]
    pub lock_dir: Option<String>,
}

pub(crate) const CHOICE: StoreChoice =
    StoreChoice { name: "file", flags: |flags| vec![(FLAG, flags.file.lock_dir.as_ref())], parse };

fn parse(
    flags: &KindFlags,
    election: Option<&ElectionName>,
    _: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<Arc<dyn RecordStore>> {
    let given = faults.name_of_lock(FLAG, flags.file.lock_dir.as_ref(), check_folder).ok()?;
    let names = Names::of(election?);
    let location = match given {
        // Each spelling of a path must give the same text, because the state folder compares it.
        Some(path) => Location::given(Path::new(&path).components().collect::<PathBuf>(), names),
        None => Location::default_for(names),
    };
    warn_of_container(&location.path, faults);
    let description = StoreDescription {
        lock: CHOICE.name,
        title: "the folder of the lock",
        kind: RecordKind::Plain,
        place: location.path.join(location.names.record()).display().to_string(),
        scope: location.path.display().to_string(),
        folder: Some(location.path.clone()),
    };
    Some(Arc::new(FileStore { location: Arc::new(location), description }))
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

/// The same for `bellwether once`. cron mails each warning, so a folder that a person has chosen gets only one: from the
/// start that creates it.
pub(crate) fn warn_job(flags: &FileFlags, folder: &Path, faults: &mut Faults) {
    if faults.raw_value(FLAG, flags.lock_dir.as_ref()).is_none() || !folder.exists() {
        warn_of_container(folder, faults);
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

impl RecordStore for FileStore {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn open(&self, me: &Holder) -> Result<Box<dyn RecordAccess>, String> {
        Ok(Box::new(FileAccess::open(Arc::clone(&self.location), me).map_err(|fault| fault.to_string())?))
    }

    fn jobs(&self) -> Box<dyn JobRecords> {
        Box::new(JobFiles::new(Arc::clone(&self.location)))
    }
}

/// A number that no other process or call gets. The standard library seeds it from the system.
fn random() -> u64 {
    RandomState::new().hash_one(())
}
