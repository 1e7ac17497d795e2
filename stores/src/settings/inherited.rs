//! The variables name one election and its lock, and the command line or a script names another election. Then that lock must not
//! be used.

use crate::input::{ElectionVariables, Faults, clean};
use crate::lock_key::LockKeyName;
use crate::settings::LockFlags;

/// `--lock-key`, unless it is that of another election.
pub(super) fn own_lock_key(flags: &LockFlags, variables: &ElectionVariables, faults: &mut Faults) -> Option<String> {
    let ElectionVariables { name, namespace, .. } = variables;
    let other = differs("--election", flags.election.as_ref(), name.as_ref(), faults)
        .or_else(|| differs("--namespace", flags.namespace.as_ref(), namespace.as_ref(), faults));
    let default = namespace
        .as_ref()
        .zip(name.as_ref())
        .map(|(namespace, name)| LockKeyName::default_of(namespace, name).as_str().to_owned());
    own("--lock-key", flags.lock_key.as_ref(), other, default.filter(|_| variables.are_inherited).as_ref(), faults)
}

/// `--lease-name`, unless it is that of another election. The name does not depend on the namespace.
pub(super) fn own_lease_name(
    given: Option<&String>,
    flags: &LockFlags,
    variables: &ElectionVariables,
    faults: &mut Faults,
) -> Option<String> {
    let other = differs("--election", flags.election.as_ref(), variables.name.as_ref(), faults);
    own("--lease-name", given, other, variables.name.as_ref().filter(|_| variables.are_inherited), faults)
}

/// The flag, if it has another value than the variables had together with the lock.
fn differs(
    flag: &'static str,
    given: Option<&String>,
    with_lock: Option<&String>,
    faults: &Faults,
) -> Option<&'static str> {
    (faults.value(flag, given)? != clean(with_lock?)).then_some(flag)
}

/// `other` is the flag that names another election. A default that a leader has passed on is dropped. Any other value
/// is refused: a person has chosen it, and other replicas may contend for that lock.
fn own(
    flag: &str,
    given: Option<&String>,
    other: Option<&str>,
    inherited_default: Option<&String>,
    faults: &mut Faults,
) -> Option<String> {
    let is_variable = faults.raw_value(flag, given).is_some() && faults.variable_of(flag).is_some();
    let Some(other) = other.filter(|_| is_variable) else { return given.cloned() };
    if given != inherited_default {
        let sentence = format!(
            "{flag}: is the lock of the election that the variables name, and {other} names another; write the {flag} \
             that the other replicas use on the command line, or unset the variable if they have none"
        );
        faults.push(&[flag], sentence);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::Sources;

    /// Key and Lease with this `--election`, while the variables have those of the election `name`.
    fn lock(typed: &str, name: Option<&str>, lease: &str, are_inherited: bool) -> Option<[Option<String>; 2]> {
        let variables =
            ElectionVariables { name: name.map(Into::into), namespace: Some("default".into()), are_inherited };
        let lock_key = Some(LockKeyName::default_of("default", lease).as_str().to_owned());
        let flags = LockFlags { election: Some(typed.into()), namespace: None, lock_key };
        let mut faults = Faults::new(&Sources::new(["--lock-key", "--lease-name"].map(String::from)));
        let key = own_lock_key(&flags, &variables, &mut faults);
        let lease = own_lease_name(Some(&lease.into()), &flags, &variables, &mut faults);
        faults.finish(Some([key, lease])).inspect_err(|faults| assert_eq!(faults.len(), 2)).ok()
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
