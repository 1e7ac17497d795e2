//! Lays a page out for the size of a terminal, and draws it.

use std::fmt::Write as _;

use super::page::{GAP, LABEL_WIDTH, Page, Table, aligned, column_widths, labelled, width};
use super::shorten::{beginning, shorten, shorten_all};

/// A long error must leave room for the status.
const WRAPPED_LINES_MAX: usize = 4;
/// A line has room for at least one character, so that wrapping ends.
const CHARACTER_WIDTH_MAX: usize = 3;
/// Advice that ends with a command has these words before it.
const BEFORE_COMMAND: &str = " with: ";

#[derive(Clone, Copy, Debug)]
pub struct Screen {
    pub columns: usize,
    pub rows: usize,
}

impl Screen {
    /// Some terminals, such as serial ones, do not tell their size.
    pub fn of_stdout() -> Self {
        let size = terminal_size::terminal_size_of(std::io::stdout());
        let (columns, rows) = size.map_or((80, 24), |(columns, rows)| (columns.0, rows.0));
        Self { columns: columns.into(), rows: rows.into() }
    }

    /// The lines of the page below `header`. If they are too many, all lists get the same number of rows. The last row
    /// of the screen is for the cursor.
    pub fn lay_out(self, header: &[String], page: &Page) -> Vec<String> {
        let height = self.rows.saturating_sub(1).max(1);
        let with = |rows| [header, &self.lines(page, rows)].concat();
        let rows: Vec<_> = (1..=height).collect();
        let mut lines = with(rows.partition_point(|rows| with(*rows).len() <= height).max(1));
        if lines.len() > height {
            lines.retain(|line| !line.is_empty());
        }
        if lines.len() > height {
            lines.truncate(height - 1);
            lines.push("and more: this window is too low".into());
        }
        lines.iter().map(|line| beginning(line, self.columns).to_owned()).collect()
    }

    /// The whole page, however many rows that takes.
    pub fn whole(self, page: &Page) -> String {
        let wrap = |before: usize, sentence: &str| wrap(sentence, self.columns.saturating_sub(before), usize::MAX);
        page.render(wrap, |table| self.table(table, table.rows_max).collect())
    }

    pub fn fits(self, table: &Table) -> bool {
        aligned(&table.first(table.rows_max)).iter().all(|line| width(line) <= self.columns)
    }

    fn lines(self, page: &Page, rows: usize) -> Vec<String> {
        let facts = page.facts.iter().flat_map(|(label, value)| {
            // The line without a label is a sentence that ends with the cause.
            if label.is_empty() {
                self.wrapped(label, value)
            } else {
                vec![labelled(label, &shorten(value, self.room_for_a_value()))]
            }
        });
        let mut lines: Vec<_> = facts.collect();
        lines.extend(page.notes.iter().take(rows).flat_map(|note| self.wrapped("Note", note)));
        let hidden = page.notes.len().saturating_sub(rows);
        lines.extend((hidden > 0).then(|| labelled("Note", &format!("and {hidden} more"))));
        lines.extend(page.nothing.iter().flat_map(|sentence| [String::new(), shorten(sentence, self.columns)]));
        for table in page.tables.iter().filter(|table| !table.rows.is_empty()) {
            lines.push(String::new());
            lines.extend(self.table(table, rows));
        }
        lines
    }

    /// The widest columns give up room first.
    fn table(self, table: &Table, rows: usize) -> impl Iterator<Item = String> {
        // One more row takes no more room than the line that would count it.
        let rows = if table.rows.len().saturating_sub(rows) == 1 { rows + 1 } else { rows };
        let mut cells = table.first(rows);
        let widths = column_widths(&cells);
        let room = self.columns.saturating_sub(GAP.len() * (widths.len() - 1));
        let fits = |limit: &usize| widths.iter().map(|width| width.min(limit)).sum::<usize>() <= room;
        let limit = (1..=room).rfind(fits).unwrap_or(1);
        for column in (0..widths.len()).filter(|column| widths[*column] > limit) {
            // A name must also differ from those in the rows that are left out.
            let all = table.rows.iter().map(|row| row[column].as_str());
            let short = shorten_all(all.chain([table.titles[column]]), limit);
            for row in &mut cells {
                let shortened = &short[row[column].as_str()];
                row[column].clone_from(shortened);
            }
        }
        aligned(&cells).into_iter().chain(table.footer(rows))
    }

    /// A label and a sentence, on several lines.
    pub fn wrapped(self, label: &str, sentence: &str) -> Vec<String> {
        let lines = wrap(sentence, self.room_for_a_value(), WRAPPED_LINES_MAX);
        lines.iter().enumerate().map(|(index, line)| labelled(if index == 0 { label } else { "" }, line)).collect()
    }

    const fn room_for_a_value(self) -> usize {
        self.columns.saturating_sub(LABEL_WIDTH + GAP.len())
    }

    /// Moves what the terminal shows into its history.
    pub fn make_room(self) -> String {
        "\n".repeat(self.rows.saturating_sub(1))
    }

    /// Writes each line over the old one. Nothing is erased first, so nothing flickers. It changes no mode of the terminal, so
    /// no end of the process can leave one behind.
    pub fn draw(self, lines: &[String]) -> String {
        let mut text = String::new();
        for (row, line) in (1..).zip(lines) {
            // In a full line, this would erase the last character.
            let erase_rest = if width(line) < self.columns { "\x1b[K" } else { "" };
            let _infallible = write!(text, "\x1b[{row};1H{line}{erase_rest}");
        }
        let _infallible = write!(text, "\x1b[{};1H\x1b[J", lines.len() + 1);
        text
    }
}

/// The lines of a sentence. A command at its end begins a line of its own, and can still be pasted into a shell.
fn wrap(sentence: &str, room: usize, lines_max: usize) -> Vec<String> {
    let command_at = sentence.find(BEFORE_COMMAND).filter(|_| width(sentence) > room);
    let (text, command) = sentence.split_at(command_at.map_or(sentence.len(), |at| at + BEFORE_COMMAND.len()));
    let (mut lines, mut rest) = (Vec::new(), text.trim_end());
    while width(rest) > room && lines.len() + 1 < lines_max {
        let line = beginning(rest, room.max(CHARACTER_WIDTH_MAX));
        let line = line.rsplit_once(' ').map_or(line, |(words, _)| words);
        lines.push(line.to_owned());
        rest = rest[line.len()..].trim_start();
    }
    lines.push(shorten(rest, room));
    if !command.is_empty() {
        lines.extend(wrap_command(command, room));
    }
    lines
}

/// Breaks only before a flag, because a value may be quoted.
fn wrap_command(command: &str, room: usize) -> Vec<String> {
    let mut parts = command.split(" --");
    let mut lines = vec![parts.next().unwrap_or_default().to_owned()];
    for flag in parts {
        let line = lines.last_mut().expect("the first line exists");
        if width(line) + width(flag) + " -- \\".len() <= room {
            line.extend([" --", flag]);
        } else {
            line.push_str(" \\");
            lines.push(format!("--{flag}"));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page() -> Page {
        let row = |index| [format!("{}-{index}", "鍵".repeat(60)), "web-0".to_owned(), "x".repeat(64)];
        let table = |rows| Table::new(["LOCK", "HOLDER", "PROGRAM"], (0..rows).map(row));
        let (facts, notes) = (vec![("Leader", "y".repeat(253))], vec!["word ".repeat(100); 3]);
        Page { facts, notes, nothing: None, tables: vec![table(1000), table(0), table(1)] }
    }

    #[test]
    fn a_page_fits_every_screen() {
        let page = page();
        for (columns, rows) in [1, 9, 11, 40, 80, 300].into_iter().flat_map(|it| [1, 2, 9, 24].map(|rows| (it, rows))) {
            let lines = Screen { columns, rows }.lay_out(&["header".into()], &page);
            assert!(lines.len() < rows.max(2) && lines.iter().all(|line| width(line) <= columns), "{lines:#?}");
        }
    }

    #[test]
    fn the_whole_page_fits_the_width_and_its_command_can_be_pasted() {
        let note = "only if it is dead, end the wait with: bellwether force-release --leader 'a b' --election web";
        let whole = Screen { columns: 52, rows: 1 }.whole(&Page { notes: vec![note.into()], ..page() });
        assert!(whole.lines().all(|line| width(line) <= 52) && whole.lines().count() > 1000, "{whole}");
        let command = "with:\n          bellwether force-release --leader 'a b' \\\n          --election web\n";
        assert!(whole.contains(command), "{whole}");
    }

    #[test]
    fn a_long_table_leaves_room_for_the_next_and_counts_the_rest() {
        let lines = Screen { columns: 80, rows: 24 }.lay_out(&[], &Page { notes: Vec::new(), ..page() });
        assert_eq!((lines.len(), &*lines[19]), (23, "and 984 more"), "{lines:#?}");
        assert!(lines[22].contains("鍵-0 "), "{lines:#?}");
    }
}
