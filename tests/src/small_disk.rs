//! A file system that a test can fill.

use std::path::PathBuf;
use std::process::Command;

use crate::said::Said;

/// A small disk; unmounted when it is dropped.
pub struct SmallDisk {
    pub path: PathBuf,
}

impl SmallDisk {
    /// Needs [`ran_in_mount_namespace`].
    pub fn mount(path: PathBuf, mebibytes: u32) -> Self {
        std::fs::create_dir_all(&path).unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "tmpfs"])
            .arg(&path)
            .output()
            .unwrap();
        assert!(mounted.status.success(), "mount failed: {mounted:?}");
        Self { path }
    }

    /// Takes all free space, and returns the file that holds it.
    pub fn fill(&self) -> PathBuf {
        let ballast = self.path.join("ballast");
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(&ballast)
            .unwrap();
        let block = [0u8; 4096];
        while std::io::Write::write_all(&mut file, &block).is_ok() {}
        ballast
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        Command::new("umount")
            .arg("-l")
            .arg(&self.path)
            .output()
            .ok();
    }
}

/// Runs a test of this binary again in new user and mount namespaces, where any user may mount a
/// tmpfs. Returns false in that second run.
pub fn ran_in_mount_namespace(test: &str) -> bool {
    const INSIDE: &str = "WEIR_TEST_IN_MOUNT_NAMESPACE";
    if std::env::var_os(INSIDE).is_some() {
        return false;
    }
    let output = Command::new("unshare")
        .args(["--map-root-user", "--mount"])
        .arg(std::env::current_exe().unwrap())
        .args([test, "--include-ignored"])
        .env(INSIDE, "1")
        .output()
        .expect("this test needs `unshare` from util-linux");
    let output = Said::from(output);
    assert!(
        output.code == Some(0) && output.out.contains(" 1 passed"),
        "{}{}\nIf unshare itself failed, allow unprivileged user namespaces (on Ubuntu: \
         sysctl kernel.apparmor_restrict_unprivileged_userns=0).",
        output.out,
        output.err
    );
    true
}
