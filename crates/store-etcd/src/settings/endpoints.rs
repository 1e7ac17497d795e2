//! `--etcd-endpoints`: the URLs of one etcd cluster.

use bellwether_process::input::{FaultPhrase, clean, redacted};
use hyper::Uri;

/// More members than any etcd cluster has (seven is already unusual), including proxies in front of them.
pub const ENDPOINTS_MAX: usize = 16;

const CREDENTIALS: &str = "contains credentials; use --etcd-user with --etcd-password-file or the environment variable \
                           BELLWETHER_ETCD_PASSWORD";
const MALFORMED: &str = "is not a URL; write for example https://etcd-0:2379";

/// Valid endpoints: at least one, all with the same scheme, no duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// As `http://host:port`, in the order given.
    pub urls: Vec<String>,
    /// Whether they are `https`.
    pub tls: bool,
}

/// Parses every item of the lists. A flag may be given several times, and each value may hold several items with
/// commas.
///
/// # Errors
/// All faults, in the order of the items.
pub fn parse_endpoints(lists: &[&str]) -> Result<Endpoints, Vec<FaultPhrase>> {
    let items: Vec<&str> = lists.iter().flat_map(|list| list.split(',')).map(clean).collect();
    let mut faults = Vec::new();
    let mut urls = Vec::new();
    if items.len() > ENDPOINTS_MAX {
        return Err(vec![format!("{} endpoints are listed; at most {ENDPOINTS_MAX} are allowed", items.len()).into()]);
    }
    for (index, item) in items.iter().enumerate() {
        match parse_endpoint(item, index + 1) {
            Ok(url) if urls.contains(&url) => faults.push(format!("{url:?} is listed twice; leave one out").into()),
            Ok(url) => urls.push(url),
            Err(fault) => faults.push(fault),
        }
    }
    let tls = urls.iter().any(|url| url.starts_with("https:"));
    if tls && urls.iter().any(|url| url.starts_with("http:")) {
        faults.push("both http and https endpoints are listed; use one scheme for all".into());
    }
    if faults.is_empty() { Ok(Endpoints { urls, tls }) } else { Err(faults) }
}

fn parse_endpoint(item: &str, position: usize) -> Result<String, FaultPhrase> {
    if item.is_empty() {
        return Err(format!("item {position} is empty; leave out the extra comma").into());
    }
    let refused = |why: &str| Err(format!("{} {why}", redacted(item)).into());
    let Some((scheme, rest)) = item.split_once("://") else {
        return match item.split_once(":/").filter(|(scheme, _)| matches!(*scheme, "http" | "https")) {
            _ if item.contains('@') => refused(CREDENTIALS),
            Some((scheme, rest)) => refused(&format!("has one slash after its scheme; write {scheme}://{rest}")),
            None => refused(&format!("has no scheme; write http://{item} or https://{item}")),
        };
    };
    if rest.contains('@') {
        return refused(CREDENTIALS);
    }
    let scheme = scheme.to_ascii_lowercase();
    if !matches!(scheme.as_str(), "http" | "https") {
        return refused(&format!("has the unknown scheme {scheme:?}; use http or https"));
    }
    let Ok(uri) = item.parse::<Uri>() else { return refused(MALFORMED) };
    let Some(host) = uri.host().filter(|host| !host.is_empty()) else { return refused(MALFORMED) };
    if uri.path() != "/" || uri.query().is_some() || item.contains('#') {
        return refused("has a path; an endpoint ends with its port");
    }
    match uri.port_u16() {
        // The default port would be 80 or 443, which no user means for etcd.
        None | Some(0) => refused("has no valid port; etcd's is usually 2379, as in http://etcd-0:2379"),
        Some(port) => Ok(format!("{scheme}://{}:{port}", host.to_ascii_lowercase())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(item: &str) -> String {
        parse_endpoints(&[item]).expect_err("the endpoints are invalid").remove(0).into_owned()
    }

    #[test]
    fn lists_are_split_trimmed_and_normalised() {
        let endpoints = parse_endpoints(&["http://A:2379, 'http://b:2379/'", "HTTP://[::1]:1"]);
        assert_eq!(
            endpoints,
            Ok(Endpoints {
                urls: ["http://a:2379", "http://b:2379", "http://[::1]:1"].map(Into::into).into(),
                tls: false
            })
        );
        assert!(parse_endpoints(&["https://etcd.example:443"]).is_ok_and(|endpoints| endpoints.tls));
    }

    #[test]
    fn each_fault_is_reported_with_its_own_remedy() {
        let many: Vec<String> = (0..17).map(|n| format!("http://e{n}:1")).collect();
        for (item, why) in [
            ("http://a:1,", "item 2 is empty; leave out the extra comma"),
            ("etcd-0:2379", "write http://etcd-0:2379 or https://etcd-0:2379"),
            ("http:/etcd-0:2379", "has one slash after its scheme; write http://etcd-0:2379"),
            ("unix:///run/etcd", "has the unknown scheme \"unix\""),
            ("http://", "is not a URL"),
            ("http://a b:1", "is not a URL"),
            ("http://:2379", "is not a URL"),
            ("http://etcd", "has no valid port"),
            ("http://etcd:0", "has no valid port"),
            ("http://etcd:port", "has no valid port"),
            ("http://etcd:1/v3", "has a path"),
            ("http://etcd:1/?a", "has a path"),
            ("http://etcd:1#a", "has a path"),
            ("http://a:1,http://A:1/", "\"http://a:1\" is listed twice"),
            ("http://a:1,https://b:1", "use one scheme for all"),
            (&many.join(","), "17 endpoints are listed"),
        ] {
            assert!(fault(item).contains(why), "{item}: {}", fault(item));
        }
    }

    #[test]
    fn a_password_in_a_url_is_never_shown() {
        for item in ["https://root:secret@etcd:1", "https://root:sec@secret/secret@etcd:1", "root:secret@etcd:1"] {
            let text = fault(item);
            assert!(text.contains("contains credentials") && !text.contains("sec"), "{text}");
        }
    }

    #[test]
    fn every_fault_of_a_list_is_reported() {
        let faults = parse_endpoints(&["http://a:1,,b:2,http://a:1"]).expect_err("the endpoints are invalid");
        assert_eq!(faults.len(), 3, "{faults:?}");
    }
}
