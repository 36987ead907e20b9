//! Compares a planned version with the one that it would replace: its code, and its rows for a sample of the input.

use weir_application::reconcile::RecordExt as _;
use weir_application::spec::nonzero;
use weir_edits::skips;
use weir_job::artifacts::{of_python, sha256};
use weir_proto::v1;
use weir_sql::values_row_count;

use crate::changes;
use crate::context::Candidate;
use crate::error::{Error, Result};
use crate::source::Source;
use crate::storage::load_file;
use crate::version::{Planned, Previous};

const DEFAULTS: v1::DiffOptions = v1::DiffOptions {
    records: 10_000,
    duration_ms: 5000,
    shown_rows: 20,
};
const LIMITS: v1::DiffOptions = v1::DiffOptions {
    records: 100_000,
    duration_ms: 30_000,
    shown_rows: 1000,
};

pub(crate) fn check_request(request: &v1::DeployApplicationRequest) -> Result<()> {
    let Some(options) = request.diff else {
        return Ok(());
    };
    let mistake = if !request.dry_run || request.defer_checks {
        "requires dry_run, and cannot be combined with defer_checks".to_owned()
    } else if options.records > LIMITS.records {
        format!("at most {} records of a table can be read", LIMITS.records)
    } else if options.duration_ms > LIMITS.duration_ms {
        let seconds = LIMITS.duration_ms / 1000;
        format!("the tables can be read for at most {seconds} s")
    } else if options.shown_rows > LIMITS.shown_rows {
        format!("at most {} rows can be shown", LIMITS.shown_rows)
    } else {
        return Ok(());
    };
    Err(Error::invalid_request(format!("diff: {mistake}")))
}

/// Without `refusal`.
pub(crate) async fn compare(
    candidate: Candidate<'_>,
    (source, planned): (&Source, &Planned),
    previous: Option<&Previous<'_>>,
    options: v1::DiffOptions,
) -> Result<v1::ApplicationDiff> {
    let Some(previous) = previous else {
        return Ok(not_compared("the application has no planned version"));
    };
    let deployed =
        Source::of_version(candidate.context.storage, previous.record, previous.version).await?;
    let from_version = previous.version.number;
    let scripts = deployed.script.as_ref().zip(source.script.as_ref());
    let code = scripts
        .map(|(before, after)| changes::of_script(before, after, candidate.context.connectors))
        .filter(|hunks| !hunks.is_empty())
        .map(|hunks| format!("--- version {from_version}\n+++ new version\n{hunks}"));
    Ok(v1::ApplicationDiff {
        from_version,
        code: code.unwrap_or_default(),
        ..rows(candidate, planned, previous, with_defaults(options)).await?
    })
}

async fn rows(
    candidate: Candidate<'_>,
    planned: &Planned,
    previous: &Previous<'_>,
    options: v1::DiffOptions,
) -> Result<v1::ApplicationDiff> {
    let (context, graphs) = (candidate.context, (&previous.plan, planned.graph()));
    let is_input = |source: &v1::Source| values_row_count(source).is_none();
    let mut samples = match crate::sample::reads(graphs, is_input, context.connectors) {
        Ok(samples) => samples,
        Err(reason) => return Ok(not_compared(reason)),
    };
    for source in samples.iter_mut().flat_map(|sample| &mut sample.source) {
        let skipped = &previous.record.state().skipped_records;
        source.skipped_records = skips::positions(skipped, (graphs.1, source), context.connectors);
    }
    // Both versions run with the rights of the new one, which may have another profile or author.
    let rights = v1::ApplicationVersion {
        spec: Some(candidate.spec.clone()),
        ..previous.version.clone()
    };
    if let Err(error) = context.cluster.check_graph(&rights, &previous.plan).await {
        return Ok(not_compared(format!(
            "the deployed version cannot run here: {error}"
        )));
    }
    let (mut before, mut after) = (previous.plan.clone(), planned.graph().clone());
    let directory = previous.record.directory_of(previous.version);
    for artifact in [&mut before, &mut after].into_iter().flat_map(of_python) {
        let mut files = planned.artifacts.files.iter();
        let content = match files.find(|content| sha256(content) == artifact.sha256) {
            Some(content) => content.clone(),
            None => load_file(context.storage, &directory, &artifact.sha256).await?,
        };
        artifact.content = content.into();
    }
    let tests = v1::PlannedTests {
        graph: Some(after),
        tests: String::new(),
        comparison: Some(v1::PlannedComparison {
            previous: Some(before),
            samples,
            options: Some(options),
        }),
    };
    let compared = candidate.inspector.compare(tests).await;
    Ok(compared.unwrap_or_else(not_compared))
}

fn not_compared(reason: impl ToString) -> v1::ApplicationDiff {
    v1::ApplicationDiff {
        not_compared: reason.to_string(),
        ..Default::default()
    }
}

fn with_defaults(options: v1::DiffOptions) -> v1::DiffOptions {
    v1::DiffOptions {
        records: nonzero(options.records).unwrap_or(DEFAULTS.records),
        duration_ms: nonzero(options.duration_ms).unwrap_or(DEFAULTS.duration_ms),
        shown_rows: nonzero(options.shown_rows).unwrap_or(DEFAULTS.shown_rows),
    }
}
