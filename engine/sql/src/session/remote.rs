//! A session that a job manager holds for a remote client.

use std::collections::BTreeMap;

use sqlparser::tokenizer::Location;
use weir_common::local_paths::LocalPaths;

use super::Session;
use crate::budget::{Budget, Cancellation};
use crate::error::{Result, SqlError};
use crate::options::{SessionOptions, is_ignorable};
use crate::parse;
use crate::properties::Properties;
use crate::statement::{FunctionCode, Spanned, Statement};

impl Session {
    /// Gives the following statements the planning budget of one script, and restricts the schema
    /// files that they read.
    pub fn restrict(&mut self, cancellation: Cancellation, local_paths: LocalPaths) {
        self.limit(Budget::script(cancellation), local_paths);
    }

    pub(crate) fn limit(&mut self, budget: Budget, local_paths: LocalPaths) {
        self.budget = budget;
        self.local_paths = local_paths;
    }

    /// Parses within the session's budget. Needs [`crate::with_large_stack`].
    ///
    /// # Errors
    /// A syntax error, or a statement that needs the client's files.
    pub fn parse_remote(
        &mut self,
        text: &str,
        properties: Option<&Properties>,
    ) -> Result<Vec<Spanned>> {
        let statements = parse::parse_within(text, properties, &mut self.budget)?;
        let refused = |it: &Spanned| Some(refusal(&it.statement)?.at_location(it.start));
        match statements.iter().find_map(refused) {
            Some(error) => Err(error),
            None => Ok(statements),
        }
    }

    /// Applies settings as SET does. `lenient` tolerates what the configuration of a Flink
    /// installation contains.
    ///
    /// # Errors
    /// A value that its key does not take.
    pub fn configure(&mut self, settings: &BTreeMap<String, String>, lenient: bool) -> Result<()> {
        for (key, value) in settings {
            if lenient && is_ignorable(key, value) {
                self.options.remember_unknown(key, value);
                self.warn(format!("the setting '{key}' has no effect"));
            } else {
                self.set(key, value, Location::empty())?;
            }
        }
        Ok(())
    }

    /// Makes RESET return to the current settings.
    pub fn keep_settings_as_defaults(&mut self) {
        self.options.keep_as_defaults();
    }

    /// Returns to settings that [`Self::options`] had earlier.
    pub fn restore_options(&mut self, options: SessionOptions) {
        self.options = options;
    }

    /// What SET lists, with secrets masked.
    pub fn listed_settings(&self) -> BTreeMap<String, String> {
        self.catalog
            .connectors()
            .redact_options(&self.options.listed())
    }

    /// Approximately the length of the session's own definitions and settings as SQL text.
    pub fn own_bytes(&self) -> usize {
        let settings = self.options.listed();
        let settings = settings.iter().map(|(key, value)| key.len() + value.len());
        self.catalog.own_bytes() + settings.sum::<usize>()
    }
}

fn refusal(statement: &Statement) -> Option<SqlError> {
    let (what, hint) = match statement {
        Statement::CompilePlan(_) | Statement::ExecutePlan(_) => (
            "COMPILE PLAN and EXECUTE PLAN are",
            "plan files are on the client, so use `weir sql --jobmanager`",
        ),
        Statement::CreateFunction(create) if matches!(create.code, FunctionCode::Python(_)) => (
            "Python functions are",
            "their code is on the client, so run the script with `weir sql --jobmanager`, \
             `weir app deploy` or the Python client",
        ),
        _ => return None,
    };
    Some(SqlError::refusing(format!("{what} not supported in a remote SQL session")).hint(hint))
}
