//! Jars in a native session, which never loads one.

use super::Session;
use crate::error::Result;
use crate::jars::{self, JAR_SETTINGS};
use crate::java::PLANNER;

impl Session {
    /// For a script that [`crate::java::needs_flink`] has left to Weir's planner: naming a jar
    /// gives a warning instead of an error.
    pub fn ignore_jars(&mut self) {
        self.ignores_jars = true;
    }

    /// `means` is the statement or setting that names it.
    pub(super) fn name_jar(&mut self, means: &str, path: &str) -> Result<String> {
        if jars::is_built_in(path) {
            return Ok(format!("what '{path}' brings is built in"));
        }
        if !self.ignores_jars {
            return Err(jars::only_in_scripts(&format!("{means} with '{path}'")));
        }
        self.warnings.push(format!(
            "the jar '{path}' is not loaded, because the script runs natively; to load it, set \
             '{PLANNER}' = 'flink'"
        ));
        Ok(format!("'{path}' is not loaded"))
    }

    pub(super) fn check_java_setting(&mut self, key: &str, value: &str) -> Result<()> {
        if key == PLANNER && value.trim().eq_ignore_ascii_case("flink") {
            return Err(jars::only_in_scripts("Flink's planner"));
        }
        if JAR_SETTINGS.contains(&key) {
            for path in jars::split(value) {
                self.name_jar(&format!("'{key}'"), path)?;
            }
        }
        Ok(())
    }
}
