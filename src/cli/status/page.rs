//! What `status` shows to people, before it is laid out: in full here, and for a terminal's size in `screen.rs`.

use std::time::Duration;

use bellwether_process::input::{HumanDuration, printable};
use bellwether_types::time::WallTime;
use jiff::Timestamp;
use unicode_width::UnicodeWidthChar as _;

/// Between two columns.
pub const GAP: &str = "  ";
/// The width of the longest label, `Election`.
pub const LABEL_WIDTH: usize = 8;

/// All its texts are [`printable`].
#[derive(Debug, Default)]
pub struct Page {
    /// Labels and their values.
    pub facts: Vec<(&'static str, String)>,
    /// They follow the facts. A page without facts has them at its end.
    pub notes: Vec<String>,
    /// A sentence in the place of the first table.
    pub nothing: Option<String>,
    /// Those without rows are not shown.
    pub tables: Vec<Table>,
}

#[derive(Debug)]
pub struct Table {
    pub titles: Vec<&'static str>,
    pub rows: Vec<Vec<String>>,
    /// For a page in full.
    pub rows_max: usize,
    pub unlisted: Unlisted,
}

/// What a table lacks.
#[derive(Clone, Copy, Debug)]
pub enum Unlisted {
    Counted(usize),
    Perhaps,
    /// This sentence says it.
    Others(&'static str),
}

/// How much to show.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    pub now: WallTime,
    /// Leaves out what takes much room, and says little about a change.
    pub is_brief: bool,
}

impl Style {
    pub const fn full(now: WallTime) -> Self {
        Self { now, is_brief: false }
    }

    /// `2026-11-22T07:00:00Z (3m12s ago)`, or only the age. Text that is not a time is shown as it is, and so is a time
    /// from a clock that is ahead of this one.
    pub fn time(self, at: &str) -> String {
        let now = self.now.unix_nanos().div_euclid(1_000_000_000);
        let seconds = at.parse::<Timestamp>().ok().and_then(|at| now.saturating_sub(at.as_second()).try_into().ok());
        match seconds.map(|seconds| HumanDuration(Duration::from_secs(seconds))) {
            Some(age) if self.is_brief => format!("{age} ago"),
            Some(age) => format!("{} ({age} ago)", printable(at)),
            None => printable(at),
        }
    }
}

impl Table {
    pub fn new<const N: usize>(titles: [&'static str; N], rows: impl Iterator<Item = [String; N]>) -> Self {
        let rows = rows.map(Vec::from).collect();
        Self { titles: titles.into(), rows, rows_max: usize::MAX, unlisted: Unlisted::Counted(0) }
    }

    pub fn remove_column(&mut self, title: &str) {
        let column = self.titles.iter().position(|it| *it == title).expect("the caller has made this column");
        self.titles.remove(column);
        for row in &mut self.rows {
            row.remove(column);
        }
    }

    /// The titles and the first rows.
    pub fn first(&self, rows: usize) -> Vec<Vec<String>> {
        let titles = self.titles.iter().map(|title| (*title).to_owned()).collect();
        std::iter::once(titles).chain(self.rows.iter().take(rows).cloned()).collect()
    }

    fn in_full(&self) -> Vec<String> {
        aligned(&self.first(self.rows_max)).into_iter().chain(self.footer(self.rows_max)).collect()
    }

    /// The line below the first rows.
    pub fn footer(&self, rows: usize) -> Option<String> {
        match (self.rows.len().saturating_sub(rows), self.unlisted) {
            (0, Unlisted::Counted(0)) => None,
            (hidden, Unlisted::Counted(more)) => Some(format!("and {} more", hidden.saturating_add(more))),
            (0, Unlisted::Perhaps) => Some("and perhaps more".into()),
            (0, Unlisted::Others(sentence)) => Some(sentence.into()),
            (hidden, Unlisted::Perhaps | Unlisted::Others(_)) => Some(format!("and at least {hidden} more")),
        }
    }
}

/// An empty line, and then the rows below their titles.
#[cfg(test)]
impl std::fmt::Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.rows.is_empty() { Ok(()) } else { write!(f, "\n{}\n", self.in_full().join("\n")) }
    }
}

impl Page {
    /// For a pipe, which has no width.
    pub fn in_full(&self) -> String {
        self.render(|_, sentence| vec![sentence.to_owned()], Table::in_full)
    }

    /// All of the page. `wrap` gets a sentence and the width of what stands before it, and returns its lines.
    pub fn render(&self, wrap: impl Fn(usize, &str) -> Vec<String>, rows: impl Fn(&Table) -> Vec<String>) -> String {
        let lines_of = |label: String, sentence: &str| {
            let labels = std::iter::once(label.clone()).chain(std::iter::repeat(" ".repeat(label.len())));
            labels.zip(wrap(label.len(), sentence)).map(|(label, line)| label + &line).collect::<Vec<_>>()
        };
        let (above, below) = if self.facts.is_empty() { (&[][..], &*self.notes) } else { (&*self.notes, &[][..]) };
        let facts = self.facts.iter().map(|(label, value)| (*label, value)).chain(above.iter().map(|it| ("Note", it)));
        let mut blocks = vec![facts.flat_map(|(label, value)| lines_of(labelled(label, ""), value)).collect()];
        blocks.extend(self.nothing.iter().map(|sentence| wrap(0, sentence)));
        blocks.extend(self.tables.iter().filter(|table| !table.rows.is_empty()).map(rows));
        blocks.push(below.iter().flat_map(|note| lines_of(format!("Note{GAP}"), note)).collect());
        let blocks = blocks.iter().filter(|lines| !lines.is_empty()).map(|lines| lines.join("\n") + "\n");
        blocks.collect::<Vec<_>>().join("\n")
    }
}

pub fn labelled(label: &str, value: &str) -> String {
    format!("{label:<LABEL_WIDTH$}{GAP}{value}")
}

/// The cells of a terminal that a character takes. Some terminals widen the one before U+FE0F, which asks for an emoji.
pub fn cells(c: char) -> usize {
    if c == '\u{fe0f}' { 1 } else { c.width().unwrap_or(0) }
}

pub fn width(text: &str) -> usize {
    text.chars().map(cells).sum()
}

pub fn column_widths(rows: &[Vec<String>]) -> Vec<usize> {
    let widest = |column: usize| rows.iter().map(|row| width(&row[column])).max().unwrap_or(0);
    (0..rows.first().map_or(0, Vec::len)).map(widest).collect()
}

/// One line for each row. The last column is not padded.
pub fn aligned(rows: &[Vec<String>]) -> Vec<String> {
    let mut widths = column_widths(rows);
    if let Some(last) = widths.last_mut() {
        *last = 0;
    }
    let padded = |(cell, room): (&String, &usize)| format!("{cell}{}", " ".repeat(room.saturating_sub(width(cell))));
    rows.iter().map(|row| row.iter().zip(&widths).map(padded).collect::<Vec<_>>().join(GAP)).collect()
}
