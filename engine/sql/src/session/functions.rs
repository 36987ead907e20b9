//! CREATE FUNCTION, DROP FUNCTION, and the functions that a client registers.

use std::sync::Arc;

use weir_proto::v1;
use weir_proto::v1::python_function::Code;

use super::{Session, StatementResult, ok};
use crate::bind::functions::is_built_in_function;
use crate::catalog::{Function, FunctionKey};
use crate::error::{Result, SqlError};
use crate::python::{PythonResolver, Signature};
use crate::statement::{CreateFunction, DropFunction, FunctionCode, FunctionScope, relation_name};

impl Session {
    /// Sets what describes the functions of CREATE FUNCTION and collects the files of a job.
    pub fn set_python_resolver(&mut self, resolver: Arc<dyn PythonResolver>) {
        self.catalog.functions_mut().resolver = Some(resolver);
    }

    /// Defines a temporary system function, in place of any with the same name.
    ///
    /// # Errors
    /// If it has no name or code, or an invalid type.
    pub fn register_python_function(&mut self, mut function: v1::PythonFunction) -> Result<()> {
        if function.name.is_empty() || function.code.is_none() {
            return Err(SqlError::new("a Python function requires a name and code"));
        }
        let key = FunctionKey::system(&function.name);
        function.name.clone_from(&key.name);
        let signature = Signature::of(function)
            .map_err(|error| error.about(format!("Python function '{}'", key.name)))?;
        let defined = &mut self.catalog.functions_mut().defined;
        defined.insert(key, Function::Registered(Arc::new(signature)));
        Ok(())
    }

    /// Uses the descriptions that came with a script.
    pub(crate) fn use_python_bundle(&mut self, bundle: v1::PythonBundle) -> Result<()> {
        for function in &bundle.functions {
            if !matches!(function.code, Some(Code::ImportPath(_))) {
                self.register_python_function(function.clone())?;
            }
        }
        self.set_python_resolver(Arc::new(bundle));
        Ok(())
    }

    pub(super) fn create_function(&mut self, create: &CreateFunction) -> Result<StatementResult> {
        let key = self.catalog.function_key(create.scope, &create.name)?;
        let (kind, name) = (key.scope.noun(), key.full_name());
        if self.catalog.functions().defined.contains_key(&key) {
            let message = format!("{kind} '{name}' already exists");
            return match create.if_not_exists {
                true => Ok(ok(message)),
                false => Err(SqlError::new(message)
                    .hint("drop it first, or add IF NOT EXISTS")
                    .at(&create.name)),
            };
        }
        if key.space.is_some() && is_built_in_function(&key.name) {
            self.warn(format!(
                "the built-in function {} takes precedence over {kind} '{name}'; qualify its \
                 calls with the database, or use CREATE TEMPORARY SYSTEM FUNCTION",
                key.name.to_uppercase()
            ));
        }
        if key.scope == FunctionScope::Permanent && self.catalog.shares_definitions() {
            self.warn(format!(
                "function '{name}' lasts only for this session, because the shared catalog does \
                 not store functions"
            ));
        }
        if let Some(space) = &key.space {
            self.catalog.declare_database(space);
        }
        let function = match &create.code {
            FunctionCode::Python(import_path) => Function::Imported(import_path.clone()),
            FunctionCode::Java { class_name, jars } => {
                for path in jars {
                    self.add_jar(path)?;
                }
                Function::java(class_name, Vec::new())
            }
        };
        self.catalog.functions_mut().defined.insert(key, function);
        Ok(ok(format!("{kind} '{name}' is created")))
    }

    pub(super) fn drop_function(&mut self, drop: &DropFunction) -> Result<StatementResult> {
        let key = self.catalog.function_key(drop.scope, &drop.name)?;
        let (kind, name) = (key.scope.noun(), key.full_name());
        if self.catalog.functions_mut().defined.remove(&key).is_some() {
            return Ok(ok(format!("{kind} '{name}' is dropped")));
        }
        if drop.if_exists {
            return Ok(ok(format!("there is no {kind} '{name}'")));
        }
        let space = key.space.as_ref().unwrap_or(self.catalog.space());
        let keys = self.catalog.functions().defined.keys();
        let mut visible = keys.filter(|it| it.space.as_ref().is_none_or(|own| own == space));
        Err(match visible.find(|other| other.name == key.name) {
            Some(other) => {
                let actual = other.scope.noun();
                SqlError::new(format!("'{}' is a {actual}", key.name))
                    .hint(format!("use DROP {} {}", actual.to_uppercase(), key.name))
                    .at(&drop.name)
            }
            None => {
                let known = self.catalog.function_names(space);
                SqlError::unknown(kind, relation_name(&drop.name)?, known)
            }
        })
    }
}
