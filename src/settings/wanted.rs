//! The sidecar that the command line means. Any sidecar may listen at the address that a command asks.

use std::cell::RefCell;

use super::ApiAddress;
use crate::stores::input::{Faults, printable};
use crate::stores::settings::LockFlags;

/// Only typed flags must match, because a container has the settings of its own sidecar in its environment.
#[derive(Clone, Debug)]
pub struct WantedSidecar {
    election: Option<String>,
    namespace: Option<String>,
    identity: Option<String>,
    /// `BELLWETHER_ELECTION`, until it was compared.
    variable: RefCell<Option<String>>,
    /// A variable that names a store, and so suggests that no sidecar was meant.
    pub(crate) store_variable: Option<String>,
}

impl WantedSidecar {
    pub(crate) fn of(flags: &LockFlags, identity: Option<&String>, faults: &Faults) -> Self {
        let typed = |flag, given| faults.typed(flag, given).map(str::to_owned);
        Self {
            election: typed("--election", flags.election.as_ref()),
            namespace: typed("--namespace", flags.namespace.as_ref()),
            identity: typed("--identity", identity),
            variable: faults
                .variable_of("--election")
                .and(faults.value("--election", flags.election.as_ref()))
                .map(str::to_owned)
                .into(),
            store_variable: None,
        }
    }

    pub(crate) const fn is_any(&self) -> bool {
        self.election.is_none() && self.namespace.is_none() && self.identity.is_none()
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
    pub(crate) fn check(&self, address: &ApiAddress, election: &str, identity: &str) -> Result<(), String> {
        let (namespace, name) = election.split_once('/').unwrap_or_default();
        for (flag, wanted, found) in [
            ("--election", &self.election, name),
            ("--namespace", &self.namespace, namespace),
            ("--identity", &self.identity, identity),
        ] {
            if let Some(wanted) = wanted.as_ref().filter(|wanted| *wanted != found) {
                return Err(printable(&format!(
                    "the sidecar at {address} does not have {flag} {wanted}: {identity} is in the election {election}"
                )));
            }
        }
        Ok(())
    }
}
