//! Whether the environment demands a proxy for the API server. The rules are those of kubectl.
//!
//! The libraries' own rules differ: their `NO_PROXY` knows no ports and no `*.domain`.

use std::net::IpAddr;

use hyper::Uri;
use ipnet::IpNet;

const HTTPS_PORT: u16 = 443;

/// Whether `HTTPS_PROXY` applies to this server.
pub(super) fn is_behind_proxy(server: &Uri) -> bool {
    let first =
        |names: [&str; 2]| names.into_iter().find_map(|name| std::env::var(name).ok().filter(|text| !text.is_empty()));
    first(["HTTPS_PROXY", "https_proxy"]).is_some()
        && !is_exempt(server, &first(["NO_PROXY", "no_proxy"]).unwrap_or_default())
}

fn is_exempt(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().to_ascii_lowercase();
    let port = format!(":{}", server.port_u16().unwrap_or(HTTPS_PORT));
    let matches = |item: &str| covers(item, &host) || item.strip_suffix(&port).is_some_and(|item| covers(item, &host));
    server.scheme_str() != Some("https")
        || host == "localhost"
        || ip_of(&host).is_some_and(|ip| ip.is_loopback())
        || no_proxy.to_ascii_lowercase().split(',').map(str::trim).any(matches)
}

/// Whether an item of `NO_PROXY`, without a port, stands for this host.
fn covers(item: &str, host: &str) -> bool {
    match (item, ip_of(host)) {
        ("", _) => false,
        ("*", _) => true,
        (_, Some(ip)) => ip_of(item) == Some(ip) || item.parse().is_ok_and(|network: IpNet| network.contains(&ip)),
        (_, None) => host == item || host.ends_with(&format!(".{}", item.trim_start_matches(['*', '.']))),
    }
}

fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_has_names_domains_addresses_networks_and_ports() {
        for (server, exempting, others) in [
            (
                "https://api.shop.test:6443",
                "*,API.shop.test,shop.test,.shop.test,*.shop.test,shop.test:6443",
                ",hop.test,.api.shop.test,shop.test:443,api",
            ),
            ("https://192.0.2.1", "*,192.0.2.1,192.0.2.0/24,192.0.2.1:443", "192.0.2.10,192.0.2.128/25,2.1,::/0"),
            ("https://[2001:db8::1]:6443", "2001:db8:0::1,2001:db8::/32,[2001:db8::1]:6443", "[2001:db8::1]:443"),
        ] {
            let server = Uri::from_static(server);
            assert!(!is_exempt(&server, others), "{server}");
            for item in exempting.split(',') {
                assert!(is_exempt(&server, &format!("{others}, {item}")), "{server} {item}");
            }
        }
    }

    #[test]
    fn the_proxy_is_not_for_loopback_and_not_for_plain_http() {
        for server in ["https://localhost:6443", "https://127.0.0.2", "https://[::1]", "http://api.shop.test"] {
            assert!(is_exempt(&Uri::from_static(server), ""), "{server}");
        }
    }
}
