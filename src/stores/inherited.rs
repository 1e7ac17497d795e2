//! The variables name one election and its lock, and the command line or a script names another election. Then that lock must not
//! be used.

use bellwether_process::input::{ElectionVariables, Faults, Setting, clean};
use bellwether_store::ElectionName;
use bellwether_store::store_settings::LockNameFlag;

use super::LockFlags;

/// A default that a leader has passed on is dropped. Any other value is refused: a person has chosen it, and other
/// replicas may contend for that lock.
pub(super) fn drop_lock_of_other_election(
    LockNameFlag { flag, default, spans_namespaces }: LockNameFlag<'_>,
    flags: &LockFlags,
    variables: &ElectionVariables,
    faults: &mut Faults,
) {
    let Some(given) = flag.exact_text().filter(|_| flag.origin().is_some()) else { return };
    let other_namespace = differs(&flags.namespace, variables.namespace.as_deref()).filter(|_| spans_namespaces);
    let Some(other) = differs(&flags.election, variables.name.as_deref()).or(other_namespace) else { return };
    let inherited = variables.namespace.clone().zip(variables.name.clone()).filter(|_| variables.are_inherited);
    if inherited.is_none_or(|(namespace, name)| default(&ElectionName { namespace, name }) != given) {
        let why = format!(
            "is the lock of the election that the variables name, and {other} names another; write the {flag} that \
             the other replicas use on the command line, or unset the variable if they have none"
        );
        faults.refuse(&[flag], &why);
    }
    flag.unset();
}

/// The flag, if it has another value than the variables had together with the lock.
fn differs<'a>(flag: &'a Setting, with_lock: Option<&str>) -> Option<&'a Setting> {
    (flag.text()? != clean(with_lock?)).then_some(flag)
}

#[cfg(test)]
mod tests {
    use bellwether_store::lock_key::LockKeyName;
    use bellwether_store::store_settings::StoreSettings;

    use super::*;
    use crate::stores::Stores;

    /// Key and Lease with this `--election`, while the variables have those of the election `name`.
    fn lock(typed: &str, name: Option<&str>, lease: &str, are_inherited: bool) -> Option<[Option<String>; 2]> {
        let variables =
            ElectionVariables { name: name.map(Into::into), namespace: Some("default".into()), are_inherited };
        let (mut flags, mut stores, mut faults) = (LockFlags::default(), Stores::default(), Faults::default());
        flags.election.set(typed);
        stores.etcd.lock_key.set_by("BELLWETHER_LOCK_KEY", LockKeyName::default_of("default", lease).as_str());
        stores.lease.lease_name.set_by("BELLWETHER_LEASE_NAME", lease);
        for lock_name in stores.all_mut().into_iter().filter_map(StoreSettings::lock_name) {
            drop_lock_of_other_election(lock_name, &flags, &variables, &mut faults);
        }
        let left = [stores.etcd.lock_key, stores.lease.lease_name].map(|flag| flag.text().map(str::to_owned));
        faults.finish(Some(left)).inspect_err(|faults| assert_eq!(faults.len(), 2)).ok()
    }

    #[test]
    fn the_lock_of_another_election_is_dropped_if_it_is_an_inherited_default_and_else_refused() {
        let kept = Some(["/bellwether/default/own", "own"].map(|name| Some(name.into())));
        assert_eq!(lock("web", Some("web"), "own", true), kept);
        assert_eq!(lock("web", None, "own", false), kept);
        assert_eq!(lock("billing", Some("web"), "web", true), Some([None, None]));
        assert_eq!(lock("billing", Some("web"), "web", false), None);
        assert_eq!(lock("billing", Some("web"), "own", true), None);
    }
}
