//! Recognizes the requests that a browser sends for a web page.
//!
//! A browser sends no `Origin` with the GET of an image, a link or a prefetch. To loopback it sends `Sec-Fetch-Site`,
//! which a page can neither set nor remove. `Sec-Fetch-Mode` alone proves nothing, because the `fetch` of Node.js sends it.

use axum::http::{HeaderMap, HeaderName, header};

const SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const DESTINATION: HeaderName = HeaderName::from_static("sec-fetch-dest");
/// Only a page that a person has opened by a click or a key has it.
const USER: HeaderName = HeaderName::from_static("sec-fetch-user");
/// Only a prefetch has it.
const PURPOSE: HeaderName = HeaderName::from_static("sec-purpose");

/// The header that shows that this request is for a web page, or for an address that somebody has opened.
pub(super) fn sign_of_a_page(headers: &HeaderMap) -> Option<&'static str> {
    let Some(site) = headers.get(SITE) else { return has_the_name_of_a_browser(headers).then_some("User-Agent") };
    // The main process of Electron sends `none`, as a typed address does. The rest tells them apart.
    let is_of_a_program = (site == "none" || site == "same-origin")
        && headers.get(DESTINATION).is_none_or(|destination| destination == "empty")
        && headers.get(MODE).is_none_or(|mode| mode != "navigate")
        && !headers.contains_key(PURPOSE);
    (!is_of_a_program).then_some("Sec-Fetch-Site")
}

/// Whether a page of another site has sent this request by itself. Such a page cannot read the answer.
pub(super) fn is_of_another_site(headers: &HeaderMap) -> bool {
    headers.get(SITE).is_some_and(|site| site == "cross-site") && !headers.contains_key(USER)
}

/// Browsers send no `Sec-Fetch-…` to other machines without TLS, and old ones never do. `Mozilla` is no sign, because
/// PowerShell says that too. A program that only borrows a browser's name seldom names a language.
fn has_the_name_of_a_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    (agent.contains(" AppleWebKit/") || agent.contains(" Gecko/"))
        && !agent.contains(" Electron/")
        && headers.contains_key(header::ACCEPT_LANGUAGE)
        && !headers.contains_key(MODE)
}
