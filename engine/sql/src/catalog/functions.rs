//! User-defined functions and jars. They belong to the session and are never in the shared catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sqlparser::ast::ObjectName;
use weir_proto::v1::JavaCall;

use super::{Catalog, Space};
use crate::error::{Result, SqlError};
use crate::jars::{self, JAR_SETTINGS};
use crate::java::JavaResolver;
use crate::options::SessionOptions;
use crate::python::{PythonResolver, Signature};
use crate::statement::{FunctionScope, parts};

#[derive(Debug, Clone, Default)]
pub(crate) struct Functions {
    pub defined: BTreeMap<FunctionKey, Function>,
    pub resolver: Option<Arc<dyn PythonResolver>>,
    pub java_resolver: Option<Arc<dyn JavaResolver>>,
    /// The paths of ADD JAR and USING JAR.
    pub added_jars: Vec<String>,
}

impl Functions {
    pub fn has_java(&self) -> bool {
        self.defined
            .values()
            .any(|function| matches!(function, Function::Java(_)))
    }

    /// The paths of the class path, in order.
    pub fn jars(&self, options: &SessionOptions) -> Vec<String> {
        let lists = JAR_SETTINGS.iter().filter_map(|key| options.get(key));
        let added = self.added_jars.iter().map(String::as_str);
        let all = lists.flat_map(jars::split).chain(added);
        let mut seen = BTreeSet::new();
        let loaded = all.filter(|path| {
            crate::budget::charge(1);
            !jars::is_built_in(path) && seen.insert(*path)
        });
        loaded.map(str::to_owned).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FunctionKey {
    pub scope: FunctionScope,
    /// `None` for a system function.
    pub space: Option<Space>,
    /// In lower case, because function names are case-insensitive.
    pub name: String,
}

#[derive(Debug, Clone)]
pub(crate) enum Function {
    /// From CREATE FUNCTION. As in Flink, it is loaded when a query calls it.
    Imported(String),
    /// From a client, with its description.
    Registered(Arc<Signature>),
    /// Without arguments. Each call gets its own signature.
    Java(Arc<JavaCall>),
}

impl Function {
    pub fn java(class_name: &str, instance: Vec<u8>) -> Self {
        Self::Java(Arc::new(JavaCall {
            class_name: class_name.to_owned(),
            instance,
            arguments: Vec::new(),
        }))
    }
}

impl FunctionKey {
    pub fn system(name: &str) -> Self {
        Self {
            scope: FunctionScope::TemporarySystem,
            space: None,
            name: name.to_lowercase(),
        }
    }

    pub fn in_database(scope: FunctionScope, space: &Space, name: &str) -> Self {
        Self {
            scope,
            space: Some(space.clone()),
            name: name.to_lowercase(),
        }
    }

    pub fn full_name(&self) -> String {
        match &self.space {
            Some(space) => format!("{space}.{}", self.name),
            None => self.name.clone(),
        }
    }
}

impl Catalog {
    pub(crate) fn functions(&self) -> &Functions {
        &self.functions
    }

    pub(crate) fn functions_mut(&mut self) -> &mut Functions {
        Arc::make_mut(&mut self.functions)
    }

    /// The key of the function that a CREATE or DROP statement names.
    pub(crate) fn function_key(
        &self,
        scope: FunctionScope,
        name: &ObjectName,
    ) -> Result<FunctionKey> {
        match (scope, parts(name)?.as_slice()) {
            (FunctionScope::TemporarySystem, [only]) => Ok(FunctionKey::system(&only.value)),
            (FunctionScope::TemporarySystem, _) => {
                Err(SqlError::new("a system function belongs to no database")
                    .hint("remove the qualifier or the keyword SYSTEM")
                    .at(name))
            }
            (_, [_, _, _, _, ..]) => {
                Err(SqlError::new(format!("invalid function name '{name}'")).at(name))
            }
            _ => {
                let path = self.path(name)?;
                Ok(FunctionKey::in_database(scope, &path.space, &path.name))
            }
        }
    }

    /// The names of the system functions and of the functions of a database.
    pub(crate) fn function_names<'a>(&'a self, space: &'a Space) -> impl Iterator<Item = &'a str> {
        let keys = self.functions.defined.keys();
        keys.filter(move |key| key.space.as_ref().is_none_or(|own| own == space))
            .map(|key| key.name.as_str())
    }

    pub(super) fn has_permanent_functions(&self, space: &Space) -> bool {
        let mut keys = self.functions.defined.keys();
        keys.any(|key| key.scope == FunctionScope::Permanent && key.space.as_ref() == Some(space))
    }

    /// Removes the permanent functions of databases that were dropped.
    pub(crate) fn drop_orphaned_functions(&mut self) {
        let catalogs = self.catalogs.clone();
        let exists = |space: &Space| {
            let catalog = catalogs.get(&space.catalog);
            catalog.is_some_and(|it| it.databases.contains_key(&space.database))
        };
        self.functions_mut().defined.retain(|key, _| {
            key.scope != FunctionScope::Permanent || key.space.as_ref().is_some_and(exists)
        });
    }

    /// Whether other definitions of this session outlive it.
    pub(crate) fn shares_definitions(&self) -> bool {
        let overlay = self.overlay.as_ref();
        overlay.is_some_and(|overlay| overlay.shared.read_only_reason().is_none())
    }
}
