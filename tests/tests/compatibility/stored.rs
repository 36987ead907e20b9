//! Opens every stored manifest and compiled plan in the test's process, and checks the savepoints against their jobs.

use std::collections::BTreeSet;
use std::path::Path;

use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_sql::{SessionDefaults, StatementResult, parse_script};

use crate::compatibility::release::{data, entries, files, name, read};
use crate::compatibility::site::{NOT_NORMALIZED, with_whole_old_rows};
use crate::compatibility::sql::fixture::Fixture;
use crate::compatibility::sql::sql_fixtures;

fn plan(script: &str) -> Result<v1::JobGraph, String> {
    job(script).map(|job| job.graph)
}

fn job(script: &str) -> Result<weir_sql::PlannedJob, String> {
    last_job(script).or_else(|refusal| match with_whole_old_rows(script, &refusal) {
        Some(declared) => last_job(&declared),
        None => Err(refusal),
    })
}

fn last_job(script: &str) -> Result<weir_sql::PlannedJob, String> {
    let mut session = weir_sql::Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let mut last = None;
    for statement in parse_script(script).unwrap() {
        let result = session.execute(&statement);
        if let StatementResult::Job(job) = result.map_err(|error| error.to_string())? {
            last = Some(job);
        }
    }
    Ok(last.unwrap())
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

fn refusal(graph: &v1::JobGraph, manifest: &v1::Manifest) -> Option<String> {
    let judged = weir_edits::judge(graph, manifest.clone(), false, CONNECTORS);
    judged.err().map(|problem| problem.message)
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

/// Returns whether the script still has the same plan, so that the properties could be compared.
fn assert_current_form(old: &v1::JobGraph, new: Option<&v1::JobGraph>, directory: &Path) -> bool {
    let place = directory.display();
    let kinds = operators(old).flat_map(|operator| &operator.kind);
    for expr in kinds.flat_map(|kind| kind.row_expressions()) {
        assert!(expr.expression.is_some(), "{place}: {}", expr.text);
    }
    weir_job::Job::try_from(old.clone()).unwrap();
    let same = new.filter(|new| weir_upgrade::is_same_plan(old, new));
    for (derived, recorded) in operators(old).zip(same.into_iter().flat_map(operators)) {
        assert_eq!(derived.properties, recorded.properties, "{place}");
    }
    same.is_some()
}

/// The savepoint must fit the stored plan, and the script unless the refusal names the plan. So must the next savepoint of that
/// plan's job, which has its graph.
fn refusals(old: &v1::JobGraph, mut new: v1::JobGraph, directory: &Path) -> Vec<String> {
    let mut stored = manifest(&directory.join("savepoint/_metadata"));
    let of_plan = refusal(old, &stored);
    if weir_edits::needs_earlier_batch_plan(&new, &stored, CONNECTORS) {
        let script = read(&directory.join("job.sql"));
        let restored = job(&format!(
            "SET 'execution.state-recovery.path' = '/savepoint';\n{script}"
        ));
        let mut earlier = restored.unwrap().earlier_graphs.into_iter();
        let is_final =
            |graph: &_| !weir_edits::needs_earlier_batch_plan(graph, &stored, CONNECTORS);
        new = earlier.find(is_final).unwrap();
    }
    let mut of_script = refusal(&new, &stored);
    if of_script
        .as_ref()
        .is_some_and(|refusal| refusal.contains(NOT_NORMALIZED))
    {
        let script = read(&directory.join("job.sql"));
        new = plan(&format!("SET {NOT_NORMALIZED};\n{script}")).unwrap();
        of_script = refusal(&new, &stored);
    }
    let is_replanned = ["replanned", "changes"].contains(&name(directory.parent().unwrap()));
    let of_script = match of_script {
        Some(refusal) if is_replanned && refusal.contains("COMPILE PLAN") => None,
        Some(refusal) => Some(refusal),
        None => {
            stored.descriptions = weir_edits::describe(old, CONNECTORS).unwrap();
            // The plans of development builds lack later corrections too.
            let earlier = v1::JobGraph {
                format_version: old.format_version.min(4),
                ..old.clone()
            };
            stored.graph = weir_edits::stored_graph(&earlier, CONNECTORS);
            // Only the user knows whether the times in the state have more digits than their types.
            if refusal(&new, &stored).is_some_and(|it| it.contains("kept fractional seconds")) {
                let permission = weir_common::settings::ALLOW_CHANGED_EXPRESSIONS.to_string();
                new.options.insert(permission, "true".to_owned());
            }
            refusal(&new, &stored).map(|refusal| format!("the next savepoint: {refusal}"))
        }
    };
    let all = of_plan.into_iter().chain(of_script);
    all.map(|refusal| format!("{}: {refusal}", directory.display()))
        .collect()
}

#[test]
fn widening_the_stored_numbers_of_an_unchanged_script_is_exact() {
    for directory in entries(&data().join("release-0.4.0/sql/wide_numbers")) {
        let new = plan(&read(&directory.join("job.sql"))).unwrap();
        let stored = manifest(&directory.join("savepoint/_metadata"));
        let edit = weir_edits::judge(&new, stored, false, CONNECTORS).unwrap();
        let verdict = edit.verdict.unwrap();
        let exact = v1::edit_verdict::Kind::Exact;
        assert_eq!(verdict.kind(), exact, "{directory:?}: {verdict:?}");
        let uids = |graph| BTreeSet::from_iter(operators(graph).map(|operator| &operator.uid));
        let old = compiled(&directory);
        assert!(uids(&old).is_subset(&uids(&new)), "{directory:?}");
    }
}

#[test]
fn guarding_the_expressions_of_an_unchanged_script_is_exact() {
    for directory in entries(&data().join("release-0.4.0/sql/guards")) {
        let new = plan(&read(&directory.join("job.sql"))).unwrap();
        let stored = manifest(&directory.join("savepoint/_metadata"));
        let edit = weir_edits::judge(&new, stored, false, CONNECTORS).unwrap();
        let verdict = edit.verdict.unwrap();
        let shown = format!("{verdict:?}");
        assert!(!shown.contains("$failure"), "{directory:?}: {shown}");
        // That join stores a new column, which only its check reads.
        if !directory.ends_with("unstored_column") {
            let exact = v1::edit_verdict::Kind::Exact;
            assert_eq!(verdict.kind(), exact, "{directory:?}: {shown}");
        }
    }
}

#[test]
fn every_plan_is_upgraded_and_every_savepoint_fits_its_plan_and_its_script() {
    let (mut compared, mut failures) = (0, Vec::new());
    for directory in sql_fixtures() {
        let old = compiled(&directory);
        // The planner now refuses some of the scripts without a savepoint.
        let new = plan(&read(&directory.join("job.sql")));
        compared += usize::from(assert_current_form(&old, new.as_ref().ok(), &directory));
        if directory.join("savepoint").exists() {
            failures.extend(refusals(&old, new.unwrap(), &directory));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    // Most scripts have got other plans since.
    assert!(compared >= 10, "{compared}");
}
