//! The application of each replica: a process that sends numbered invoices, and asks its sidecar before each one.
//!
//! It knows nothing of the other replicas. If two of them worked at once, they would use the same number twice.

use std::fs::File;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::{HttpClient, Moment};

/// The time for one invoice: long enough to follow on the screen.
const INVOICE_TIME: Duration = Duration::from_millis(250);
/// The time between two questions while the answer is no. It adds to the gap after a fault, so it is short.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// A sidecar that needs longer is frozen.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of one application.
#[derive(Debug, clap::Args)]
pub(crate) struct Application {
    /// The address of its sidecar.
    sidecar: SocketAddr,
    /// The "database" that all replicas share: a file with the number of the last invoice.
    counter: PathBuf,
    /// The milliseconds that one invoice takes.
    invoice_ms: u64,
}

/// The time for one invoice, such that it fits well into a yes of this validity. Zero if no work would fit.
pub(crate) fn invoice_time(answer_validity: Duration) -> Duration {
    let time = INVOICE_TIME.min(answer_validity / 4);
    if time < RETRY_INTERVAL { Duration::ZERO } else { time }
}

impl Application {
    /// Works until it is killed. Each invoice is a line on stdout: its number, and when the work began and ended.
    pub(crate) fn run(&self) -> Result<()> {
        let counter = File::options().read(true).write(true).open(&self.counter).context("cannot open the counter")?;
        let mut sidecar = HttpClient::new(self.sidecar, ANSWER_TIMEOUT);
        let invoice_time = Duration::from_millis(self.invoice_ms);
        loop {
            let Some(until) = leads_until(&mut sidecar) else {
                thread::sleep(RETRY_INTERVAL);
                continue;
            };
            let begin = Moment::now();
            if invoice_time.is_zero() {
                send(&counter, last_number(&counter)? + 1, begin, begin)?;
                thread::sleep(RETRY_INTERVAL);
            } else if begin.after(invoice_time) < until {
                let number = last_number(&counter)? + 1;
                thread::sleep(invoice_time);
                // On a busy machine the work can outlast the yes. Then the invoice is not sent.
                let end = Moment::now();
                if end < until {
                    send(&counter, number, begin, end)?;
                }
            } else {
                thread::sleep(RETRY_INTERVAL);
            }
        }
    }
}

/// Until when this replica surely leads. Everything but a 200 means no, also an error or a timeout.
fn leads_until(sidecar: &mut HttpClient) -> Option<Moment> {
    let answer = sidecar.get("/leader").ok().filter(|answer| answer.status == 200)?;
    // The validity counts from the request, not from the answer.
    Some(answer.sent.after(Duration::from_millis(answer.json()["valid_for_ms"].as_u64()?)))
}

fn last_number(counter: &File) -> io::Result<u64> {
    // The file is empty before the first invoice.
    let mut bytes = [0; 8];
    counter.read_at(&mut bytes, 0).map(|_| u64::from_le_bytes(bytes))
}

fn send(counter: &File, number: u64, begin: Moment, end: Moment) -> io::Result<()> {
    counter.write_all_at(&number.to_le_bytes(), 0)?;
    writeln!(io::stdout(), "{number} {} {}", begin.nanos(), end.nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invoice_fits_into_a_yes_of_any_validity() {
        let times = [5000, 1000, 100, 39, 0].map(|millis| invoice_time(Duration::from_millis(millis)).as_millis());
        assert_eq!(times, [250, 250, 25, 0, 0]);
    }
}
