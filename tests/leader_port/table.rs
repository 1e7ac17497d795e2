//! Plays `situations.txt` three ways: straight to the application, through the leader, and through a standby.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::{fs, thread};

use anyhow::{Context as _, Result, bail, ensure};
use support::sidecar::LockStore;
use support::{Moment, PATIENCE};

use crate::fixture::http_pair;
use crate::party::{Part, Party, Server, Version, notation};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Client,
    Application,
}

#[derive(Default)]
struct Situation {
    name: String,
    only: Option<Version>,
    streams: Option<u32>,
    turns: Vec<(Side, String)>,
    differences: Vec<Difference>,
}

/// Through the port, a side sees `instead` where it would see `straight`.
struct Difference {
    only: Option<Version>,
    side: Side,
    straight: String,
    instead: String,
    phrase: String,
}

fn read(path: &str) -> Result<String> {
    Ok(fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR")))?)
}

fn situations() -> Result<Vec<Situation>> {
    let mut situations = Vec::new();
    for text in read("tests/leader_port/situations.txt")?.split("\n\n").filter(|text| !text.starts_with('#')) {
        let values = text.lines().find_map(|line| line.trim().strip_prefix("for $ in ")).unwrap_or("$");
        for value in values.split(' ') {
            situations.push(parse(&text.replace('$', value)).with_context(|| text.to_owned())?);
        }
    }
    Ok(situations)
}

fn parse(text: &str) -> Result<Situation> {
    let mut lines = text.lines().map(str::trim);
    let (only, name) = version_and_rest(lines.next().context("it has a name")?);
    let mut situation = Situation { name: name.into(), only, ..Situation::default() };
    for line in lines {
        match line.split_once(' ') {
            Some((">", steps)) => situation.turns.push((Side::Client, steps.into())),
            Some(("<", steps)) => situation.turns.push((Side::Application, steps.into())),
            Some(("!", difference)) => {
                situation.differences.push(parse_difference(difference).context(line.to_owned())?);
            }
            Some(("streams", limit)) => situation.streams = Some(limit.parse()?),
            Some(("for", _)) => {}
            _ => bail!("unknown line: {line}"),
        }
    }
    Ok(situation)
}

fn parse_difference(line: &str) -> Option<Difference> {
    let (only, line) = version_and_rest(line);
    let (side, line) = match line.split_once(": ")? {
        ("client", line) => (Side::Client, line),
        ("application", line) => (Side::Application, line),
        _ => return None,
    };
    let (change, phrase) = line.split_once("  # ")?;
    let (straight, instead) = change.split_once(" =>")?;
    Some(Difference { only, side, straight: straight.into(), instead: instead.trim().into(), phrase: phrase.into() })
}

fn version_and_rest(line: &str) -> (Option<Version>, &str) {
    match line.split_once(' ') {
        Some(("[1]", rest)) => (Some(Version::Http1), rest),
        Some(("[2]", rest)) => (Some(Version::Http2), rest),
        _ => (None, line),
    }
}

/// One way to the application.
#[derive(Clone, Copy)]
struct Way {
    version: Version,
    port: SocketAddr,
    application: SocketAddr,
    /// The term that the port names. The straight way has none.
    term: Option<u64>,
}

/// A party, and what it has seen.
struct Player {
    party: Party,
    seen: Vec<Part>,
}

impl Player {
    fn play(&mut self, steps: &str, way: Way) -> Result<()> {
        let mut parts = Vec::new();
        for step in steps.split(" | ") {
            match step {
                "again" if way.term.is_none() => break,
                "read" | "again" => {
                    self.party.send_parts(&std::mem::take(&mut parts))?;
                    self.read_until(|_| false)?;
                }
                "reconnect" if way.term.is_none() => self.party = Party::client(way.version, way.port)?,
                "reconnect" => {}
                part => parts.push(part.parse()?),
            }
        }
        self.party.send_parts(&parts)
    }

    /// Reads what the other side sends with these steps, but not beyond the end of a message.
    fn follow(&mut self, steps: &str) -> Result<()> {
        let sent = steps.split(" | ").filter(|step| !["read", "again", "reconnect"].contains(step));
        let sent = sent.map(str::parse).collect::<Result<Vec<Part>>>()?;
        let heads = |parts: &[Part]| parts.iter().filter(|part| matches!(part, Part::Head(_))).count();
        let bytes = |parts: &[Part]| parts.iter().map(Part::length).sum::<usize>();
        let ends = sent.iter().any(Part::is_last);
        self.read_until(|seen| !ends && heads(seen) >= heads(&sent) && bytes(seen) >= bytes(&sent))
    }

    fn read_until(&mut self, is_enough: impl Fn(&[Part]) -> bool) -> Result<()> {
        let start = self.seen.len();
        while !is_enough(&self.seen[start..]) && !self.seen[start..].last().is_some_and(Part::is_last) {
            self.seen.push(self.party.next()?);
        }
        Ok(())
    }
}

/// What the client and the application see.
fn play(situation: &Situation, way: Way) -> Result<[String; 2]> {
    let server = Server::with_streams(way.version, way.application, situation.streams.unwrap_or(100))?;
    let [mut client, mut application] =
        [Party::client(way.version, way.port)?, server.worker()].map(|party| Player { party, seen: Vec::new() });
    let played = situation.turns.iter().try_for_each(|(side, steps)| {
        let (sender, receiver) = match side {
            Side::Client => (&mut client, &mut application),
            Side::Application => (&mut application, &mut client),
        };
        // A large body is sent only as fast as it is read.
        thread::scope(|scope| {
            let sent = scope.spawn(|| sender.play(steps, way));
            let followed = receiver.follow(steps);
            sent.join().expect("it does not panic").and(followed).with_context(|| format!("at `{steps}`"))
        })
    });
    let seen = [answers(&client.seen), requests(application.seen, way.term)];
    played.with_context(|| format!("after {seen:?}"))?;
    ensure!(server.is_idle(), "the application gets more than {seen:?}");
    Ok(seen)
}

/// The port's own 502 is one word. No application of the table sends that status.
fn answers(seen: &[Part]) -> String {
    let messages =
        seen.split_inclusive(|part| part.is_last() || matches!(part, Part::Head(head) if head.starts_with('1')));
    let messages = messages.map(|message| match message {
        [Part::Head(head), .., Part::End] if head.starts_with("502") => "502".into(),
        other => notation(other.to_vec()),
    });
    messages.collect::<Vec<_>>().join(" | ")
}

/// Leaves out the headers that each request must have, and names those that one lacks.
fn requests(seen: Vec<Part>, term: Option<u64>) -> String {
    let added = term.map(|term| format!("x-forwarded-for: 127.0.0.1; bellwether-term: {term}; bellwether-epoch: 0"));
    let usual: Vec<_> = added.iter().flat_map(|added| added.split("; ")).chain(["host: web"]).collect();
    notation(seen.into_iter().map(|part| {
        let Part::Head(head) = part else { return part };
        let mut lines: Vec<_> = head.split("; ").map(str::to_owned).collect();
        for usual in &usual {
            match lines.iter().position(|line| line.eq_ignore_ascii_case(usual)) {
                Some(position) => drop(lines.remove(position)),
                None => lines.push(format!("no {usual}")),
            }
        }
        Part::Head(lines.join("; "))
    }))
}

fn check(situation: &Situation, straight: Way, through: [(&str, Way); 2]) -> Result<()> {
    let mut expected = play(situation, straight).context("straight")?;
    println!("{}\n  client: {}\n  application: {}", situation.name, expected[0], expected[1]);
    for difference in situation.differences.iter().filter(|it| it.only.is_none_or(|only| only == straight.version)) {
        let seen = &mut expected[difference.side as usize];
        ensure!(seen.contains(&difference.straight), "straight, `{seen}` has no `{}`", difference.straight);
        *seen = seen.replacen(&difference.straight, &difference.instead, 1);
    }
    for (name, way) in through {
        let seen = play(situation, way).with_context(|| format!("through {name}"))?;
        for side in [Side::Client, Side::Application] {
            let (seen, expected) = (&seen[side as usize], &expected[side as usize]);
            ensure!(seen == expected, "through {name}, {side:?}\n      sees {seen:.500}\n   and not {expected:.500}");
        }
    }
    Ok(())
}

/// No situation waits for a time, so they run one after the other with the same two sidecars.
fn all_ways_show_the_same(version: Version) -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = http_pair(&store, &[])?;
    let straight = Way { version, port: leader.application, application: leader.application, term: None };
    let term = Some(leader.sidecar.wait_until_leading()?);
    let through = [("the leader", &leader), ("a standby", &standby)];
    let through = through.map(|(name, replica)| (name, Way { port: replica.port, term, ..straight }));
    let (mut failures, too_late) = (Vec::new(), Moment::now().after(PATIENCE));
    for situation in situations()?.iter().filter(|situation| situation.only.is_none_or(|only| only == version)) {
        if let Err(error) = check(situation, straight, through) {
            failures.push(format!("{}: {error:#}", situation.name));
            // Each further failure could take as long.
            if too_late.passed() {
                break;
            }
        }
    }
    ensure!(failures.is_empty(), "{} situations differ:\n{}", failures.len(), failures.join("\n"));
    Ok(())
}

#[test]
fn all_ways_show_the_same_in_http_1() -> Result<()> {
    all_ways_show_the_same(Version::Http1)
}

#[test]
fn all_ways_show_the_same_in_http_2() -> Result<()> {
    all_ways_show_the_same(Version::Http2)
}

#[test]
fn the_list_of_changes_explains_each_difference() -> Result<()> {
    let text = read("tests/leader_port/situations.txt")?;
    let comments = text.lines().filter_map(|line| line.strip_prefix('#'));
    let list = comments.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    let phrases = situations()?.into_iter().flat_map(|situation| situation.differences).map(|it| it.phrase);
    let missing: BTreeSet<_> = phrases.filter(|phrase| !list.contains(phrase)).collect();
    ensure!(missing.is_empty(), "the list at the top of situations.txt lacks {missing:#?}");
    Ok(())
}
