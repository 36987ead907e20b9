//! Resolves function names in Flink's order: temporary system functions, built-in functions,
//! temporary catalog functions, catalog functions.
//!
//! Like the time zone (`zone`), the visible functions are kept beside the planner, because every
//! expression can call one.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use sqlparser::ast::{ObjectName, Spanned};
use weir_proto::v1::{self, python_function::Code};

use super::Callee;
use crate::catalog::{Catalog, Function, FunctionKey, Space};
use crate::error::{Result, SqlError};
use crate::options::SessionOptions;
use crate::plan::java::{self, ClassPath};
use crate::plan::{aggregate, over};
use crate::python::{PythonSettings, Signature};
use crate::statement::{FunctionScope, parts};

thread_local! {
    static CURRENT: RefCell<Option<Names>> = const { RefCell::new(None) };
}

/// The user-defined functions that a query can call.
#[derive(Clone)]
pub(in crate::plan) struct Names {
    catalog: Rc<Catalog>,
    settings: Rc<PythonSettings>,
    pub class_path: Arc<ClassPath>,
    /// The database of the view or table that is being planned. It is searched first.
    owner: Option<Space>,
}

impl Names {
    pub fn new(catalog: &Catalog, options: &SessionOptions) -> Self {
        Self {
            catalog: Rc::new(catalog.clone()),
            settings: Rc::new(PythonSettings::of(options)),
            class_path: Arc::new(ClassPath::new(catalog, options)),
            owner: None,
        }
    }

    /// For the definition of a view or table in this database.
    pub fn within(&self, space: &Space) -> Self {
        Self {
            owner: Some(space.clone()),
            ..self.clone()
        }
    }

    /// Makes them visible while `plan` runs.
    pub fn apply<T>(self, plan: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(self));
        let planned = plan();
        CURRENT.set(before);
        planned
    }

    /// Where a name may be defined, in order of precedence.
    fn candidates(&self, name: &ObjectName) -> Vec<FunctionKey> {
        let in_database = |space: &Space, name: &str| {
            [FunctionScope::Temporary, FunctionScope::Permanent]
                .map(|scope| FunctionKey::in_database(scope, space, name))
        };
        let spaces = self.owner.iter().chain([self.catalog.space()]);
        if let Ok([only]) = parts(name).as_deref() {
            let spaces = spaces.filter(|_| !is_built_in_function(&only.value));
            let keys = spaces.flat_map(|space| in_database(space, &only.value));
            return std::iter::once(FunctionKey::system(&only.value))
                .chain(keys)
                .collect();
        }
        let paths = spaces.filter_map(|space| self.catalog.within(space).path(name).ok());
        paths
            .flat_map(|path| in_database(&path.space, &path.name))
            .collect()
    }

    fn find(&self, name: &ObjectName) -> Result<Option<Callee>> {
        let defined = &self.catalog.functions().defined;
        if defined.is_empty() {
            return Ok(None);
        }
        let candidates = self.candidates(name);
        let mut unresolved = None;
        let signature = match candidates.iter().find_map(|key| defined.get_key_value(key)) {
            None => return Ok(None),
            Some((_, Function::Registered(signature))) => signature.clone(),
            Some((key, Function::Java(call))) => {
                unresolved = Some(Arc::clone(&self.class_path));
                Arc::new(java::function::unresolved(&key.name, call))
            }
            Some((key, Function::Imported(path))) => {
                Arc::new(self.load(&key.name, path).map_err(|mut error| {
                    let reason = error.message;
                    error.message =
                        format!("cannot use Python function '{name}' ({path}): {reason}");
                    error.position = None;
                    error.at(name)
                })?)
            }
        };
        Ok(Some(Callee {
            unresolved,
            ..Callee::new(signature, name.span().start, self.owner.is_none())
        }))
    }

    fn load(&self, name: &str, import_path: &str) -> Result<Signature> {
        let Some(resolver) = &self.catalog.functions().resolver else {
            return Err(SqlError::new("this session cannot run Python"));
        };
        Signature::of(v1::PythonFunction {
            name: name.to_owned(),
            code: Some(Code::ImportPath(import_path.to_owned())),
            ..resolver.describe(import_path, &self.settings)?
        })
    }
}

/// The user-defined function that a name stands for, if any.
pub(super) fn find(name: &ObjectName) -> Result<Option<Callee>> {
    let names = CURRENT.with_borrow(Clone::clone);
    names.map_or(Ok(None), |names| names.find(name))
}

/// The unqualified names of the user-defined functions, for suggestions.
pub(in crate::plan) fn visible_names() -> Vec<String> {
    CURRENT.with_borrow(|names| {
        let catalogs = names.iter().map(|names| &names.catalog);
        let all = catalogs.flat_map(|catalog| catalog.function_names(catalog.space()));
        all.map(str::to_owned).collect()
    })
}

pub(crate) fn is_built_in_function(name: &str) -> bool {
    weir_expr::functions::lookup(name).is_some()
        || matches!(aggregate::find(name), Ok(Some(_)))
        || over::needs_over(name)
        || ["CURRENT_DATABASE", "TUMBLE", "HOP", "CUMULATE", "SESSION"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name))
}
