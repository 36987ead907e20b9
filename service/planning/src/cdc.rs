//! The databases of an application's CDC sources: their checks, and their replication slots.

use std::time::Duration;

use weir_application::reconcile::RecordExt as _;
use weir_common::problem::ErrorCode;
use weir_proto::v1;
use weir_proto::v1::java_answer::Result as Answer;

use crate::context::{Candidate, Context};
use crate::error::{Error, Result, unchecked};
use crate::files::StoredFiles;
use crate::version::Previous;

/// A status must not wait for the storage.
const PLAN_TIMEOUT: Duration = Duration::from_secs(2);

/// Of a scan whose connector is in a jar.
pub(crate) fn is_cdc(table: &v1::JarTable) -> bool {
    let connector = table.options.get("connector").map(String::as_str);
    !table.is_sink && matches!(connector, Some("postgres-cdc" | "mysql-cdc"))
}

fn scans(graph: &v1::JobGraph) -> impl Iterator<Item = &v1::JarTable> {
    let tables = graph.jars().filter_map(|jar| jar.table.as_ref());
    tables.filter(|table| is_cdc(table))
}

fn sources(graph: &v1::JobGraph) -> Vec<v1::CdcSource> {
    let native = scans(graph).map(|table| {
        let option = |key: &str| table.options.get(key);
        let reads_changes =
            option("scan.startup.mode").is_none_or(|mode| !mode.eq_ignore_ascii_case("snapshot"));
        let slot = option("debezium.slot.name").or(option("slot.name"));
        v1::CdcSource {
            table: table.path.last().cloned().unwrap_or_default(),
            replication_slot: slot.filter(|_| reads_changes).cloned().unwrap_or_default(),
        }
    });
    let hosted = graph.hosted.iter().flat_map(|job| job.cdc_sources.clone());
    native.chain(hosted).collect()
}

fn with_slots(graph: &v1::JobGraph) -> Vec<v1::CdcSource> {
    let mut sources = sources(graph);
    sources.retain(|source| !source.replication_slot.is_empty());
    sources
}

/// Whether both jobs may read this slot on one server. The servers of a hosted job are unknown.
fn may_share(slot: &str, own: &v1::JobGraph, other: &v1::JobGraph) -> bool {
    let [own, other] = [own, other].map(|graph| {
        let mut sources = sources(graph).into_iter();
        let index = sources.position(|source| source.replication_slot == slot)?;
        // Native sources come first.
        Some(scans(graph).nth(index).map(|table| {
            let option = |key: &str| table.options.get(key).map(String::as_str);
            (option("hostname"), option("port").unwrap_or("5432"))
        }))
    });
    own.zip(other)
        .is_some_and(|(own, other)| own.zip(other).is_none_or(|(own, other)| own == other))
}

/// A sentence for each of the graph's slots that another application names. A stopped one needs its slot as well.
pub(crate) async fn shared_slots(
    context: Context<'_>,
    graph: &v1::JobGraph,
) -> Result<Vec<String>> {
    let mut unshared = with_slots(graph);
    let mut sentences = Vec::new();
    for other in context.cluster.applications() {
        if unshared.is_empty() || context.record.is_some_and(|own| own.name == other.name) {
            continue;
        }
        let context = Context {
            record: Some(&other),
            ..context
        };
        let Some(current) = Previous::load(context, other.target_version()).await? else {
            continue;
        };
        let shared = unshared.extract_if(.., |source| {
            may_share(&source.replication_slot, graph, &current.plan)
        });
        sentences.extend(shared.map(|source| {
            format!(
                "table '{}': another application also uses replication slot '{}'",
                source.table, source.replication_slot
            )
        }));
    }
    Ok(sentences)
}

fn question(graph: &v1::JobGraph, drop_replication_slots: bool) -> v1::JavaQuestion {
    let environment = match &graph.hosted {
        Some(job) => Some(v1::JavaEnvironment {
            flink_version: job.flink_version.clone(),
            jars: job.jars.iter().chain(&job.plan).cloned().collect(),
            ..Default::default()
        }),
        None => graph.java.as_deref().cloned(),
    };
    let subject = v1::CdcQuestion {
        tables: scans(graph).cloned().collect(),
        has_plan: graph.hosted.is_some(),
        drop_replication_slots,
    };
    v1::JavaQuestion {
        environment,
        subject: Some(v1::java_question::Subject::Cdc(subject)),
    }
}

async fn ask(
    candidate: Candidate<'_>,
    question: v1::JavaQuestion,
    files: StoredFiles,
) -> Result<Vec<v1::TableConnection>> {
    match candidate.inspector.ask_java(question, files).await?.result {
        Some(Answer::Databases(answer)) => Ok(answer.connections),
        Some(Answer::Mistake(reason)) => Err(Error::failed(ErrorCode::FailedPrecondition, reason)),
        _ => Err(Error::failed(
            ErrorCode::Internal,
            "the task manager has given another answer",
        )),
    }
}

/// One result for each source. The job repeats the checks before it starts, so one that cannot run here is only reported.
pub(crate) async fn check(
    candidate: Candidate<'_>,
    graph: &v1::JobGraph,
    files: &StoredFiles,
) -> Vec<v1::TableConnection> {
    let sources = sources(graph);
    if sources.is_empty() {
        return Vec::new();
    }
    let answer = ask(candidate, question(graph, false), files.clone()).await;
    answer.unwrap_or_else(|error| {
        let unchecked = |source: v1::CdcSource| unchecked(source.table, &error);
        sources.into_iter().map(unchecked).collect()
    })
}

/// Those of the current version. `job` tells how much log they retain.
pub async fn slots(
    context: Context<'_>,
    job: Option<&v1::GetJobResponse>,
) -> Vec<v1::ReplicationSlot> {
    let Some(record) = context.record else {
        return Vec::new();
    };
    let active = context.cluster.job(&record.state().job_id);
    let sources = match active.as_ref().and_then(|job| job.graph.as_ref()) {
        Some(graph) => with_slots(graph),
        None => {
            let loading = Previous::load(context, record.current_version());
            match tokio::time::timeout(PLAN_TIMEOUT, loading).await {
                Ok(Ok(Some(current))) => with_slots(&current.plan),
                _ => Vec::new(),
            }
        }
    };
    let slot = |source: v1::CdcSource| {
        let activity = job.iter().flat_map(|job| &job.activity);
        let mut sizes = activity.map(|subtask| &subtask.retained_log_bytes);
        v1::ReplicationSlot {
            retained_bytes: sizes.find_map(|sizes| sizes.get(&source.replication_slot).copied()),
            name: source.replication_slot,
            table: source.table,
        }
    };
    sources.into_iter().map(slot).collect()
}

/// Of the current version.
pub async fn drop_slots(candidate: Candidate<'_>) -> Result<()> {
    let context = candidate.context;
    let Some(record) = context.record else {
        return Ok(());
    };
    let (name, state) = (&record.name, record.state());
    if state.job_active || !state.queue.is_empty() || !state.taken_by.is_empty() {
        let message = format!(
            "application '{name}' may be reading its replication slots; stop it with `weir app stop {name}`"
        );
        return Err(Error::failed(ErrorCode::WrongStatus, message));
    }
    let current = Previous::load(context, record.current_version()).await?;
    let Some(current) = current.filter(|current| !with_slots(&current.plan).is_empty()) else {
        return Ok(());
    };
    if let Some(shared) = shared_slots(context, &current.plan).await?.first() {
        let message = format!("{shared}; keep the slots, with `weir app delete {name}`");
        return Err(Error::failed(ErrorCode::FailedPrecondition, message));
    }
    let question = question(&current.plan, true);
    let jars = question.environment.iter().flat_map(|java| &java.jars);
    let files = StoredFiles::new(&record.directory_of(current.version), jars);
    let results = ask(candidate, question, files).await?;
    let failed = results.iter().filter(|result| result.is_fatal);
    let failures =
        Vec::from_iter(failed.map(|result| format!("table '{}': {}", result.table, result.error)));
    if failures.is_empty() {
        return Ok(());
    }
    let message = format!(
        "a replication slot was not dropped, so the application was not deleted\n  {}",
        failures.join("\n  ")
    );
    Err(Error::failed(ErrorCode::FailedPrecondition, message))
}
