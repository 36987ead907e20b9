//! Packs the Python functions of a PyFlink program for Weir's workers, as a module of pickles like a notebook's.

use std::path::Path;

use anyhow::Context;
use serde_json::json;
use weir_common::config::Config;
use weir_proto::v1::{self, python_function::Code};
use weir_sql::python::PythonSettings;

use super::{Packer, Tool, items, text};

impl Packer {
    /// `main()` may run on a task manager, so requirements are installed in `scratch`.
    pub fn for_program(config: &Config, scratch: &Path) -> Self {
        Self {
            tool: Tool::new(config).with_cache(scratch),
            ..Self::new(config, &[])
        }
    }

    /// Loads the functions as a worker will, and describes them under their names.
    pub fn pack_program(
        &self,
        functions: &[v1::PythonFunction],
        mut settings: PythonSettings,
    ) -> anyhow::Result<v1::PythonBundle> {
        let of_main = settings.client_executable.take();
        let of_main = of_main.context("only a PyFlink program can call Python functions")?;
        // PyFlink itself sets it to the script's interpreter.
        let is_chosen =
            |path: &String| ![of_main.as_str(), "python", "python3"].contains(&path.as_str());
        let executable = settings.executable.take().filter(is_chosen);
        let describe = |function: &v1::PythonFunction| {
            let Some(Code::Pickled(pickle)) = &function.code else {
                return None;
            };
            Some(json!({
                "name": function.name,
                "kind": function.kind().as_str_name(),
                "input_types": function.argument_types,
                "result_type": function.result_type,
                "deterministic": !function.non_deterministic,
                "pickle": hex::encode(pickle),
            }))
        };
        let find = |path: &String| self.find(path).to_string_lossy().into_owned();
        let tool = self.tool.preferring(executable.as_deref());
        let module = tool.call(&json!({
            "command": "program",
            "functions": Vec::from_iter(functions.iter().filter_map(describe)),
            "files": Vec::from_iter(settings.files.iter().map(find)),
            "interpreter": of_main,
        }))?;
        // PyFlink needs an older Python than most systems' default, and so do its pickles.
        let suitable = module["executable"].as_str().filter(|_| !tool.is_chosen());
        let executable = executable.or_else(|| suitable.map(str::to_owned));
        let import_paths = Vec::from_iter(items(&module["import_paths"]).iter().map(text));
        let packer = Self {
            tool: tool.preferring(suitable),
            notebook: module,
            ..self.clone()
        };
        let mut bundle = packer.pack(&import_paths, &settings)?;
        for (packed, function) in bundle.functions.iter_mut().zip(functions) {
            packed.name.clone_from(&function.name);
        }
        bundle.environment.get_or_insert_default().executable = executable.unwrap_or_default();
        Ok(bundle)
    }
}
