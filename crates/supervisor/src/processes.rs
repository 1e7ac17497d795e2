//! Processes by their ids: find descendants, send signals, reap.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fs;
use std::io;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid};

use super::protocol::ProcessExit;

/// The name of a guardian's process. It does not contain `bellwether`, so that `pkill bellwether` and
/// `killall -9 bellwether` do not hit the guardian.
pub(super) const GUARDIAN_NAME: &CStr = c"bw-guardian";
/// How long after one SIGKILL the next one follows, because the killed process may have started others.
const KILL_INTERVAL: Duration = Duration::from_millis(5);
/// This many kills take a second. A process that survives them cannot be killed: it belongs to another user, or it
/// hangs in the kernel. Then the kills become rarer, because each one reads every process of the machine.
pub(super) const FAST_KILLS_MAX: u32 = 200;
/// The time between two kills from then on.
const SLOW_KILL_INTERVAL: Duration = Duration::from_millis(250);

/// How long to wait for the next kill after this many.
pub(super) const fn next_kill_delay(tries: u32) -> Duration {
    if tries < FAST_KILLS_MAX { KILL_INTERVAL } else { SLOW_KILL_INTERVAL }
}

/// A process as `/proc` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProcessStat {
    pub(super) pid: Pid,
    pub(super) parent: Pid,
    pub(super) group: Pid,
    pub(super) session: Pid,
    /// Dead, and not reaped yet.
    pub(super) zombie: bool,
    /// The name of its program, up to 15 bytes.
    pub(super) name: String,
    /// Bit n - 1 is set if it ignores signal n.
    pub(super) ignored: u64,
    /// The same for the signals for which it has a handler.
    pub(super) caught: u64,
}

/// How many words of `/proc/<pid>/stat` are between the session and the number of threads.
const FROM_SESSION_TO_THREADS: usize = 13;
/// How many are between that number and the ignored signals.
const FROM_THREADS_TO_IGNORED: usize = 12;
/// A message names this many processes, so that it stays one line.
const NAMED_MAX: usize = 5;
/// The kernel shows no more of a program's name.
const NAME_CHARS_MAX: usize = 15;

impl ProcessStat {
    /// Parses `/proc/<pid>/stat`. The name in parentheses may contain anything, also parentheses and bytes that are not
    /// UTF-8.
    fn parse(stat: &[u8]) -> Option<Self> {
        let stat = String::from_utf8_lossy(stat);
        let (pid, rest) = stat.split_once(" (")?;
        let (pid, (name, rest)) = (Pid::from_raw(pid.parse().ok()?), rest.rsplit_once(") ")?);
        let mut words = rest.split_ascii_whitespace();
        let ended = matches!(words.next()?, "Z" | "X" | "x");
        let mut id = || words.next()?.parse().ok().map(Pid::from_raw);
        let (parent, group, session) = (id()?, id()?, id()?);
        // This is the state of the first thread. The process lives as long as any of its threads.
        let threads: u32 = words.nth(FROM_SESSION_TO_THREADS)?.parse().ok()?;
        let ignored = words.nth(FROM_THREADS_TO_IGNORED).and_then(|word| word.parse().ok()).unwrap_or(0);
        let caught = words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
        Some(Self {
            pid,
            parent,
            group,
            session,
            zombie: ended && threads <= 1,
            name: name.to_owned(),
            ignored,
            caught,
        })
    }

    /// `number` is no real-time signal.
    pub(super) const fn ignores(&self, number: i32) -> bool {
        self.ignored & (1 << (number - 1)) != 0
    }

    /// A shell starts its background jobs with SIGINT and SIGQUIT ignored. Go and Java keep the first, but handle the
    /// second.
    pub(super) const fn is_background_job(&self) -> bool {
        self.ignores(libc::SIGINT) && (self.ignored | self.caught) & (1 << (libc::SIGQUIT - 1)) != 0
    }
}

/// Names processes for a person, in ASCII. Arguments are left out, because they can contain secrets.
pub(super) fn names_of(processes: &[ProcessStat]) -> String {
    let name = |process: &ProcessStat| {
        let letters = process.name.chars().take(NAME_CHARS_MAX);
        let name: String = letters.map(|it| if it.is_ascii_graphic() || it == ' ' { it } else { '?' }).collect();
        format!("{name} (pid {})", process.pid)
    };
    let named = processes.iter().take(NAMED_MAX).map(name).collect::<Vec<_>>().join(", ");
    match processes.len() {
        0 => "processes that /proc does not show".into(),
        1..=NAMED_MAX => named,
        all => format!("{named} and {} more", all - NAMED_MAX),
    }
}

/// The descendants of this process that one look at `/proc` finds. A process that gets a new parent during the look may
/// be missed. So only [`has_children`] can prove that there are none.
pub(super) fn descendants() -> io::Result<Vec<ProcessStat>> {
    descendants_of(getpid())
}

/// The same without the dead ones. It is empty if `/proc` cannot be read.
pub(super) fn live_descendants() -> Vec<ProcessStat> {
    descendants().unwrap_or_default().into_iter().filter(|process| !process.zombie).collect()
}

/// The descendants without those below another guardian.
pub(super) fn unguarded_descendants() -> io::Result<Vec<ProcessStat>> {
    let mut all = descendants()?;
    all.retain(|process| process.name.as_bytes() != GUARDIAN_NAME.to_bytes());
    Ok(family_of(getpid(), all))
}

/// The descendants of `ancestor`.
pub(super) fn descendants_of(ancestor: Pid) -> io::Result<Vec<ProcessStat>> {
    let mut others = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit) {
            continue;
        }
        // The process may have ended since the folder was read.
        if let Some(process) = fs::read(entry.path().join("stat")).ok().as_deref().and_then(ProcessStat::parse) {
            others.push(process);
        }
    }
    Ok(family_of(ancestor, others))
}

/// Those of `others` that descend from `ancestor`.
pub(super) fn family_of(ancestor: Pid, others: Vec<ProcessStat>) -> Vec<ProcessStat> {
    // A kill waits for this, so it must not take one pass over all processes for each descendant.
    let mut children_of: BTreeMap<Pid, Vec<ProcessStat>> = BTreeMap::new();
    for process in others {
        children_of.entry(process.parent).or_default().push(process);
    }
    let mut family = Vec::new();
    let mut parents = vec![ancestor];
    while let Some(parent) = parents.pop() {
        let children = children_of.remove(&parent).unwrap_or_default();
        parents.extend(children.iter().map(|child| child.pid));
        family.extend(children);
    }
    family
}

/// Whether this process has any child, dead ones included. If this process adopts orphans, it gets the children of a
/// dead child before that child can be reaped. So if it has no child, it has no descendant.
pub(super) fn has_children() -> bool {
    peek(libc::P_ALL, 0) != Err(Errno::ECHILD)
}

/// A child that has ended, if there is one. It stays a zombie.
pub(super) fn any_ended() -> Option<Pid> {
    peek(libc::P_ALL, 0).ok().flatten().map(|(pid, _)| pid)
}

/// How this child ended, if it has. It stays a zombie, so that no other process gets its id, or the number of its
/// group.
pub(super) fn exit_of(child: Pid) -> Option<ProcessExit> {
    let id = libc::id_t::try_from(child.as_raw()).ok()?;
    peek(libc::P_PID, id).ok().flatten().map(|(_, ending)| ending)
}

fn peek(kind: libc::idtype_t, id: libc::id_t) -> Result<Option<(Pid, ProcessExit)>, Errno> {
    let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: all zeroes is a valid value of this struct of numbers, and waitid(2) writes to nothing else. For an ended
    // child, it sets the fields that are read here. Without one, the id stays 0.
    #[expect(unsafe_code, reason = "nix knows no ending by a real-time signal")]
    let (pid, code, status) = unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        Errno::result(libc::waitid(kind, id, &raw mut info, flags))?;
        (info.si_pid(), info.si_code, info.si_status())
    };
    let ending = if code == libc::CLD_EXITED {
        ProcessExit::Code(u8::try_from(status & 0xff).unwrap_or(u8::MAX))
    } else {
        ProcessExit::Signal(status)
    };
    Ok((pid != 0).then_some((Pid::from_raw(pid), ending)))
}

/// Reaps this child if it has ended.
pub(super) fn reap(child: Pid) {
    // If it has not ended, or is no child of this process, there is nothing to do. If a real-time signal ended it, nix
    // returns an error although the child was reaped.
    let _reaped: Result<WaitStatus, Errno> = waitpid(child, Some(WaitPidFlag::WNOHANG));
}

/// Sends a signal to one process. It may be gone already.
pub(super) fn signal(process: Pid, number: i32) {
    send(process.as_raw(), number);
}

/// Sends a signal to a whole group. It may be gone already.
pub(super) fn signal_group(group: Pid, number: i32) {
    send(-group.as_raw(), number);
}

fn send(to: libc::pid_t, number: i32) {
    assert!(to != 0 && to != -1, "0 and -1 stand for more than one process or group");
    // SAFETY: kill(2) takes two numbers and touches no memory.
    #[expect(unsafe_code, reason = "nix knows no real-time signals")]
    let _gone: i32 = unsafe { libc::kill(to, number) };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: i32, parent: i32) -> ProcessStat {
        let [pid, parent, group, session] = [pid, parent, 1, 5].map(Pid::from_raw);
        ProcessStat { pid, parent, group, session, zombie: false, name: "name".into(), ignored: 0, caught: 0 }
    }

    /// A line of `/proc/<pid>/stat` with this beginning and this number of threads.
    fn stat(begin: &[u8], threads: u32) -> Vec<u8> {
        [
            begin,
            b" 5 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 ",
            threads.to_string().as_bytes(),
            b" 0 99 1 2 3 4 5 6 7 8 0 0 6 0",
        ]
        .concat()
    }

    #[test]
    fn a_process_with_any_name_is_parsed() {
        let named =
            |name: &str| ProcessStat { group: Pid::from_raw(6), name: name.into(), ignored: 6, ..process(42, 7) };
        assert_eq!(ProcessStat::parse(&stat(b"42 (a) Z 1 (b) S 7 6", 1)), Some(named("a) Z 1 (b")));
        assert_eq!(ProcessStat::parse(&stat(b"42 (d\xe4mon) S 7 6", 1)), Some(named("d\u{fffd}mon")));
        assert_eq!(ProcessStat::parse(b""), None);
    }

    #[test]
    fn a_list_of_processes_is_one_short_line() {
        let many = vec![ProcessStat { name: "a\nb\u{fffd}".into(), ..process(42, 7) }; 7];
        assert_eq!(names_of(&many), ["a?b? (pid 42)"; 5].join(", ") + " and 2 more");
    }

    #[test]
    fn a_process_is_dead_when_its_last_thread_is() {
        let is_dead = |threads| ProcessStat::parse(&stat(b"42 (name) Z 7 6", threads)).map(|process| process.zombie);
        assert_eq!((is_dead(0), is_dead(1), is_dead(2)), (Some(true), Some(true), Some(false)));
    }

    #[test]
    fn a_child_of_any_name_is_found_alive() {
        use std::os::unix::{ffi::OsStrExt as _, process::CommandExt as _};

        let folder = tempfile::TempDir::new().expect("a temporary folder");
        let program = folder.path().join(std::ffi::OsStr::from_bytes(b"d\xe4mon"));
        std::os::unix::fs::symlink("/bin/sleep", &program).expect("a link can be created in a new folder");
        let mut child =
            std::process::Command::new(&program).arg0("sleep").arg("60").spawn().expect("sleep can be started");
        let pid = Pid::from_raw(i32::try_from(child.id()).expect("a process ID fits into an i32"));
        let found = descendants().expect("/proc can be read").into_iter().find(|process| process.pid == pid);
        child.kill().expect("this process started the child");
        child.wait().expect("this process started the child");
        assert_eq!(found.map(|process| process.zombie), Some(false));
    }

    #[test]
    fn kills_become_rarer_after_a_second() {
        let hurry: Duration = (0..FAST_KILLS_MAX).map(next_kill_delay).sum();
        assert_eq!((hurry, next_kill_delay(FAST_KILLS_MAX)), (Duration::from_secs(1), SLOW_KILL_INTERVAL));
    }

    #[test]
    fn descendants_are_found_in_whatever_order_they_are_listed() {
        let others = vec![process(9, 5), process(5, 2), process(3, 1), process(2, 1), process(7, 6)];
        let mut found: Vec<i32> =
            family_of(Pid::from_raw(1), others).iter().map(|process| process.pid.as_raw()).collect();
        found.sort_unstable();
        assert_eq!(found, [2, 3, 5, 9]);
    }

    #[test]
    #[expect(clippy::zombie_processes, reason = "reaping is what is tested")]
    fn the_exit_of_a_child_can_be_read_until_it_is_reaped() {
        let child = std::process::Command::new("sh").args(["-c", "exit 3"]).spawn().expect("a shell can be started");
        let pid = Pid::from_raw(i32::try_from(child.id()).expect("a process ID fits into an i32"));
        let ending = || exit_of(pid);
        while ending().is_none() {
            std::thread::yield_now();
        }
        assert_eq!((ending(), ending()), (Some(ProcessExit::Code(3)), Some(ProcessExit::Code(3))));
        assert!(descendants().expect("/proc can be read").iter().any(|process| process.pid == pid && process.zombie));
        reap(pid);
        assert_eq!(ending(), None);
    }
}
