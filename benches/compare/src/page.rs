//! Writes the figures into docs/benchmarks.md, and its plots. The rest of that page is written by hand.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::results::Results;
use crate::{plot, tables};

/// The lines before and after each generated part of the page. The first one continues with the part's name.
const BEGIN: &str = "<!-- make bench: ";
const END: &str = "<!-- end -->\n";

/// Writes into the page in this folder.
///
/// # Errors
/// When the results are not those of a whole run, or a file cannot be written.
pub fn write(docs: &Path, results: &Results) -> Result<()> {
    let page = docs.join("benchmarks.md");
    ensure!(!results.quick, "{} needs a whole run, but this one was quick: run make bench", page.display());
    let text = filled(&fs::read_to_string(&page).with_context(|| cannot_write(&page))?, tables::all(results))?;
    fs::write(&page, text).with_context(|| cannot_write(&page))?;
    for (name, svg) in plot::all(results)? {
        let file = docs.join("benchmarks").join(name);
        fs::write(&file, svg).with_context(|| cannot_write(&file))?;
    }
    Ok(())
}

fn cannot_write(file: &Path) -> String {
    format!("cannot write {}", file.display())
}

fn filled(page: &str, mut tables: Vec<(String, String)>) -> Result<String> {
    let mut parts = page.split(BEGIN);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(" -->\n").context("a comment in the page does not end")?;
        let (_old, by_hand) = rest.split_once(END).with_context(|| format!("no {END:?} after {name:?}"))?;
        let place = tables.iter().position(|(it, _)| it == name);
        let place = place.with_context(|| format!("the page needs a whole run, but this one lacks {name:?}"))?;
        text.extend([BEGIN, name, " -->\n", &tables.remove(place).1, "\n", END, by_hand]);
    }
    let left: Vec<&String> = tables.iter().map(|(name, _)| name).collect();
    ensure!(left.is_empty(), "the page has no place for {left:?}");
    Ok(text)
}
