//! `weir studio`: JupyterLab connected to a service. The Python module `weir.notebook.studio` does the work.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, anyhow};
use clap::{Args, ValueHint};
use weir_common::config::Config;

use crate::args::{JobManagers, Shared};
use crate::client::configured_addresses;
use crate::code::python::Tool;

/// Unlike `python -m`, this imports nothing from the working directory, and explains a missing package.
const LAUNCHER: &str = r#"
import sys
sys.path[:] = filter(None, sys.path)
try:
    from weir.notebook.studio import main
except ImportError as error:
    sys.exit("error: %s cannot import Weir's Python package (%s); install the wheel with its notebook extra, "
             "as in `pip install 'PATH/TO/WHEEL[notebook]'`, or choose another interpreter with "
             "--conf python.executable=PATH" % (sys.executable, error))
main(sys.argv[1:])
"#;

const JOB_MANAGER_HELP: &str =
    "Comma-separated job managers. Default: the local service, which is started if necessary";

#[derive(Debug, Clone, Args)]
#[command(mut_arg("jobmanager", |flag| flag.help(JOB_MANAGER_HELP)))]
pub struct StudioArgs {
    /// Directory of notebooks, or a notebook to open [default: the current directory].
    #[arg(value_name = "PATH", value_hint = ValueHint::AnyPath)]
    pub path: Option<PathBuf>,
    #[command(flatten)]
    pub jobmanager: JobManagers,
    /// Data directory of a service that this command starts [default: weir-data].
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub data_dir: Option<PathBuf>,
    /// JupyterLab's port on 127.0.0.1 [default: 8888, or the next free one].
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    /// Print the URL without opening a browser.
    #[arg(long)]
    pub no_browser: bool,
}

/// Replaces this process with Python, so it returns only an error.
pub fn run(config: &Config, shared: &Shared, args: StudioArgs) -> anyhow::Result<()> {
    let binary = std::env::current_exe().context("cannot find the weir binary")?;
    let python = Tool::new(config).executable;
    let mut command = Command::new(&python);
    command.args(["-c", LAUNCHER]).env("WEIR_BIN", &binary);
    if let Some(file) = &shared.config {
        command.env("WEIR_CONFIG", std::path::absolute(file)?);
    }
    command.args(shared.overrides.iter().map(|it| flag("conf", it)));
    command.args(shared.log.iter().map(|it| flag("log", it)));
    command.args(launcher_flags(config, args));
    let error = command.exec();
    Err(anyhow!(
        "cannot start {}: {error}; `weir studio` needs Python 3.11 or later, which you can \
         choose with --conf python.executable=PATH",
        python.display()
    ))
}

fn launcher_flags(config: &Config, args: StudioArgs) -> Vec<OsString> {
    let mut flags = Vec::new();
    if args.jobmanager.is_empty() {
        let addresses = configured_addresses(config).join(",");
        // A configuration that names other job managers does not describe a local service.
        if addresses == config.jobmanager.bind.to_string() {
            flags.push("--start-if-absent".into());
        }
        flags.push(flag("jobmanager", addresses));
    } else {
        flags.push(flag("jobmanager", args.jobmanager.join(",")));
    }
    flags.extend(args.path.map(|it| flag("path", it)));
    flags.extend(args.data_dir.map(|it| flag("data-dir", it)));
    flags.extend(args.port.map(|it| flag("port", it.to_string())));
    flags.extend(args.no_browser.then(|| "--no-browser".into()));
    flags
}

fn flag(name: &str, value: impl Into<OsString>) -> OsString {
    let mut flag = OsString::from(format!("--{name}="));
    flag.push(value.into());
    flag
}
