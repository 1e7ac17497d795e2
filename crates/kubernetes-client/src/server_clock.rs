//! The API server's clock. The library drops the headers of an answer, so each client notes `Date` here.

use std::sync::Arc;

use bellwether_process::mutex::Mutex;
use hyper::Response;
use hyper::header::{DATE, HeaderValue};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;

/// The time in the last answer of one client.
#[derive(Clone, Debug, Default)]
pub struct ServerClock(Arc<Mutex<Option<HeaderValue>>>);

impl ServerClock {
    pub(super) fn note<B>(&self, response: Response<B>) -> Response<B> {
        // A clone would keep the buffer of the whole answer.
        let date = response.headers().get(DATE).and_then(|date| HeaderValue::from_bytes(date.as_bytes()).ok());
        *self.0.lock() = date;
        response
    }

    /// In whole seconds. `None`: that answer had no time.
    pub fn at_last_answer(&self) -> Option<Timestamp> {
        let date = self.0.lock().clone()?;
        DateTimeParser::new().parse_timestamp(date.as_bytes()).ok()
    }
}
