//! The headers that tell the next hop for which term a request is meant.

use bellwether_proxy_framing::headers::{ELECTION, EPOCH, TERM};
use hyper::header::HeaderValue;

use crate::route::Route;

pub(super) fn for_next_hop(election: &str, route: &Route) -> Vec<(&'static str, HeaderValue)> {
    match route {
        Route::Application(lead) => vec![(TERM, lead.term.token.0.into()), (EPOCH, lead.term.epoch.0.into())],
        Route::Leader(peer) if route.reads_http() => {
            let name = format!("{election}/{}", peer.term.token);
            vec![(ELECTION, HeaderValue::try_from(name).expect("these names are plain text"))]
        }
        Route::Leader(_) | Route::Wait(_) => Vec::new(),
    }
}
