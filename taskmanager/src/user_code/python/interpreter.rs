//! Chooses the Python interpreter for a job.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;

use weir_common::config::Config;
use weir_dataflow::{Error, Result};

use crate::user_code::Environment;
use crate::user_code::function::Diagnosis;

/// A job scales through its parallelism, so native libraries get one thread per worker by default.
const THREAD_VARIABLES: [&str; 3] = ["OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS"];
/// The depth of the binary in a virtual environment, as in `lib/python3.15/site-packages/weir/bin/weir`.
const ENVIRONMENT_DEPTH: usize = 7;

/// The exit code with which [`BOOTSTRAP`] reports an unusable installation (`EX_CONFIG`).
pub(super) const EXIT_UNUSABLE: i32 = 78;

/// Valid in any Python 3. `-c` puts the working directory on the module search path, which must not affect jobs.
const BOOTSTRAP: &str = r#"import sys
sys.path[:] = [path for path in sys.path if path]
try:
    if sys.version_info < (3, 11):
        raise ImportError("this is Python %d.%d" % sys.version_info[:2])
    from weir.worker.main import main
except ImportError as error:
    sys.stderr.write("%s\n" % error)
    sys.exit(78)
main()
"#;

/// How a task manager runs Python.
#[derive(Debug, Clone, Default)]
pub struct PythonOptions {
    executable: Option<PathBuf>,
    environment: Environment,
}

/// The interpreter of one job.
#[derive(Debug, Clone)]
pub struct Interpreter {
    /// A path, or a name to look up in `PATH`.
    pub executable: PathBuf,
    /// Why this one was chosen.
    origin: &'static str,
    environment: Environment,
}

impl PythonOptions {
    /// As the process is configured.
    pub fn new(config: &Config) -> Self {
        Self {
            executable: config.python.executable.clone(),
            environment: Environment::new(config),
        }
    }

    /// `of_job` is the job's `python.executable` setting, and `pickled_by` the version of Python that its pickles need. Both can be empty.
    pub(crate) fn interpreter(&self, of_job: &str, pickled_by: &str) -> Interpreter {
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let installed = || installed_with(&std::env::current_exe().ok()?);
        let (executable, origin) = if let Some(path) = &self.executable {
            (path.clone(), "the configuration key 'python.executable'")
        } else if !of_job.is_empty() {
            (of_job.into(), "the job setting 'python.executable'")
        } else if let Some(path) = installed() {
            (path, "the environment of the weir binary")
        } else if let Some(path) = of_version(pickled_by, &search_path) {
            (path, "PATH, for the version of the pickled functions")
        } else {
            ("python3".into(), "PATH")
        };
        Interpreter {
            executable,
            origin,
            environment: self.environment.clone(),
        }
    }
}

/// The interpreter of the environment that contains `binary`.
fn installed_with(binary: &Path) -> Option<PathBuf> {
    let mut directories = binary.ancestors().skip(1).take(ENVIRONMENT_DEPTH);
    let interpreter = match directories.find(|it| it.join("pyvenv.cfg").is_file()) {
        Some(environment) => environment.join("bin/python"),
        None => binary.with_file_name("python3"),
    };
    interpreter.is_file().then_some(interpreter)
}

/// The first `python3.N` on `search_path`.
fn of_version(version: &str, search_path: &OsStr) -> Option<PathBuf> {
    let minor: u8 = version.strip_prefix("3.")?.parse().ok()?;
    std::env::split_paths(search_path)
        .map(|directory| directory.join(format!("python3.{minor}")))
        .find(|path| path.is_absolute() && path.is_file())
}

impl Interpreter {
    /// A command without arguments, whose environment has neither Weir's settings nor secrets.
    pub fn command(&self) -> Command {
        self.environment.command(&self.executable)
    }

    /// Packages in `requirements` take precedence over the interpreter's own.
    pub(super) fn worker_command(&self, requirements: Option<&Path>) -> Result<Command> {
        let mut command = self.command();
        command.args(["-X", "faulthandler", "-c", BOOTSTRAP, "weir-python-worker"]);
        for name in THREAD_VARIABLES {
            if std::env::var_os(name).is_none() {
                command.env(name, "1");
            }
        }
        if let Some(requirements) = requirements {
            let inherited = std::env::var_os("PYTHONPATH").unwrap_or_default();
            let inherited = std::env::split_paths(&inherited).filter(|it| it != Path::new(""));
            let all = std::env::join_paths([requirements.to_owned()].into_iter().chain(inherited));
            let all = all.map_err(|error| {
                Error::Config(format!("cannot use {}: {error}", requirements.display()))
            })?;
            command.env("PYTHONPATH", all);
        }
        Ok(command)
    }

    /// The error for an interpreter that is missing or lacks a package.
    pub fn unusable(&self, reason: &str) -> Error {
        Error::Config(format!(
            "cannot run Python functions with '{}' (from {}): {reason}. Install Weir's wheel, which \
             brings pyarrow, into Python 3.11 or later on every task manager, and set \
             'python.executable' to that interpreter",
            self.executable.display(),
            self.origin
        ))
    }
}

impl Diagnosis for Interpreter {
    fn not_started(&self, error: io::Error) -> Error {
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::PermissionDenied => self.unusable(&error.to_string()),
            _ => Error::io("cannot start a Python worker", error),
        }
    }

    fn exited(&self, _: &str, code: i32, tail: &str) -> Option<Error> {
        (code == EXIT_UNUSABLE).then(|| self.unusable(tail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_takes_precedence_over_the_job() {
        let mut options = PythonOptions::default();
        assert_eq!(
            options.interpreter("/job", "3.11").executable,
            Path::new("/job")
        );
        options.executable = Some("/own".into());
        assert_eq!(
            options.interpreter("/job", "3.11").executable,
            Path::new("/own")
        );
    }

    #[test]
    fn pickles_choose_the_interpreter_of_their_version() {
        let [newer, older] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let python = older.path().join("python3.11");
        std::fs::write(newer.path().join("python3.15"), "").unwrap();
        std::fs::write(&python, "").unwrap();
        let search_path = std::env::join_paths([newer.path(), older.path()]).unwrap();
        assert_eq!(of_version("3.11", &search_path), Some(python));
        for version in ["", "3.12", "3.11/../python3.11"] {
            assert_eq!(of_version(version, &search_path), None, "{version}");
        }
    }

    #[test]
    fn a_binary_in_a_virtual_environment_finds_its_interpreter() {
        let root = tempfile::tempdir().unwrap();
        let binary = root
            .path()
            .join("lib/python3.15/site-packages/weir/bin/weir");
        assert_eq!(installed_with(&binary), None);
        let python = root.path().join("bin/python");
        std::fs::create_dir(root.path().join("bin")).unwrap();
        std::fs::write(&python, "").unwrap();
        std::fs::write(root.path().join("pyvenv.cfg"), "").unwrap();
        assert_eq!(installed_with(&binary), Some(python));
    }
}
