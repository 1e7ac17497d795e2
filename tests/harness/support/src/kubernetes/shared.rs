//! One API server with its controllers for all tests that do not break it. Each test uses a namespace of its own.
//!
//! The tests run in many processes. So `examples/shared_servers.rs` starts the servers, and names them in the
//! environment of the test runner that it starts. Without it, as in a manual `cargo test`, each process starts its own
//! servers.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, anyhow};

use super::{ADMIN_TOKEN, ApiClient, ApiServer, ControllerManager, janitor};

/// The variable that names the folder of the server that other processes have started.
const FOLDER: &str = "BELLWETHER_SHARED_API_SERVER";
/// The file in that folder with the server's address.
const ADDRESS: &str = "address";

/// The servers. They run as long as this value exists.
pub struct SharedServers {
    // The controllers are dropped first: without a server they would only log errors.
    _controllers: ControllerManager,
    server: ApiServer,
}

impl SharedServers {
    pub fn start() -> Result<Self> {
        let server = ApiServer::start()?;
        server.write_address()?;
        Ok(Self { _controllers: ControllerManager::start(&server)?, server })
    }

    /// The variable with which other processes find them.
    #[must_use]
    pub fn variable(&self) -> (&'static str, PathBuf) {
        (FOLDER, self.server.path(""))
    }
}

impl ApiServer {
    /// The server for all tests that do not break it, with its controllers.
    ///
    /// # Errors
    /// When it cannot be reached or started. There is only one attempt.
    pub fn shared() -> Result<&'static Self> {
        static SHARED: OnceLock<Result<ApiServer, String>> = OnceLock::new();
        SHARED
            .get_or_init(|| match env::var_os(FOLDER) {
                Some(folder) => Self::in_folder(Path::new(&folder)).map_err(|error| format!("{error:#}")),
                None => Self::of_this_process().map_err(|error| format!("{error:#}")),
            })
            .as_ref()
            .map_err(|error| anyhow!("{error}"))
    }

    /// Writes the address into the folder, where other processes find it.
    pub(crate) fn write_address(&self) -> Result<()> {
        Ok(fs::write(self.path(ADDRESS), self.address.to_string())?)
    }

    /// The server that another process has started.
    pub(crate) fn in_folder(folder: &Path) -> Result<Self> {
        let file = folder.join(ADDRESS);
        let address = fs::read_to_string(&file).with_context(|| format!("no server: {}", file.display()))?.parse()?;
        let admin = ApiClient::new(address, &folder.join("ca.crt"), ADMIN_TOKEN)?;
        Ok(Self { address, admin, folder: folder.to_owned(), starts: 1, own: None })
    }

    fn of_this_process() -> Result<Self> {
        static CONTROLLERS: OnceLock<ControllerManager> = OnceLock::new();
        let server = Self::start()?;
        CONTROLLERS.set(ControllerManager::start(&server)?).ok().context("the controllers were already started")?;
        // Rust never drops statics, so another process has to delete the folders.
        let etcd = &server.own.as_ref().context("this process has not started the server")?.etcd;
        janitor::delete_after_exit(&[&server.folder, &etcd.path("")])?;
        Ok(server)
    }
}
