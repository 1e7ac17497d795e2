//! Markdown tables that are also readable on a terminal.

use crate::stats::{Times, written};

/// Begins the line that marks the place of a table in a text. The table's name and ` -->` follow.
pub const MARKER: &str = "<!-- make bench: ";

/// The cells of a row, each after the title of its column.
pub type Row = Vec<(&'static str, String)>;

/// Columns of numbers are aligned to the right. Without rows, the text is empty.
pub fn table<T>(items: impl IntoIterator<Item = T>, row: impl Fn(T) -> Row) -> String {
    let rows: Vec<Row> = items.into_iter().map(row).collect();
    let Some(first) = rows.first() else { return String::new() };
    let mut lines = vec![String::from("|"); rows.len() + 2];
    for (column, (title, _)) in first.iter().enumerate() {
        let cells: Vec<&str> = rows.iter().map(|row| row[column].1.as_str()).collect();
        // The line below the titles has at least three characters in each column.
        let width = cells.iter().chain([title]).map(|cell| cell.chars().count()).fold(3, usize::max);
        let is_numbers = column > 0 && !cells.iter().any(|cell| cell.starts_with(char::is_alphabetic));
        let rule = "-".repeat(width - 1) + if is_numbers { ":" } else { "-" };
        for (line, cell) in lines.iter_mut().zip([*title, rule.as_str()].into_iter().chain(cells)) {
            let cell = if is_numbers { format!(" {cell:>width$} |") } else { format!(" {cell:<width$} |") };
            line.push_str(&cell);
        }
    }
    lines.join("\n") + "\n"
}

/// Removes the padding from the tables of a text, so that a new figure changes only its own line.
pub fn unpadded(text: &str) -> String {
    let line = |line: &str| match line.split_whitespace().collect::<Vec<_>>() {
        words if line.starts_with("| --") => {
            words.iter().map(|word| &word[word.len().saturating_sub(3)..]).collect::<String>() + "\n"
        }
        words => words.join(" ") + "\n",
    };
    text.lines().map(line).collect()
}

pub fn percentile(times: &Times, percent: f64) -> String {
    times.percentile(percent).map_or_else(String::new, written)
}
