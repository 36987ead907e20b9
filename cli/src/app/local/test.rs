//! `weir test`. Doc comments of the arguments are the `--help` texts.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::io::{Write, stdout};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use clap::ValueHint::FilePath;
use serde_json::json;
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_dataflow::RowKind;
use weir_session::preview::Preview;
use weir_session::running::Rows;
use weir_taskmanager::{FunctionHost, FunctionOptions};
use weir_trial::{Case, CaseReport, Outcome, TestFile, Trial, json_lines, junit};

use super::sample::sample;
use super::{LocalApplication, LocalPreview, plan_preview, test_files};
use crate::app::args::Overrides;
use crate::app::definition::Definition;
use crate::args::{EnvironmentArg, OutputFormat, check_used, duration};
use crate::code::files::{temporary_directory, write};
use crate::output::errors;
use crate::output::terminal::{notice, printable};
use crate::project::Project;

#[derive(Debug, Clone, Args)]
pub struct TestArgs {
    /// Test files (YAML), or directories to search for *.test.yaml.
    #[arg(value_name = "PATH", value_hint = FilePath, default_value = ".")]
    files: Vec<PathBuf>,
    /// Run only the cases whose names contain this text.
    #[arg(long, value_name = "TEXT")]
    case: Option<String>,
    /// Write a report in JUnit XML.
    #[arg(long, value_name = "FILE", value_hint = FilePath)]
    junit: Option<PathBuf>,
    /// Override a runtime property, for example input.topic=orders. Can be repeated.
    #[arg(long, value_name = "GROUP.KEY=VALUE")]
    property: Vec<String>,
    #[command(flatten)]
    environment: EnvironmentArg,
    /// Create the missing .jsonl files of 'given' from the real sources.
    #[arg(long)]
    record: bool,
    /// Rows to record for each file.
    #[arg(long, value_name = "N", default_value_t = 100, requires = "record", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rows: u32,
    /// Stop recording a file after this time.
    #[arg(long, value_name = "DURATION", default_value = "10s", requires = "record", value_parser = duration)]
    duration: Duration,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    format: OutputFormat,
}

pub async fn run(config: &Config, args: TestArgs) -> anyhow::Result<()> {
    let mut runner = Runner {
        config,
        args: &args,
        directory: temporary_directory("weir-test-")?,
        reports: Vec::new(),
    };
    let paths = test_files::find(&args.files)?;
    runner.check_used("--property", &args.property, &paths)?;
    for path in &paths {
        runner.run_file(path).await?;
    }
    let reports = &runner.reports;
    if let Some(path) = &args.junit {
        write(path, junit(reports))?;
    }
    ensure!(
        !reports.is_empty(),
        "no case has a name that matches --case"
    );
    let total = reports.len();
    let has_failed = |report: &&CaseReport| report.outcome != Outcome::Passed;
    let failed = reports.iter().filter(has_failed).count();
    ensure!(failed == 0, "{failed} of {total} cases failed");
    notice(&format!("{total} of {total} cases passed."));
    Ok(())
}

struct Runner<'a> {
    config: &'a Config,
    args: &'a TestArgs,
    /// For the code of Python and Java functions.
    directory: tempfile::TempDir,
    reports: Vec<CaseReport>,
}

impl Runner<'_> {
    /// Fails only if it cannot print. An invalid file counts as one case.
    async fn run_file(&mut self, path: &Path) -> anyhow::Result<()> {
        let read = TestFile::read(path).map_err(Into::into).and_then(|file| {
            let origin = format!("{}: property", path.display());
            self.check_used(&origin, &file.properties, &[path])
                .map(|()| file)
        });
        let file = match read {
            Ok(file) => file,
            Err(error) => return self.report(path, "(file)", Err(error), Duration::ZERO),
        };
        let wanted = self.args.case.clone().unwrap_or_default();
        let mut plans = HashMap::new();
        for case in file.cases.iter().filter(|case| case.name.contains(&wanted)) {
            let started = Instant::now();
            let result = self.run_case(&file, case, &mut plans).await;
            self.report(path, &case.name, result, started.elapsed())?;
        }
        Ok(())
    }

    /// Refuses an override that none of the files' applications uses. If one cannot be read, its cases report that.
    fn check_used(
        &self,
        origin: &str,
        overrides: &[String],
        paths: &[impl AsRef<Path>],
    ) -> anyhow::Result<()> {
        if overrides.is_empty() {
            return Ok(());
        }
        let mut used = BTreeSet::new();
        for path in paths {
            let Ok(file) = &TestFile::read(path.as_ref()) else {
                return Ok(());
            };
            for path in BTreeSet::from_iter(file.cases.iter().map(|case| &case.application)) {
                let read = |overrides| Definition::read_whole(self.config, path, overrides);
                let definition = self.overrides(file, path).and_then(read);
                match definition.and_then(|definition| definition.used_properties()) {
                    Ok(Some(names)) => used.extend(names),
                    _ => return Ok(()),
                }
            }
        }
        check_used(origin, overrides, &used)
    }

    fn overrides(&self, file: &TestFile, application: &Path) -> anyhow::Result<Overrides> {
        let mut overrides = Overrides {
            settings: file.settings.clone(),
            property: [file.properties.as_slice(), self.args.property.as_slice()].concat(),
            project: Project::find(application, self.args.environment.env.as_deref())?,
            ..Overrides::default()
        };
        if let Some(project) = overrides.project.as_mut().and_then(Arc::get_mut) {
            project.complete_defaults()?;
        }
        Ok(overrides)
    }

    async fn run_case(
        &self,
        file: &TestFile,
        case: &Case,
        plans: &mut HashMap<PathBuf, LocalPreview>,
    ) -> anyhow::Result<Outcome> {
        let preview: &LocalPreview = match plans.entry(case.application.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let overrides = self.overrides(file, &case.application)?;
                let application =
                    LocalApplication::read(self.config, &case.application, overrides)?;
                new.insert(plan_preview(self.config, application, None).await?)
            }
        };
        let plan = &preview.plan;
        let trial = Trial {
            case,
            plan,
            connectors: CONNECTORS,
        };
        while self.args.record
            && let Some((path, scan)) = trial.missing_recording()?
        {
            let recorded = self.record(Preview::of(scan, CONNECTORS)?, path).await;
            recorded.with_context(|| format!("cannot record {}", path.display()))?;
        }
        let options = FunctionOptions::new(self.config);
        let runtime = tokio::runtime::Handle::current();
        let folder = self.directory.path().join("job");
        let python = FunctionHost::new(&plan.graph, &options, &folder, &self.config.s3, &runtime);
        Ok(tokio::task::block_in_place(|| trial.run(&python))?)
    }

    async fn record(&self, scan: Preview, path: &Path) -> anyhow::Result<()> {
        let sink = scan.sinks.first().context("the job has no sink")?;
        let (wanted, duration) = (self.args.rows as usize, self.args.duration);
        let mut lines: Vec<String> = Vec::new();
        // The number of lines up to the last one that is not the first half of an update.
        let mut complete = 0;
        let receive = |rows: Rows| {
            for batch in &rows.batches {
                for (row, line) in json_lines(batch, &sink.schema)?.into_iter().enumerate() {
                    lines.push(line);
                    if batch.kind(row) != RowKind::UpdateBefore {
                        complete = lines.len();
                    }
                    if complete >= wanted {
                        return Ok(true);
                    }
                }
            }
            Ok(false)
        };
        let never = std::future::pending();
        sample(self.config, scan.graph, duration, never, receive).await?;
        lines.truncate(complete);
        ensure!(
            !lines.is_empty(),
            "table '{}' delivered no rows; raise --duration, or check where it starts reading",
            sink.table
        );
        write(path, lines.concat())?;
        let noun = if complete == 1 { "row" } else { "rows" };
        let path = path.display();
        notice(&format!("Recorded {complete} {noun} in {path}."));
        Ok(())
    }

    fn report(
        &mut self,
        path: &Path,
        name: &str,
        result: anyhow::Result<Outcome>,
        duration: Duration,
    ) -> anyhow::Result<()> {
        let file = path.display().to_string();
        let outcome = result.unwrap_or_else(|error| Outcome::Error(errors::message(&error)));
        let (status, message) = (outcome.status(), outcome.message());
        if self.args.format == OutputFormat::Json {
            let duration_ms = duration.as_millis() as u64;
            let object = json!({ "file": file, "name": name, "status": status, "message": message, "duration_ms": duration_ms });
            writeln!(stdout(), "{object}")?;
        } else {
            writeln!(stdout(), "{status:6}  {file}: {}", printable(name))?;
            match outcome {
                Outcome::Passed => {}
                Outcome::Failed(_) => writeln!(stdout(), "{}", printable(message))?,
                Outcome::Error(_) => notice(&format!("error: {}", printable(message))),
            }
        }
        self.reports.push(CaseReport {
            file,
            name: name.to_owned(),
            outcome,
            duration,
        });
        Ok(())
    }
}
