//! Whether a command that is started a second time can get the same standard input again.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Seek as _, SeekFrom};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

/// A standard input that the first start of a command does not use up.
#[derive(Debug)]
pub struct RepeatableInput {
    /// A regular file, and its offset before the first start. The command moves this same offset.
    begin: Option<(File, u64)>,
}

impl RepeatableInput {
    /// Call this just before the first start. `None`: the input cannot be given again.
    #[must_use]
    pub fn of_stdin() -> Option<Self> {
        Self::of(io::stdin().as_fd())
    }

    fn of(input: BorrowedFd<'_>) -> Option<Self> {
        let mut file = File::from(input.try_clone_to_owned().ok()?);
        let metadata = file.metadata().ok()?;
        let kind = metadata.file_type();
        if kind.is_file() {
            let offset = file.stream_position().ok()?;
            return Some(Self { begin: Some((file, offset)) });
        }
        let is_null =
            kind.is_char_device() && fs::metadata("/dev/null").is_ok_and(|null| null.rdev() == metadata.rdev());
        (is_null || file.is_terminal() || (kind.is_fifo() && is_empty_and_closed(input)))
            .then_some(Self { begin: None })
    }

    /// Prepares the input for the next start.
    ///
    /// # Errors
    /// When the file system refuses to set the offset.
    pub fn rewind(&self) -> io::Result<()> {
        let Some((file, offset)) = &self.begin else { return Ok(()) };
        let mut file: &File = file;
        file.seek(SeekFrom::Start(*offset)).map(drop)
    }
}

/// cron gives such a pipe to a line without `%`.
fn is_empty_and_closed(pipe: BorrowedFd<'_>) -> bool {
    let mut sources = [PollFd::new(pipe, PollFlags::POLLIN)];
    poll(&mut sources, PollTimeout::ZERO).is_ok() && sources[0].revents() == Some(PollFlags::POLLHUP)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::fd::AsFd;

    use super::*;

    fn is_repeatable(input: &impl AsFd) -> bool {
        RepeatableInput::of(input.as_fd()).is_some_and(|input| input.rewind().is_ok())
    }

    #[test]
    fn a_file_is_read_again_from_where_the_first_start_found_it() -> io::Result<()> {
        let mut file = tempfile::tempfile()?;
        file.write_all(b"head body")?;
        file.seek(SeekFrom::Start(5))?;
        let input = RepeatableInput::of(file.as_fd()).expect("a file can be read again");
        for _ in 0..2 {
            assert_eq!(io::read_to_string(&file)?, "body");
            input.rewind()?;
        }
        Ok(())
    }

    #[test]
    fn of_the_devices_only_null_and_terminals_are_repeatable() -> io::Result<()> {
        assert!(is_repeatable(&File::open("/dev/null")?));
        assert!(is_repeatable(&nix::pty::openpty(None, None)?.slave));
        assert!(!is_repeatable(&File::open("/dev/urandom")?));
        Ok(())
    }

    #[test]
    fn a_pipe_is_repeatable_only_if_it_is_empty_and_closed() -> io::Result<()> {
        let (reader, mut writer) = io::pipe()?;
        assert!(!is_repeatable(&reader));
        writer.write_all(b"text")?;
        drop(writer);
        assert!(!is_repeatable(&reader));
        assert_eq!(io::read_to_string(&reader)?, "text");
        assert!(is_repeatable(&reader));
        Ok(())
    }
}
