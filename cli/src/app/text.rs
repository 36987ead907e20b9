//! The output of `weir app` for people. Tables fit the terminal, or else 80 columns.

use comfy_table::{Cell, Color, Table};
use itertools::Itertools;
use weir_application::health::without_stack_frames;
use weir_application::spec::SpecExt;
use weir_common::units::{format_bytes, format_duration};
use weir_planning::changes::text as changes;
use weir_proto::v1;
use weir_proto::v1::application_health::Condition;
use weir_proto::v1::application_operation::{Kind, Status};
use weir_proto::v1::deploy_application_response::Change;
use weir_status::application::{condition_name, short, status_name};

use super::backfill;
use crate::client::jobs::state_name;
use crate::output::listing::{fit, lines, table, time, with_command_apart, wrap};
use crate::output::row_problems;
use crate::output::terminal::{Stream, notice, printable};

pub fn headline(summary: &v1::ApplicationSummary) -> String {
    let status = match summary.status() {
        v1::ApplicationStatus::Ready => "READY (not running)",
        status => status_name(status),
    };
    format!("{}: {status}, version {}", summary.name, summary.version)
}

pub fn kind(operation: &v1::ApplicationOperation) -> String {
    if operation.backfill {
        return "backfill".to_owned();
    }
    words(short(operation.kind().as_str_name()))
}

/// A line for standard error, wrapped on a terminal.
pub fn wrapped(line: &str) -> String {
    wrap(&printable(line), Stream::Stderr.columns())
}

pub fn warn(warnings: &[String]) {
    for warning in warnings {
        notice(&wrapped(&format!("warning: {warning}")));
    }
}

/// Prints a verdict and the lines that follow it on standard error.
pub fn announce(verdict: Option<&v1::EditVerdict>, lines: &[String]) {
    crate::output::verdict::announce(verdict);
    lines.iter().for_each(|line| notice(&wrapped(line)));
}

pub fn applications(applications: &[v1::ApplicationSummary]) -> String {
    let mut table = table(&["NAME", "STATUS", "HEALTH", "VERSION", "PARALLELISM", "LAG"]);
    for summary in applications {
        let is_stopped = summary.status() == v1::ApplicationStatus::Ready;
        let parallelism = (!is_stopped).then(|| summary.parallelism.to_string());
        table.add_row([
            Cell::new(&summary.name),
            Cell::new(status_name(summary.status())),
            summary
                .health
                .as_ref()
                .map_or_else(|| Cell::new(dash()), health_cell),
            Cell::new(summary.version),
            Cell::new(parallelism.unwrap_or_else(dash)),
            Cell::new(summary.lag_ms.map_or_else(dash, format_duration)),
        ]);
    }
    render_named(table)
}

/// Only a terminal gets the color, and only without `NO_COLOR`.
fn health_cell(health: &v1::ApplicationHealth) -> Cell {
    let cell = Cell::new(words(condition_name(health)));
    match health.condition() {
        Condition::Unspecified | Condition::NotRunning => cell,
        Condition::Healthy => cell.fg(Color::DarkGreen),
        Condition::Failed | Condition::RestartLoop | Condition::CheckpointsFailing => {
            cell.fg(Color::DarkRed)
        }
        _ => cell.fg(Color::DarkYellow),
    }
}

pub fn status(response: &v1::GetApplicationResponse) -> String {
    let summary = response.application.clone().unwrap_or_default();
    let version = response.version.clone().unwrap_or_default();
    let spec = version.spec.unwrap_or_default();
    let health = summary.health.clone().unwrap_or_default();
    let job = response.job.as_ref().and_then(|it| it.job.as_ref());
    let tag = |(key, value)| format!("{key}={value}");
    // The health names the cause only of a restart loop, or of a failed job.
    let is_healthy = health.condition() == Condition::Healthy;
    let last_failure =
        job.filter(|job| job.restarts > 0 && (is_healthy || health.cause.is_empty()));
    let last_failure = last_failure.map_or_default(|job| without_stack_frames(&job.error));
    let mut fields = vec![
        ("description", spec.description.clone()),
        ("managed by", summary.owner.clone()),
        ("tags", summary.tags.iter().map(tag).join(", ")),
        ("health", words(condition_name(&health))),
        ("  cause", health.cause),
        ("  next step", health.next_step),
        ("lag", summary.lag_ms.map_or_default(format_duration)),
        ("profile", summary.profile.clone()),
        ("code", spec.code.clone()),
        ("parallelism", parallelism(&summary, &spec)),
        ("autoscaler", response.autoscaling.clone()),
        ("job", job.map(job_line).unwrap_or_default()),
        ("  last failure", last_failure),
        ("output", uncommitted_output(response).unwrap_or_default()),
    ];
    fields.extend(response.replication_slots.iter().map(|slot| {
        let retained = slot.retained_bytes.map_or_else(
            || "the server's log if it exists (checked only while the job runs)".to_owned(),
            |size| format!("{} of log", format_bytes(size)),
        );
        let slot = format!("{} of table {}, retains {retained}", slot.name, slot.table);
        ("replication slot", slot)
    }));
    fields.extend(response.job.iter().flat_map(row_problems::fields));
    fields.extend(backups(response, &spec));
    if let Some(operation) = &response.operation {
        let (title, result) = (title(operation), result(operation));
        let began = ago(response, operation.started_ms);
        let latest = format!("{title}, {result}, began {began}");
        fields.extend([
            ("latest operation", latest),
            ("  step", current_step(operation)),
            ("  progress", response.progress.clone()),
            ("  error", without_stack_frames(&operation.error)),
        ]);
    }
    let columns = Stream::Stdout.columns();
    let fields = fields.into_iter().filter(|(_, value)| !value.is_empty());
    let fields = fields.map(|(label, value)| format!("{label}: {}", printable(&value)));
    let all = std::iter::once(headline(&summary)).chain(fields);
    Vec::from_iter(all.map(|line| with_command_apart(&line, columns))).join("\n")
}

fn backups(
    response: &v1::GetApplicationResponse,
    spec: &v1::ApplicationSpec,
) -> Vec<(&'static str, String)> {
    let describe =
        |name: &str, size, ms| format!("{name}, {}, {}", format_bytes(size), ago(response, ms));
    let mut fields = Vec::new();
    let checkpoints = response.job.iter().flat_map(|job| &job.checkpoints);
    let checkpoints = checkpoints.filter(|it| !it.savepoint);
    if let Some(it) = checkpoints.max_by_key(|it| it.checkpoint_id) {
        let latest = describe(
            &it.checkpoint_id.to_string(),
            it.state_bytes,
            it.completed_ms,
        );
        fields.push(("latest checkpoint", latest));
    }
    if let Some(it) = &response.latest_snapshot {
        let latest = describe(&it.name, it.state_bytes, it.created_ms);
        fields.push(("latest snapshot", latest));
    }
    if let Some(it) = spec.snapshots.as_ref().filter(|it| !it.schedule.is_empty()) {
        let schedule = format!("{} (UTC), keeps {}", it.schedule, spec.snapshots_kept());
        fields.push(("snapshot schedule", schedule));
    }
    fields
}

fn ago(response: &v1::GetApplicationResponse, time_ms: i64) -> String {
    let age_ms = u64::try_from(response.now_ms.saturating_sub(time_ms)).unwrap_or(0);
    format!("{} ago", format_duration(age_ms))
}

fn parallelism(summary: &v1::ApplicationSummary, spec: &v1::ApplicationSpec) -> String {
    let mut text = summary.parallelism.to_string();
    if let Some(policy) = spec.autoscaling_policy() {
        let max_lag =
            format_duration(u64::try_from(policy.max_lag.as_millis()).unwrap_or(u64::MAX));
        let (min, max) = (policy.min, policy.max);
        text += &format!(", autoscaling from {min} to {max} for a lag below {max_lag}");
    }
    if summary.dedicated {
        text += ", on dedicated task managers";
    }
    text
}

fn job_line(job: &v1::JobSummary) -> String {
    let restarts = match job.restarts {
        0 => String::new(),
        1 => ", 1 restart".to_owned(),
        count => format!(", {count} restarts"),
    };
    format!("{}, {}{restarts}", job.job_id, state_name(job.state()))
}

fn current_step(operation: &v1::ApplicationOperation) -> String {
    let is_running = operation.status() == Status::InProgress;
    let step = operation.steps.last().filter(|_| is_running);
    step.map_or_default(|step| step.description.clone())
}

fn title(operation: &v1::ApplicationOperation) -> String {
    let kind = kind(operation);
    let (from, to) = (operation.from_version, operation.to_version);
    match operation.kind() {
        Kind::Snapshot | Kind::DeleteSnapshot => format!("{kind} {}", operation.snapshot),
        _ if from != 0 && to != 0 && from != to => format!("{kind} from version {from} to {to}"),
        _ => kind,
    }
}

pub fn result(operation: &v1::ApplicationOperation) -> String {
    match operation.rolled_back {
        true => "rolled back".to_owned(),
        false => words(short(operation.status().as_str_name())),
    }
}

/// `progress` is that of the backfill, if one is running.
pub fn history(response: &v1::GetHistoryResponse, progress: &str) -> String {
    let mut versions = table(&["VERSION", "CREATED", "BY", "CHANGED"]);
    for version in &response.versions {
        let is_current = version.number == response.current_version;
        let mark = if is_current { " (current)" } else { "" };
        versions.add_row([
            format!("{}{mark}", version.number),
            time(version.created_ms),
            printable(&version.created_by),
            match (version.copy_of, version.changes.as_slice()) {
                (0, []) => dash(),
                (0, changed) => printable(&changes(changed, "")),
                (original, _) => format!("copy of version {original}"),
            },
        ]);
    }
    let mut operations = table(&["ID", "STARTED", "TOOK", "RESULT", "OPERATION"]);
    for operation in &response.operations {
        let took = u64::try_from(operation.ended_ms.saturating_sub(operation.started_ms));
        let mut details = vec![title(operation)];
        if !["", "anonymous"].contains(&operation.requested_by.as_str()) {
            details[0] += &format!(" by {}", operation.requested_by);
        }
        let causes = [
            operation.reason.clone(),
            without_stack_frames(&operation.error),
        ];
        details.extend(causes.into_iter().filter(|cause| !cause.is_empty()));
        if backfill::is_in_progress(operation) && !progress.is_empty() {
            details.push(progress.to_owned());
        }
        operations.add_row([
            operation.id.to_string(),
            time(operation.started_ms),
            took.map_or_else(|_| dash(), format_duration),
            result(operation),
            printable(&details.join("\n")),
        ]);
    }
    format!("{}\n\n{}", render(versions, 3), render(operations, 4))
}

pub fn snapshots(snapshots: &[v1::ApplicationSnapshot]) -> String {
    let mut table = table(&["NAME", "CREATED", "VERSION", "TRIGGER", "SIZE"]);
    for snapshot in snapshots {
        table.add_row([
            snapshot.name.clone(),
            time(snapshot.created_ms),
            snapshot.version.to_string(),
            words(short(snapshot.trigger().as_str_name())),
            size_or_status(snapshot),
        ]);
    }
    render_named(table)
}

pub fn standalone_snapshots(snapshots: &[v1::StandaloneSnapshot]) -> String {
    let mut table = table(&["NAME", "CREATED", "APPLICATION", "SIZE"]);
    for listed in snapshots {
        let snapshot = listed.snapshot.clone().unwrap_or_default();
        let mark = listed.application_deleted.then_some(" (deleted)");
        table.add_row([
            snapshot.name.clone(),
            time(snapshot.created_ms),
            listed.application.clone() + mark.unwrap_or_default(),
            size_or_status(&snapshot),
        ]);
    }
    render_named(table)
}

fn size_or_status(snapshot: &v1::ApplicationSnapshot) -> String {
    match snapshot.status() {
        v1::application_snapshot::Status::Ready => format_bytes(snapshot.state_bytes),
        status => words(short(status.as_str_name())),
    }
}

pub fn dry_run(name: &str, response: &v1::DeployApplicationResponse) -> String {
    let version = response.version;
    let change = match response.change() {
        Change::None => format!("version {version} is unchanged"),
        Change::Create => "would be created".to_owned(),
        Change::Rescale => format!("version {version} would rescale the job"),
        Change::Policy => format!("version {version} would apply without a restart"),
        Change::Update | Change::Unspecified => format!("version {version} would replace the job"),
    };
    let mut lines = backfill::of_deployment(response, "deploy");
    let passed = response
        .connections
        .iter()
        .filter(|table| table.error.is_empty());
    let passed = passed.map(|connection| &connection.table).join(", ");
    if !passed.is_empty() {
        lines.push(format!("Connection check passed: {passed}"));
    }
    // In a backfill, and in a new application without a savepoint, every operator begins empty.
    let is_new = response.change() == Change::Create && begins_empty(response);
    let effects = (response.backfill.is_none() && !is_new).then_some(&response.effects[..]);
    let (verdict, changed) = (response.verdict.as_ref(), changes(&response.changes, "  "));
    let headline = format!("{name}: {change} (dry run)\n{changed}");
    outlook(&headline, verdict, &lines, effects.unwrap_or_default())
}

pub fn begins_empty(response: &v1::DeployApplicationResponse) -> bool {
    response
        .effects
        .iter()
        .all(|effect| effect.action == "rebuild")
}

/// One line for each operator that does not keep its state.
pub fn lost_state(response: &v1::DeployApplicationResponse) -> impl Iterator<Item = String> {
    let lost = response
        .effects
        .iter()
        .filter(|effect| effect.action != "keep");
    lost.map(|effect| format!("{}: {} ({})", effect.operator, effect.action, effect.reason))
}

/// `plan` follows the verdict.
pub fn rollback_dry_run(
    name: &str,
    response: &v1::RollbackApplicationResponse,
    changed: &[v1::FieldChange],
    plan: &[String],
) -> String {
    let version = response
        .operation
        .as_ref()
        .map_or(0, |operation| operation.to_version);
    let changed = changes(changed, "  ");
    let headline = format!("{name}: would return to version {version} (dry run)\n{changed}");
    outlook(
        &headline,
        response.verdict.as_ref(),
        plan,
        &response.effects,
    )
}

fn outlook(
    headline: &str,
    verdict: Option<&v1::EditVerdict>,
    lines: &[String],
    effects: &[v1::StateEffect],
) -> String {
    let verdict = verdict.map(crate::output::verdict::sentence);
    let details = verdict.iter().chain(lines).map(|line| wrapped(line));
    let text = std::iter::once(printable(headline.trim_end()))
        .chain(details)
        .join("\n");
    if effects.is_empty() {
        return text;
    }
    let mut table = table(&["STATE", "OPERATOR"]);
    for effect in effects {
        let details = format!("{}\n{}", effect.operator, effect.reason);
        table.add_row([effect.action.clone(), printable(details.trim_end())]);
    }
    format!("{text}\n\n{}", render(table, 1))
}

/// What a stopped application still owes its sinks. `None` if that is nothing.
pub fn uncommitted_output(response: &v1::GetApplicationResponse) -> Option<String> {
    let name = &response.application.as_ref()?.name;
    let tables = response.uncommitted_tables.join("', '");
    (!tables.is_empty()).then(|| {
        format!("the last checkpoint's output to '{tables}' may be uncommitted; `weir app start {name}` commits it")
    })
}

pub fn log_line(line: &v1::LogLine) -> String {
    let (time, message) = (time(line.time_ms), printable(&line.message));
    format!("{time} {:<5} {message}", line.level)
}

/// The column `wrapping` gives way if the table is too wide.
fn render(mut table: Table, wrapping: usize) -> String {
    fit(&mut table, wrapping, Stream::Stdout.columns());
    lines(table).join("\n")
}

/// For a table that begins with names. They stay whole in a pipe, where scripts look for them.
fn render_named(table: Table) -> String {
    match Stream::Stdout.size() {
        Some(_) => render(table, 0),
        None => lines(table).join("\n"),
    }
}

/// `RESTART_LOOP` as `restart loop`.
fn words(name: &str) -> String {
    name.to_lowercase().replace('_', " ")
}

fn dash() -> String {
    "-".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_color_of_the_health_shows_how_urgent_it_is() {
        for (condition, text, color) in [
            (Condition::Healthy, "healthy", Color::DarkGreen),
            (Condition::Lagging, "lagging", Color::DarkYellow),
            (Condition::Failed, "failed", Color::DarkRed),
        ] {
            let health = v1::ApplicationHealth {
                condition: condition.into(),
                ..Default::default()
            };
            assert_eq!(health_cell(&health), Cell::new(text).fg(color));
        }
    }
}
