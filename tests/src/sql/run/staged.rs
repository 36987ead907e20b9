//! Runs a case whose job writes to a sink while its rows arrive in two deliveries, with an optional edit in between.

use anyhow::Context;
use weir_proto::v1::SubtaskInfo;

use super::{Place, Runner, TIMEOUT, has_read};
use crate::cluster::Cluster;
use crate::eventually::eventually;
use crate::rows::{fold_debezium, read_lines};
use crate::services::SharedPostgres;
use crate::sql::case::{Case, Stages};
use crate::sql::feed::{self, Portion};
use crate::sql::fold::Rows;

/// Where a case writes and looks up rows.
struct Outside<'a> {
    place: &'a Place<'a>,
    database: Option<SharedPostgres>,
}

/// A job that is cancelled if its case fails, because it would keep slots of the shared cluster.
struct Submitted<'a> {
    cluster: &'a Cluster,
    /// `None` once it has stopped.
    job: Option<String>,
}

impl Submitted<'_> {
    fn submit(&mut self, script: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let job = self.cluster.submit(script, arguments)?;
        self.job = Some(job.clone());
        Ok(job)
    }

    /// Returns the savepoint.
    fn stop(&mut self, place: &Place<'_>) -> anyhow::Result<String> {
        let job = self.job.as_deref().context("no job is running")?;
        let savepoints = place.folder.join("savepoints").display().to_string();
        let savepoint = self.cluster.api()?.stop(job, &savepoints)?;
        self.job = None;
        Ok(savepoint)
    }
}

impl Drop for Submitted<'_> {
    fn drop(&mut self) {
        if let Some(job) = &self.job {
            self.cluster.call("cancel", &[job]).ok();
        }
    }
}

impl Runner {
    /// Returns how the sink differs from `expected` in the end.
    pub(super) fn staged(
        &self,
        place: &Place<'_>,
        parallelism: u32,
        expected: &[String],
    ) -> anyhow::Result<String> {
        let (case, stages) = (place.case, stages_of(place.case)?);
        let last = stages.edited.as_deref().unwrap_or(case);
        let outside = Outside::new(place, last)?;
        let parallelism = parallelism.to_string();
        let mut rows = outside.deliver(false)?;
        let mut submitted = Submitted {
            cluster: &self.cluster,
            job: None,
        };
        let mut job = submitted.submit(&outside.script(case)?, &["--parallelism", &parallelism])?;
        let subtasks = self.wait_for_rows(&job, &[], &rows)?;
        self.cluster.wait_for_checkpoint_after_now(&job, TIMEOUT)?;
        let mut previous = Vec::new();
        if stages.edited.is_some() {
            let savepoint = submitted.stop(place)?;
            if stages.may_be_from_now_on
                && self.is_from_now_on(place, &outside.script(last)?, &savepoint)?
            {
                return Ok(String::new());
            }
            let arguments = [
                "--parallelism",
                &parallelism,
                "--from-savepoint",
                &savepoint,
            ];
            job = match submitted.submit(&outside.script(last)?, &arguments) {
                Err(refusal) if stages.may_refuse && refusal.to_string().contains("operator '") => {
                    return Ok(String::new());
                }
                job => job?,
            };
            self.cluster.wait_for_state(&job, "RUNNING", TIMEOUT)?;
            previous = subtasks;
        }
        std::thread::sleep(stages.wait);
        outside.execute(&stages.then_database)?;
        for ((_, count), (_, more)) in rows.iter_mut().zip(outside.deliver(true)?) {
            *count += more;
        }
        self.wait_for_rows(&job, &previous, &rows)?;
        let expected = normalized(expected.iter().map(String::as_str))?;
        let difference = || anyhow::Ok(outside.sink_rows(last)?.difference(&expected));
        // The comparison after the stop reports what is wrong, also if the right rows were there only for a moment.
        eventually("the sink is right", TIMEOUT, || {
            difference().ok().filter(String::is_empty)
        })
        .ok();
        submitted.stop(place)?;
        difference()
    }

    fn is_from_now_on(
        &self,
        place: &Place<'_>,
        script: &str,
        savepoint: &str,
    ) -> anyhow::Result<bool> {
        let file = place.folder.join("edited.sql");
        std::fs::write(&file, script)?;
        let arguments = [&file.display().to_string(), "--diff", savepoint];
        let plan = self.cluster.call("plan", &arguments)?;
        Ok(plan.contains("Verdict: from now on"))
    }

    fn wait_for_rows(
        &self,
        job: &str,
        previous: &[SubtaskInfo],
        rows: &[(String, u64)],
    ) -> anyhow::Result<Vec<SubtaskInfo>> {
        let mut seen = Vec::new();
        let has_all = eventually("all rows are read", TIMEOUT, || {
            seen = self.subtasks(job.to_owned())?;
            has_read(&seen, previous, rows).then(|| seen.clone())
        });
        has_all.with_context(|| format!("the job is {seen:?}"))
    }
}

fn stages_of(case: &Case) -> anyhow::Result<&Stages> {
    case.stages.as_ref().context("there is no '== sink'")
}

/// The order of the fields does not count.
fn normalized<'a>(rows: impl Iterator<Item = &'a str>) -> anyhow::Result<Rows> {
    let rows = rows.map(|row| Ok(row.parse::<serde_json::Value>()?.to_string()));
    Ok(Rows::of(&rows.collect::<anyhow::Result<Vec<_>>>()?))
}

fn is_keyed(stages: &Stages) -> bool {
    stages.sink_columns.contains("PRIMARY KEY")
}

impl<'a> Outside<'a> {
    /// The table in the database has the columns of the `last` version.
    fn new(place: &'a Place<'a>, last: &Case) -> anyhow::Result<Self> {
        let stages = stages_of(last)?;
        let needs_database = is_keyed(stages) || !stages.database.is_empty();
        let database = needs_database.then(SharedPostgres::connect).transpose()?;
        let outside = Self { place, database };
        for (path, content) in &stages.files {
            let path = place.folder.join(path);
            std::fs::create_dir_all(path.parent().unwrap_or(place.folder))?;
            std::fs::write(path, content)?;
        }
        if is_keyed(stages) {
            let columns = stages
                .sink_columns
                .replace(" STRING", " TEXT")
                .replace(" NOT ENFORCED", "");
            outside.execute(&format!("CREATE TABLE sink ({columns})"))?;
        }
        outside.execute(&stages.database)?;
        Ok(outside)
    }

    fn execute(&self, statements: &str) -> anyhow::Result<String> {
        match &self.database {
            Some(database) if !statements.is_empty() => database.psql(statements),
            _ => Ok(String::new()),
        }
    }

    /// Returns the number of new rows of each table.
    fn deliver(&self, is_second: bool) -> anyhow::Result<Vec<(String, u64)>> {
        let tables = self.place.case.tables.iter();
        tables
            .map(|table| {
                Ok((
                    table.name.clone(),
                    feed::deliver(self.place.folder, table, is_second)?,
                ))
            })
            .collect()
    }

    fn script(&self, case: &Case) -> anyhow::Result<String> {
        let (stages, folder) = (stages_of(case)?, self.place.folder);
        let url = self
            .database
            .as_ref()
            .map(SharedPostgres::jdbc_url)
            .unwrap_or_default();
        let jdbc = format!(
            "'connector' = 'jdbc', 'url' = '{url}', 'username' = 'weir', 'password' = 'weirtest'"
        );
        let mut options = if is_keyed(stages) {
            format!("{jdbc}, 'table-name' = 'sink'")
        } else {
            format!(
                "'connector' = 'filesystem', 'path' = '{}/sink', 'format' = 'debezium-json'",
                folder.display()
            )
        };
        if !stages.sink_options.is_empty() {
            options = format!("{options}, {}", stages.sink_options);
        }
        let statements = case.statements.replace("$JDBC", &jdbc);
        let statements = statements.replace("$FOLDER", &folder.display().to_string());
        let (mut inserts, definitions): (Vec<&str>, Vec<&str>) = statements
            .lines()
            .partition(|line| line.starts_with("INSERT "));
        let insert = format!("INSERT INTO sink {};", case.sql);
        inserts.extend((!case.sql.is_empty()).then_some(insert.as_str()));
        Ok(format!(
            "SET 'execution.checkpointing.interval' = '200 ms';\nSET 'execution.checkpointing.dir' = '{}/checkpoints';\n{}CREATE TABLE sink ({}) WITH ({options});\n{}\nEXECUTE STATEMENT SET BEGIN\n{}\nEND;\n",
            folder.display(),
            Place { case, folder }.header(Portion::Delivered),
            stages.sink_columns,
            definitions.join("\n"),
            inserts.join("\n"),
        ))
    }

    fn sink_rows(&self, case: &Case) -> anyhow::Result<Rows> {
        let rows: Vec<String> = if is_keyed(stages_of(case)?) {
            self.execute("SELECT row_to_json(sink) FROM sink")?
                .lines()
                .map(str::to_owned)
                .collect()
        } else {
            let changes = read_lines(&self.place.folder.join("sink"))?;
            fold_debezium(&changes)?
                .iter()
                .map(ToString::to_string)
                .collect()
        };
        normalized(rows.iter().map(String::as_str))
    }
}
