//! What the kernel counts of a process, and children that end with their owner.

use std::collections::HashMap;
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use nix::sys::signal::Signal;

/// What Linux tells processes its clock's rate is (USER_HZ), whatever it really is.
const TICKS_PER_SECOND: f64 = 100.0;

/// A running process that is killed when it is dropped.
pub struct Process(Child);

impl Process {
    /// Starts it with both outputs added to `log`.
    pub fn start(command: &mut Command, log: &Path) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let child = command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file)
            .spawn()
            .with_context(|| format!("cannot start {command:?}"))?;
        Ok(Self(child))
    }

    /// Kills it at once, as `kill -9` does, and waits until it is gone.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.0.kill()?;
        self.0.wait()?;
        Ok(())
    }

    /// Ends it as Ctrl-C does.
    pub fn interrupt(&mut self) -> anyhow::Result<()> {
        stop(&mut self.0, Signal::SIGINT)
    }

    /// Reads what it has used.
    pub fn usage(&self) -> Usage {
        Usage { pid: self.0.id() }
    }
}

/// The resources of any running process.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    pub pid: u32,
}

impl Usage {
    /// This process and its running descendants.
    pub fn with_descendants(self) -> anyhow::Result<Vec<Self>> {
        let mut children: HashMap<u64, Vec<Self>> = HashMap::new();
        for entry in std::fs::read_dir("/proc")?.flatten() {
            if let Ok(pid) = entry.file_name().to_string_lossy().parse::<u32>()
                && let Ok(stat) = std::fs::read_to_string(entry.path().join("stat"))
                && let Some(parent) = stat_field(&stat, 4)
            {
                children.entry(parent).or_default().push(Self { pid });
            }
        }
        let (mut all, mut pending) = (Vec::new(), vec![self]);
        while let Some(process) = pending.pop() {
            pending.extend(children.remove(&u64::from(process.pid)).unwrap_or_default());
            all.push(process);
        }
        Ok(all)
    }

    /// Starts a new period for [`Self::peak_rss_mb`].
    pub fn reset_peak(&self) -> anyhow::Result<()> {
        Ok(std::fs::write(
            format!("/proc/{}/clear_refs", self.pid),
            "5",
        )?)
    }

    /// User and system time of all its threads so far, and of the children that it has waited for.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid))?;
        let ticks = ticks(&stat).context("/proc/PID/stat has no times")?;
        Ok(ticks as f64 / TICKS_PER_SECOND)
    }

    /// The most memory that it ever held.
    pub fn peak_rss_mb(&self) -> anyhow::Result<f64> {
        self.status_mb("VmHWM:")
    }

    /// The memory that it holds.
    pub fn rss_mb(&self) -> anyhow::Result<f64> {
        self.status_mb("VmRSS:")
    }

    /// Its memory, with each shared page divided among the processes that map it.
    pub fn pss_mb(&self) -> anyhow::Result<f64> {
        let sizes = std::fs::read_to_string(format!("/proc/{}/smaps_rollup", self.pid))?;
        let kb = kilobytes(&sizes, "Pss:").context("/proc/PID/smaps_rollup has no Pss")?;
        Ok(kb as f64 / 1024.0)
    }

    fn status_mb(&self, name: &str) -> anyhow::Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let kb = kilobytes(&status, name);
        Ok(kb.with_context(|| format!("/proc/PID/status has no {name}"))? as f64 / 1024.0)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if it has already ended.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// utime + stime + cutime + cstime.
fn ticks(stat: &str) -> Option<u64> {
    (14..=17).map(|number| stat_field(stat, number)).sum()
}

/// Fields count from 1. The second, in brackets, may contain blanks.
fn stat_field(stat: &str, number: usize) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.nth(number - 3)?.parse().ok()
}

fn kilobytes(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Runs a command to its end, or kills it after `timeout`; its standard output if it succeeds, else an error with its standard error.
pub fn run(
    command: &mut Command,
    input: Option<&str>,
    timeout: Duration,
) -> anyhow::Result<String> {
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name);
    std::fs::write(path("in"), input.unwrap_or_default())?;
    let mut child = command
        .stdin(File::open(path("in"))?)
        .stdout(File::create(path("out"))?)
        .stderr(File::create(path("err"))?)
        .spawn()
        .with_context(|| format!("cannot start {command:?}"))?;
    let deadline = Instant::now() + timeout;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break Some(status);
        }
        if Instant::now() > deadline {
            stop(&mut child, Signal::SIGTERM)?;
            break None;
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    let error = std::fs::read_to_string(path("err"))?;
    match status {
        Some(status) if status.success() => Ok(std::fs::read_to_string(path("out"))?),
        Some(status) if error.trim().is_empty() => anyhow::bail!("{command:?} ended with {status}"),
        Some(_) => anyhow::bail!("{}", error.trim()),
        None => anyhow::bail!("{command:?} takes more than {timeout:?}: {}", error.trim()),
    }
}

/// Sends `signal` first: a script that has started others stops them.
fn stop(child: &mut Child, signal: Signal) -> anyhow::Result<()> {
    let pid = nix::unistd::Pid::from_raw(i32::try_from(child.id())?);
    nix::sys::signal::kill(pid, signal).ok();
    let deadline = Instant::now() + Duration::from_secs(10);
    while child.try_wait()?.is_none() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    child.kill().ok();
    child.wait()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_found_behind_a_name_with_blanks_and_brackets() {
        let stat = "7 (a) b)) S 1 7 7 0 -1 4194560 100 0 0 0 321 45 3 1 20 0 1 0 5";
        assert_eq!(ticks(stat), Some(370));
        assert_eq!(ticks("7 (x) S 1"), None);
    }

    #[test]
    fn a_busy_process_has_cpu_time_and_memory() {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "while :; do :; done"]);
        let process = Process::start(&mut command, &folder.path().join("log")).unwrap();
        let deadline = Instant::now() + Duration::from_secs(30);
        while process.usage().cpu_seconds().unwrap() == 0.0 {
            assert!(Instant::now() < deadline, "no CPU time is counted");
        }
        assert!(process.usage().peak_rss_mb().unwrap() > 0.0);
        let pid = std::process::id();
        let tree = Usage { pid }.with_descendants().unwrap();
        assert!(tree.iter().any(|usage| usage.pid == process.usage().pid));
        assert_eq!(process.usage().with_descendants().unwrap().len(), 1);
    }

    #[test]
    fn a_failed_command_gives_what_it_said() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo no disk >&2; exit 3"]);
        let error = run(&mut command, None, Duration::from_secs(30)).unwrap_err();
        assert_eq!(error.to_string(), "no disk");
        let mut command = Command::new("sleep");
        let error = run(command.arg("60"), None, Duration::from_millis(1)).unwrap_err();
        assert!(error.to_string().contains("takes more than"), "{error}");
        let echoed = run(&mut Command::new("cat"), Some("x"), Duration::from_secs(30)).unwrap();
        assert_eq!(echoed, "x");
    }
}
