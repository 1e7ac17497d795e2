//! A real `pgbouncer` in front of a server. The program comes from `scripts/tools.sh with pgbouncer`.

use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result, ensure};

use super::{PASSWORD, Postgres, ServerFolder, USER, url_of};
use crate::ports::free_loopback_address;
use crate::{Process, tools, wait_for};

/// For how long a client has a connection to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolMode {
    /// Until it disconnects.
    Session,
    /// For one transaction.
    Transaction,
}

/// A pooler that accepts [`USER`] with SCRAM. Dropping it kills it.
#[derive(Debug)]
pub struct PgBouncer {
    address: SocketAddr,
    _process: Process,
    _folder: ServerFolder,
}

impl PgBouncer {
    /// Starts it on a free loopback port, and waits until it listens.
    pub fn start(server: &Postgres, mode: PoolMode) -> Result<Self> {
        let (address, folder) = (free_loopback_address()?, ServerFolder::new()?);
        let mode = match mode {
            PoolMode::Session => "session",
            PoolMode::Transaction => "transaction",
        };
        // With round robin, a client's next transaction gets another connection if there is one, as on a busy pooler.
        let settings = format!(
            "[databases]\n* = host={} port={}\n[pgbouncer]\nlisten_addr = {}\nlisten_port = {}\nunix_socket_dir =\n\
             auth_type = scram-sha-256\nauth_file = users\npool_mode = {mode}\nserver_round_robin = 1\n\
             server_login_retry = 1\n",
            server.address.ip(),
            server.address.port(),
            address.ip(),
            address.port(),
        );
        folder.write("pgbouncer.ini", &settings)?;
        folder.write("users", &format!("\"{USER}\" \"{PASSWORD}\"\n"))?;
        let program = tools::program("pgbouncer")
            .ok()
            .context("there is no pgbouncer: run this with `scripts/tools.sh with pgbouncer -- …`")?;
        let mut command = folder.command(&program);
        command.arg("pgbouncer.ini");
        let mut process = folder.spawn(command)?;
        wait_for("PgBouncer listens", || {
            ensure!(process.exited()?.is_none(), "PgBouncer has ended");
            Ok(TcpStream::connect(address).is_ok())
        })
        .with_context(|| folder.log())?;
        Ok(Self { address, _process: process, _folder: folder })
    }

    /// The address on which it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL for [`USER`], without the password.
    pub fn url(&self) -> String {
        url_of(&[self.address])
    }
}
