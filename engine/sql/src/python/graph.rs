//! The Python functions of a job graph.

use weir_proto::v1::{self, JobGraph, operator::Kind, python_function};

use crate::error::{Result, SqlError};

/// The function of each call in a job. A function that is called twice occurs twice.
pub fn functions_of(graph: &JobGraph) -> impl Iterator<Item = &v1::PythonFunction> {
    let calls = operators(graph).flat_map(calls);
    calls.filter_map(|call| call.function.as_ref())
}

fn operators(graph: &JobGraph) -> impl Iterator<Item = &v1::Operator> {
    graph.vertices.iter().flat_map(|vertex| &vertex.chain)
}

fn calls(operator: &v1::Operator) -> &[v1::PythonCall] {
    match &operator.kind {
        Some(Kind::PythonCalc(calc)) => &calc.calls,
        Some(Kind::PythonCorrelate(correlate)) => correlate.call.as_slice(),
        _ => &[],
    }
}

/// Checks the Python operators and artifact references of a submitted graph.
///
/// # Errors
/// If a task manager could not run them.
pub fn check_graph(graph: &JobGraph) -> Result<()> {
    for operator in operators(graph) {
        let is_table = match operator.kind {
            Some(Kind::PythonCalc(_)) => false,
            Some(Kind::PythonCorrelate(_)) => true,
            _ => continue,
        };
        let invalid = |reason| SqlError::new(format!("operator '{}' {reason}", operator.name));
        if graph.format_version < 2 || graph.python.is_none() {
            return Err(invalid(
                "requires job graph format 2 and a Python environment",
            ));
        }
        let calls = calls(operator);
        if calls.is_empty() || !calls.iter().all(|call| is_runnable(call, is_table)) {
            return Err(invalid(
                "lacks a function, its code, or a matching function kind",
            ));
        }
    }
    let pickles = functions_of(graph).filter_map(|function| match &function.code {
        Some(python_function::Code::PickledArtifact(artifact)) => Some(artifact),
        _ => None,
    });
    let environment = graph.python.iter();
    let files = environment.flat_map(|it| it.files.iter().chain(&it.packages));
    files.chain(pickles).try_for_each(check_artifact)
}

fn is_runnable(call: &v1::PythonCall, is_table: bool) -> bool {
    call.function.as_ref().is_some_and(|function| {
        function.code.is_some()
            && function.kind() != python_function::Kind::Unspecified
            && (function.kind() == python_function::Kind::Table) == is_table
    })
}

/// Task managers use the hash and the name as file names.
fn check_artifact(artifact: &v1::Artifact) -> Result<()> {
    let (name, hash) = (artifact.name.as_str(), artifact.sha256.as_str());
    if matches!(name, "" | "." | "..") || name.contains(['/', '\0']) {
        return Err(SqlError::new(format!(
            "artifact name '{name}' is not a file name"
        )));
    }
    let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    if hash.len() != 64 || !hash.bytes().all(is_hex) {
        return Err(SqlError::new(format!(
            "artifact '{name}' has an invalid SHA-256 hash"
        )));
    }
    Ok(())
}
