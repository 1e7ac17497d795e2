//! `docs/routing.md`: each recipe runs in a lab, where every replica has a machine. The test is the client.

mod floating_ip;
mod haproxy;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::{Host, Lab, PATIENCE, wait_for};

use crate::document::Document;

const APPLICATION_PORT: u16 = 8080;
/// How long a control waits for something that must not happen. A shorter time could only make it pass wrongly.
const SILENCE: Duration = Duration::from_millis(500);

/// A recipe of the page, without the lines that contain one of the words in `left_out`.
fn recipe(name: &str, left_out: &[&str]) -> Result<String> {
    let document = Document::read("routing.md")?;
    let lines = document.example(name)?.split_inclusive('\n');
    Ok(lines.filter(|line| !left_out.iter().any(|word| line.contains(word))).collect())
}

/// A machine whose application greets each client with the machine's name, and never closes a connection.
fn machine(lab: &mut Lab, name: &'static str) -> Result<Host> {
    let host = lab.host(name)?;
    let listener = host.within(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, APPLICATION_PORT)))??;
    let greet = move |mut client: TcpStream| writeln!(client, "{name}").ok().map(|()| client);
    thread::spawn(move || listener.incoming().flatten().filter_map(greet).collect::<Vec<_>>());
    Ok(host)
}

/// Connects until an application greets, and returns its name and the connection.
fn connect(address: Ipv4Addr, port: u16) -> Result<(String, TcpStream)> {
    let mut greeted = None;
    wait_for(&format!("an application greets on {address}:{port}"), || {
        let Ok(stream) = TcpStream::connect_timeout(&(address, port).into(), PATIENCE) else { return Ok(false) };
        stream.set_read_timeout(Some(PATIENCE))?;
        let name = BufReader::new(&stream).lines().next().and_then(Result::ok);
        greeted = name.map(|name| (name, stream));
        Ok(greeted.is_some())
    })?;
    greeted.context("the wait ends only with a greeting")
}
