//! What the flags of each store implement.

use std::path::PathBuf;
use std::sync::Arc;

use bellwether_process::input::{Faults, Flag, Flags, Setting, StoreEnvironment};

use crate::{ElectionName, Store};

/// The flags that only one store uses, and their parser.
pub trait StoreSettings: Flags {
    /// The values of `--lock` that choose this store. Its [`address`](Self::address) chooses the first.
    fn kinds(&self) -> &'static [LockChoice];

    /// Adds all faults of these settings. It connects to nothing.
    fn parse(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<Arc<dyn Store>>;

    /// The flag that says where the store is. On the command line it chooses the store. Its variable does not: the
    /// packaged service sets one for every kind, and a replica that lacks one would elect its own leader elsewhere.
    fn address(&self) -> Option<&Setting> {
        None
    }

    /// The flag that names the lock, if the lock can have another name than its election.
    fn lock_name(&mut self) -> Option<LockNameFlag<'_>> {
        None
    }

    /// The variables of this process that can contain a secret, each with the value that its children get instead. `None`:
    /// they do not get it. This counts also while another store is chosen.
    fn variables_for_children(&self) -> Vec<(String, Option<String>)> {
        Vec::new()
    }

    /// Why these flags are refused with another store; `None`: they are ignored.
    fn refusal(&self, chosen: &str) -> Option<String> {
        Some(is_for(self.kinds()[0].word, chosen))
    }
}

/// A value of `--lock`.
pub struct LockChoice {
    /// What the user writes.
    pub word: &'static str,
    /// What the lock is, for `--help`.
    pub help: &'static str,
}

/// Most likely the user has forgotten `--lock`.
pub fn is_for(kind: &str, chosen: &str) -> String {
    format!("is for --lock {kind}, and --lock is {chosen}; leave it out, or set --lock {kind}")
}

/// What a store's parser gets besides its own flags.
pub struct StoreRequest<'a> {
    /// One of [`StoreSettings::kinds`].
    pub kind: &'static str,
    /// `None`: it has a fault. The parser still adds its own faults.
    pub name: Option<&'a ElectionName>,
    /// `--lock`
    pub lock: &'a Setting,
    /// `--election`
    pub election: &'a Setting,
    /// `--namespace`
    pub namespace: &'a Setting,
    /// `--kubeconfig`
    pub kubeconfig: &'a Flag<PathBuf>,
    /// What the store may read of the process.
    pub environment: &'a StoreEnvironment,
}

/// The flag that names a lock.
pub struct LockNameFlag<'a> {
    /// The flag itself.
    pub flag: &'a mut Setting,
    /// Its value if it is not set.
    pub default: fn(&ElectionName) -> String,
    /// Whether the name means the same lock in every namespace.
    pub spans_namespaces: bool,
}
