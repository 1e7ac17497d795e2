//! The lines that the demo prints, with the time since its start.

use std::sync::mpsc::{Receiver, Sender, channel};

use support::Moment;

use crate::invoices::{Invoice, NAMES};
use crate::text::{WIDTH, wrap};

/// Each replica's invoices have a column of their own, this far from the previous one.
const INVOICE_INDENT: usize = 18;

/// Where the lines go.
#[derive(Clone, Debug)]
pub(crate) struct EventLog {
    began: Moment,
    /// To the screen; without one, to stdout.
    screen: Option<Sender<String>>,
    lists_invoices: bool,
}

impl EventLog {
    /// Prints the introduction and then the lines on stdout.
    pub(crate) fn plain(introduction: &[String], lists_invoices: bool) -> Self {
        print(&format!("{}\n", introduction.join("\n")));
        Self { began: Moment::now(), screen: None, lists_invoices }
    }

    /// Sends the lines to a screen, which reads them from the receiver. They are few: its table shows the invoices.
    pub(crate) fn live() -> (Self, Receiver<String>) {
        let (screen, lines) = channel();
        (Self { began: Moment::now(), screen: Some(screen), lists_invoices: false }, lines)
    }

    /// Writes one event, on as many lines as it needs.
    pub(crate) fn add(&self, what: &str) {
        self.add_at(Moment::now(), what);
    }

    /// scripts/election-picture.py reads these lines.
    pub(crate) fn add_invoice(&self, invoice: Invoice) {
        if self.lists_invoices {
            let (indent, name) = (" ".repeat(invoice.place * INVOICE_INDENT), NAMES[invoice.place]);
            let took = invoice.end.since(invoice.begin).as_millis();
            self.add_at(invoice.end, &format!("{indent}{name} sent invoice {} in {took} ms", invoice.number));
        }
    }

    fn add_at(&self, moment: Moment, what: &str) {
        let time = format!("{:7.3} s  ", moment.since(self.began).as_secs_f64());
        let lines = wrap(what, WIDTH - time.len()).join(&format!("\n{}", " ".repeat(time.len())));
        let text = time + &lines;
        match &self.screen {
            // If the screen has ended, the lines are dropped.
            Some(screen) => text.lines().for_each(|line| screen.send(line.to_owned()).unwrap_or(())),
            None => print(&text),
        }
    }
}

#[expect(clippy::print_stdout, reason = "stdout is what the demo is for")]
fn print(text: &str) {
    println!("{text}");
}
