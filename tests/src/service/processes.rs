//! Finds the processes of one service, including those whose parent has been killed.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// An environment variable that children inherit. Its value is the service's temporary directory.
pub const MARKER: &str = "SERVICE_TEST_DIRECTORY";

/// The live processes whose marker is `dir`. A zombie has no environment.
pub fn marked(dir: &Path) -> Vec<u32> {
    let marker = [MARKER.as_bytes(), b"=", dir.as_os_str().as_bytes()].concat();
    let is_marked = |pid: &u32| {
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|it| it == marker)
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(is_marked).collect()
}

/// Returns how many processes were signalled.
pub fn signal_marked(dir: &Path, signal: Signal) -> usize {
    let pids = marked(dir);
    for pid in &pids {
        kill(Pid::from_raw(*pid as i32), signal).ok();
    }
    pids.len()
}

/// Whether `GET /healthz` answers 200.
pub fn is_healthy(address: &str) -> bool {
    let status_line = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        let request = format!("GET /healthz HTTP/1.0\r\nHost: {address}\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(line)
    };
    status_line().is_ok_and(|line| line.split(' ').nth(1) == Some("200"))
}
