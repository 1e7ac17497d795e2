//! Checks that names fit into keys, labels and host names.

#![expect(clippy::missing_errors_doc, reason = "each check fails with why the name is not valid")]

use crate::input::FaultPhrase;

/// The longest label value and the longest DNS label in Kubernetes.
const LABEL_BYTES_MAX: usize = 63;
/// The longest pod name, because the pod's name is the default identity.
const IDENTITY_BYTES_MAX: usize = 253;
/// Far above any sensible key, far below etcd's limit on a request.
const LOCK_KEY_BYTES_MAX: usize = 512;

const NOT_A_LABEL_VALUE: FaultPhrase = FaultPhrase::Borrowed(
    "is not a Kubernetes label value; use letters, digits, '-', '_' and '.', with a letter or digit at both ends",
);
const NOT_A_NAMESPACE: FaultPhrase = FaultPhrase::Borrowed(
    "is not a Kubernetes namespace; use lower-case letters, digits and '-', with a letter or digit at both ends",
);
const NOT_A_CONTAINER: FaultPhrase = FaultPhrase::Borrowed(
    "is not the name of a container; use lower-case letters, digits and '-', with a letter or digit at both ends",
);
const NOT_A_POD: FaultPhrase = FaultPhrase::Borrowed(
    "is not the name of a pod; use lower-case letters, digits, '-' and '.', with a letter or digit at both ends",
);
const NOT_A_LEASE: FaultPhrase = FaultPhrase::Borrowed(
    "cannot be the name of a Lease; choose a --lease-name of lower-case letters, digits, '-' and '.', with a letter or digit \
     at both ends",
);
const NOT_A_LABEL_KEY: FaultPhrase = FaultPhrase::Borrowed(
    "is not a Kubernetes label key; write <name> or <DNS name>/<name>, the name with up to 63 letters, digits, '-', '_' and \
     '.'",
);

/// `--election`: a Kubernetes label value.
pub fn check_election(text: &str) -> Result<(), FaultPhrase> {
    check_label(
        text,
        |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'),
        |c| c.is_ascii_alphanumeric(),
        NOT_A_LABEL_VALUE,
    )
}

/// `--namespace`: a DNS label.
pub fn check_namespace(text: &str) -> Result<(), FaultPhrase> {
    check_dns_label(text, NOT_A_NAMESPACE)
}

/// `--container-name`: a DNS label.
pub fn check_container_name(text: &str) -> Result<(), FaultPhrase> {
    check_dns_label(text, NOT_A_CONTAINER)
}

fn check_dns_label(text: &str, fault: FaultPhrase) -> Result<(), FaultPhrase> {
    let alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    check_label(text, |c| alphanumeric(c) || c == '-', alphanumeric, fault)
}

/// `--pod-name`: a DNS subdomain.
pub fn check_pod_name(text: &str) -> Result<(), FaultPhrase> {
    check_length(text, IDENTITY_BYTES_MAX)?;
    if is_dns_subdomain(text) { Ok(()) } else { Err(NOT_A_POD) }
}

/// `--lease-name`: a DNS subdomain.
pub fn check_lease_name(text: &str) -> Result<(), FaultPhrase> {
    check_length(text, IDENTITY_BYTES_MAX)?;
    if is_dns_subdomain(text) { Ok(()) } else { Err(NOT_A_LEASE) }
}

/// The key of a label or annotation.
pub fn check_label_key(text: &str) -> Result<(), FaultPhrase> {
    if text.is_empty() {
        return Err("is empty".into());
    }
    let (prefix, name) = text.rsplit_once('/').map_or((None, text), |(prefix, name)| (Some(prefix), name));
    let prefix_fits = prefix.is_none_or(|prefix| prefix.len() <= IDENTITY_BYTES_MAX && is_dns_subdomain(prefix));
    if prefix_fits && check_election(name).is_ok() { Ok(()) } else { Err(NOT_A_LABEL_KEY) }
}

fn is_dns_subdomain(text: &str) -> bool {
    let alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let fits = |part: &str| {
        part.chars().all(|c| alphanumeric(c) || c == '-')
            && part.starts_with(alphanumeric)
            && part.ends_with(alphanumeric)
    };
    text.split('.').all(fits)
}

fn check_label(
    text: &str,
    inside: impl Fn(char) -> bool,
    at_ends: impl Fn(char) -> bool,
    fault: FaultPhrase,
) -> Result<(), FaultPhrase> {
    check_length(text, LABEL_BYTES_MAX)?;
    if text.chars().all(inside) && text.starts_with(&at_ends) && text.ends_with(at_ends) { Ok(()) } else { Err(fault) }
}

/// `--identity`: the last part of the candidate's key.
pub fn check_identity(text: &str) -> Result<(), FaultPhrase> {
    check_length(text, IDENTITY_BYTES_MAX)?;
    if text.contains('/') {
        return Err("contains '/', which separates the parts of etcd keys; leave it out".into());
    }
    check_controls(text)
}

/// `--pod-revision`: usually the value of a label, but any text without control characters is allowed.
pub fn check_pod_revision(text: &str) -> Result<(), FaultPhrase> {
    check_controls(text)
}

/// `--lock-key`: any key that can be the prefix of the candidates' keys.
pub fn check_lock_key(text: &str) -> Result<(), FaultPhrase> {
    check_length(text, LOCK_KEY_BYTES_MAX)?;
    if text.ends_with('/') {
        return Err("ends with '/'; leave the last '/' out".into());
    }
    check_controls(text)
}

fn check_length(text: &str, most: usize) -> Result<(), FaultPhrase> {
    match text.len() {
        0 => Err("is empty".into()),
        length if length > most => Err(format!("is {length} bytes long; at most {most} are allowed").into()),
        _ => Ok(()),
    }
}

fn check_controls(text: &str) -> Result<(), FaultPhrase> {
    if text.chars().any(char::is_control) { Err("contains a control character; leave it out".into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_is_a_label_value() {
        for good in ["web", "Web-1", "a", "1", "a_b.c", &"x".repeat(63)] {
            assert_eq!(check_election(good), Ok(()), "{good}");
        }
        for bad in ["-web", "web-", ".web", "we b", "web/1", "wéb", "web\n"] {
            assert_eq!(check_election(bad), Err(NOT_A_LABEL_VALUE), "{bad:?}");
        }
        assert!(check_election("").is_err_and(|why| why.contains("is empty")));
        assert_eq!(check_election(&"x".repeat(64)), Err("is 64 bytes long; at most 63 are allowed".into()));
    }

    #[test]
    fn a_namespace_is_a_dns_label() {
        for good in ["default", "kube-system", "0"] {
            assert_eq!(check_namespace(good), Ok(()), "{good}");
        }
        for bad in ["Default", "a.b", "a_b", "-a", "a-", "a/b"] {
            assert_eq!(check_namespace(bad), Err(NOT_A_NAMESPACE), "{bad:?}");
        }
    }

    #[test]
    fn a_pod_name_is_a_dns_subdomain() {
        for good in ["web-0", "web-7d9f.x", "0"] {
            assert_eq!(check_pod_name(good), Ok(()), "{good}");
        }
        for bad in ["Web-0", "web_0", "-web", "web.", "a..b", "a/b"] {
            assert_eq!(check_pod_name(bad), Err(NOT_A_POD), "{bad:?}");
        }
    }

    #[test]
    fn a_label_key_may_have_a_dns_name_before_its_slash() {
        for good in ["role", "bellwether.dev/role", "a-b.c/D_e.f"] {
            assert_eq!(check_label_key(good), Ok(()), "{good}");
        }
        for bad in ["/role", "bellwether.dev/", "Bell/role", "a/b/c", "-role", "ro le"] {
            assert_eq!(check_label_key(bad), Err(NOT_A_LABEL_KEY), "{bad:?}");
        }
    }

    #[test]
    fn an_identity_fits_into_a_key() {
        for good in ["web-0", "worker@host:1", "ünï", &"x".repeat(253)] {
            assert_eq!(check_identity(good), Ok(()), "{good}");
        }
        assert!(check_identity("a/b").is_err_and(|why| why.contains("contains '/'")));
        assert_eq!(check_identity("a\u{7f}b"), Err("contains a control character; leave it out".into()));
        assert_eq!(check_identity(&"x".repeat(254)), Err("is 254 bytes long; at most 253 are allowed".into()));
    }

    #[test]
    fn a_lock_key_can_be_followed_by_candidates() {
        for good in ["/bellwether/default/web", "locks/web", "a key"] {
            assert_eq!(check_lock_key(good), Ok(()), "{good}");
        }
        assert!(check_lock_key("").is_err_and(|why| why.contains("is empty")));
        assert!(check_lock_key("/a/").is_err_and(|why| why.contains("ends with '/'")));
        assert!(check_lock_key("/").is_err_and(|why| why.contains("ends with '/'")));
        assert_eq!(check_lock_key("/a\0"), Err("contains a control character; leave it out".into()));
        assert_eq!(check_lock_key(&"x".repeat(513)), Err("is 513 bytes long; at most 512 are allowed".into()));
    }
}
