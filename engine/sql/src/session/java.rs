//! The jars and Java functions of a session. A jar is first read when a query needs Java.

use std::sync::Arc;

use weir_common::settings::PLANNER;
use weir_proto::v1::JobGraph;

use super::Session;
use crate::catalog::{Function, FunctionKey};
use crate::error::{Result, SqlError};
use crate::java::JavaResolver;
use crate::java::requires_native;
use crate::{budget, jars};

impl Session {
    /// Sets what reads jars and answers questions about their functions and connectors.
    pub fn use_java(&mut self, resolver: Arc<dyn JavaResolver>) {
        self.catalog.functions_mut().java_resolver = Some(resolver);
    }

    /// Defines a temporary system function, in place of any with the same name. `instance` is the
    /// serialized object, or empty for a new one.
    pub fn register_java_function(&mut self, name: &str, class_name: &str, instance: Vec<u8>) {
        let defined = &mut self.catalog.functions_mut().defined;
        defined.insert(
            FunctionKey::system(name),
            Function::java(class_name, instance),
        );
    }

    pub(super) fn add_jar(&mut self, path: &str) -> Result<String> {
        if jars::is_built_in(path) {
            return Ok(format!("what '{path}' brings is built in"));
        }
        let added = &mut self.catalog.functions_mut().added_jars;
        budget::spend(added.len())?;
        if !added.iter().any(|known| known == path) {
            added.push(path.to_owned());
        }
        Ok(format!("jar '{path}' is added"))
    }

    pub(super) fn remove_jar(&mut self, path: &str) -> Result<String> {
        let added = &mut self.catalog.functions_mut().added_jars;
        budget::spend(added.len())?;
        let Some(place) = added.iter().position(|known| known == path) else {
            return Ok(format!("jar '{path}' was not added"));
        };
        added.remove(place);
        Ok(format!("jar '{path}' is removed"))
    }

    /// Warnings for jars that may have been meant to replace something built in.
    pub(super) fn unused_jars(&self, graph: &JobGraph) -> Vec<String> {
        let functions = self.catalog.functions();
        let is_deliberate = self.options.get(PLANNER.key).is_some_and(requires_native);
        if is_deliberate || graph.java.is_some() || functions.has_java() {
            return Vec::new();
        }
        let warning = |path: String| {
            format!(
                "the jar '{path}' is not loaded, because the job uses no Java function or connector"
            )
        };
        functions
            .jars(&self.options)
            .into_iter()
            .map(warning)
            .collect()
    }
}

pub(super) fn check_planner(key: &str, value: &str) -> Result<()> {
    if key == PLANNER.key && value.trim().eq_ignore_ascii_case("flink") {
        return Err(SqlError::new("Flink's planner is supported only in scripts").hint(
            "put the statements in a file, and run it with `weir sql`, `weir job run` or `weir app deploy`",
        ));
    }
    Ok(())
}
