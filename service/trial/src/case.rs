//! Carries out the steps of a case.

use std::path::Path;

use weir_common::yaml::Mistake;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_session::preview::Preview;
use weir_taskmanager::FunctionHost;

use crate::diff::difference;
use crate::error::{InFile, Result, TrialError, unknown};
use crate::file::{Action, Case, Content, TableRows};
use crate::given::{Given, Input};
use crate::job::Job;
use crate::report::Outcome;
use crate::rows::{Rows, is_json_lines};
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
        let mut notes = Vec::new();
        for step in &self.case.steps {
            let failed = |error: weir_dataflow::Error| {
                TrialError::of_job(&error, &self.case.file, step.line)
            };
            match &step.action {
                Action::Give(tables) => notes.extend(self.give(&mut job, tables)?),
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
                    job.decide_held_rows().map_err(failed)?;
                    let mut differences = self.compare(&job, &mut sinks, tables)?;
                    if !differences.is_empty() {
                        differences.extend(job.dropped_rows());
                        differences.extend(notes);
                        return Ok(Outcome::Failed(differences.join("\n")));
                    }
                }
            }
        }
        Ok(Outcome::Passed)
    }

    /// Lookup tables and those of processing-time joins come first, so that the order of `tables` does not decide whether a row finds its match.
    /// Returns notes for a failure.
    fn give(&self, job: &mut Job, tables: &[TableRows]) -> Result<Vec<String>> {
        let load = |rows| {
            let given = Given {
                rows,
                case: self.case,
                graph: &self.plan.graph,
                job,
                connectors: self.connectors,
            };
            given.load()
        };
        let mut tables = Vec::from_iter(tables);
        tables.sort_by_key(|rows| !job.loaded_tables.contains(&rows.table));
        let inputs: Vec<Input> = tables.into_iter().map(load).collect::<Result<_>>()?;
        inputs.iter().try_for_each(Input::replace_lookup_tables)?;
        inputs.iter().try_for_each(|input| input.feed(job))?;
        let notes = inputs.iter().filter_map(Input::note);
        Ok(notes.map(str::to_owned).collect())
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
                let mistake = unknown(expected.line, "sink table", &expected.table, known);
                return Err(mistake.in_file(file));
            };
            if let Some(text) = difference(table, &Rows::load(expected, file, None)?)? {
                let (file, line) = (file.display(), expected.line);
                differences.push(format!("{file}: line {line}: {text}"));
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
