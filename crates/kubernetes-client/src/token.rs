//! The token for the API server.
//!
//! The library is never given the token. It keeps a newline at the token's end and may panic on it, and it reads the
//! token's file on the thread that answers requests.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::files::{self, FileFault};
use bellwether_types::time::{Instant, WallTime};
use hyper::header::HeaderValue;
use kube::config::AuthInfo;
use secrecy::ExposeSecret as _;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

/// How long a token from a file is used. The kubelet replaces a token at least two minutes before it expires.
const REREAD_INTERVAL: Duration = Duration::from_secs(50);
/// How long a call waits for the file before it uses the last token. A read normally takes microseconds, and a renewal
/// must not fail because of a slow disk.
const REREAD_TIMEOUT: Duration = Duration::from_millis(100);

/// The current token of a user.
pub(super) struct Token {
    /// The value of `Authorization`; `None`: the user has no token.
    header: watch::Sender<Option<HeaderValue>>,
    file: Option<PathBuf>,
    read_at: Instant,
    /// When the token or the client certificate of a plugin expires.
    pub(super) expires_at: Option<WallTime>,
    /// The last read of the file. There is only one at a time.
    reading: Option<JoinHandle<()>>,
}

impl Token {
    /// Removes the token from the user's settings. Reading its file can block.
    pub(super) fn take_from(user: &mut AuthInfo, expires_at: Option<WallTime>) -> Result<Self, FileFault> {
        let inline = inline_token(user)?;
        user.token = None;
        let file = user.token_file.take().filter(|_| inline.is_none()).map(PathBuf::from);
        let header = inline.or(file.as_deref().map(read).transpose()?);
        Ok(Self { header: watch::Sender::new(header), file, read_at: clock::now().boot, expires_at, reading: None })
    }

    /// The value of `Authorization`, now and later.
    pub(super) fn header(&self) -> watch::Receiver<Option<HeaderValue>> {
        self.header.subscribe()
    }

    /// Reads the file again, if that is due. If the file is unusable, the last token stays in use until the API server
    /// refuses it. Cancel-safe.
    pub(super) async fn refresh(&mut self, now: Instant) {
        let Some(file) = &self.file else { return };
        if now.since(self.read_at) < REREAD_INTERVAL || self.reading.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        self.read_at = now;
        let (file, header) = (file.clone(), self.header.clone());
        let reading = self.reading.insert(spawn_blocking(move || {
            if let Ok(new) = read(&file) {
                header.send_replace(Some(new));
            }
        }));
        timeout(REREAD_TIMEOUT, reading).await.ok();
    }
}

/// The header for the token that is written in the kubeconfig itself.
pub(super) fn inline_token(user: &AuthInfo) -> Result<Option<HeaderValue>, FileFault> {
    user.token.as_ref().map_or(Ok(None), |token| header_of(token.expose_secret()).map_err(|fault| fault.of("token")))
}

fn read(file: &Path) -> Result<HeaderValue, FileFault> {
    files::read(file)
        .and_then(|content| String::from_utf8(content).map_err(|_why| NOT_ONE_LINE))
        .and_then(|text| header_of(&text)?.ok_or(FileFault::EMPTY))
        .map_err(|fault| fault.of("token file"))
}

const NOT_ONE_LINE: FileFault = FileFault::whole("is not one line of text; copy the token again, and nothing else");

/// `None`: the text is blank.
fn header_of(text: &str) -> Result<Option<HeaderValue>, FileFault> {
    let token = text.trim_start_matches('\u{feff}').trim();
    if token.is_empty() {
        return Ok(None);
    }
    let mut header = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_why| NOT_ONE_LINE)?;
    header.set_sensitive(true);
    Ok(Some(header))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_token_in_the_file_is_used_and_a_broken_one_is_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "first\n").unwrap();
        let mut user = AuthInfo { token_file: Some(file.path().display().to_string()), ..AuthInfo::default() };
        let mut token = Token::take_from(&mut user, None).unwrap();
        let header = token.header();
        for (content, after, expected) in [
            ("second\r\n", Duration::ZERO, "Bearer first"),
            ("second\r\n", REREAD_INTERVAL, "Bearer second"),
            ("", REREAD_INTERVAL, "Bearer second"),
            ("two\nlines", REREAD_INTERVAL, "Bearer second"),
            ("third", REREAD_INTERVAL, "Bearer third"),
        ] {
            std::fs::write(&file, content).unwrap();
            token.refresh(token.read_at.after(after)).await;
            while token.reading.as_ref().is_some_and(|task| !task.is_finished()) {
                tokio::task::yield_now().await;
            }
            assert_eq!(header.borrow().as_ref().unwrap(), expected, "{content:?}");
        }
    }
}
