//! Whether `once`, `lock` and `status` ask a sidecar or the store.

use std::sync::Arc;

use bellwether_process::input::{Faults, Flag, Setting, Takes, variable};
use bellwether_store::Store;
use bellwether_types::ids::Identity;

use super::ApiAddress;
use super::client::ApiFlags;
use super::environment::ProcessEnvironment;
use super::wanted::WantedSidecar;
use crate::stores::StoreFlags;

/// `--from`: the API of a sidecar, or the store of the lock.
#[derive(Clone, Copy)]
pub enum Source {
    Api,
    Store,
}

/// The test pod in the chart of 0.6.0 calls the store `etcd`, and that chart can be given this image.
pub(super) fn takes_source() -> Takes<Source> {
    Takes::word("SOURCE", [("api", Source::Api), ("store", Source::Store), ("etcd", Source::Store)])
}

/// Where to send the requests.
#[derive(Clone, Debug)]
pub enum Target {
    /// A running sidecar.
    Sidecar(ApiAddress, WantedSidecar),
    /// The store of the lock, without a sidecar.
    Store {
        /// The store of the election that the job or the lock belongs to.
        store: Arc<dyn Store>,
        /// The identity of this machine.
        identity: Identity,
    },
}

/// cron mails each warning, so those that are meant for the log of a sidecar are left out.
pub(super) fn parse_target(
    from: &Flag<Source>,
    api: &ApiFlags,
    identity: &Flag<Identity>,
    flags: &StoreFlags,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<Target> {
    let signs = StoreSigns::of(flags, &[&flags.lock.lock]);
    match signs.source(from, api, faults)? {
        Source::Api => {
            for flag in [&**from, &*api.api] {
                faults.refuse_near_misses(flag, &[], &environment.store.variables);
            }
            let mut wanted = WantedSidecar::of(&flags.lock, Some(identity));
            wanted.store_variable = signs.selecting().find(|flag| flag.is_set()).map(|flag| variable(flag.name()));
            Some(Target::Sidecar(api.parse(faults)?, wanted))
        }
        Source::Store => {
            let store = flags.parse(&environment.store, faults);
            let identity = faults.read_or_host_name(identity, &environment.host_name);
            faults.take_warnings();
            let store = store?;
            if let Some(folder) = store.description().folder() {
                flags.lock.stores.file.warn_job(folder, faults);
            }
            refuse_unused_kubeconfig(flags, &*store, faults);
            Some(Target::Store { store, identity: identity? })
        }
    }
}

/// The flags that only the store needs.
pub(super) struct StoreSigns<'a> {
    pub(super) all: Vec<&'a Setting>,
    /// Those of them that select the store when they are typed.
    selecting: Vec<&'a Setting>,
}

impl<'a> StoreSigns<'a> {
    /// The address of a store selects it for every command. `also_selecting` do so for this one.
    pub(super) fn of(store: &'a StoreFlags, also_selecting: &[&'a Setting]) -> Self {
        Self { all: store.of_stores(), selecting: [&store.addresses(), also_selecting].concat() }
    }

    pub(super) fn selecting(&self) -> impl Iterator<Item = &'a Setting> {
        self.all.iter().copied().filter(|flag| self.selecting.contains(flag))
    }

    /// Where to ask. What is typed wins over the variable of `--from`, and a typed flag of the other source is refused.
    /// Variables of the store select nothing, because a sidecar's container has them. `None`: a fault was added.
    pub(super) fn source(
        &self,
        from: &Flag<Source>,
        ApiFlags { api }: &ApiFlags,
        faults: &mut Faults,
    ) -> Option<Source> {
        let typed = match self.selecting().find(|flag| flag.is_typed()) {
            Some(flag) if api.is_typed() => {
                faults.push_conflict(api, flag);
                return None;
            }
            Some(_) => Some(Source::Store),
            None => api.is_typed().then_some(Source::Api),
        };
        let given = faults.read_or(from, Source::Api)?;
        let source = typed.filter(|_| !from.is_typed()).unwrap_or(given);
        match source {
            Source::Api => {
                for flag in &self.all {
                    let why = "has no effect when a sidecar is asked; leave it out, or set --from store";
                    faults.refuse_if_typed(flag, why);
                }
            }
            Source::Store => faults.refuse_if_typed(api, "has no effect with --from store; leave one of them out"),
        }
        Some(source)
    }
}

/// Without a sidecar there is no pod to label, so only a Lease needs the API server.
pub(super) fn refuse_unused_kubeconfig(flags: &StoreFlags, store: &dyn Store, faults: &mut Faults) {
    if store.description().api_server().is_none() {
        faults.refuse_if_typed(&flags.cluster.kubeconfig, "has no effect without --lock lease; leave it out");
    }
}
