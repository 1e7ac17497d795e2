//! What a browser sends for a web page changes nothing, and programs that send similar headers work.

use anyhow::Result;
use support::sidecar::LockStore;

use crate::client::Events;
use crate::sidecar::{Options, Sidecar, leading};

const CHROME: &str =
    "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0";
const LANGUAGE: &str = "Accept-Language: en-US,en;q=0.9";
const IMAGE: &[&str] = &["Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: image"];
const LINK: &[&str] =
    &["Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document", "Sec-Fetch-User: ?1"];

const PAGES: [(&str, &[&str]); 8] = [
    ("an image", IMAGE),
    ("a link or a form", LINK),
    ("a script", &["Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: empty"]),
    ("a page on another port", &["Sec-Fetch-Site: same-site", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: empty"]),
    ("a typed address", &["Sec-Fetch-Site: none", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"]),
    ("a download", &["Sec-Fetch-Site: none", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: empty"]),
    ("a prefetch", &["Sec-Fetch-Site: none", "Sec-Fetch-Dest: empty", "Sec-Purpose: prefetch"]),
    ("an old browser", &[CHROME, LANGUAGE]),
];

const PROGRAMS: [(&str, &[&str]); 5] = [
    ("Node.js", &["Sec-Fetch-Mode: cors", "Accept-Language: *", "User-Agent: node"]),
    ("Deno", &["Accept-Language: *", "User-Agent: Deno/2.9.8"]),
    ("Electron", &["Sec-Fetch-Site: none", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: empty", CHROME, LANGUAGE]),
    ("PowerShell", &["User-Agent: Mozilla/5.0 (Linux; Debian GNU/Linux 12; en-US) PowerShell/7.4.6"]),
    ("a crawler", &[CHROME]),
];

const CHANGES: [(&str, &str); 11] = [
    ("GET", "/leader?owner=page"),
    ("HEAD", "/leader?%6Fwner=page"),
    ("DELETE", "/leader?owner=page"),
    ("POST", "/resign"),
    ("POST", "/once/job?every=1h"),
    ("POST", "/once/job/end"),
    ("DELETE", "/once/job"),
    ("POST", "/locks/a?owner=page"),
    ("DELETE", "/locks/a?owner=page"),
    ("POST", "/shards/a?owner=page&of=1"),
    ("DELETE", "/shards/a?owner=page"),
];

async fn status_of(sidecar: &Sidecar, method: &str, target: &str, headers: &[&str]) -> Result<u16> {
    Ok(sidecar.client().await?.ask_with(method, target, &[&["Host: localhost:4040"], headers].concat()).await?.status)
}

#[tokio::test]
async fn a_web_page_takes_nothing_from_the_application_and_may_read() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    for (page, headers) in PAGES {
        for (method, target) in CHANGES {
            assert_eq!(status_of(&sidecar, method, target, headers).await?, 403, "{page}: {method} {target}");
        }
        for target in ["/leader", "/status", "/"] {
            assert_eq!(status_of(&sidecar, "GET", target, headers).await?, 200, "{page}: {target}");
        }
    }
    assert!(sidecar.commands.try_recv().is_err());
    for (program, headers) in PROGRAMS {
        assert_eq!(status_of(&sidecar, "GET", "/leader?owner=worker", headers).await?, 200, "{program}");
    }
    Ok(())
}

#[tokio::test]
async fn a_page_of_another_site_gets_no_place_to_wait_and_causes_no_call_to_the_store() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = Sidecar::start_with(leading(), Options { locks: Some(&store), ..Options::default() }).await?;
    let poll = format!("/leader?wait=1ms&seen={}", sidecar.get("/leader").await?.version());
    for target in [&poll, "/events", "/once", "/locks", "/locks/a", "/shards", "/shards/a"] {
        assert_eq!(status_of(&sidecar, "GET", target, IMAGE).await?, 403, "{target}");
    }
    assert_eq!(status_of(&sidecar, "GET", "/locks", LINK).await?, 200);
    for passed_on in [&["Sec-Fetch-Site: same-origin"][..], &["Sec-Fetch-Site: cross-site", "Via: 1.1 shop"]] {
        Events::open(sidecar.api, passed_on).await?.next_event().await?;
    }
    Ok(())
}
