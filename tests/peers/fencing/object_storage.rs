//! Conditional writes to a real S3 server.

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use support::ports::free_loopback_address;
use support::{Process, wait_for};
use tempfile::TempDir;

use super::{FencedWrite, run};
use crate::fixture::LeaderAndStandby;
use crate::script::Script;

const FUNCTIONS: &str = include_str!("../../../examples/fencing/s3.sh");
const ACCESS_KEY: &str = "tester";
const SECRET_KEY: &str = "not-a-secret";

/// An S3 server with an empty bucket.
struct Storage {
    address: SocketAddr,
    _process: Process,
    _folder: TempDir,
}

impl Storage {
    fn start() -> Result<Self> {
        let (address, folder) = (free_loopback_address()?, TempDir::new()?);
        std::fs::create_dir_all(folder.path().join("data/bucket"))?;
        let console = free_loopback_address()?;
        let mut command = Command::new("minio");
        command
            .args(["server", "--quiet", "--address", &address.to_string(), "--console-address", &console.to_string()])
            .arg(folder.path().join("data"))
            .env("MINIO_ROOT_USER", ACCESS_KEY)
            .env("MINIO_ROOT_PASSWORD", SECRET_KEY)
            // It would ask its makers for a newer version.
            .env("MINIO_UPDATE", "off")
            .stdin(Stdio::null())
            .stdout(File::create(folder.path().join("log"))?)
            .stderr(Stdio::null());
        let process =
            Process::spawn(command).context("cannot start minio: run this with `scripts/tools.sh with peers -- …`")?;
        let storage = Self { address, _process: process, _folder: folder };
        // MinIO's readiness route answers 200 while requests for objects still get 503.
        let takes_a_write = || Ok(storage.say("echo >first; s3 -f -T first $BUCKET/first").is_ok());
        wait_for("the storage takes a write", takes_a_write)?;
        Ok(storage)
    }

    fn environment(&self) -> Vec<(String, String)> {
        [
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
            ("BUCKET", format!("http://{}/bucket", self.address)),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }

    /// Runs a script that can use the functions of the example.
    fn say(&self, text: &str) -> Result<String> {
        let text = format!("{FUNCTIONS}\n{text}");
        let ended = Script::start(&text, &[], &self.environment())?.wait()?;
        ensure!(ended.code == Some(0), "{ended:?}");
        Ok(ended.out)
    }
}

/// What the document says to do at the start of a term, before the work.
const BEGIN: &str =
    "s3_read $BUCKET/state || exit 8; tail -n +2 s3.old >content; s3_write $BUCKET/state content || exit 7";

#[tokio::test]
async fn object_storage_refuses_what_a_paused_old_leader_writes() -> Result<()> {
    let storage = Storage::start()?;
    let environment = storage.environment();
    // When the write is refused, the script reads the object again. It must not find that it may write now.
    let write =
        "echo $name >content; s3_write $BUCKET/state content && exit 0; s3_read $BUCKET/state && exit 6; exit 1";
    let guarded = FencedWrite { given: FUNCTIONS, before: BEGIN, write, files: &[], environment: &environment };
    let write = "echo $name >content; s3 -f -T content $BUCKET/unguarded";
    let unguarded = FencedWrite { before: "", write, ..guarded };
    let mut fixture = LeaderAndStandby::start().await?;
    let [of_guarded, of_unguarded] = run(&mut fixture, [&guarded, &unguarded])?;
    assert_eq!(of_guarded.code, Some(1), "{of_guarded:?}");
    assert_eq!(of_unguarded.code, Some(0), "{of_unguarded:?}");
    assert_eq!(storage.say("s3 -f $BUCKET/state | tail -n +2")?, "new\n");
    assert_eq!(storage.say("s3 -f $BUCKET/unguarded")?, "old\n", "without the guard, the old leader's write succeeds");
    Ok(())
}

/// This is why the content must include the term: a condition holds again if the object gets the same content again.
#[test]
fn the_same_content_has_the_same_etag_again() -> Result<()> {
    let storage = Storage::start()?;
    let put = |content: &str| storage.say(&format!("echo {content} >it; s3 -f -D - -T it $BUCKET/it | grep -i ^etag"));
    let (first, other, again) = (put("a")?, put("b")?, put("a")?);
    assert_eq!(first, again);
    assert_ne!(first, other);
    Ok(())
}
