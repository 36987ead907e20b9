//! A memory limit as containers have it: a control group of the kernel, which counts the page cache of what a process reads and writes, too.
//!
//! Both versions of cgroups serve. The group lies below one of this process, so that limits above it go on counting.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context;
use weir_common::platform::container::{group_path, own_groups};

const ROOT: &str = "/sys/fs/cgroup";
const HELP: &str = "a memory limit needs a cgroup that may be created: run this as root, in a container with --privileged, or under \
     `systemd-run --user --scope --property=Delegate=yes`";
/// The kernel lets go of a group a moment after its last process.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A group with a limit; removed with this, so its processes have to end before.
pub struct MemoryGroup {
    folder: PathBuf,
    files: &'static Files,
}

/// What the two versions call the same things.
struct Files {
    limit: &'static str,
    peak: &'static str,
    /// Has a line `oom_kill N`.
    events: &'static str,
}

const V1: Files = Files {
    limit: "memory.limit_in_bytes",
    peak: "memory.max_usage_in_bytes",
    events: "memory.oom_control",
};
const V2: Files = Files {
    limit: "memory.max",
    peak: "memory.peak",
    events: "memory.events",
};

impl MemoryGroup {
    /// # Errors
    /// If no cgroup can be had here, with what to do about it.
    pub fn new(limit_bytes: u64) -> anyhow::Result<Self> {
        let own = own_groups().context(HELP)?;
        let (parent, files) = parent(Path::new(ROOT), &own).context(HELP)?;
        let folder = parent.join(format!("weir-bench-{}", std::process::id()));
        fs::create_dir(&folder)
            .with_context(|| format!("cannot create {}; {HELP}", folder.display()))?;
        let group = Self { folder, files };
        let limit = group.folder.join(files.limit);
        fs::write(&limit, limit_bytes.to_string())
            .with_context(|| format!("cannot write {}; {HELP}", limit.display()))?;
        // Without swap, or without its accounting, there is no such file and nothing to forbid.
        let _ = fs::write(group.folder.join("memory.swap.max"), "0");
        Ok(group)
    }

    /// What stands before a command line that is to run in the group. The process keeps its id.
    pub fn prefix(&self) -> Vec<String> {
        let enter = "echo $$ > \"$0\" && exec \"$@\"";
        let processes = self.folder.join("cgroup.procs");
        ["sh", "-c", enter, &processes.to_string_lossy()]
            .map(str::to_owned)
            .to_vec()
    }

    /// The same command, in the group. Only program and arguments are taken over.
    pub fn inside(&self, command: &Command) -> Command {
        let mut prefix = self.prefix().into_iter();
        let mut inside = Command::new(prefix.next().unwrap_or_default());
        inside.args(prefix).arg(command.get_program());
        inside.args(command.get_args());
        inside
    }

    /// The most that was ever counted, page cache included: the limit, if there was I/O to speak of.
    pub fn peak_bytes(&self) -> anyhow::Result<u64> {
        Ok(self.read(self.files.peak)?.trim().parse()?)
    }

    /// Processes that the kernel has killed because nothing could be freed.
    pub fn kills(&self) -> anyhow::Result<u64> {
        Ok(kills(&self.read(self.files.events)?))
    }

    fn read(&self, name: &str) -> anyhow::Result<String> {
        let path = self.folder.join(name);
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        let deadline = Instant::now() + REMOVAL_TIMEOUT;
        while let Err(error) = fs::remove_dir(&self.folder) {
            if Instant::now() > deadline {
                eprintln!("cannot remove {}: {error}", self.folder.display());
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Where a group with a limit may lie; `groups` are those of this process.
fn parent(root: &Path, groups: &str) -> Option<(PathBuf, &'static Files)> {
    if let Some(path) = group_path(groups, "memory") {
        let mounted = root.join("memory");
        let own = mounted.join(path);
        return Some((if own.is_dir() { own } else { mounted }, &V1));
    }
    let own = root.join(group_path(groups, "")?);
    let hands_on = |group: &&Path| {
        let handed_on = fs::read_to_string(group.join("cgroup.subtree_control"));
        group.starts_with(root)
            && handed_on.is_ok_and(|all| all.split_whitespace().any(|one| one == "memory"))
    };
    Some((own.ancestors().find(hands_on)?.to_owned(), &V2))
}

fn kills(events: &str) -> u64 {
    let line = events
        .lines()
        .find_map(|line| line.strip_prefix("oom_kill "));
    line.and_then(|count| count.trim().parse().ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_lies_where_limits_can_be_set() {
        let root = tempfile::tempdir().unwrap();
        let path = |path: &str| root.path().join(path);
        fs::create_dir_all(path("memory/job")).unwrap();
        let found = |own: &str| parent(root.path(), own).map(|(folder, _)| folder);
        assert_eq!(
            found("5:cpu:/x\n4:memory:/job\n0::/"),
            Some(path("memory/job"))
        );
        assert_eq!(found("4:memory:/outside"), Some(path("memory")));
        // Version 2: where the memory controller is handed on to groups below.
        fs::create_dir_all(path("user/shell")).unwrap();
        assert_eq!(found("0::/user/shell"), None);
        fs::write(path("user/cgroup.subtree_control"), "cpu memory pids\n").unwrap();
        assert_eq!(found("0::/user/shell"), Some(path("user")));
    }

    #[test]
    fn kills_are_counted_apart_from_other_events() {
        let v1 = "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n";
        assert_eq!(kills(v1), 2);
        assert_eq!(kills("low 0\noom 7\noom_kill 1\noom_group_kill 0\n"), 1);
    }
}
