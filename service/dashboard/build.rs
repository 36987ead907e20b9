//! Chooses the files to embed: `WEIR_DASHBOARD_DIST` if it is set, else a bundle built with npm,
//! else a page that explains how to get the dashboard. Writes only to `OUT_DIR`.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

/// What `npm run build` reads, relative to this crate.
const INPUTS: [&str; 10] = [
    ".npmrc",
    "buf.gen.yaml",
    "index.html",
    "package-lock.json",
    "package.json",
    "public",
    "src",
    "tsconfig.json",
    "vite.config.ts",
    "../../proto/weir",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-env-changed=WEIR_DASHBOARD_DIST");
    let files = match env::var_os("WEIR_DASHBOARD_DIST").filter(|path| !path.is_empty()) {
        Some(path) => prebuilt(path.into())?,
        None => built_or_placeholder(Path::new(&env::var("OUT_DIR")?))?,
    };
    println!("cargo::rustc-env=WEIR_DASHBOARD_FILES={}", files.display());
    Ok(())
}

fn prebuilt(directory: PathBuf) -> Result<PathBuf, String> {
    if !directory.is_absolute() || !directory.join("index.html").is_file() {
        return Err(format!(
            "WEIR_DASHBOARD_DIST is {}, but must be the absolute path of a directory that contains \
             index.html: run `make dashboard`, or unset the variable",
            directory.display()
        ));
    }
    println!("cargo::rerun-if-changed={}", directory.display());
    Ok(directory)
}

fn built_or_placeholder(out: &Path) -> io::Result<PathBuf> {
    for input in INPUTS {
        println!("cargo::rerun-if-changed={input}");
    }
    let (work, files) = (out.join("work"), out.join("files"));
    remove(&work)?;
    remove(&files)?;
    if let Err(error) = build(&work.join("service/dashboard"), &files) {
        println!(
            "cargo::warning=Building without the web dashboard, which needs Node.js 26 or later \
             and npm. To add it, install them and run `cargo clean -p weir-dashboard` before the \
             next build. Cause:"
        );
        for line in error.to_string().lines().take(20) {
            println!("cargo::warning=  {line}");
        }
        fs::create_dir_all(&files)?;
        fs::write(files.join("index.html"), include_str!("placeholder.html"))?;
    }
    remove(&work)?;
    Ok(files)
}

fn build(project: &Path, files: &Path) -> io::Result<()> {
    fs::create_dir_all(project)?;
    for input in INPUTS {
        copy(Path::new(input), &project.join(input))?;
    }
    npm(project, &["ci", "--include=dev"])?;
    npm(project, &["run", "build"])?;
    fs::rename(project.join("dist"), files)
}

fn npm(project: &Path, arguments: &[&str]) -> io::Result<()> {
    let command = format!("`npm {}`", arguments.join(" "));
    let output = Command::new("npm")
        .args(arguments)
        .current_dir(project)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| io::Error::other(format!("cannot run {command}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{command} failed: {errors}")))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

fn remove(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
