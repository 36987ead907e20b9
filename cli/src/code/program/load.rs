//! Turns a file and the command-line options into a program.

use std::path::Path;

use anyhow::{Context, ensure};
use weir_flink::{Package, PackageKind};
use weir_proto::v1::{self, program::Kind};

use super::read_properties;
use crate::args::ProgramArgs;
use crate::code::files::Files;

/// A program whose artifacts are files on this machine.
#[derive(Debug, Clone)]
pub struct LocalProgram {
    pub program: v1::Program,
    pub files: Files,
}

/// The kind of program that a file name stands for. `None`: a SQL script.
pub fn kind_of(path: &Path) -> Option<Kind> {
    weir_application::spec::program_kind(&path.to_string_lossy())
}

/// The kind of a jar, zip or Python file. MSF also accepts a jar under the name of a zip.
pub fn kind_of_content(name: &str, path: &Path) -> anyhow::Result<Kind> {
    let file = std::fs::File::open(path).with_context(|| format!("cannot read {name}"))?;
    Ok(match Package::inspect_reader(name, file)?.kind {
        PackageKind::Jar => Kind::Jar,
        PackageKind::Python => Kind::Python,
    })
}

/// Reads a jar, a zip or a Python file. Blocks.
pub fn load(args: &ProgramArgs, path: &Path) -> anyhow::Result<LocalProgram> {
    let properties = args.properties.as_deref().map(read_properties);
    let properties = properties.transpose()?;
    let mut files = Files::default();
    let code = files.add(path)?;
    let kind = kind_of_content(&code.name, path)?;
    ensure!(
        kind == Kind::Jar || args.class.is_none(),
        "--class applies only to a jar, but {} is a PyFlink program",
        path.display()
    );
    let program = v1::Program {
        code: Some(code),
        kind: kind.into(),
        main_class: args.class.clone().unwrap_or_default(),
        arguments: args.arguments.clone(),
        flink_version: args.flink.clone().unwrap_or_default(),
        properties_json: properties.unwrap_or_default(),
        ..Default::default()
    };
    Ok(LocalProgram { program, files })
}
