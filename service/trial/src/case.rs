//! Carries out the steps of a case.

use std::path::Path;

use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::{RowKind, SourceEvent};
use weir_proto::v1;
use weir_session::preview::Preview;
use weir_taskmanager::FunctionHost;

use crate::diff::difference;
use crate::error::{Mistake, Result, TrialError};
use crate::file::{Action, Case, Content, TableRows};
use crate::job::Job;
use crate::report::Outcome;
use crate::rows::{KIND, Rows, check_updates, is_json_lines};
use crate::sinks::{Sinks, Style};
use crate::sources::SourceTable;

/// A case with the plan of its application.
pub struct Trial<'a> {
    pub case: &'a Case,
    pub plan: &'a Preview,
    pub connectors: ConnectorRegistry,
}

impl<'a> Trial<'a> {
    /// Stops at the first step with a difference. Blocks.
    pub fn run(&self, functions: &FunctionHost<'_>) -> Result<Outcome> {
        let mut sinks = Sinks::new(&self.plan.sinks, Style::Json)?;
        let mut job = Job::open(&self.plan.graph, self.case.start_ms(), functions)?;
        for step in &self.case.steps {
            let failed =
                |error: weir_dataflow::Error| job_failure(&error, &self.case.file, step.line);
            match &step.action {
                Action::Give(tables) => self.give(&mut job, tables)?,
                Action::ProcessingTime { time_ms } => {
                    job.set_processing_time(*time_ms).map_err(failed)?
                }
                Action::EventTime { time_ms } => {
                    let has_watermark = job.advance_event_time(*time_ms).map_err(failed)?;
                    if !has_watermark {
                        let message = "no query uses event time; use 'processing_time'";
                        return Err(Mistake::new(step.line, message).in_file(&self.case.file));
                    }
                }
                Action::EndInput => job.end_input().map_err(failed)?,
                Action::Expect(tables) => {
                    let mut differences = self.compare(&job, &mut sinks, tables)?;
                    if !differences.is_empty() {
                        differences.extend(job.dropped_rows());
                        return Ok(Outcome::Failed(differences.join("\n")));
                    }
                }
            }
        }
        Ok(Outcome::Passed)
    }

    /// Lookup tables come first, so that the order of `tables` does not decide whether a row finds its match.
    fn give(&self, job: &mut Job, tables: &[TableRows]) -> Result<()> {
        let mut loaded = Vec::new();
        for given in tables {
            let source = SourceTable::find(&self.plan.graph, given, self.case)?;
            let rows = Rows::load(given, &self.case.file)?;
            rows.check_names(source.schema.fields(), Some(KIND))?;
            let description = source.describe(self.connectors);
            let is_upsert = description
                .as_ref()
                .is_ok_and(|source| source.emits_upserts);
            let mut is_changelog =
                description.is_ok_and(|source| source.emits_updates || source.emits_upserts);
            for lookup in job
                .lookups
                .iter()
                .filter(|lookup| lookup.table == given.table)
            {
                lookup.replace(rows.batch(&lookup.schema)?.data().clone())?;
                is_changelog = false;
            }
            let mut kinds = rows.nodes.iter().filter_map(|row| row.get(KIND));
            let change = kinds.find(|kind| {
                kind.text()
                    .is_ok_and(|text| text != RowKind::Insert.short())
            });
            if !is_changelog && let Some(kind) = change {
                let message = format!(
                    "table '{}' is not read as a changelog; remove '{KIND}'",
                    given.table
                );
                return Err(Mistake::new(kind.line, message).in_file(&rows.file));
            }
            check_updates(&rows.nodes, is_upsert).map_err(|mistake| mistake.in_file(&rows.file))?;
            loaded.push(rows);
        }
        tables
            .iter()
            .zip(&loaded)
            .try_for_each(|(given, rows)| feed(job, &given.table, rows))
    }

    fn compare(&self, job: &Job, sinks: &mut Sinks, tables: &[TableRows]) -> Result<Vec<String>> {
        for written in job.take_written() {
            if let Some(table) = sinks.table_of(written.sink) {
                table.apply(&written.batch)?;
            }
        }
        let file = &self.case.file;
        let mut differences = Vec::new();
        for expected in tables {
            let Some(table) = sinks
                .tables
                .iter()
                .find(|table| table.name == expected.table)
            else {
                let known = sinks.tables.iter().map(|table| table.name.as_str());
                return Err(
                    Mistake::unknown(expected.line, "sink table", &expected.table, known)
                        .in_file(file),
                );
            };
            if let Some(text) = difference(table, &Rows::load(expected, file)?)? {
                differences.push(format!(
                    "{}: line {}: {text}",
                    file.display(),
                    expected.line
                ));
            }
        }
        Ok(differences)
    }

    /// The first file of `given` that does not exist, with a job that reads its table. The job has yet to become a [`Preview`].
    pub fn missing_recording(&self) -> Result<Option<(&'a Path, v1::JobGraph)>> {
        let (case, graph) = (self.case, &self.plan.graph);
        let steps = case.steps.iter().filter_map(|step| match &step.action {
            Action::Give(tables) => Some(tables),
            _ => None,
        });
        for given in steps.flatten() {
            if let Content::File(path) = &given.content
                && !path.exists()
            {
                if !is_json_lines(path) {
                    let message = "a recording is in JSON Lines; use the extension .jsonl";
                    return Err(Mistake::new(given.line, message).in_file(&case.file));
                }
                let scan = SourceTable::find(graph, given, case)?.scan(graph, self.connectors)?;
                return Ok(Some((path.as_path(), scan)));
            }
        }
        Ok(None)
    }
}

/// One row at a time, so that no result depends on how rows fall into batches.
fn feed(job: &mut Job, table: &str, rows: &Rows) -> Result<()> {
    let mut feeds = Vec::new();
    for scan in job.scans.iter().filter(|scan| scan.table == table) {
        feeds.push((scan.feed.clone(), rows.batch(&scan.schema)?));
    }
    for (index, row) in rows.nodes.iter().enumerate() {
        for (feed, batch) in &feeds {
            let batch = batch.slice(index, 1);
            feed.push(SourceEvent::Batch { split: 0, batch });
        }
        job.settle()
            .map_err(|error| job_failure(&error, &rows.file, row.line))?;
    }
    Ok(())
}

fn job_failure(error: &weir_dataflow::Error, file: &Path, line: usize) -> TrialError {
    Mistake::new(line, format!("the job failed: {error}")).in_file(file)
}
