//! Runs one of Flink's published examples on Flink and on Weir.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use sha2::{Digest, Sha256};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{
    JVM_OPTIONS, cached, class_path, flink_version, local, maven_jar, succeed,
};
use weir_tests::process::isolate;

const TIMEOUT: Duration = Duration::from_secs(600);
const FLINK_CONFIGURATION: &str = "rest.bind-address: 127.0.0.1\nrest.address: 127.0.0.1\n\
    jobmanager.bind-host: 127.0.0.1\ntaskmanager.bind-host: 127.0.0.1\n";
/// `AsyncIOExample` fails one request in a thousand with this message.
const INJECTED_FAILURE: &str = "wahahahaha";
const TRIES: usize = 8;
const PARENT_FIRST: &str = "classloader.resolve-order=parent-first";
/// What `flink run` itself prints on standard output.
const OF_THE_CLIENT: [&str; 5] = [
    "Job has been submitted with JobID",
    "Program execution finished",
    "Job with JobID",
    "Job Runtime:",
    "Accumulator Results:",
];

#[derive(Debug, Clone, Default)]
pub struct Example {
    /// Without the prefix `org.apache.flink.`.
    pub class: &'static str,
    pub arguments: &'static [&'static str],
    /// 0 means 1.
    pub parallelism: u32,
    /// The content of a file for `--input`.
    pub input: Option<String>,
    /// What a server for `--port` sends, before it stays silent.
    pub socket: Option<&'static str>,
    /// The program opens a resource as a file, so it runs only with unpacked resources.
    pub unpacked: bool,
    /// For an endless program: it is stopped after this many lines.
    pub lines: Option<usize>,
    /// It processes so many records that it needs the JVM's optimizing compiler.
    pub heavy: bool,
}

/// Sorts `id, time, type` lines by time, and drops clicks before their publication. Otherwise the
/// result depends on when the periodic watermarks occur.
fn order_news(path: &Path) {
    let text = fs::read_to_string(path).unwrap();
    let mut events: Vec<_> = text.lines().collect();
    events.sort_by_key(|event| event.split(',').nth(1));
    let mut published = Vec::new();
    events.retain(|event| {
        let id = event.split(',').next();
        if event.ends_with("PUBLISH") {
            published.push(id);
        }
        published.contains(&id)
    });
    assert!(!published.is_empty());
    fs::write(path, events.join("\n")).unwrap();
}

impl Example {
    fn jvm_options(&self) -> &'static str {
        match self.heavy {
            true => "-XX:+UseSerialGC",
            false => JVM_OPTIONS,
        }
    }

    fn jar(&self, line: &str) -> PathBuf {
        let artifact = match self.class.starts_with("table.") {
            true => "flink-examples-table_2.12",
            false => "flink-examples-streaming",
        };
        maven_jar(&format!("org.apache.flink:{artifact}:{line}.0"))
    }

    fn options(&self) -> [String; 4] {
        let class = format!("org.apache.flink.{}", self.class);
        let parallelism = self.parallelism.max(1).to_string();
        [
            "--class".to_owned(),
            class,
            "--parallelism".to_owned(),
            parallelism,
        ]
    }

    /// The JVM option that makes the resources available as files.
    fn resources(&self, line: &str) -> Option<String> {
        let unpack = |directory: &Path| {
            let mut jar = Command::new("jar");
            succeed(
                jar.current_dir(directory)
                    .arg("xf")
                    .arg(self.jar(line))
                    .arg("datas"),
            );
            order_news(&directory.join("datas/dsv2/eventtime/CountNewsClicksEvents.csv"));
        };
        let directory = self
            .unpacked
            .then(|| cached(&format!("flink-example-resources-{line}"), unpack))?;
        Some(format!("-Xbootclasspath/a:{}", directory.display()))
    }

    pub fn weir_command(&self, line: &str) -> Command {
        let mut command = local(&self.jar(line), line);
        let options = self.jvm_options();
        command.env("WEIR_JAVA__OPTIONS", options);
        if let Some(option) = self.resources(line) {
            command.env("WEIR_JAVA__OPTIONS", format!("{options} {option}"));
            command.args(["--set", PARENT_FIRST]);
        }
        command.args(self.options()).arg("--");
        command
    }

    pub fn on_weir(&self, line: &str) -> Vec<String> {
        self.output(|| self.weir_command(line))
    }

    /// The output of `flink run` with a local Flink cluster. It is computed once.
    pub fn on_flink(&self, line: &str) -> Vec<String> {
        let version = flink_version(line);
        let resources = self.resources(line);
        let key = format!("{self:?}{}", resources.as_deref().unwrap_or_default());
        let hash = hex::encode(Sha256::digest(key));
        let directory = cached(
            &format!("flink-output-{version}-{}", &hash[..16]),
            |directory| {
                fs::write(directory.join("config.yaml"), FLINK_CONFIGURATION).unwrap();
                let mut jars = class_path(line);
                jars.push(maven_jar(&format!(
                    "org.apache.flink:flink-rpc-akka-loader:{version}"
                )));
                let temporary = tempfile::tempdir().unwrap();
                let command = || {
                    let mut command = Command::new("java");
                    isolate(&mut command)
                        .env("FLINK_CONF_DIR", directory)
                        .args(self.jvm_options().split(' '));
                    for package in ["lang", "util", "util.concurrent", "time"] {
                        command.arg(format!("--add-opens=java.base/java.{package}=ALL-UNNAMED"));
                    }
                    command.arg(format!("-Djava.io.tmpdir={}", temporary.path().display()));
                    command.args(&resources);
                    command.arg("-cp").arg(std::env::join_paths(&jars).unwrap());
                    command.args([
                        "org.apache.flink.client.cli.CliFrontend",
                        "run",
                        "--target",
                        "local",
                    ]);
                    command.args(self.unpacked.then(|| format!("-D{PARENT_FIRST}")));
                    command.args(self.options()).arg(self.jar(line));
                    command
                };
                fs::write(directory.join("output"), self.output(command).join("\n")).unwrap();
            },
        );
        let output = fs::read_to_string(directory.join("output")).unwrap();
        output.lines().map(str::to_owned).collect()
    }

    fn output(&self, command: impl Fn() -> Command) -> Vec<String> {
        let mut tries = (0..TRIES).filter_map(|_| self.try_once(command()));
        tries.next().expect("one run has no injected failure")
    }

    /// `None` if the program has failed on purpose.
    fn try_once(&self, mut command: Command) -> Option<Vec<String>> {
        let dir = tempfile::tempdir().unwrap();
        let (out, err) = (dir.path().join("out"), dir.path().join("err"));
        command
            .args(self.arguments)
            .env("TMPDIR", dir.path())
            .stdin(Stdio::null());
        if let Some(input) = &self.input {
            fs::write(dir.path().join("input"), input).unwrap();
            command.arg("--input").arg(dir.path().join("input"));
        }
        let server = self
            .socket
            .map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
        if let Some(server) = &server {
            server.set_nonblocking(true).unwrap();
            let port = server.local_addr().unwrap().port().to_string();
            command.args(["--hostname", "127.0.0.1", "--port", &port]);
        }
        command
            .stdout(File::create(&out).unwrap())
            .stderr(File::create(&err).unwrap());
        let mut child = command.spawn().unwrap();
        let mut connections = Vec::new();
        let succeeded = eventually("the example's output", TIMEOUT, || {
            if let Some((mut connection, _)) = server.as_ref().and_then(|it| it.accept().ok()) {
                connection
                    .write_all(self.socket.unwrap().as_bytes())
                    .unwrap();
                connections.push(connection);
            }
            match self.lines {
                Some(wanted) if program_lines(&out).len() >= wanted => Some(true),
                _ => child
                    .try_wait()
                    .unwrap()
                    .map(|it| it.success() && self.lines.is_none()),
            }
        });
        child.kill().ok();
        child.wait().unwrap();
        let mut lines = program_lines(&out);
        let errors = fs::read_to_string(err).unwrap();
        if errors.contains(INJECTED_FAILURE) {
            return None;
        }
        assert!(
            succeeded.unwrap_or(false),
            "{command:?} failed:\n{}\n{errors}",
            lines.join("\n")
        );
        lines.truncate(self.lines.unwrap_or(usize::MAX));
        Some(lines)
    }
}

/// The complete lines that the program has printed, without the `2> ` of a parallel print sink.
fn program_lines(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let complete = text.rsplit_once('\n').map_or("", |(complete, _)| complete);
    let lines = complete.lines().map(|line| match line.split_once("> ") {
        Some((subtask, rest)) if subtask.parse::<u32>().is_ok() => rest,
        _ => line,
    });
    let is_of_client = |line: &str| OF_THE_CLIENT.iter().any(|start| line.starts_with(start));
    lines
        .filter(|line| !line.is_empty() && !is_of_client(line))
        .map(str::to_owned)
        .collect()
}
