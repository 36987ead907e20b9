//! Builds jars, once for each content.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use sha2::{Digest, Sha256};

use super::{JVM_OPTIONS, LINES, cache, class_path, flink_version, library, repository, succeed};

const JAR: &str = "program.jar";

/// Builds a directory, given relative to the repository, into a jar for a Flink line.
///
/// With a `pom.xml`, this runs `mvn package -Dflink.version=RELEASE`. Otherwise it compiles all Java
/// files against the runtime library, and adds the content of `resources/` and a `MANIFEST.MF` if
/// they exist. A subdirectory `flink-LINE` counts only for that line.
pub fn jar(directory: impl AsRef<Path>, line: &str) -> PathBuf {
    let source = repository().join(directory);
    let mut files = Vec::new();
    list(&source, line, &mut files);
    assert!(!files.is_empty(), "{} is empty", source.display());
    files.sort();
    let mut hash = Sha256::new();
    hash.update(library(line).as_os_str().as_encoded_bytes());
    for file in &files {
        hash.update(
            file.strip_prefix(&source)
                .unwrap()
                .as_os_str()
                .as_encoded_bytes(),
        );
        hash.update(Sha256::digest(fs::read(file).unwrap()));
    }
    let name = source.file_name().unwrap().to_string_lossy();
    let key = format!("{name}-{line}-{}", &hex::encode(hash.finalize())[..16]);
    let built = cached(&key, |output| match source.join("pom.xml").exists() {
        true => with_maven(&source, &files, line, output),
        false => with_javac(&source, &files, line, output),
    });
    built.join(JAR)
}

/// Downloads `GROUP:ARTIFACT:VERSION[:CLASSIFIER]` without its dependencies.
pub fn maven_jar(coordinates: &str) -> PathBuf {
    let mut parts: Vec<_> = coordinates.split(':').collect();
    let directory = cached(&parts.join("-"), |output| {
        parts.insert(3, "jar");
        let artifact = format!("-Dartifact={}", parts.join(":"));
        let target = format!("-DoutputDirectory={}", output.display());
        // Later releases also need the jar's parent POMs, and that of Flink 2.3's examples is missing.
        let copy = "org.apache.maven.plugins:maven-dependency-plugin:2.8:copy";
        succeed(maven(output).args([copy, &artifact, &target]));
    });
    let mut entries = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let jar = entries.find(|path| path.extension().is_some_and(|extension| extension == "jar"));
    jar.expect("Maven has copied the jar")
}

/// A directory in the cache that `fill` has filled completely, in this test run or an earlier one.
pub fn cached(key: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let root = cache().join("programs");
    fs::create_dir_all(&root).unwrap();
    let lock = File::create(root.join(format!("{key}.lock"))).unwrap();
    lock.lock().unwrap();
    let directory = root.join(key);
    if !directory.exists() {
        let unfinished = tempfile::tempdir_in(&root).unwrap();
        fill(unfinished.path());
        fs::rename(unfinished.keep(), &directory).unwrap();
    }
    directory
}

fn list(directory: &Path, line: &str, files: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(directory);
    for entry in entries.unwrap_or_else(|error| panic!("{}: {error}", directory.display())) {
        let path = entry.unwrap().path();
        let of_other_line =
            |other: &&str| *other != line && path.ends_with(format!("flink-{other}"));
        if !path.is_dir() {
            files.push(path);
        } else if !path.ends_with("target") && !LINES.iter().any(of_other_line) {
            list(&path, line, files);
        }
    }
}

fn with_javac(source: &Path, files: &[PathBuf], line: &str, output: &Path) {
    let classes = tempfile::tempdir().unwrap();
    let sources = files
        .iter()
        .filter(|file| file.extension().is_some_and(|it| it == "java"));
    let mut javac = jdk_tool("javac");
    javac.args([
        "-proc:none",
        "-nowarn",
        "-encoding",
        "UTF-8",
        "--release",
        "25",
        "-d",
    ]);
    javac
        .arg(classes.path())
        .arg("-cp")
        .arg(std::env::join_paths(class_path(line)).unwrap());
    succeed(javac.args(sources));
    let mut jar = jdk_tool("jar");
    jar.args(["--create", "--file"]).arg(output.join(JAR));
    if source.join("MANIFEST.MF").exists() {
        jar.arg("--manifest").arg(source.join("MANIFEST.MF"));
    }
    jar.arg("-C").arg(classes.path()).arg(".");
    if source.join("resources").exists() {
        jar.arg("-C").arg(source.join("resources")).arg(".");
    }
    succeed(&mut jar);
}

/// Builds a copy, so that nothing is written into the repository.
fn with_maven(source: &Path, files: &[PathBuf], line: &str, output: &Path) {
    let project = tempfile::tempdir().unwrap();
    for file in files {
        let copy = project.path().join(file.strip_prefix(source).unwrap());
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(file, copy).unwrap();
    }
    let version = format!("-Dflink.version={}", flink_version(line));
    succeed(maven(project.path()).args(["package", "-Dmaven.test.skip=true", &version]));
    let entries = fs::read_dir(project.path().join("target")).unwrap();
    let jars = entries.map(|entry| entry.unwrap().path()).filter(|path| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.ends_with(".jar") && !name.starts_with("original-")
    });
    // With several jars, the largest one has the dependencies.
    let built = jars.max_by_key(|path| path.metadata().unwrap().len());
    fs::copy(built.expect("Maven has built a jar"), output.join(JAR)).unwrap();
}

fn jdk_tool(name: &str) -> Command {
    let mut command = Command::new(name);
    command.args(JVM_OPTIONS.split(' ').map(|option| format!("-J{option}")));
    command
}

fn maven(directory: &Path) -> Command {
    let inherited = std::env::var("MAVEN_OPTS").unwrap_or_default();
    let mut command = Command::new("mvn");
    command.env("MAVEN_OPTS", format!("{JVM_OPTIONS} {inherited}"));
    command
        .current_dir(directory)
        .args(["--quiet", "--batch-mode"]);
    command
}
