//! The label with which a pod shows which lock its sidecar uses. Sidecars of all versions compare its value, so the
//! value of a lock must never change.

use ring::digest::{SHA256, digest};

use crate::stores::contract::StoreDescription;

pub(super) const ELECTION_KEY: &str = "bellwether.dev/election";

const LOCK_KEY: &str = "bellwether.dev/lock";
const KEY_SUFFIX: &str = ".lock";
/// Kubernetes' limit for the part of a key after its slash.
const KEY_NAME_CHARS_MAX: usize = 63;

/// The key follows the election's key, so that two elections in one pod have a label each.
pub(super) fn lock_label_key(election_key: &str) -> String {
    if election_key == ELECTION_KEY {
        return LOCK_KEY.to_owned();
    }
    let name_begins = election_key.find('/').map_or(0, |slash| slash + 1);
    let kept = election_key.chars().take(name_begins + KEY_NAME_CHARS_MAX - KEY_SUFFIX.len());
    kept.chain(KEY_SUFFIX.chars()).collect()
}

/// A hash of the kind of lock and its full name. Endpoints stay out of it, because several can lead to one store.
pub(super) fn lock_label_value(lock: &StoreDescription) -> String {
    let hash = digest(&SHA256, lock.identifying_parts().join("\n").as_bytes());
    let first = hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(*first))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::pod::PodLabelConfig;
    use crate::settings::testing::{in_a_pod, parse_in};

    fn value(flags: &str) -> String {
        match parse_in(&in_a_pod(), flags).map(|config| config.pod_label) {
            Ok(PodLabelConfig::On(config)) => config.labels.lock,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_value_is_the_start_of_the_sha_256_of_kind_and_name() {
        // printf 'etcd\n/bellwether/default/web' | sha256sum
        assert_eq!(value(""), "9ddbeda2ef02a660");
    }

    #[test]
    fn each_lock_has_its_own_value_however_it_is_reached() {
        let postgres = |url: &str| format!("--lock postgres --postgres-url postgresql://{url}");
        let locks = [
            ["", "--lock-key /bellwether/default/web --etcd-endpoints http://b:2379"].map(str::to_owned),
            ["--namespace shop", "--namespace shop --epoch 1"].map(str::to_owned),
            ["--lock queue", "--lock queue --lease-ttl 20s"].map(str::to_owned),
            ["--lock lease", "--lock lease --lease-name web"].map(str::to_owned),
            ["--lock lease --lease-name db", "--lock lease --election db"].map(str::to_owned),
            ["--lock file --lock-dir /run/a", "--lock file --lock-dir /run//a/"].map(str::to_owned),
            ["--lock file --lock-dir /run/b", "--lock file --lock-dir /run/b/"].map(str::to_owned),
            ["app@db/shop", "other@pooler:6432/shop"].map(postgres),
            ["app@db/store", "store@db"].map(postgres),
            ["app@db/shop?schema=a", "app@db-2/shop?schema=a"].map(postgres),
        ];
        for [one, other] in &locks {
            assert_eq!(value(one), value(other), "{one}");
        }
        assert_eq!(locks.iter().map(|[flags, _]| value(flags)).collect::<BTreeSet<_>>().len(), locks.len());
    }

    #[test]
    fn the_key_follows_the_key_of_the_election_within_the_limit() {
        assert_eq!(lock_label_key(ELECTION_KEY), "bellwether.dev/lock");
        assert_eq!(lock_label_key("shop.example/queue"), "shop.example/queue.lock");
        assert_eq!(lock_label_key(&format!("a.b/{}", "x".repeat(63))), format!("a.b/{}.lock", "x".repeat(58)));
    }
}
