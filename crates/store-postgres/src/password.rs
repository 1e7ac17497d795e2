//! Where the password comes from.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use bellwether_process::files::{self, FileFault};
use bellwether_process::input::{Faults, Flag, Setting, redacted_path};
use thiserror::Error;

use super::host::Host;
use super::misplaced_password::MISPLACED;
use super::parameters::Parameters;

/// The source of the password.
pub(super) enum Password {
    None,
    Given(String),
    /// A file with nothing but the password.
    File(PathBuf),
    /// A file in the format of `.pgpass` that a setting names. Unlike in psql, others may be allowed to read it, because
    /// Kubernetes mounts Secrets that way.
    Named(PathBuf),
    /// `~/.pgpass`. It may be missing.
    Default(PathBuf),
}

/// The password, or why there is none. That matters only if the server asks for one.
pub(super) type Found = Result<Vec<u8>, NoPassword>;

/// Why there is no password, as a phrase that follows "it asks for a password, but".
#[derive(Debug, Error)]
pub(super) enum NoPassword {
    #[error("none is set; give --postgres-password-file, or set PGPASSWORD or PGPASSFILE")]
    NotSet,
    #[error("{path} {fault}", path = redacted_path(.0), fault = .1)]
    Unusable(PathBuf, FileFault),
    #[error("{path} is not used while others have access to it; run chmod 600 on it", path = redacted_path(.0))]
    OpenToOthers(PathBuf),
    #[error("{path} has no line for {wanted}; add one", path = redacted_path(.file))]
    NoLine { file: PathBuf, wanted: String },
}

impl Password {
    pub(super) fn parse(
        given: &Parameters,
        url: &Setting,
        file: &Flag<PathBuf>,
        home: Option<&Path>,
        faults: &mut Faults,
    ) -> Option<Self> {
        if let Some(password) = given.get("password").filter(|password| password.is_in_url()) {
            if url.is_typed() {
                let why = "is not accepted here, because everyone on the machine can read command lines; give \
                           --postgres-password-file, or put the URL into BELLWETHER_POSTGRES_URL";
                return password.refuse(why, faults);
            }
            if file.is_set() {
                return password.refuse(&format!("is set, and so is {file}; keep one of them"), faults);
            }
        }
        if let Some(path) = file.path() {
            faults.file(file, &path, read_password(&path).map(drop))?;
            return Some(Self::File(path));
        }
        if let Some(password) = given.text("password") {
            return Some(Self::Given(password.to_owned()));
        }
        let Some(named) = given.get("passfile") else {
            let default = home.map(|home| home.join(".pgpass"));
            if given.get("sslcert").is_none() && !default.as_ref().is_some_and(|path| path.exists()) {
                refuse_unnamed(given, faults)?;
            }
            return Some(default.map_or(Self::None, Self::Default));
        };
        let path = PathBuf::from(&named.value);
        faults.file(&Setting::named(&named.source), &path, read_lines(&path).map(drop))?;
        Some(Self::Named(path))
    }
}

/// A name such as `app;secret` is valid. But if nothing else can prove who the user is, it probably has the password.
fn refuse_unnamed(given: &Parameters, faults: &mut Faults) -> Option<()> {
    for (name, variable) in [("user", "PGUSER"), ("dbname", "PGDATABASE")] {
        if let Some(parameter) = given.get(name).filter(|it| it.is_in_url() && it.value.contains([':', ';', '&', '#']))
        {
            return parameter.refuse(&format!("{MISPLACED}. If it is only a name, give it in {variable}"), faults);
        }
    }
    Some(())
}

/// Finds the password for this host. It reads files, so it blocks.
pub(super) fn find(source: &Password, host: &Host, database: &str, user: &str) -> Found {
    let path = match source {
        Password::None => return Err(NoPassword::NotSet),
        Password::Given(password) => return Ok(password.clone().into_bytes()),
        Password::File(path) => return read_password(path).map_err(|fault| NoPassword::Unusable(path.clone(), fault)),
        Password::Named(path) => path,
        Password::Default(path) => match path.metadata().map(|file| file.permissions().mode() & 0o077) {
            Ok(0) => path,
            Ok(_) => return Err(NoPassword::OpenToOthers(path.clone())),
            Err(_) => return Err(NoPassword::NotSet),
        },
    };
    let lines = read_lines(path).map_err(|fault| NoPassword::Unusable(path.clone(), fault))?;
    let port = host.port.to_string();
    // psql looks for `localhost` if the socket is in its default folder, which depends on how it was built.
    let found = look_up(&lines, [&host.name, &port, database, user])
        .or_else(|| host.socket().and_then(|_| look_up(&lines, ["localhost", &port, database, user])));
    found.ok_or_else(|| NoPassword::NoLine {
        file: path.clone(),
        wanted: format!("{}:{port}:{database}:{user}", host.name),
    })
}

fn read_password(path: &Path) -> Result<Vec<u8>, FileFault> {
    let text =
        String::from_utf8(files::read(path)?).map_err(|_why| FileFault::whole("is not UTF-8; save it as that"))?;
    let mut lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']).filter(|line| !line.trim().is_empty());
    match (lines.next(), lines.next()) {
        (Some(password), None) => Ok(password.into()),
        (Some(_), Some(_)) => Err(FileFault::whole("has more than one line; write only the password into it")),
        (None, _) => Err(FileFault::whole("is empty; write the password into it")),
    }
}

fn read_lines(path: &Path) -> Result<Vec<u8>, FileFault> {
    files::read(path).or_else(|fault| if fault == FileFault::EMPTY { Ok(Vec::new()) } else { Err(fault) })
}

/// The password in the first line that matches host, port, database and user.
fn look_up(content: &[u8], wanted: [&str; 4]) -> Option<Vec<u8>> {
    let content = content.strip_prefix("\u{feff}".as_bytes()).unwrap_or(content);
    content.split(|byte| b"\r\n".contains(byte)).filter(|line| !line.starts_with(b"#")).find_map(|mut line| {
        for wanted in wanted {
            let is_wildcard = line.starts_with(b"*:");
            let (field, rest) = first_field(line);
            line = rest.filter(|_| is_wildcard || field == wanted.as_bytes())?;
        }
        Some(first_field(line).0)
    })
}

/// The text before the first colon that has no backslash, and the text after it.
fn first_field(mut line: &[u8]) -> (Vec<u8>, Option<&[u8]>) {
    let mut field = Vec::new();
    loop {
        match line {
            [] => return (field, None),
            [b':', rest @ ..] => return (field, Some(rest)),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => {
                field.push(*byte);
                line = rest;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_line_gives_the_password() {
        let file = "\u{feff}db:1:shop:app:a\\:b\\\\:rest\r\n#c:*:*:*:comment\n\\:\\:1:*:*:app: six \n\\*:*:*:*:star\n\
                    short:*:*:app\n*:2:*:*:any";
        for (host, port, password) in [
            ("db", "1", Some("a:b\\")),
            ("::1", "1", Some(" six ")),
            ("db", "2", Some("any")),
            ("#c", "1", None),
            ("short", "1", None),
        ] {
            assert_eq!(look_up(file.as_bytes(), [host, port, "shop", "app"]), password.map(Into::into), "{host}");
        }
    }
}
