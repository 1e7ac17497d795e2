//! The label and the annotation with which a pod shows its lock and its store. Sidecars of all versions compare their
//! values, so the value of a lock or of an address must never change.

use bellwether_store::StoreDescription;
use ring::digest::{SHA256, digest};

pub(super) const ELECTION_KEY: &str = "bellwether.dev/election";

/// Kubernetes' limit for the part of a key after its slash.
const KEY_NAME_CHARS_MAX: usize = 63;

/// The key of the `lock` or the `store`. It follows the election's key, so that two elections in one pod have one each.
pub(super) fn key_of(name: &str, election_key: &str) -> String {
    if election_key == ELECTION_KEY {
        return format!("bellwether.dev/{name}");
    }
    let (suffix, name_begins) = (format!(".{name}"), election_key.find('/').map_or(0, |slash| slash + 1));
    election_key.chars().take(name_begins + KEY_NAME_CHARS_MAX - suffix.len()).chain(suffix.chars()).collect()
}

/// A hash of the kind of lock and its full name. Endpoints stay out of it, because several can lead to one store.
pub(super) fn lock_label_value(lock: &StoreDescription) -> String {
    short_hash(&lock.identifying_parts().join("\n"))
}

/// A hash of each address of the store, separated by commas. `None` if it has no address.
pub(super) fn store_annotation_value(lock: &StoreDescription) -> Option<String> {
    let hashes: Vec<_> = lock.addresses().iter().map(|address| short_hash(address)).collect();
    (!hashes.is_empty()).then(|| hashes.join(","))
}

pub(super) fn short_hash(text: &str) -> String {
    let hash = digest(&SHA256, text.as_bytes());
    let first = hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(*first))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bellwether_kubernetes_pod::PodLabelConfig;

    use super::*;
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
    fn the_store_shows_as_a_hash_of_each_address_without_its_scheme_or_user() {
        let addresses = |flags: &str| match parse_in(&in_a_pod(), flags).map(|config| config.pod_label) {
            Ok(PodLabelConfig::On(config)) => config.labels.addresses,
            other => panic!("{other:?}"),
        };
        // All tests have the first address.
        // printf 'a:2379' | sha256sum, and the same for b:2379 and 'db:5432/shop?schema=a'
        assert_eq!(addresses("--etcd-endpoints http://B:2379/").as_deref(), Some("8147c38ef6df8459,919c1881be8922a3"));
        let postgres = "--lock postgres --postgres-url postgresql://app@DB/shop?schema=a";
        assert_eq!(addresses(postgres).as_deref(), Some("6d140bcde1c921df"));
        assert_eq!(addresses("--lock lease"), None);
    }

    #[test]
    fn the_key_follows_the_key_of_the_election_within_the_limit() {
        assert_eq!(key_of("lock", ELECTION_KEY), "bellwether.dev/lock");
        assert_eq!(key_of("lock", "shop.example/queue"), "shop.example/queue.lock");
        assert_eq!(key_of("lock", &format!("a.b/{}", "x".repeat(63))), format!("a.b/{}.lock", "x".repeat(58)));
    }
}
