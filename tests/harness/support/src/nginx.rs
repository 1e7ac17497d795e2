//! nginx, as a client of the leader port, as its application, or as a proxy in front of a store.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use tempfile::TempDir;

use crate::ports::free_loopback_address;
use crate::{Process, Proxy, wait_for};

/// A proxy as in a service mesh. Each connection keeps the server address that was current when it was opened.
pub struct Mesh {
    entrance: Proxy,
    old_address: Proxy,
    to_new_address: SocketAddr,
    _nginx: Process,
    _folder: TempDir,
}

impl Mesh {
    /// `scheme` is `grpc`, `grpcs` or `https`. With TLS, nginx uses `server.crt` and `server.key` in `certificates`.
    pub fn start(scheme: &str, server: SocketAddr, certificates: &Path) -> Result<Self> {
        let (folder, old_address) = (TempDir::new()?, Proxy::start(server)?);
        let (to_old_address, to_new_address) = (free_loopback_address()?, free_loopback_address()?);
        let (pass, protocol) = if scheme == "https" { ("proxy_pass", "") } else { ("grpc_pass", "http2") };
        let files = certificates.join("server").display().to_string();
        let tls = if scheme == "grpc" {
            String::new()
        } else {
            format!("ssl; ssl_certificate {files}.crt; ssl_certificate_key {files}.key")
        };
        let routes = [(to_old_address, old_address.address()), (to_new_address, server)].map(|(from, to)| {
            format!("server {{ listen {from} {protocol} {tls}; location / {{ {pass} {scheme}://{to}; }} }}")
        });
        let settings = "keepalive_requests 1000000; proxy_http_version 1.1; proxy_buffering off;";
        let nginx = Process::spawn(command(folder.path(), &format!("{settings} {}", routes.concat()))?)?;
        wait_for("nginx listens", || Ok(TcpStream::connect(to_new_address).is_ok()))?;
        let entrance = Proxy::start(to_old_address)?;
        Ok(Self { entrance, old_address, to_new_address, _nginx: nginx, _folder: folder })
    }

    pub fn address(&self) -> SocketAddr {
        self.entrance.address()
    }

    /// How many connections clients have opened.
    pub fn accepted(&self) -> usize {
        self.entrance.accepted()
    }

    /// The server goes away. Connections stay open, and each request gets the status 502.
    pub fn lose_server(&self) {
        self.old_address.cut_and_refuse();
    }

    /// The server has a new address, which only new connections reach.
    pub fn move_server(&self) {
        self.entrance.balance_to(self.to_new_address);
        self.lose_server();
    }
}

/// The command for an nginx in one process, with this inside of its `http` block. All its files are in `folder`.
pub fn command(folder: &Path, http: &str) -> Result<Command> {
    configured(folder, "off", http)
}

/// The same with a master, which replaces its worker on SIGHUP. The worker outlives a master that is killed.
pub fn with_a_worker(folder: &Path, http: &str) -> Result<Command> {
    configured(folder, "on", http)
}

fn configured(folder: &Path, master: &str, http: &str) -> Result<Command> {
    let file = folder.join("nginx.conf");
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path {it};")).concat();
    let events = "events { worker_connections 4096; }";
    fs::write(
        &file,
        format!("daemon off; master_process {master}; pid pid; {events} http {{ access_log off; {paths} {http} }}"),
    )?;
    let mut nginx = Command::new("nginx");
    nginx.arg("-p").arg(folder).args(["-e", "errors", "-c"]).arg(file);
    Ok(nginx)
}
