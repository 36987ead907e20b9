//! Packs an application's Python code in a task manager's worker, when no client has done so.

use anyhow::Context;
use prost::Message as _;
use weir_common::config::Config;
use weir_proto::v1;
use weir_sql::python::PythonSettings;
use weir_taskmanager::InspectAssignment;

use super::{Packer, Tool};
use crate::code::files::temporary_directory;
use crate::output::errors;

/// Writes the bundle or the error to the output directory. Blocks until Python has ended.
pub fn inspect(config: &Config, assignment: &InspectAssignment) -> std::io::Result<()> {
    let output = &assignment.output;
    std::fs::create_dir_all(output)?;
    match pack(config, assignment) {
        Ok(bundle) => std::fs::write(output.join("bundle.pb"), bundle.encode_to_vec()),
        Err(error) => {
            let mut message = errors::message(&error);
            for (url, copy) in &assignment.downloads {
                message = message.replace(&*copy.to_string_lossy(), url);
            }
            std::fs::write(output.join("error.txt"), message)
        }
    }
}

fn pack(config: &Config, assignment: &InspectAssignment) -> anyhow::Result<v1::PythonBundle> {
    let sources = std::fs::read(&assignment.sources).context("cannot read the request")?;
    let sources = v1::PythonSources::decode(&*sources).context("cannot decode the request")?;
    let scratch = temporary_directory("weir-")?;
    let mut packer = Packer {
        tool: Tool::of(assignment.interpreter.clone()).with_cache(scratch.path()),
        downloads: assignment.downloads.clone(),
        ..Packer::new(config, &[])
    };
    if let Some(url) = &sources.requirements_cache {
        let packages = scratch.path().join("packages");
        std::fs::create_dir(&packages).context("cannot create a temporary directory")?;
        weir_flink::extract(&packer.find(url), &packages)
            .context("'python.requirements': expected a zip file of packages after the '#'")?;
        packer.downloads.insert(url.clone(), packages);
    }
    let settings = PythonSettings {
        files: sources.files,
        archives: sources.archives,
        requirements: sources.requirements,
        requirements_cache: sources.requirements_cache,
        ..PythonSettings::default()
    };
    packer.pack(&sources.import_paths, &settings)
}
