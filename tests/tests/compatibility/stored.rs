//! Opens every stored manifest and compiled plan in the test's process, and checks the savepoints against their jobs.

use std::path::{Path, PathBuf};

use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_sql::{SessionDefaults, StatementResult, parse_script};

use crate::compatibility::release::{data, files, name, read};
use crate::compatibility::site::NOT_NORMALIZED;
use crate::compatibility::sql::fixture::Fixture;
use crate::compatibility::sql::sql_fixtures;

fn plan(script: &str) -> Result<v1::JobGraph, String> {
    let mut session = weir_sql::Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let mut graph = None;
    for statement in parse_script(script).unwrap() {
        let result = session.execute(&statement);
        if let StatementResult::Job(job) = result.map_err(|error| error.to_string())? {
            graph = Some(job.graph);
        }
    }
    Ok(graph.unwrap())
}

fn compiled(directory: &Path) -> v1::JobGraph {
    let settings = Fixture::read(directory).settings();
    let script = format!(
        "{settings}EXECUTE PLAN '{}/plan.json';",
        directory.display()
    );
    let mut graph = plan(&script).unwrap();
    // As a job manager does with the graph that it receives.
    weir_upgrade::graph(&mut graph);
    graph
}

fn manifest(path: &Path) -> v1::Manifest {
    let decoded = weir_snapshot::manifest::decode(&std::fs::read(path).unwrap());
    decoded.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn with_savepoints() -> impl Iterator<Item = (PathBuf, v1::Manifest)> {
    sql_fixtures().into_iter().filter_map(|directory| {
        let path = directory.join("savepoint/_metadata");
        path.exists().then(|| (directory, manifest(&path)))
    })
}

fn refusal(graph: &v1::JobGraph, manifest: &v1::Manifest) -> Option<String> {
    let judged = weir_edits::judge(graph, manifest.clone(), false, CONNECTORS);
    judged.err().map(|problem| problem.message)
}

/// Why today's plan of the script does not take the state, even with the setting that the refusal names.
fn refusal_of_script(directory: &Path, manifest: &v1::Manifest) -> Option<String> {
    let script = read(&directory.join("job.sql"));
    let first = refusal(&plan(&script).unwrap(), manifest)?;
    if !first.contains(NOT_NORMALIZED) {
        return Some(first);
    }
    let script = format!("SET {NOT_NORMALIZED};\n{script}");
    refusal(&plan(&script).unwrap(), manifest)
}

fn operators(graph: &v1::JobGraph) -> impl Iterator<Item = &v1::Operator> {
    graph.vertices.iter().flat_map(|vertex| &vertex.chain)
}

#[test]
fn every_manifest_is_read() {
    let mut manifests = files(&data());
    manifests.retain(|path| name(path) == "_metadata");
    assert!(manifests.len() > 200, "{}", manifests.len());
    for path in manifests {
        assert!(!manifest(&path).operators.is_empty(), "{}", path.display());
    }
}

#[test]
fn every_plan_gets_the_current_form_and_the_properties_that_the_planner_records() {
    let mut compared = 0;
    for directory in sql_fixtures() {
        let (old, place) = (compiled(&directory), directory.display());
        let kinds = operators(&old).flat_map(|operator| &operator.kind);
        for expr in kinds.flat_map(|kind| kind.row_expressions()) {
            assert!(expr.expression.is_some(), "{place}: {}", expr.text);
        }
        weir_job::Job::try_from(old.clone()).unwrap();
        // The planner now refuses some of the scripts.
        let Ok(new) = plan(&read(&directory.join("job.sql"))) else {
            continue;
        };
        if weir_upgrade::is_same_plan(&old, &new) {
            compared += 1;
            for (derived, recorded) in operators(&old).zip(operators(&new)) {
                assert_eq!(derived.properties, recorded.properties, "{place}");
            }
        }
    }
    // Most scripts have got other plans since.
    assert!(compared >= 10, "{compared}");
}

#[test]
fn every_savepoint_fits_its_plan_and_its_script_unless_the_refusal_names_the_plan() {
    let mut failures = Vec::new();
    for (directory, manifest) in with_savepoints() {
        let is_replanned = ["replanned", "changes"].contains(&name(directory.parent().unwrap()));
        let of_script = refusal_of_script(&directory, &manifest)
            .filter(|refusal| !(is_replanned && refusal.contains("COMPILE PLAN")));
        let refusals = refusal(&compiled(&directory), &manifest)
            .into_iter()
            .chain(of_script);
        failures.extend(refusals.map(|refusal| format!("{}: {refusal}", directory.display())));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The job of a stored plan now writes other descriptions than its release did.
#[test]
fn the_next_savepoint_of_a_stored_plan_fits_the_script_too() {
    let mut failures = Vec::new();
    for (directory, mut manifest) in with_savepoints() {
        if refusal_of_script(&directory, &manifest).is_some() {
            continue;
        }
        manifest.descriptions = weir_edits::describe(&compiled(&directory), CONNECTORS).unwrap();
        let refusal = refusal_of_script(&directory, &manifest);
        failures.extend(refusal.map(|refusal| format!("{}: {refusal}", directory.display())));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
