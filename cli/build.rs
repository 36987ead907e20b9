//! Finds the commit for `weir --version`: `WEIR_COMMIT`, else git, else "unknown".

use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The binary embeds this directory, and Cargo would not notice a new file in it.
    println!("cargo::rerun-if-changed=../languages/java/host");
    println!("cargo::rerun-if-env-changed=WEIR_COMMIT");
    let given = std::env::var("WEIR_COMMIT").ok();
    let commit = given
        .filter(|commit| !commit.trim().is_empty())
        .or_else(commit_from_git)
        .unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=WEIR_BUILD_COMMIT={}", commit.trim());
    // The benchmarks mark the figures of such a build.
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let kind = if is_release {
        ""
    } else {
        ", development build"
    };
    println!("cargo::rustc-env=WEIR_BUILD_KIND={kind}");
    // Applying a million relocations would double the start-up time of each process of the tests.
    if !is_release && std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

fn commit_from_git() -> Option<String> {
    // Fails for sources that were unpacked inside an unrelated repository.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    // Cargo reruns the script on every build if a watched path is missing.
    for path in files_that_change_with_head().filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn files_that_change_with_head() -> impl Iterator<Item = PathBuf> {
    let path = |name: &str| git(&["rev-parse", "--git-path", name]).map(PathBuf::from);
    // A packed branch has no file until its next commit, so watch the directory until then.
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"])
        .and_then(|name| path(&name))
        .and_then(|file| file.ancestors().find(|p| p.exists()).map(Path::to_owned));
    [path("HEAD"), path("reftable"), branch]
        .into_iter()
        .flatten()
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
