//! Installing a runtime library from a repository on loopback, finding Java, and what the library gives a program.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, Uri};
use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::hosted::{self, LINES, finish, jar, library, local, maven_jar, succeed, weir};
use weir_tests::said::Said;
use weir_tests::services::Service;

const LINE: &str = "1.20";
/// The jar that the tests remove or damage.
const JAR: &str = "lib/aws-kinesisanalytics-runtime-1.2.0.jar";
const JAR_IN_REPOSITORY: &str =
    "com/amazonaws/aws-kinesisanalytics-runtime/1.2.0/aws-kinesisanalytics-runtime-1.2.0.jar";

fn genuine_jar() -> Vec<u8> {
    fs::read(library(LINE).join(JAR)).unwrap()
}

/// A library that lacks only [`JAR`]. The other files are links into the shared library.
struct Incomplete {
    root: TempDir,
    dir: PathBuf,
}

impl Incomplete {
    fn new() -> Self {
        let shared = library(LINE);
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join(shared.file_name().unwrap());
        for name in ["lib", "opt", "compiler", "plugins/s3-fs-hadoop", "host"] {
            fs::create_dir_all(dir.join(name)).unwrap();
            for entry in fs::read_dir(shared.join(name))
                .into_iter()
                .flatten()
                .flatten()
            {
                symlink(entry.path(), dir.join(name).join(entry.file_name())).unwrap();
            }
        }
        fs::remove_file(dir.join(JAR)).unwrap();
        Self { root, dir }
    }

    fn weir(&self) -> Command {
        let mut command = weir();
        command.env("WEIR_JAVA__LIBRARY_DIR", self.root.path());
        command
    }

    fn install(&self, repository: &str) -> Said {
        finish(
            self.weir()
                .env("WEIR_JAVA__REPOSITORY", repository)
                .args(["flink", "install", LINE]),
        )
    }

    /// The state of each line.
    fn states(&self) -> HashMap<String, String> {
        let listed = finish(self.weir().args(["flink", "list", "--format", "json"]));
        let objects = listed
            .fine()
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        objects
            .map(|object| (text(&object["version"]), text(&object["state"])))
            .collect()
    }

    fn has_genuine_jar(&self) -> bool {
        fs::read(self.dir.join(JAR)).is_ok_and(|content| content == genuine_jar())
    }
}

/// A Maven repository that gives the answers in order, and then repeats the last one.
struct Repository {
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
    _runtime: tokio::runtime::Runtime,
}

impl Repository {
    fn answering(answers: Vec<(StatusCode, Vec<u8>)>) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = requests.clone();
        let router = Router::new().fallback(move |uri: Uri| {
            let mut seen = seen.lock();
            seen.push(uri.path().to_owned());
            std::future::ready(answers[seen.len().min(answers.len()) - 1].clone())
        });
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let url = format!(
            "http://reader:hidden@{}/mirror",
            listener.local_addr().unwrap()
        );
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self {
            url,
            requests,
            _runtime: runtime,
        }
    }
}

#[test]
#[ignore = "long: make test-full"]
fn concurrent_installations_download_a_missing_jar_once_and_retry_a_server_error() {
    let library = Incomplete::new();
    assert_eq!(library.states()[LINE], "INCOMPLETE");
    assert_eq!(library.states()["2.3"], "NOT_INSTALLED");
    let repository = Repository::answering(vec![
        (StatusCode::SERVICE_UNAVAILABLE, Vec::new()),
        (StatusCode::OK, genuine_jar()),
    ]);
    std::thread::scope(|threads| {
        for _ in 0..2 {
            threads.spawn(|| {
                assert!(
                    library
                        .install(&repository.url)
                        .fine()
                        .contains("is installed in")
                )
            });
        }
    });
    assert_eq!(
        *repository.requests.lock(),
        vec![format!("/mirror/{JAR_IN_REPOSITORY}"); 2]
    );
    assert!(library.has_genuine_jar());
    assert_eq!(library.states()[LINE], "INSTALLED");
}

#[test]
#[ignore = "long: make test-full"]
fn a_wrong_or_missing_jar_is_refused_and_leaves_nothing_behind() {
    let library = Incomplete::new();
    let mut altered = genuine_jar();
    altered[100] ^= 1;
    let cases = [
        (StatusCode::OK, altered, "checksum mismatch"),
        (
            StatusCode::OK,
            genuine_jar().repeat(2),
            "more than the expected",
        ),
        (StatusCode::NOT_FOUND, Vec::new(), "404 Not Found"),
    ];
    for (status, body, message) in cases {
        let repository = Repository::answering(vec![(status, body)]);
        let said = library.install(&repository.url);
        said.refuses(&[message, JAR_IN_REPOSITORY, "java.repository"]);
        assert!(!said.err.contains("hidden"), "{said:?}");
        assert_eq!(repository.requests.lock().len(), 1);
        assert!(!library.dir.join(JAR).exists());
        let mut files = fs::read_dir(&library.dir).unwrap().flatten();
        assert!(!files.any(|file| file.file_name().to_string_lossy().ends_with(".part")));
    }
    library
        .install("ftp://127.0.0.1/")
        .refuses(&["java.repository", "'ftp'"]);
}

#[test]
fn a_directory_can_be_the_repository_and_installing_repairs_a_damaged_jar() {
    let library = Incomplete::new();
    fs::write(library.dir.join(JAR), vec![0; genuine_jar().len()]).unwrap();
    let repository = tempfile::tempdir().unwrap();
    let file = repository.path().join(JAR_IN_REPOSITORY);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, genuine_jar()).unwrap();
    library
        .install(&format!("file://{}", repository.path().display()))
        .fine();
    assert!(library.has_genuine_jar());
}

#[test]
#[ignore = "long: make test-full"]
fn a_copied_library_needs_neither_the_network_nor_write_access() {
    let library = Incomplete::new();
    fs::write(library.dir.join(JAR), genuine_jar()).unwrap();
    // Permissions do not stop root, but this makes every attempt to take the write lock fail.
    fs::create_dir(library.dir.join(".lock")).unwrap();
    let repository = Repository::answering(vec![(StatusCode::NOT_FOUND, Vec::new())]);
    library.install(&repository.url).fine();
    fs::remove_file(library.dir.join(JAR)).unwrap();
    library
        .install(&repository.url)
        .refuses(&["cannot install", "java.library_dir"]);
    assert!(repository.requests.lock().is_empty());
}

#[test]
fn a_missing_java_and_an_unknown_flink_version_are_named() {
    let home = tempfile::tempdir().unwrap();
    let install = |variable: &str, value: &Path| {
        finish(
            weir()
                .env_remove("JAVA_HOME")
                .env(variable, value)
                .args(["flink", "install", LINE]),
        )
    };
    install("PATH", home.path()).refuses(&[
        "Java 17 or later",
        "no `java` on the PATH",
        "JAVA_HOME",
    ]);
    install("JAVA_HOME", home.path()).refuses(&["JAVA_HOME is", "not a Java installation"]);

    let said = finish(weir().args(["flink", "install", "3.0"]));
    assert_eq!(said.code, Some(2));
    assert!(
        said.err.contains("Flink version '3.0' is not supported"),
        "{said:?}"
    );
}

/// The test programs in one jar, with a library from Maven in its `lib` directory.
fn program_with(coordinates: &str, scratch: &Path) -> PathBuf {
    let program = scratch.join("program.jar");
    fs::copy(jar("tests/programs/library", LINE), &program).unwrap();
    fs::create_dir(scratch.join("lib")).unwrap();
    fs::copy(maven_jar(coordinates), scratch.join("lib/library.jar")).unwrap();
    succeed(Command::new("jar").current_dir(scratch).args([
        "--update",
        "--file",
        "program.jar",
        "lib",
    ]));
    program
}

#[test]
#[ignore = "long: make test-full"]
fn a_program_may_rely_on_java_11() {
    let program = jar("tests/programs/library", LINE);
    let said = finish(local(&program, LINE).args(["--class", "Java11"]));
    assert_eq!(
        said.fine().trim(),
        "02.01.2020 UTF-16 3.1 AES 2020-03-04 42"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_program_for_java_25_runs_with_older_libraries_and_without_warnings() {
    for line in LINES {
        let said = finish(&mut local(&jar("tests/programs/java25", line), line));
        assert_eq!(
            said.fine().trim(),
            "main: CN=alice, task: CN=bob, outside: nobody"
        );
        assert!(!said.err.contains("WARN"), "{said:?}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn code_that_needs_an_older_java_is_explained() {
    for place in ["main", "task"] {
        let mut command = local(&jar("tests/programs/java25", LINE), LINE);
        command.args(["--set", "restart-strategy.type=none"]);
        finish(command.args(["--class", "Sandbox", "--", place])).refuses(&[
            "a library in the program does not support Java",
            "java.home",
        ]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn java_17_runs_a_program_and_refuses_one_for_java_25() {
    let home = succeed(Command::new(hosted::repository().join("tools/jdk.sh")).arg("17"));
    for line in LINES {
        let example = maven_jar(&format!(
            "org.apache.flink:flink-examples-streaming:{line}.0"
        ));
        let mut command = local(&example, line);
        command.args([
            "--class",
            "org.apache.flink.streaming.examples.wordcount.WordCount",
        ]);
        let said = finish(command.env("WEIR_JAVA__HOME", home.trim()));
        assert!(said.fine().contains("(slings,1)"), "{said:?}");
    }
    let mut command = local(&jar("tests/programs/java25", LINE), LINE);
    finish(command.env("WEIR_JAVA__HOME", home.trim()))
        .refuses(&["needs Java 25, but the JVM is Java 17", "java.home"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_connector_for_an_older_flink_fails_at_once_and_is_named() {
    let scratch = tempfile::tempdir().unwrap();
    let connector = "org.apache.flink:flink-sql-connector-kafka:1.16.0";
    let program = program_with(connector, scratch.path());
    let broker = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = broker.local_addr().unwrap().to_string();
    finish(local(&program, LINE).args(["--class", "OldConnector", "--", &address])).refuses(&[
        "the kafka connector in the program's jar",
        "upgrade it to a release for Flink 1.20",
        "NoSuchMethodError",
    ]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_program_uses_its_own_scala_and_writes_to_s3_with_weirs_settings() {
    let scratch = tempfile::tempdir().unwrap();
    let program = program_with("org.scala-lang:scala-library:2.13.18", scratch.path());

    let s3 = Service::s3("hosted-library").unwrap();
    let endpoint = s3.endpoint();
    let settings = [
        ("WEIR_S3__ENDPOINT", endpoint.as_str()),
        ("WEIR_S3__ACCESS_KEY_ID", "weirtest"),
        ("WEIR_S3__SECRET_ACCESS_KEY", "weirtest123"),
    ];
    finish(
        local(&program, LINE)
            .envs(settings)
            .args(["--", "s3://weir/versions"]),
    )
    .fine();

    let query = "CREATE TABLE t (line STRING) WITH ('connector' = 'filesystem', 'path' = 's3://weir/versions', \
                 'format' = 'csv'); SELECT * FROM t";
    let said = finish(weir().envs(settings).args(["sql", "-e", query]));
    assert_eq!(
        said.fine().matches("main 2.13.18 task 2.13.18").count(),
        1,
        "{said:?}"
    );

    let (sender, algorithms) = std::sync::mpsc::channel();
    let recording = Scripted::start(move |call| {
        let algorithm = call.headers.get("x-amz-server-side-encryption");
        sender.send(algorithm.cloned()).unwrap();
        Reply::status(if algorithm.is_some() { 403 } else { 404 })
    })
    .unwrap();
    let encrypting = [
        ("WEIR_S3__ENDPOINT", recording.endpoint.as_str()),
        ("WEIR_S3__ENCRYPTION_ALGORITHM", "AES256"),
    ];
    let mut command = local(&program, LINE);
    command.args([
        "--set",
        "restart-strategy.type=none",
        "--",
        "s3://weir/versions",
    ]);
    let denied = finish(command.envs(settings).envs(encrypting));
    assert!(
        algorithms
            .try_iter()
            .flatten()
            .any(|algorithm| algorithm == "AES256"),
        "{denied:?}"
    );
}
