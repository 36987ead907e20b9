//! Resolves function names in Flink's order: temporary system functions, built-in functions,
//! temporary catalog functions, catalog functions.

use std::sync::Arc;

use sqlparser::ast::{ObjectName, Spanned};
use weir_proto::v1;
use weir_proto::v1::python_function::Code;

use crate::bind::functions::is_built_in_function;
use crate::bind::java::function;
use crate::catalog::{Function, FunctionKey, Space};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::python::{PythonSettings, Signature};
use crate::rel::python::Callee;
use crate::statement::{FunctionScope, parts};

/// Where a name may be defined, in order of precedence.
fn candidates(context: &PlanContext<'_>, name: &ObjectName) -> Vec<FunctionKey> {
    let in_database = |space: &Space, name: &str| {
        [FunctionScope::Temporary, FunctionScope::Permanent]
            .map(|scope| FunctionKey::in_database(scope, space, name))
    };
    let spaces = context.owner.iter().chain([context.catalog.space()]);
    if let Ok([only]) = parts(name).as_deref() {
        let spaces = spaces.filter(|_| !is_built_in_function(&only.value));
        let keys = spaces.flat_map(|space| in_database(space, &only.value));
        return std::iter::once(FunctionKey::system(&only.value))
            .chain(keys)
            .collect();
    }
    let paths = spaces.filter_map(|space| context.catalog.within(space).path(name).ok());
    paths
        .flat_map(|path| in_database(&path.space, &path.name))
        .collect()
}

/// The user-defined function that a name stands for, if any.
pub(super) fn find(context: &PlanContext<'_>, name: &ObjectName) -> Result<Option<Callee>> {
    let defined = &context.catalog.functions().defined;
    if defined.is_empty() || !context.sees_user_functions {
        return Ok(None);
    }
    let candidates = candidates(context, name);
    let mut is_unresolved = false;
    let signature = match candidates.iter().find_map(|key| defined.get_key_value(key)) {
        None => return Ok(None),
        Some((_, Function::Registered(signature))) => signature.clone(),
        Some((key, Function::Java(call))) => {
            is_unresolved = true;
            Arc::new(function::unresolved(&key.name, call))
        }
        Some((key, Function::Imported(path))) => {
            let subject = format!("cannot use Python function '{name}' ({path})");
            let loaded = load(context, &key.name, path);
            Arc::new(loaded.map_err(|error| error.unlocated().about(subject).at(name))?)
        }
    };
    let mut callee = Callee::new(signature, name.span().start, context.owner.is_none());
    callee.is_unresolved = is_unresolved;
    Ok(Some(callee))
}

fn load(context: &PlanContext<'_>, name: &str, import_path: &str) -> Result<Signature> {
    let Some(resolver) = &context.catalog.functions().resolver else {
        return Err(SqlError::new("this session cannot run Python"));
    };
    Signature::of(v1::PythonFunction {
        name: name.to_owned(),
        code: Some(Code::ImportPath(import_path.to_owned())),
        ..resolver.describe(import_path, &PythonSettings::of(context.options))?
    })
}

/// The unqualified names of the user-defined functions, for suggestions.
pub(in crate::bind) fn visible_names(context: &PlanContext<'_>) -> Vec<String> {
    let names = context.catalog.function_names(context.catalog.space());
    names
        .filter(|_| context.sees_user_functions)
        .map(str::to_owned)
        .collect()
}
