//! The heartbeat port is a guard.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, Result, ensure};
use support::heartbeat::deputy_of;
use support::sidecar::Lock;
use support::{PATIENCE, wait_for};

use super::Election;

/// Several times as many as may wait for their first message.
const SILENT_CONNECTIONS: usize = 200;

/// Waits until the port has closed the connection, and fails if it has sent anything.
fn gets_nothing(mut stream: TcpStream) -> Result<()> {
    stream.set_read_timeout(Some(PATIENCE))?;
    let read =
        stream.read(&mut [0]).or_else(|it| if it.kind() == ErrorKind::ConnectionReset { Ok(0) } else { Err(it) });
    ensure!(read? == 0, "the port has answered");
    Ok(())
}

#[tokio::test]
async fn strangers_get_nothing_and_keep_neither_pings_nor_standbys_out() -> Result<()> {
    let mut election = Election::on(Lock::Etcd, None).await?;
    election.join("a", |options| options)?;
    election.join("b", |options| options)?;
    let (lead, _) = election.leader_and_deputy()?;
    let port = ("127.0.0.1", election.ports["a"].address().port());

    let silent = (0..SILENT_CONNECTIONS).map(|_| TcpStream::connect(port)).collect::<Result<Vec<_>, _>>()?;
    let unsigned_offer = [&[0, 20, 1][..], &[0; 17], &[1, b'x'], &[0; 32]].concat();
    for bytes in [&b"GET /metrics HTTP/1.1\r\n\r\n"[..], &unsigned_offer, &unsigned_offer[..10]] {
        let mut stranger = TcpStream::connect(port)?;
        stranger.write_all(bytes)?;
        gets_nothing(stranger)?;
    }
    silent.into_iter().try_for_each(gets_nothing)?;
    let leader = &election.group.member("a")?.sidecar;
    let refusals =
        |why| leader.metric(&format!("bellwether_heartbeat_refusals_total{{reason=\"{why}\"}}"))?.context(why);
    ensure!((2.0..3.0).contains(&refusals("invalid")?) && refusals("slow")? >= 1.0 && refusals("surplus")? >= 1.0);

    election.join("c", |options| options)?;
    election.group.sidecar("b")?.kill9()?;
    let (leader, mut crowd) = (&election.group.member("a")?.sidecar, Vec::new());
    election.ports["a"].cut();
    wait_for("c is the deputy, in a crowd of strangers", || {
        crowd = (0..SILENT_CONNECTIONS / 4).map(|_| TcpStream::connect(port)).collect::<Result<_, _>>()?;
        Ok(deputy_of(leader)?.as_deref() == Some("c"))
    })?;
    election.group.has_led_since(&lead)
}
