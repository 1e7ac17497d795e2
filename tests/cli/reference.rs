//! Generates docs/cli.md from the definition of the command line. `make generate` writes the page.

use std::collections::BTreeMap;
use std::{env, fs};

use anyhow::{Result, ensure};
use clap::{Arg, Command};

const INTRODUCTION: &str = "\
# Commands, flags and environment variables

<!-- `make generate` writes this page from the help texts in the source. -->

This page has the same content as `bellwether COMMAND --help`. If you set a flag and its environment variable, the flag wins.";

/// The command under which each row of a table stands. Later commands link there instead of repeating the row.
type ListedRows = BTreeMap<String, String>;

#[test]
fn the_reference_in_the_manual_is_up_to_date() -> Result<()> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md");
    if env::var_os("WRITE_REFERENCE").is_some() {
        fs::write(path, page())?;
    }
    ensure!(fs::read_to_string(path)? == page(), "docs/cli.md differs from the help texts: run `make generate`");
    Ok(())
}

#[test]
fn help_text_is_not_read_as_markdown_or_html() {
    let shown = markdown("Keys (see --lock-key) are below <KEY>/a; use '_' or * in BELLWETHER_X. See docs/etcd.md.");
    let expected =
        "Keys (see `--lock-key`) are below `<KEY>/a`; use `'_'` or `*` in `BELLWETHER_X`. See [etcd.md](etcd.md).";
    assert_eq!(shown, expected);
    assert_eq!(row("a|b", "c"), r"| a\|b | c |");
}

fn page() -> String {
    let mut program = bellwether::cli::command().disable_help_subcommand(true);
    program.build();
    let commands: Vec<_> = program.get_subcommands().filter(|command| !command.is_hide_set()).collect();
    let overview = commands.iter().map(|command| row(&link(command.get_name()), &markdown(&text(command.get_about()))));
    let mut blocks = vec![INTRODUCTION.to_owned(), table("Command", overview.collect())];
    let mut listed = ListedRows::new();
    for command in commands {
        blocks.push(format!("## bellwether {}", command.get_name()));
        blocks.extend(text(command.get_long_about().or_else(|| command.get_about())).split("\n\n").map(sentences));
        blocks.push(format!("```text\n{}\n```", command.clone().render_usage()));
        blocks.extend(flags(command, &mut listed));
        blocks.push(format!("### {}: Notes and examples", command.get_name()));
        blocks.extend(text(command.get_after_help()).split("\n\n").map(|paragraph| {
            let is_laid_out = paragraph.contains("\n  ");
            if is_laid_out { format!("```text\n{paragraph}\n```") } else { markdown(paragraph) }
        }));
    }
    blocks.join("\n\n") + "\n"
}

fn flags(command: &Command, listed: &mut ListedRows) -> Vec<String> {
    let name = command.get_name();
    let (mut own, mut shared) = (Vec::new(), Vec::new());
    for flag in command.get_arguments().filter(|flag| !flag.is_hide_set() && flag.get_id() != "help") {
        let row = flag_row(flag);
        let first = listed.entry(row.clone()).or_insert_with(|| name.to_owned());
        match flag.get_long().filter(|_| first != name) {
            Some(_) => add_to_group(&mut shared, first, row),
            None => add_to_group(&mut own, flag.get_help_heading().unwrap_or("Options"), row),
        }
    }
    let shared = shared.into_iter().map(|(first, flags)| inherited(name, &first, &flags, listed));
    let own = own.into_iter().map(|(heading, rows)| format!("### {name}: {heading}\n\n{}", table("Flag", rows)));
    own.chain(shared).collect()
}

/// Names the rows that a command shares with `first`, or those that it lacks if they are fewer.
fn inherited(name: &str, first: &str, shared: &[String], listed: &ListedRows) -> String {
    let of_first = listed.iter().filter(|(row, command)| *command == first && row.starts_with("| `--"));
    let lacking: Vec<_> = of_first.map(|(row, _)| row.clone()).filter(|row| !shared.contains(row)).collect();
    let names = |rows: &[String]| {
        let flags = rows.iter().filter_map(|row| row.split(['`', ' ', '[']).find(|word| word.starts_with("--")));
        flags.map(|flag| format!("`{flag}`")).collect::<Vec<_>>().join(", ")
    };
    let (start, first) = (format!("`bellwether {name}` also accepts"), link(first));
    match lacking.len() {
        0 => format!("{start} all flags of {first}."),
        few if few < shared.len() => format!("{start} all flags of {first} except {}.", names(&lacking)),
        _ => format!("{start} these flags of {first}: {}.", names(shared)),
    }
}

/// Groups keep the order of the help.
fn add_to_group(groups: &mut Vec<(String, Vec<String>)>, name: &str, item: String) {
    match groups.iter_mut().find(|(group, _)| group == name) {
        Some((_, items)) => items.push(item),
        None => groups.push((name.to_owned(), vec![item])),
    }
}

fn flag_row(flag: &Arg) -> String {
    let mut names = vec![format!("`{flag}`")];
    names.extend(flag.get_short().map(|short| format!("`-{short}`")));
    names.extend(flag.get_visible_aliases().into_iter().flatten().map(|alias| format!("`--{alias}`")));
    names.extend(flag.get_env().map(|variable| format!("`{}`", variable.display())));
    let mut help = vec![markdown(&text(flag.get_long_help().or_else(|| flag.get_help())))];
    for value in flag.get_possible_values() {
        help.extend(value.get_help().map(|help| format!("`{}`: {}", value.get_name(), markdown(&help.to_string()))));
    }
    row(&names.join(" <br>"), &help.join(" <br>"))
}

fn table(subject: &str, rows: Vec<String>) -> String {
    [vec![row(subject, "Description"), "|---|---|".to_owned()], rows].concat().join("\n")
}

fn row(name: &str, description: &str) -> String {
    format!("| {} | {} |", name.replace('|', r"\|"), description.replace('|', r"\|"))
}

fn link(command: &str) -> String {
    format!("[`bellwether {command}`](#bellwether-{command})")
}

fn text(help: Option<&impl ToString>) -> String {
    help.map_or_default(ToString::to_string)
}

/// clap removes the full stop of a first paragraph.
fn sentences(paragraph: &str) -> String {
    format!("{}.", markdown(paragraph).trim_end_matches('.'))
}

/// Sets flags, URLs and words with Markdown's special characters as code, and turns the manual's paths into links.
fn markdown(help: &str) -> String {
    let words = help.split_whitespace().map(|with_punctuation| {
        let word = with_punctuation.trim_start_matches('(').trim_end_matches(['.', ',', ';', ':', ')', ']']);
        if let Some(page) = word.strip_prefix("docs/") {
            with_punctuation.replacen(word, &format!("[{page}]({page})"), 1)
        } else if word.starts_with("--") || word.contains("://") || word.contains(['<', '>', '_', '*', '~', '$']) {
            with_punctuation.replacen(word, &format!("`{word}`"), 1)
        } else {
            with_punctuation.to_owned()
        }
    });
    words.collect::<Vec<_>>().join(" ")
}
