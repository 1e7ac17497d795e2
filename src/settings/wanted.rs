//! The sidecar that the command line means. Any sidecar may listen at the address that a command asks.

use std::cell::RefCell;

use bellwether_process::input::{Setting, printable};
use thiserror::Error;

use super::ApiAddress;
use crate::stores::LockFlags;

/// Only typed flags must match, because a container has the settings of its own sidecar in its environment.
#[derive(Clone, Debug)]
pub struct WantedSidecar {
    /// The flags of the election, the namespace and the identity, with their values.
    typed: Box<[Option<(String, String)>; 3]>,
    /// `BELLWETHER_ELECTION`, until it was compared.
    variable: RefCell<Option<String>>,
    /// A variable that names a store, and so suggests that no sidecar was meant.
    pub(crate) store_variable: Option<String>,
}

/// The sidecar that has answered is not the one that a flag names.
#[derive(Debug, Error)]
#[error("the sidecar at {address} does not have {flag} {wanted}: {identity} is in the election {election}")]
pub(crate) struct OtherSidecar {
    address: String,
    flag: String,
    wanted: String,
    identity: String,
    election: String,
}

impl WantedSidecar {
    pub(crate) fn of(LockFlags { election, namespace, .. }: &LockFlags, identity: Option<&Setting>) -> Self {
        let typed = |flag: &Setting| Some((flag.name().to_owned(), flag.typed()?.to_owned()));
        Self {
            typed: Box::new([typed(election), typed(namespace), identity.and_then(typed)]),
            variable: election.origin().and(election.text()).map(str::to_owned).into(),
            store_variable: None,
        }
    }

    pub(crate) fn is_any(&self) -> bool {
        self.typed.iter().all(Option::is_none)
    }

    pub(crate) fn has_variable(&self) -> bool {
        self.variable.borrow().is_some()
    }

    /// Says once that the variable names another election than the sidecar has.
    pub(crate) fn warning(&self, address: &ApiAddress, election: &str) -> Option<String> {
        let named =
            self.variable.take().filter(|named| election.split_once('/').is_some_and(|(_, its)| its != named))?;
        Some(printable(&format!(
            "BELLWETHER_ELECTION: is {named}, but the sidecar at {address} is asked, which is in the election {election}; \
             set --from store to use the variables, or name the sidecar's election with --election"
        )))
    }

    /// Refuses another sidecar. `election` and `identity` are the fields of its `/status`.
    pub(crate) fn check(&self, address: &ApiAddress, election: &str, identity: &str) -> Result<(), OtherSidecar> {
        let (namespace, name) = election.split_once('/').unwrap_or_default();
        for (typed, found) in self.typed.iter().zip([name, namespace, identity]) {
            if let Some((flag, wanted)) = typed.as_ref().filter(|(_, wanted)| wanted != found) {
                let [address, flag, wanted, identity, election] =
                    [&*address.to_string(), flag, wanted, identity, election].map(printable);
                return Err(OtherSidecar { address, flag, wanted, identity, election });
            }
        }
        Ok(())
    }
}
