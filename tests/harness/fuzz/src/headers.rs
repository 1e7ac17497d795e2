//! Which headers must pass the port unchanged. The lists are independent of those that the port uses.

use hyper::HeaderMap;

/// Removes the headers that only sidecars may send.
pub fn without_own(headers: &HeaderMap) -> HeaderMap {
    const OWN: [&str; 4] = ["bellwether-term", "bellwether-epoch", "bellwether-election", "bellwether-step"];
    let others = headers.iter().filter(|(name, _)| !OWN.contains(&name.as_str().replace('_', "-").as_str()));
    others.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Removes the headers that the port may change in HTTP/1, which include those that `sent` names in `Connection`.
pub fn end_to_end(headers: &HeaderMap, sent: &HeaderMap) -> Vec<(String, Vec<u8>)> {
    const CHANGED: [&str; 6] =
        ["connection", "keep-alive", "upgrade", "content-length", "transfer-encoding", "x-forwarded-for"];
    let options = sent.get_all("connection").into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    let mut headers = without_own(headers);
    for name in options.filter_map(|option| str::from_utf8(option.trim_ascii()).ok()).chain(CHANGED) {
        headers.remove(name);
    }
    if !sent.contains_key("host") {
        headers.remove("host");
    }
    // hyper can leave a space at the edge of a value that it has unfolded.
    let mut lines: Vec<_> =
        headers.iter().map(|(name, value)| (name.to_string(), value.as_bytes().trim_ascii().to_vec())).collect();
    lines.sort_by(|one, other| one.0.cmp(&other.0));
    lines
}
