//! The flags of a lock in a file.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bellwether_process::input::{FaultPhrase, Faults, Flag, Setting, Takes, flags};
use bellwether_store::Store;
use bellwether_store::store_settings::{LockChoice, StoreRequest, StoreSettings, is_for};

use super::ConfiguredFiles;
use super::location::Location;
use super::mounts::Mounts;
use super::names::Names;

const KIND: &str = "file";

flags! {
    /// Where the files are.
    pub struct FileFlags {
        /// With --lock file: the directory of the lock files. All replicas must use the same directory, on a local file
        /// system. The packaged systemd service uses /var/lib/bellwether [default: /tmp/bellwether-UID, where UID is
        /// your user ID, with a copy of each job's record in /var/tmp/bellwether-UID]
        lock_dir: Flag<String> = Takes::name_of_lock("DIR", check_folder),
    }
}

impl StoreSettings for FileFlags {
    fn kinds(&self) -> &'static [LockChoice] {
        &[LockChoice { word: KIND, help: "a file, for replicas on one machine" }]
    }

    fn parse(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let given = faults.read(&self.lock_dir).ok()?;
        let election = request.name?;
        let location = match given {
            // Each spelling of a path must give the same text, because the state folder compares it.
            Some(path) => Location::given(Path::new(&path).components().collect::<PathBuf>(), Names::of(election)),
            None => Location::default_for(&Names::of(election)),
        };
        self.warn_of_container(&location.path, faults);
        Some(Arc::new(ConfiguredFiles::new(election.clone(), location)))
    }

    fn address(&self) -> Option<&Setting> {
        Some(&self.lock_dir)
    }

    /// The packaged service sets the variable for every store.
    fn refusal(&self, chosen: &str) -> Option<String> {
        self.lock_dir.is_typed().then(|| is_for(KIND, chosen))
    }
}

impl FileFlags {
    /// The warning of a sidecar, for `bellwether once` and `lock`. cron mails each warning, so a folder that a person has chosen
    /// gets only one: from the start that creates it.
    pub fn warn_job(&self, folder: &Path, faults: &mut Faults) {
        if self.lock_dir.exact_text().is_none() || !folder.exists() {
            self.warn_of_container(folder, faults);
        }
    }

    /// This is no fault, because all replicas may run in this one container.
    fn warn_of_container(&self, folder: &Path, faults: &mut Faults) {
        // The folder may not exist yet.
        let real = folder.ancestors().find_map(|path| path.canonicalize().ok());
        if real.is_some_and(|real| Mounts::read().hide_in_container(&real)) {
            let (flag, folder) = (&self.lock_dir, folder.display());
            faults.warn(format!(
                "{flag}: {folder} is on no volume, so only this container sees it, and each other container would lead \
                 and run jobs too; stop all of them, then give them one volume as {flag}"
            ));
        }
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
