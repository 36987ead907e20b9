//! Calls the Python package's `weir.deploy`: one JSON request, and one JSON answer.

use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, anyhow};
use serde_json::Value;
use weir_common::config::Config;

/// The exit code with which [`BOOTSTRAP`] reports an unusable installation (`EX_CONFIG`).
const EXIT_UNUSABLE: i32 = 78;

/// `-c` puts the working directory on the module search path, where task managers do not have it.
const BOOTSTRAP: &str = r#"import sys
sys.path[:] = [path for path in sys.path if path]
try:
    from weir.deploy.tool import main
except (ImportError, SyntaxError) as error:
    sys.stderr.write("%s\n" % error)
    sys.exit(78)
main()
"#;

#[derive(Debug, Clone)]
pub struct Tool {
    pub executable: PathBuf,
    /// Whether a configuration key or a setting names the interpreter.
    is_chosen: bool,
    /// Where requirements are installed, in place of the user's cache directory.
    cache: Option<PathBuf>,
}

impl Tool {
    /// Uses the configured interpreter, else the one that is installed with this binary, else `python3`.
    pub fn new(config: &Config) -> Self {
        let installed = || {
            let path = std::env::current_exe().ok()?.with_file_name("python3");
            path.is_file().then_some(path)
        };
        let executable = config.python.executable.clone().or_else(installed);
        Self {
            executable: executable.unwrap_or_else(|| "python3".into()),
            is_chosen: config.python.executable.is_some(),
            cache: None,
        }
    }

    pub fn of(executable: PathBuf) -> Self {
        Self {
            executable,
            is_chosen: true,
            cache: None,
        }
    }

    /// For a task manager, on which nothing would ever clear the user's cache directory.
    pub fn with_cache(self, cache: &Path) -> Self {
        let cache = Some(cache.to_owned());
        Self { cache, ..self }
    }

    pub fn is_chosen(&self) -> bool {
        self.is_chosen
    }

    /// With the interpreter of the setting 'python.client.executable', if there is one.
    pub fn preferring(&self, executable: Option<&str>) -> Self {
        Self {
            executable: executable.map_or_else(|| self.executable.clone(), PathBuf::from),
            is_chosen: self.is_chosen || executable.is_some(),
            cache: self.cache.clone(),
        }
    }

    /// Blocks until Python has ended.
    pub fn call(&self, request: &Value) -> anyhow::Result<Value> {
        let mut input = tempfile::tempfile().context("cannot create a temporary file")?;
        input.write_all(request.to_string().as_bytes())?;
        input.rewind()?;
        let mut command = Command::new(&self.executable);
        // The order of a set is part of a pickle, and an unchanged notebook must give the same version.
        command.env("PYTHONHASHSEED", "0");
        command.envs(self.cache.iter().map(|path| ("XDG_CACHE_HOME", path)));
        let output = command.args(["-c", BOOTSTRAP]).stdin(input).output();
        let output = output.map_err(|error| self.unusable(&error.to_string()))?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        if output.status.code() == Some(EXIT_UNUSABLE) {
            return Err(self.unusable(stderr.trim()));
        }
        let answer: Value = serde_json::from_slice(&output.stdout).map_err(|_| {
            let status = output.status;
            anyhow!("Python ended without an answer ({status}): {stderr}")
        })?;
        match answer["error"].as_str() {
            Some(error) => Err(anyhow!("{error}")),
            None => Ok(answer),
        }
    }

    fn unusable(&self, reason: &str) -> anyhow::Error {
        anyhow!(
            "cannot run Weir's Python package with '{}': {reason}. Install Weir's wheel into Python \
             3.11 or later, and set WEIR_PYTHON__EXECUTABLE to that interpreter",
            self.executable.display()
        )
    }
}

/// A string of an answer. Empty if it is absent.
pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// An array of an answer. Empty if it is absent.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
