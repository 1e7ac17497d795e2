//! Processes that get a small share of a CPU.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::moment::Moment;
use crate::wait_for;

/// The period in which CPU time is shared out: the kernel's default.
const PERIOD: Duration = Duration::from_millis(100);

/// A control group of its own with a small share of a CPU. Dropping it gives its processes their full share back, and
/// removes the group.
#[derive(Debug)]
pub struct Starvation {
    group: PathBuf,
    /// This process's own group. Its children come from there, and return there.
    home: PathBuf,
}

impl Starvation {
    /// A group whose processes together get this many percent of one CPU.
    ///
    /// # Errors
    /// When this process cannot create a control group, or none with a quota: it is not root, or it is in a container
    /// whose groups are read-only. Then the test cannot be done.
    pub fn to_percent(percent: u32) -> Result<Self> {
        ensure!((1..100).contains(&percent), "{percent} % is not between 1 and 99");
        let quota = PERIOD * percent / 100;
        let (starvation, version) = Self::create()?;
        let (file, value) = match version {
            CgroupVersion::One => ("cpu.cfs_quota_us", quota.as_micros().to_string()),
            CgroupVersion::Two => ("cpu.max", format!("{} {}", quota.as_micros(), PERIOD.as_micros())),
        };
        if version == CgroupVersion::One {
            starvation.write("cpu.cfs_period_us", &PERIOD.as_micros().to_string())?;
        }
        starvation.write(file, &value)?;
        Ok(starvation)
    }

    /// A group with the weight that a kubelet gives to a container that requests so many thousandths of a CPU.
    ///
    /// # Errors
    /// As [`to_percent`](Self::to_percent).
    pub fn to_request(millicores: u32) -> Result<Self> {
        let ((starvation, version), shares) = (Self::create()?, (millicores * 1024 / 1000).max(2));
        match version {
            CgroupVersion::One => starvation.write("cpu.shares", &shares.to_string())?,
            CgroupVersion::Two => starvation.write("cpu.weight", &(1 + (shares - 2) * 9999 / 262_142).to_string())?,
        }
        Ok(starvation)
    }

    fn create() -> Result<(Self, CgroupVersion)> {
        let CgroupLocation { home, parent, version } =
            place().context("no control group with a CPU quota is available")?;
        let unique = format!(
            "bellwether-starved-{}-{}",
            std::process::id(),
            Moment::now().since(Moment::from_nanos(0)).as_nanos()
        );
        let starvation = Self { group: parent.join(unique), home };
        fs::create_dir(&starvation.group)
            .with_context(|| format!("no control group can be made in {}", parent.display()))?;
        Ok((starvation, version))
    }

    /// Starves a process, with every thread of it.
    pub fn starve(&self, process: u32) -> Result<()> {
        self.write("cgroup.procs", &process.to_string())
    }

    /// How often the group has used up its share.
    pub fn times_throttled(&self) -> Result<u64> {
        let statistics = fs::read_to_string(self.group.join("cpu.stat"))?;
        let line = statistics.lines().find_map(|line| line.strip_prefix("nr_throttled "));
        Ok(line.context("no nr_throttled in cpu.stat")?.parse()?)
    }

    /// Gives the processes their full share back, and removes the group.
    pub fn end(self) -> Result<()> {
        self.release()
    }

    fn write(&self, file: &str, value: &str) -> Result<()> {
        let path = self.group.join(file);
        fs::write(&path, value).with_context(|| format!("cannot write {value} to {}", path.display()))
    }

    fn release(&self) -> Result<()> {
        wait_for(&format!("{} can be removed", self.group.display()), || {
            if !self.group.exists() {
                return Ok(true);
            }
            for process in fs::read_to_string(self.group.join("cgroup.procs"))?.lines() {
                // This fails for a process that has just exited.
                fs::write(self.home.join("cgroup.procs"), process).ok();
            }
            // The kernel refuses this while a process is exiting.
            Ok(fs::remove_dir(&self.group).is_ok())
        })
    }
}

impl Drop for Starvation {
    fn drop(&mut self) {
        // An error cannot be reported here. An empty group does no harm.
        self.release().ok();
    }
}

/// The two versions of control groups, which a machine may mix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CgroupVersion {
    One,
    Two,
}

/// The place of this process in the control groups.
struct CgroupLocation {
    /// Its own group.
    home: PathBuf,
    /// The nearest group, upwards, in which a group with a quota can be created.
    parent: PathBuf,
    version: CgroupVersion,
}

fn place() -> Result<CgroupLocation> {
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let mounted = |kind: &str, option: &str| {
        let mut fields = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        fields.find_map(|fields| match fields.as_slice() {
            [_, folder, found, options, ..] if *found == kind && options.split(',').any(|it| it == option) => {
                Some(PathBuf::from(*folder))
            }
            _ => None,
        })
    };
    // `4:cpu,cpuacct:/path` is a group of version 1, `0::/path` is one of version 2.
    let group = |is_it: &dyn Fn(&str) -> bool| {
        groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            is_it(controllers).then(|| path.trim_start_matches('/').to_owned())
        })
    };
    if let Some(root) = mounted("cgroup", "cpu")
        && let Some(path) = group(&|controllers| controllers.split(',').any(|it| it == "cpu"))
    {
        let home = root.join(path);
        return Ok(CgroupLocation { parent: home.clone(), home, version: CgroupVersion::One });
    }
    let root = mounted("cgroup2", "rw").context("no writable cgroup v2 hierarchy")?;
    let path = group(&|controllers| controllers.is_empty()).context("this process is in no control group")?;
    let home = root.join(path);
    Ok(CgroupLocation { parent: above_that_shares_cpu(&root, &home)?, home, version: CgroupVersion::Two })
}

/// The nearest group, upwards, that shares out CPU time among the groups below it.
fn above_that_shares_cpu(root: &Path, own: &Path) -> Result<PathBuf> {
    let shares = |group: &&Path| {
        let controllers = fs::read_to_string(group.join("cgroup.subtree_control")).unwrap_or_default();
        controllers.split_whitespace().any(|it| it == "cpu")
    };
    let upwards = own.ancestors().take_while(|group| group.starts_with(root));
    Ok(upwards.into_iter().find(shares).context("no group above this process shares CPU time out")?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::process::Process;

    /// The CPU time that a process has used: user and system, in clock ticks.
    fn ticks(process: &Process) -> u64 {
        let stat = fs::read_to_string(format!("/proc/{}/stat", process.pid())).unwrap();
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
        fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
    }

    #[test]
    fn a_starved_process_gets_its_share_and_no_more_and_the_group_is_gone_afterwards() -> Result<()> {
        let starvation = match Starvation::to_percent(5) {
            Ok(starvation) => starvation,
            Err(error) => return crate::skip(&format!("no control group with a CPU quota: {error:#}")),
        };
        let mut command = Command::new("sh");
        command.args(["-c", "while :; do :; done"]);
        let process = Process::spawn(command)?;
        starvation.starve(process.pid())?;
        let (begin, before, throttled) = (Moment::now(), ticks(&process), starvation.times_throttled()?);
        wait_for("ten periods are used up", || Ok(starvation.times_throttled()? >= throttled + 10))?;
        // One tick is 10 ms. The next period may use what one period has left over.
        let had = Duration::from_millis(10 * (ticks(&process) - before));
        let passed = Moment::now().since(begin);
        assert!(had <= (passed + 2 * PERIOD) / 20 + Duration::from_millis(20), "{had:?} in {passed:?}");
        let group = starvation.group.clone();
        starvation.end()?;
        assert!(!group.exists());
        assert!(fs::metadata(format!("/proc/{}", process.pid())).is_ok(), "the process must still be running");
        Ok(())
    }
}
