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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake;

    const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/benchmarks.md");

    /// The page after these results were written into a copy of it.
    fn written(results: &Results) -> Result<String> {
        let docs = tempfile::tempdir()?;
        fs::create_dir(docs.path().join("benchmarks"))?;
        fs::copy(PAGE, docs.path().join("benchmarks.md"))?;
        let file = docs.path().join("results.json");
        results.save(&file)?;
        write(docs.path(), &Results::load(&file)?)?;
        let page = fs::read_to_string(docs.path().join("benchmarks.md"))?;
        for plot in page.split("](").filter_map(|link| link.split_once(".svg)")) {
            ensure!(fs::read_to_string(docs.path().join(format!("{}.svg", plot.0)))?.contains("Bellwether"));
        }
        Ok(page)
    }

    #[test]
    fn saved_results_of_a_whole_run_fill_the_page() {
        let page = written(&fake::results()).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "<!-- end --> ## Time without a leader",
            "23 of 24 requirements hold.",
            "| tcp | load | 2 | 1 | 2.00 |",
            "| ≤ 3.00 × | 3.50 × | **NO** |",
            "| Bellwether | 3 | 1006 ms | 2012 ms | 2012 ms | 2012 ms | 252 |",
            "| Bellwether | leader | 6.00 | 2.00 | 0.020 | 0.720 | 3.25 | 8 | 2 |",
            "| Go net/http handler | kept connections | 50 % | 20,000 | 120 µs | 240 µs |",
            "| 1 × 1000 | 3 | 14.0 ms | 28.0 ms | 3.00 ms | 6.00 ms | 8.00 | 10.0 |",
            "| 1000 × 3 | 3 | 9.00 ms | 18.0 ms | 3.00 ms | 6.00 ms | — | 10.0 |",
            "client-go 1/0.6/0.2 s is missing as standby: it ended by itself",
            "| Bellwether on a file | 10.0 ms (0.500 ×) | 1002 ms (1.00 ×) | 2.00 ms (0.400 ×) |",
            "| Bellwether on a file | write and rename of a file | 0.500 ms | 4.00 |",
            "| ShedLock on PostgreSQL | 3 | 128 | 8 |",
            "| PostgreSQL | 15.1 |",
            "left out: 1 × 3000: too many",
            "The part `poll` was measured again on 2026-02-01, with Bellwether 0.2.0.",
        ] {
            assert!(page.contains(part), "{part}: {page}");
        }
    }

    #[test]
    fn a_partial_or_quick_run_does_not_reach_the_page() {
        let error = |results| written(&results).unwrap_err().to_string();
        assert!(error(Results { polls: None, ..fake::results() }).contains("lacks \"polls, highest rate\""));
        assert!(error(Results { quick: true, ..fake::results() }).contains("this one was quick"));
    }
}
