//! Runs cases through the real client on a cluster.

mod staged;

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::Context;
use weir_proto::v1;

use super::case::{Case, Expected};
use super::feed::{self, Portion};
use super::fold::Rows;
use crate::cluster::Cluster;
use crate::eventually::eventually;
use crate::services::{Service, Shared};
use crate::tier;

/// No case works for longer, also on a machine that does much else.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How a case is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// From the first row to the last at a parallelism.
    Plain(u32),
    /// Stopped with a savepoint about half way, and started from it at another parallelism.
    Restored(u32, u32),
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(parallelism) => write!(f, "parallelism {parallelism}"),
            Self::Restored(before, after) => {
                write!(f, "restored, parallelism {before} and then {after}")
            }
        }
    }
}

/// The modes that a case is run in. The parallelisms of the restore are given by its name, so that all pairs come up among many cases.
pub fn modes(case: &Case) -> Vec<Mode> {
    if matches!(case.expected, Expected::Error(_)) {
        return vec![Mode::Plain(1)];
    }
    if case.stages.is_some() {
        return [1, 3].map(Mode::Plain).into();
    }
    let sum: usize = case.name.bytes().map(usize::from).sum();
    let is_restored = case.no_restore.is_none() && !case.tables.is_empty();
    let mut modes: Vec<Mode> = match case.no_parallel {
        Some(_) => vec![Mode::Plain(1)],
        None if tier::is_full() => [1, 3, 4].map(Mode::Plain).into(),
        // The parallelism that the restore below lacks, if it lacks one.
        None if is_restored => vec![Mode::Plain([3, 1, 3][sum % 3])],
        None => [1, 3].map(Mode::Plain).into(),
    };
    if is_restored {
        let (before, after) = match case.no_parallel {
            Some(_) => (1, 1),
            None => [(1, 2), (2, 3), (3, 1)][sum % 3],
        };
        modes.push(Mode::Restored(before, after));
    }
    modes
}

/// Whether a case expects an error, and `plan` returns that error for its script.
pub fn is_refused_by(case: &Case, plan: impl FnOnce(&str) -> Option<String>) -> bool {
    let Expected::Error(parts) = &case.expected else {
        return false;
    };
    let folder = Path::new("/nonexistent");
    let script = Place { case, folder }.script(Portion::All, "");
    plan(&script.text).is_some_and(|message| script.error_difference(&message, parts).is_empty())
}

/// The cluster that cases run on.
pub struct Runner {
    server: Shared,
    /// Other cases may have caused these.
    earlier_panics: usize,
    cluster: Cluster,
}

/// What the client said.
struct Answer {
    succeeded: bool,
    out: String,
    err: String,
}

impl Runner {
    /// Queries and submitted jobs share a cluster. Other cases get their own, because a cluster has one catalog.
    pub fn for_case(case: &Case) -> anyhow::Result<Self> {
        if case.is_query() || case.stages.is_some() {
            Self::on(Shared::cluster()?)
        } else {
            Self::on(Service::cluster(None)?.into())
        }
    }

    /// Starts a cluster with this `taskmanager.memory_bytes`.
    pub fn with_memory(bytes: &str) -> anyhow::Result<Self> {
        Self::on(Service::cluster(Some(bytes))?.into())
    }

    fn on(server: Shared) -> anyhow::Result<Self> {
        Ok(Self {
            earlier_panics: panics(&server.log_text()).len(),
            cluster: Cluster::at(server.address())?,
            server,
        })
    }

    /// Fails if a thread of the cluster has panicked since this runner was created.
    #[track_caller]
    pub fn assert_no_panic(&self) {
        let log = self.server.log_text();
        let new = Vec::from_iter(panics(&log).into_iter().skip(self.earlier_panics));
        assert!(new.is_empty(), "the cluster has panicked: {new:#?}");
    }

    /// Runs a case in a mode; says what is not as it must be.
    pub fn check(&self, case: &Case, mode: Mode) -> Result<(), String> {
        let run = || -> anyhow::Result<String> {
            let folder = tempfile::Builder::new().prefix("weir-sql-").tempdir()?;
            let place = Place {
                case,
                folder: folder.path(),
            };
            match (&case.expected, mode) {
                (Expected::Error(parts), _) => self.fails(&place, parts),
                (Expected::Rows(rows), Mode::Plain(parallelism)) if case.stages.is_some() => {
                    self.staged(&place, parallelism, rows)
                }
                (Expected::Rows(rows), Mode::Plain(parallelism)) => {
                    let out = self.plain(&place, parallelism)?;
                    difference(&out, rows)
                }
                (Expected::Rows(rows), Mode::Restored(before, after)) => {
                    let out = self.restored(&place, before, after)?;
                    difference(&out, rows)
                }
            }
        };
        match run() {
            Ok(difference) if difference.is_empty() => Ok(()),
            Ok(difference) => Err(format!("{} ({mode}):\n{difference}", case.name)),
            Err(error) => Err(format!("{} ({mode}): {error:#}\n", case.name)),
        }
    }

    fn plain(&self, place: &Place<'_>, parallelism: u32) -> anyhow::Result<String> {
        place.write(Portion::All)?;
        let script = place.script(Portion::All, "");
        let answer = self.client(place, &script.text, parallelism)?.end()?;
        rows_of(answer)
    }

    fn fails(&self, place: &Place<'_>, parts: &[String]) -> anyhow::Result<String> {
        place.write(Portion::All)?;
        let script = place.script(Portion::All, "");
        let answer = self.client(place, &script.text, 1)?.end()?;
        anyhow::ensure!(!answer.succeeded, "it succeeds, with\n{}", answer.out);
        Ok(script.error_difference(&answer.err, parts))
    }

    fn restored(&self, place: &Place<'_>, before: u32, after: u32) -> anyhow::Result<String> {
        let job = format!("case {}", place.case.name);
        let rows = place.write(Portion::First)?;
        let settings = format!("SET 'pipeline.name' = '{job}';\n");
        let script = place.script(Portion::First, &settings);
        let mut client = self.client(place, &script.text, before)?;
        let Some(id) = self.wait_until_read(&mut client, &job, &rows)? else {
            // A plan that reads nothing.
            return rows_of(client.end()?);
        };
        let savepoints = place.folder.join("savepoints").display().to_string();
        let savepoint = self.cluster.api()?.stop(&id, &savepoints)?;
        let first = rows_of(client.end()?)?;
        place.write(Portion::Both)?;
        let settings = format!("SET 'execution.state-recovery.path' = '{savepoint}';\n");
        let script = place.script(Portion::Both, &settings);
        let second = rows_of(self.client(place, &script.text, after)?.end()?)?;
        Ok(first + &second)
    }

    /// Waits until the sources of the client's job have read all rows there are; its id. `None`: the client has ended.
    fn wait_until_read(
        &self,
        client: &mut Client,
        job: &str,
        rows: &[(String, u64)],
    ) -> anyhow::Result<Option<String>> {
        let mut id = None;
        let mut seen = Vec::new();
        eventually("all rows are read", TIMEOUT, || {
            if client.has_ended() {
                return Some(None);
            }
            id = id.clone().or_else(|| self.running(job));
            seen = self.subtasks(id.clone()?)?;
            has_read(&seen, &[], rows).then(|| Some(id.clone()))?
        })
        .with_context(|| format!("the job is {seen:?}"))
    }

    /// Id of the job of this name that runs.
    fn running(&self, name: &str) -> Option<String> {
        let mut jobs = self.cluster.api().ok()?.jobs().ok()?.into_iter();
        let job = jobs.find(|job| job.name == name && job.state() == v1::JobState::Running)?;
        Some(job.job_id)
    }

    fn subtasks(&self, job_id: String) -> Option<Vec<v1::SubtaskInfo>> {
        Some(self.cluster.api().ok()?.job(&job_id).ok()?.subtasks)
    }

    fn client(&self, place: &Place<'_>, script: &str, parallelism: u32) -> anyhow::Result<Client> {
        let number = std::fs::read_dir(place.folder)?.count();
        let file = |ending: &str| place.folder.join(format!("{number}.{ending}"));
        std::fs::write(file("sql"), script)?;
        let mut command = self.cluster.command("sql");
        command
            .args(["--quiet", "--format", "json", "--result", "changelog"])
            .args(["--parallelism", &parallelism.to_string()])
            .arg(file("sql"))
            .stdin(Stdio::null())
            .stdout(File::create(file("out"))?)
            .stderr(File::create(file("err"))?);
        Ok(Client {
            child: command.spawn().context("cannot start the client")?,
            out: file("out"),
            err: file("err"),
        })
    }
}

fn panics(log: &str) -> Vec<&str> {
    log.lines()
        .filter(|line| line.contains("panicked"))
        .collect()
}

/// The number of source operators that read a table, and the rows that they have read in total.
struct Scans {
    count: u64,
    rows: u64,
}

fn scans_of(subtasks: &[v1::SubtaskInfo], table: &str) -> Scans {
    let source = format!("Source: {table}");
    let statuses = subtasks
        .iter()
        .filter(|subtask| {
            let rest = subtask.vertex_name.strip_prefix(&source);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        })
        .filter_map(|subtask| subtask.status);
    Scans {
        count: statuses
            .clone()
            .filter(|status| status.subtask.is_some_and(|id| id.index == 0))
            .count() as u64,
        rows: statuses
            .filter_map(|status| Some(status.metrics?.records_in))
            .sum(),
    }
}

/// Whether each scan of each table has read the rows of the table. `previous` has the subtasks of
/// the job that was restored, if any: its scans continue, and added scans start at the first row.
fn has_read(
    subtasks: &[v1::SubtaskInfo],
    previous: &[v1::SubtaskInfo],
    rows: &[(String, u64)],
) -> bool {
    let mut sources = 0;
    for (table, rows) in rows {
        let (now, before) = (scans_of(subtasks, table), scans_of(previous, table));
        let position = before.rows.checked_div(before.count).unwrap_or(0);
        if now.rows + now.count.min(before.count) * position != now.count * rows {
            return false;
        }
        sources += now.count;
    }
    // VALUES may be at their end by now.
    let is_up = |subtask: &v1::SubtaskInfo| {
        use v1::SubtaskState::{EndOfData, Finished, Running};
        subtask
            .status
            .is_some_and(|status| matches!(status.state(), Running | EndOfData | Finished))
    };
    sources > 0 && subtasks.iter().all(is_up)
}

fn rows_of(answer: Answer) -> anyhow::Result<String> {
    anyhow::ensure!(answer.succeeded, "{}", answer.err.trim());
    Ok(answer.out)
}

fn difference(out: &str, expected: &[String]) -> anyhow::Result<String> {
    let mut rows = Rows::default();
    for line in out.lines() {
        rows.change(line)?;
    }
    Ok(rows.difference(&Rows::of(expected)))
}

/// A message whose "line N" counts from behind `header` lines.
fn with_lines_from(message: &str, header: usize) -> String {
    let mut pieces = message.split("line ");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let digits = piece.chars().take_while(char::is_ascii_digit).count();
        let (number, rest) = piece.split_at(digits);
        text += "line ";
        match number.parse::<usize>() {
            Ok(line) if line > header => text += &(line - header).to_string(),
            _ => text += number,
        }
        text += rest;
    }
    text
}

/// Files of one run of a case.
struct Place<'a> {
    case: &'a Case,
    folder: &'a Path,
}

struct Script {
    text: String,
    /// In front of what the case itself has written.
    header_lines: usize,
}

impl Script {
    /// Empty if the error message has all these parts.
    fn error_difference(&self, message: &str, parts: &[String]) -> String {
        let message = with_lines_from(message, self.header_lines);
        let missing = parts.iter().find(|part| !message.contains(part.as_str()));
        missing.map_or_else(String::new, |part| {
            format!("  not in the message: {part}\n  the message: {message}\n")
        })
    }
}

impl Place<'_> {
    /// Writes the tables' files; how many rows the first file of each table has.
    fn write(&self, portion: Portion) -> anyhow::Result<Vec<(String, u64)>> {
        let tables = self.case.tables.iter();
        tables
            .map(|table| {
                Ok((
                    table.name.clone(),
                    feed::write(self.folder, table, portion)?,
                ))
            })
            .collect()
    }

    /// The settings and tables.
    fn header(&self, portion: Portion) -> String {
        let mut text = String::new();
        for (key, value) in &self.case.settings {
            text += &format!("SET '{key}' = '{value}';\n");
        }
        for table in &self.case.tables {
            let statement = feed::create_table(self.folder, table, portion);
            // This keeps the shared cluster's catalog empty.
            let create = if self.case.is_query() {
                "CREATE TEMPORARY"
            } else {
                "CREATE"
            };
            text += &statement.replacen("CREATE", create, 1);
        }
        text
    }

    fn script(&self, portion: Portion, settings: &str) -> Script {
        let mut text = settings.to_owned() + &self.header(portion);
        let header_lines = text.lines().count();
        let mut statements = self.case.statements.clone();
        if self.case.is_query() {
            for kind in ["VIEW", "TABLE"] {
                statements = statements.replace(
                    &format!("CREATE {kind} "),
                    &format!("CREATE TEMPORARY {kind} "),
                );
            }
        }
        text += &statements;
        text += &self.case.sql;
        text += ";\n";
        Script { text, header_lines }
    }
}

/// A running client; killed when it is dropped.
struct Client {
    child: Child,
    out: PathBuf,
    err: PathBuf,
}

impl Client {
    fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits for its end.
    fn end(mut self) -> anyhow::Result<Answer> {
        let status = eventually("the query ends", TIMEOUT, || {
            self.child.try_wait().transpose()
        })??;
        Ok(Answer {
            succeeded: status.success(),
            out: std::fs::read_to_string(&self.out)?,
            err: std::fs::read_to_string(&self.err)?,
        })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_count_from_behind_the_header() {
        let message = with_lines_from("error: line 12, column 3: no; see line 2 or a line", 10);
        assert_eq!(message, "error: line 2, column 3: no; see line 2 or a line");
    }

    #[test]
    fn all_scans_of_all_tables_must_have_read_their_rows() {
        let subtask = |vertex: &str, index: u32, records_in: u64| v1::SubtaskInfo {
            vertex_name: vertex.to_owned(),
            status: Some(v1::SubtaskStatus {
                subtask: Some(v1::SubtaskId { vertex: 0, index }),
                state: match vertex {
                    "Source: Values" => v1::SubtaskState::EndOfData.into(),
                    _ => v1::SubtaskState::Running.into(),
                },
                metrics: Some(v1::SubtaskMetrics {
                    records_in,
                    ..Default::default()
                }),
            }),
            ..Default::default()
        };
        let status = |rows: u64| {
            [
                subtask("Source: a -> Calc", 0, 2),
                subtask("Source: a -> Calc", 1, rows),
                subtask("Source: a", 0, 0),
                subtask("Source: a", 1, 5),
                subtask("Source: ab", 0, 1),
                subtask("Join", 0, 9),
                subtask("Source: Values", 0, 0),
            ]
        };
        let rows = [("a".to_owned(), 5), ("ab".to_owned(), 1)];
        assert!(!has_read(&status(2), &[], &rows));
        assert!(has_read(&status(3), &[], &rows));
        assert!(!has_read(&[], &[], &rows));

        // An edit after two of three rows adds a second scan.
        let previous = [subtask("Source: a", 0, 2)];
        let edited = |restored, added| {
            [
                subtask("Source: a", 0, restored),
                subtask("Source: a -> Calc", 0, added),
            ]
        };
        let rows = [("a".to_owned(), 3)];
        assert!(!has_read(&edited(0, 2), &previous, &rows));
        assert!(has_read(&edited(1, 3), &previous, &rows));
        assert!(!has_read(&edited(3, 3), &previous, &rows));
    }
}
