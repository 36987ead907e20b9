//! Finds the Java installation.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use weir_common::config::JavaConfig;

use crate::error::JavaError;

/// Flink 1.20 and 2.3 target Java 17, and the libraries in a program may not run on a newer one.
const OLDEST_VERSION: u32 = 17;
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
const LIBJVM_DIRS: [&str; 2] = ["lib/server", "lib/client"];

/// A Java installation of a supported version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Java {
    pub home: PathBuf,
    /// The `java` launcher.
    pub executable: PathBuf,
    /// The JVM's shared library.
    pub libjvm: PathBuf,
    /// The feature release, such as 25.
    pub version: u32,
}

impl Java {
    /// Uses `java.home`, or else `JAVA_HOME`, or else the `java` on the `PATH`.
    pub async fn locate(config: &JavaConfig) -> Result<Java, JavaError> {
        if let Some(home) = &config.home {
            return Java::at("java.home", home).await;
        }
        if let Some(home) = env::var_os("JAVA_HOME").filter(|home| !home.is_empty()) {
            return Java::at("JAVA_HOME", Path::new(&home)).await;
        }
        let path = env::var_os("PATH").unwrap_or_default();
        let mut launchers = env::split_paths(&path).map(|dir| dir.join("java"));
        let launcher = launchers
            .find(|file| file.is_file())
            .ok_or(JavaError::NotFound)?;
        Java::of_launcher("the `java` on the PATH", &launcher, &launcher).await
    }

    async fn at(origin: &'static str, home: &Path) -> Result<Java, JavaError> {
        Java::of_launcher(origin, home, &home.join("bin/java")).await
    }

    /// `origin` and `given` say in an error which setting was followed.
    async fn of_launcher(
        origin: &'static str,
        given: &Path,
        launcher: &Path,
    ) -> Result<Java, JavaError> {
        let unusable = |reason: String| JavaError::Unusable {
            origin,
            home: given.to_owned(),
            reason,
        };
        let launcher = launcher
            .canonicalize()
            .map_err(|error| unusable(format!("{}: {error}", launcher.display())))?;
        let (home, version) = match read_release(&launcher) {
            Some(found) => found,
            None => query(&launcher).await.map_err(unusable)?,
        };
        if version < OLDEST_VERSION {
            return Err(JavaError::TooOld { home, version });
        }
        let name = format!("libjvm{}", env::consts::DLL_SUFFIX);
        let mut candidates = LIBJVM_DIRS.iter().map(|dir| home.join(dir).join(&name));
        let libjvm = candidates.find(|file| file.is_file());
        let libjvm = libjvm
            .ok_or_else(|| unusable(format!("{} has no lib/server/{name}", home.display())))?;
        Ok(Java {
            executable: home.join("bin/java"),
            home,
            libjvm,
            version,
        })
    }
}

/// The home and version from the `release` file, which saves starting a JVM.
fn read_release(launcher: &Path) -> Option<(PathBuf, u32)> {
    let home = launcher.parent()?.parent()?;
    let release = std::fs::read_to_string(home.join("release")).ok()?;
    Some((
        home.to_owned(),
        feature_release(property(&release, "JAVA_VERSION")?)?,
    ))
}

/// Asks the launcher, which may be a version manager's shim.
async fn query(launcher: &Path) -> Result<(PathBuf, u32), String> {
    let mut command = Command::new(launcher);
    command
        .args(["-XshowSettings:properties", "-version"])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = tokio::time::timeout(QUERY_TIMEOUT, command.output()).await;
    let output = output.map_err(|_| "`java -version` timed out".to_owned())?;
    let output = output.map_err(|error| format!("`java -version` failed: {error}"))?;
    let text = String::from_utf8_lossy(&output.stderr);
    let home = property(&text, "java.home").map(PathBuf::from);
    let version = property(&text, "java.version").and_then(feature_release);
    let first_line = text.lines().next().unwrap_or_default();
    home.zip(version)
        .ok_or_else(|| format!("`java -version` printed '{first_line}'"))
}

fn property<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs
        .find(|(name, _)| name.trim() == key)
        .map(|(_, value)| value.trim().trim_matches('"'))
}

/// 17 for `17.0.15`, and 8 for `1.8.0_402`.
fn feature_release(version: &str) -> Option<u32> {
    let version = version.strip_prefix("1.").unwrap_or(version);
    version
        .split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn installation(version: &str) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        for file in [
            "bin/java".to_owned(),
            format!("lib/server/libjvm{}", env::consts::DLL_SUFFIX),
        ] {
            let file = home.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        fs::write(
            home.path().join("release"),
            format!("JAVA_VERSION_DATE=\"2025\"\nJAVA_VERSION=\"{version}\"\n"),
        )
        .unwrap();
        home
    }

    #[tokio::test]
    async fn the_version_comes_from_the_release_file() {
        for (text, expected) in [("17.0.15", 17), ("21", 21), ("25-ea", 25)] {
            assert_eq!(
                Java::at("java.home", installation(text).path())
                    .await
                    .unwrap()
                    .version,
                expected
            );
        }
        for (text, expected) in [("1.8.0_402", 8), ("11.0.22", 11)] {
            let result = Java::at("java.home", installation(text).path()).await;
            assert!(
                matches!(result, Err(JavaError::TooOld { version, .. }) if version == expected)
            );
        }
    }

    #[tokio::test]
    async fn a_missing_or_old_installation_is_named() {
        let old = installation("11.0.22");
        for (home, expected) in [
            (Path::new("/no/java"), ["java.home", "/no/java"]),
            (old.path(), ["Java 17 or later", "is Java 11"]),
        ] {
            let config = JavaConfig {
                home: Some(home.to_owned()),
                ..JavaConfig::default()
            };
            let error = Java::locate(&config).await.unwrap_err().to_string();
            assert!(expected.iter().all(|part| error.contains(part)), "{error}");
        }
    }

    #[tokio::test]
    async fn a_shim_is_asked_for_the_real_installation() {
        let real = installation("21.0.2");
        let shims = tempfile::tempdir().unwrap();
        let shim = shims.path().join("java");
        let home = real.path().display();
        fs::write(
            &shim,
            format!("#!/bin/sh\necho '  java.home = {home}\n  java.version = 21.0.2' >&2\n"),
        )
        .unwrap();
        fs::set_permissions(&shim, fs::Permissions::from_mode(0o755)).unwrap();
        let java = Java::of_launcher("PATH", &shim, &shim).await.unwrap();
        assert_eq!((java.home.as_path(), java.version), (real.path(), 21));
    }
}
