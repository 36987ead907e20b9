//! Java code as the planner sees it: who answers questions about it, and its calls in a job.

mod resolver;

pub use weir_connectors_api::INSTALLABLE_CONNECTORS;
use weir_proto::v1;
use weir_proto::v1::python_function::Code;

pub use self::resolver::{JavaResolver, question_key};
use crate::error::SqlError;
use crate::python::{Language, functions_in};

pub(crate) const HOSTED: &str = "a script that names all of its jars can run on Flink's planner instead, with \
    `weir sql`, `weir job run` or `weir app deploy`";

/// The arguments of [`crate::Session::register_java_function`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JavaObject {
    pub name: String,
    pub class_name: String,
    pub instance: Vec<u8>,
}

/// The function of each Java call in a job.
pub fn functions_of(graph: &v1::JobGraph) -> impl Iterator<Item = &v1::PythonFunction> {
    functions_in(graph, Language::Java)
}

/// For something that only Flink's planner can do.
pub(crate) fn unsupported(what: &str) -> SqlError {
    SqlError::refusing(format!("{what} is not supported in a native job")).hint(HOSTED)
}

pub(crate) fn call_of(function: &v1::PythonFunction) -> Option<&v1::JavaCall> {
    match &function.code {
        Some(Code::Java(call)) => Some(call),
        _ => None,
    }
}

/// Whether a value of 'table.exec.planner' rules Flink's planner out.
pub fn requires_native(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("weir")
}
