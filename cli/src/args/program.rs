//! Command-line options for Flink programs. Doc comments in this file are the `--help` texts.

use std::path::PathBuf;

use clap::Args;
use clap::ValueHint::FilePath;

#[derive(Debug, Clone, Default, Args)]
pub struct ProgramArgs {
    /// Main class of a jar. Default: the one in its manifest.
    #[arg(long, short = 'c', value_name = "CLASS")]
    pub class: Option<String>,
    /// Flink version to run a program on: 1.20 or 2.3. Default: the one it was built for, else the newest.
    #[arg(long, value_name = "VERSION")]
    pub flink: Option<String>,
    /// Runtime properties of a program: a JSON file with property groups in MSF's format.
    #[arg(long, value_name = "FILE", value_hint = FilePath)]
    pub properties: Option<PathBuf>,
    /// Arguments for the program's main(). Put them after `--`.
    // Not `last`, which would stop `--` from preceding the file.
    #[arg(value_name = "ARGS", help_heading = None::<&str>)]
    pub arguments: Vec<String>,
}

impl ProgramArgs {
    /// The first given option that no SQL script can use, as the user writes it.
    pub fn first_given(&self) -> Option<&'static str> {
        let options = [
            (self.class.is_some(), "--class"),
            (self.properties.is_some(), "--properties"),
            (!self.arguments.is_empty(), "an argument after --"),
        ];
        Some(options.into_iter().find(|(is_given, _)| *is_given)?.1)
    }
}

#[derive(Debug, Clone, Args)]
pub struct PlanProgramArgs {
    /// An encoded weir.v1.Program.
    #[arg(long, value_name = "FILE")]
    pub program: PathBuf,
    /// Receives graph.pb and the large artifacts that main() has produced, or error.txt.
    #[arg(long, value_name = "DIR")]
    pub output: PathBuf,
    /// The file of an artifact that has no content. Can be repeated.
    #[arg(long = "artifact", value_name = "SHA256=PATH", value_parser = artifact)]
    pub artifacts: Vec<(String, PathBuf)>,
}

fn artifact(text: &str) -> Result<(String, PathBuf), &'static str> {
    let (hash, path) = text.split_once('=').ok_or("expected SHA256=PATH")?;
    Ok((hash.to_owned(), path.into()))
}
