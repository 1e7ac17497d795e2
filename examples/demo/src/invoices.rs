//! The invoices that the applications have sent, and what they prove.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use support::Moment;

/// The replicas. With three, one leads, one takes over, and one shows that the others go on waiting.
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// One piece of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Invoice {
    pub(crate) number: u64,
    /// The place of its replica in [`NAMES`].
    pub(crate) place: usize,
    pub(crate) begin: Moment,
    pub(crate) end: Moment,
}

impl Invoice {
    /// From a line that the application in this place has printed.
    pub(crate) fn parse(place: usize, line: &str) -> Option<Self> {
        let mut numbers = line.split(' ').map(|number| number.parse().ok());
        let (number, begin, end) = (numbers.next()??, numbers.next()??, numbers.next()??);
        Some(Self { number, place, begin: Moment::from_nanos(begin), end: Moment::from_nanos(end) })
    }
}

impl fmt::Display for Invoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invoice {} ({})", self.number, NAMES[self.place])
    }
}

/// The invoices of all replicas, in the order in which the work began. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Invoices(Arc<Mutex<Vec<Invoice>>>);

impl Invoices {
    fn lock(&self) -> MutexGuard<'_, Vec<Invoice>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, invoice: Invoice) {
        let mut all = self.lock();
        let index = all.partition_point(|other| other.begin <= invoice.begin);
        all.insert(index, invoice);
    }

    /// Those of one replica that ended at or after `since`.
    pub(crate) fn of(&self, place: usize, since: Moment) -> Vec<Invoice> {
        self.lock().iter().filter(|invoice| invoice.place == place && invoice.end >= since).copied().collect()
    }

    /// Two invoices that were worked on at the same time. If there are any, two neighbours are among them.
    pub(crate) fn overlap(&self) -> Option<(Invoice, Invoice)> {
        self.lock().windows(2).map(|pair| (pair[0], pair[1])).find(|(first, second)| second.begin < first.end)
    }

    /// The longest time without work that ended at or after `since`, and the invoices before and after it.
    pub(crate) fn longest_gap(&self, since: Moment) -> Option<(Duration, Invoice, Invoice)> {
        let all = self.lock();
        let pairs = all.windows(2).filter(|pair| pair[1].begin >= since);
        pairs.map(|pair| (pair[1].begin.since(pair[0].end), pair[0], pair[1])).max_by_key(|gap| gap.0)
    }

    pub(crate) fn forget_before(&self, moment: Moment) {
        self.lock().retain(|invoice| invoice.end >= moment);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const fn at(millis: u64) -> Moment {
        Moment::from_nanos(millis * 1_000_000)
    }

    /// Place, begin and end of each, numbered from 1.
    pub(crate) fn sent(work: &[(usize, u64, u64)]) -> Invoices {
        let invoices = Invoices::default();
        for (&(place, begin, end), number) in work.iter().zip(1..) {
            invoices.add(Invoice { number, place, begin: at(begin), end: at(end) });
        }
        invoices
    }

    #[test]
    fn work_at_the_same_time_is_found_in_whatever_order_it_is_reported() {
        assert_eq!(sent(&[(1, 20, 30), (0, 0, 10), (0, 10, 20)]).overlap(), None);
        let (first, second) = sent(&[(1, 19, 30), (1, 30, 40), (0, 0, 10), (0, 10, 20)]).overlap().unwrap();
        assert_eq!(format!("{first}, {second}"), "invoice 4 (a), invoice 1 (b)");
    }

    #[test]
    fn the_gap_lasts_from_the_end_of_an_invoice_to_the_start_of_the_next_and_earlier_gaps_do_not_count() {
        let invoices = sent(&[(2, 0, 10), (0, 900, 910), (0, 911, 920), (1, 1020, 1030), (1, 1031, 1040)]);
        let (gap, before, after) = invoices.longest_gap(at(905)).unwrap();
        assert_eq!((gap.as_millis(), before.number, after.number), (100, 3, 4));
    }
}
