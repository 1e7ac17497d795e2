//! A real PostgreSQL on a free loopback port. Its programs come from `scripts/tools.sh with postgres`.
//!
//! The superuser `postgres` connects through a socket in the server's folder, without a password. Everybody else connects
//! over TCP, with SCRAM.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use nix::sys::signal::{Signal, kill};

use crate::certificates::Issued;
use crate::ports::free_loopback_address;
use crate::process::{Process, children_of, stat_of};
use crate::tools::run_command;
use crate::{Proxy, Wait, secrets, wait_for};

mod data;
mod folder;
mod pgbouncer;
mod replica;

use folder::ServerFolder;
pub use folder::forget_pg_variables;
pub use pgbouncer::{PgBouncer, PoolMode};

/// An ordinary user that every server has. It may create tables in the schema `public` of [`DATABASE`].
pub const USER: &str = "app";
/// The password of [`USER`].
pub const PASSWORD: &str = "password-of-app";
/// The database that every server has.
pub const DATABASE: &str = "postgres";

/// A small server. Without `fsync` it still loses nothing when it is killed, because the kernel has its writes. With `mmap`
/// a killed server leaves nothing in /dev/shm.
const SETTINGS: &str = "listen_addresses = '127.0.0.1'
fsync = off
shared_buffers = 4MB
dynamic_shared_memory_type = mmap
wal_keep_size = 16MB
wal_retrieve_retry_interval = 100ms
password_encryption = scram-sha-256
jit = off
";

/// How to start a server.
#[derive(Default)]
pub struct PostgresOptions<'a> {
    /// The server's certificate. With one it offers TLS.
    pub tls: Option<&'a Issued>,
    /// The authority of clients' certificates, PEM.
    pub client_authority: Option<&'a str>,
    /// Lines of `pg_hba.conf` that come before the usual ones: `hostnossl all all all reject`.
    pub access: &'a [&'a str],
    /// More lines of `postgresql.conf`: `fsync = on`.
    pub settings: &'a [&'a str],
}

/// A server. Dropping it kills it and removes its files.
#[derive(Debug)]
pub struct Postgres {
    address: SocketAddr,
    /// `None` while it is stopped.
    postmaster: Option<Process>,
    /// While it is a replica server: its way to the primary.
    replication: Option<Proxy>,
    folder: ServerFolder,
}

impl Postgres {
    /// Starts a server without TLS, and waits until it answers.
    pub fn start() -> Result<Self> {
        Self::start_with(&PostgresOptions::default())
    }

    /// Starts a server, and waits until it answers.
    pub fn start_with(options: &PostgresOptions) -> Result<Self> {
        let mut server = Self::without_data()?;
        server.create_data()?;

        let mut settings = vec![SETTINGS];
        if let Some(issued) = options.tls {
            server.folder.write("data/server.crt", &issued.cert_pem)?;
            server.folder.write("data/server.key", &issued.key_pem)?;
            settings.push("ssl = on");
        }
        if let Some(authority) = options.client_authority {
            server.folder.write("data/clients.crt", authority)?;
            settings.push("ssl_ca_file = 'clients.crt'");
        }
        settings.extend(options.settings);
        server.folder.write("data/postgresql.conf", &(settings.join("\n") + "\n"))?;
        let access = options.access.join("\n");
        let access =
            format!("local all,replication postgres trust\n{access}\nhost all,replication all all scram-sha-256\n");
        server.folder.write("data/pg_hba.conf", &access)?;

        server.start_again()?;
        server.create_user(USER, PASSWORD)?;
        // Before version 15 everybody may create tables.
        server.sql(&format!("REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT CREATE ON SCHEMA public TO {USER}"))?;
        // The database is an application's. In an empty one, the first process would warn.
        server.sql("CREATE TABLE of_application ()")?;
        Ok(server)
    }

    fn without_data() -> Result<Self> {
        let (address, folder) = (free_loopback_address()?, ServerFolder::new()?);
        Ok(Self { address, postmaster: None, replication: None, folder })
    }

    /// A program of the server's package, as the server's user.
    fn program(&self, name: &str) -> Command {
        let programs = std::env::var_os("BELLWETHER_POSTGRES").unwrap_or_default();
        self.folder.command(&Path::new(&programs).join(name))
    }

    /// The address on which it listens, also after a restart.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The folder with its Unix socket. Its data is in `data` below it.
    pub fn socket_folder(&self) -> &Path {
        self.folder.path()
    }

    /// The URL for [`USER`], without the password.
    pub fn url(&self) -> String {
        url_of(&[self.address])
    }

    /// The variables with which a client reaches a database as the superuser.
    #[must_use]
    pub fn environment(&self, database: &str) -> Vec<(String, String)> {
        let (folder, port) = (self.folder.path().display().to_string(), self.address.port().to_string());
        [("PGHOST", folder.as_str()), ("PGPORT", &port), ("PGUSER", "postgres"), ("PGDATABASE", database)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }

    /// `psql` as the superuser. It prints only values, and stops at the first error. A URL as a further argument names
    /// another user or address.
    #[must_use]
    pub fn psql(&self, database: &str) -> Command {
        let mut psql = self.program("psql");
        psql.args(["-qAtXw", "-v", "ON_ERROR_STOP=1"]).envs(self.environment(database));
        psql
    }

    /// Runs SQL as the superuser in [`DATABASE`]. Returns one line for each row, with `|` between values, and no line end
    /// after the last.
    pub fn sql(&self, sql: &str) -> Result<String> {
        self.sql_in(DATABASE, sql)
    }

    /// Like [`sql`](Self::sql), in another database.
    pub fn sql_in(&self, database: &str, sql: &str) -> Result<String> {
        Ok(run_command(self.psql(database), sql)?.trim_end_matches('\n').to_owned())
    }

    /// Waits until a query returns true.
    pub fn wait_until(&self, query: &str) -> Result<()> {
        Wait::SELDOM.until(query, || Ok(self.sql(query)? == "t"))
    }

    /// Creates a user that may only connect. No sidecar may print its password.
    pub fn create_user(&self, name: &str, password: &str) -> Result<()> {
        secrets::keep(password);
        let mut psql = self.psql(DATABASE);
        psql.arg(format!("--set=name={name}")).arg(format!("--set=password={password}"));
        run_command(psql, "CREATE USER :\"name\" PASSWORD :'password'").map(drop)
    }

    /// Its log so far.
    pub fn log(&self) -> String {
        self.folder.log()
    }

    /// SIGSTOP for all its processes. The kernel still accepts connections.
    pub fn freeze(&mut self) -> Result<()> {
        let postmaster = self.postmaster.as_mut().context("PostgreSQL does not run")?;
        postmaster.signal(Signal::SIGSTOP)?;
        // Until it has stopped, it can start another child.
        let pid = nix::unistd::Pid::from_raw(postmaster.pid().cast_signed());
        wait_for("PostgreSQL is frozen", || Ok(stat_of(pid).is_none_or(|(state, _)| "TZ".contains(state))))?;
        self.signal_all(Signal::SIGSTOP)
    }

    /// SIGCONT for all its processes.
    pub fn thaw(&mut self) -> Result<()> {
        self.signal_all(Signal::SIGCONT)
    }

    /// Each child of the postmaster has its own process group, so each needs its own signal.
    fn signal_all(&mut self, signal: Signal) -> Result<()> {
        let postmaster = self.postmaster.as_mut().context("PostgreSQL does not run")?;
        for child in children_of(postmaster.pid()) {
            // It may have ended just now.
            kill(child, signal).ok();
        }
        postmaster.signal(signal)
    }

    /// SIGKILL for all its processes. Returns when they have ended.
    pub fn kill9(&mut self) -> Result<()> {
        self.freeze()?;
        let children: Vec<_> = self.postmaster.iter().flat_map(|it| children_of(it.pid())).collect();
        self.signal_all(Signal::SIGKILL)?;
        self.postmaster = None;
        let ended = |child| stat_of(child).is_none_or(|(state, _)| state == 'Z');
        wait_for("all processes of PostgreSQL end", || Ok(children.iter().copied().all(ended)))?;

        // A killed server leaves a segment of System V memory, and a machine has only 4,096. Line 7 has its key and id.
        let pid_file = self.folder.path().join("data/postmaster.pid");
        if let Some(id) = fs::read_to_string(&pid_file)?.lines().nth(6).and_then(|it| it.split_whitespace().nth(1)) {
            Command::new("ipcrm").args(["-m", id]).stderr(Stdio::null()).status().ok();
        }
        // These files would prevent a start if another server had got the process id that they name.
        fs::remove_file(self.folder.path().join(format!(".s.PGSQL.{}.lock", self.address.port()))).ok();
        Ok(fs::remove_file(pid_file)?)
    }

    /// Stops it as `pg_ctl stop` does: it ends all sessions and writes a checkpoint.
    pub fn stop(&mut self) -> Result<()> {
        let mut postmaster = self.postmaster.take().context("PostgreSQL does not run")?;
        postmaster.signal(Signal::SIGINT)?;
        postmaster.wait_exit().map(drop)
    }

    /// Stops it if it runs, starts it again on the same port, and waits until it answers.
    pub fn restart(&mut self) -> Result<()> {
        if self.postmaster.is_some() {
            self.stop()?;
        }
        self.start_again()
    }

    fn start_again(&mut self) -> Result<()> {
        let mut command = self.program("postgres");
        command.args(["-D", "data", "-p", &self.address.port().to_string(), "-k"]).arg(self.folder.path());
        let postmaster = self.postmaster.insert(self.folder.spawn(command)?);
        // `pg_ctl` waits in the same way: line 8 is the server's state.
        let pid_file = self.folder.path().join("data/postmaster.pid");
        wait_for("PostgreSQL accepts connections", || {
            if let Some(status) = postmaster.exited()? {
                bail!("PostgreSQL has ended with {status}");
            }
            Ok(fs::read_to_string(&pid_file).unwrap_or_default().lines().nth(7).map(str::trim) == Some("ready"))
        })
        .with_context(|| self.log())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This fails if it does not run.
        self.kill9().ok();
    }
}

/// The URL for [`USER`] with these hosts, without the password.
#[must_use]
pub fn url_of(hosts: &[SocketAddr]) -> String {
    let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
    format!("postgres://{USER}@{}/{DATABASE}", hosts.join(","))
}
