//! Writes the short tables into the pages of benchmarks, and the plots into docs. The rest of each page is written by
//! hand, and its markers decide which tables it gets.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::markdown::{MARKER, unpadded};
use crate::results::Results;
use crate::{page_plots, page_tables};

const PAGES: [&str; 2] = ["docs/benchmarks.md", "benches/README.md"];
/// The line after each table of a page.
const END: &str = "<!-- end -->\n";

/// Replaces the tables and the plots in the repository at `root`.
///
/// # Errors
/// When the results are not those of a whole run, or a page cannot be written.
pub fn write(root: &Path, results: &Results) -> Result<()> {
    let tables = page_tables::all(results).filter(|_| !results.quick);
    let mut tables = tables.context("the documentation needs a whole run: run make bench")?;
    let mut files = Vec::new();
    for page in PAGES {
        let old = fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?;
        files.push((page.to_owned(), filled(&old, &mut tables)?));
    }
    let left: Vec<&str> = tables.iter().map(|(name, _)| *name).collect();
    ensure!(left.is_empty(), "no page has a marker for {left:?}");
    files.extend(page_plots::all(results)?.into_iter().map(|(name, svg)| (format!("docs/{name}"), svg)));
    for (file, text) in files {
        fs::write(root.join(&file), text).with_context(|| format!("cannot write {file}"))?;
    }
    Ok(())
}

/// Takes the tables that this page has markers for.
fn filled(page: &str, tables: &mut Vec<(&str, String)>) -> Result<String> {
    let mut parts = page.split(MARKER);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(" -->\n").context("a comment in the page does not end")?;
        let (_old, by_hand) = rest.split_once(END).with_context(|| format!("no {END:?} after {name:?}"))?;
        let place = tables.iter().position(|(it, _)| *it == name);
        let place = place.with_context(|| format!("there is no table for the marker {name:?}"))?;
        text.extend([MARKER, name, " -->\n", &unpadded(&tables.remove(place).1), "\n", END, by_hand]);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::fake;

    const TEXTS: [&str; 2] = [include_str!("../../../docs/benchmarks.md"), include_str!("../../README.md")];

    fn repository(texts: [&str; 2]) -> TempDir {
        let root = TempDir::new().unwrap();
        for (page, text) in PAGES.into_iter().zip(texts) {
            let path = root.path().join(page);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    fn read(root: &TempDir) -> [String; 2] {
        PAGES.map(|page| fs::read_to_string(root.path().join(page)).unwrap())
    }

    #[test]
    fn the_pages_have_a_marker_for_each_table_and_no_other() {
        let titles = |page: &str| -> Vec<String> {
            page.split(MARKER).skip(1).flat_map(|part| part.lines().take(2)).map(str::to_owned).collect()
        };
        let root = repository(TEXTS);
        write(root.path(), &fake::results()).unwrap();
        assert_eq!(read(&root).map(|page| titles(&page)), TEXTS.map(titles));

        let with_other = format!("{}{MARKER}other -->\n{END}", TEXTS[1]);
        for wrong in ["", with_other.as_str()] {
            assert!(write(repository([TEXTS[0], wrong]).path(), &fake::results()).is_err());
        }
    }

    #[test]
    fn a_quick_or_partial_run_leaves_the_pages_as_they_are() {
        let root = repository(TEXTS);
        let whole = fake::results;
        for results in [
            Results { quick: true, ..whole() },
            Results { locks: None, ..whole() },
            Results { port: vec![], ..whole() },
        ] {
            assert!(write(root.path(), &results).unwrap_err().to_string().contains("needs a whole run"));
            assert_eq!(read(&root), TEXTS);
        }
    }
}
