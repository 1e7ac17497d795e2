//! Binding sockets: what can prevent it, and what the error message says.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Result;
use bellwether::api::{HttpConfig, HttpError, HttpListen, LocalApi};

use crate::client::Client;

fn only(listen: HttpListen) -> HttpConfig {
    HttpConfig { listen: vec![listen], allow_remote_resign: false }
}

fn unix(path: &Path) -> HttpConfig {
    only(HttpListen::Unix(path.to_owned()))
}

#[tokio::test]
async fn every_user_in_the_pod_may_use_the_socket_and_it_is_removed_at_the_end() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("s");
    let bound = LocalApi::bind(&unix(&path)).await?;
    assert_eq!(bound.addresses(), [format!("unix:{}", path.display())]);
    assert_eq!(std::fs::metadata(&path)?.permissions().mode() & 0o777, 0o666);
    drop(bound);
    assert!(!path.exists());
    Ok(())
}

#[tokio::test]
async fn a_stale_socket_is_replaced() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("s");
    drop(std::os::unix::net::UnixListener::bind(&path)?);
    assert!(path.exists(), "the file of a socket remains after its listener has ended");
    let _bound = LocalApi::bind(&unix(&path)).await?;
    Client::unix(&path).await?;
    Ok(())
}

#[tokio::test]
async fn a_live_socket_is_left_alone() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("s");
    let _living = LocalApi::bind(&unix(&path)).await?;
    let second = LocalApi::bind(&unix(&path)).await;
    assert!(matches!(second, Err(HttpError::SocketInUse(_))), "{second:?}");
    Client::unix(&path).await?;
    Ok(())
}

#[tokio::test]
async fn a_file_that_is_no_socket_is_left_alone() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("s");
    std::fs::write(&path, "precious")?;
    let refused = LocalApi::bind(&unix(&path)).await;
    assert!(matches!(refused, Err(HttpError::NotASocket(_))), "{refused:?}");
    assert_eq!(std::fs::read_to_string(&path)?, "precious");
    Ok(())
}

#[tokio::test]
async fn a_socket_that_another_process_put_in_its_place_is_not_removed() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("s");
    let bound = LocalApi::bind(&unix(&path)).await?;
    // The first file is kept, so that the second one does not get its inode.
    std::fs::rename(&path, folder.path().join("moved"))?;
    let _successor = std::os::unix::net::UnixListener::bind(&path)?;
    drop(bound);
    assert!(path.exists());
    Ok(())
}

#[tokio::test]
async fn a_missing_optional_address_is_skipped() -> Result<()> {
    // No machine has these addresses, which are reserved for documentation (RFC 5737).
    let missing: SocketAddr = "192.0.2.1:0".parse()?;
    let present: SocketAddr = "127.0.0.1:0".parse()?;
    let listen = vec![HttpListen::Tcp(present), HttpListen::TcpIfAvailable(missing)];
    let bound = LocalApi::bind(&HttpConfig { listen, allow_remote_resign: false }).await?;
    assert_eq!(bound.local_addrs().len(), 1);
    let none = LocalApi::bind(&only(HttpListen::TcpIfAvailable(missing))).await;
    assert!(matches!(none, Err(HttpError::NoAddress)), "{none:?}");
    let required = LocalApi::bind(&only(HttpListen::Tcp(missing))).await;
    assert!(matches!(required, Err(HttpError::Bind { .. })), "{required:?}");
    Ok(())
}
