//! Finds the code of a command's error, and reports it as text or JSON.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use weir_application::spec::SpecError;
use weir_common::problem::{Action, ErrorCode, Problem, with_causes};
use weir_sql::SqlError;

use crate::output::listing::with_command_apart;
use crate::output::suggestion;
use crate::output::terminal::{is_interactive, notice};

static AS_JSON: AtomicBool = AtomicBool::new(false);

/// For `--json-errors`.
pub fn print_as_json(is_json: bool) {
    AS_JSON.store(is_json, Ordering::Relaxed);
}

/// Prints an error on standard error.
pub fn print(error: &anyhow::Error) {
    notice(&if AS_JSON.load(Ordering::Relaxed) {
        to_json(error).to_string()
    } else if error.is::<Interrupted>() {
        message(error)
    } else if is_interactive() {
        with_command_apart(&format!("error: {}", with_whole_commands(error)), None)
    } else {
        format!("error: {}", with_whole_commands(error))
    });
}

fn with_whole_commands(error: &anyhow::Error) -> String {
    let Some(problem) = problem_of(error) else {
        return message(error);
    };
    let arguments = std::env::args_os().skip(1);
    let arguments = Vec::from_iter(arguments.map(|word| word.display().to_string()));
    suggestion::completed(message(error), &problem, &arguments)
}

/// The user pressed Ctrl-C. This ends a script, but is not reported as an error.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Interrupted(pub &'static str);

/// A problem in the command's own words, such as with the name of the file.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Reported {
    text: String,
    problem: Problem,
    job_id: Option<String>,
}

/// `text` must contain the problem's message.
pub fn reported(text: String, problem: Problem) -> anyhow::Error {
    anyhow::Error::new(Reported {
        text,
        problem,
        job_id: None,
    })
}

/// A mistake in an application or project file.
pub fn in_file(path: &Path, error: &SpecError) -> anyhow::Error {
    let line = error.line.map_or_default(|line| format!("line {line}: "));
    let text = format!("{}: {line}{error}", path.display());
    reported(text, error.clone().into())
}

/// A problem that came up while a job ran.
pub fn of_job(job_id: &str, problem: Problem) -> anyhow::Error {
    anyhow::Error::new(Reported {
        text: problem.to_string(),
        problem,
        job_id: Some(job_id.to_owned()),
    })
}

/// The first cause that has a code.
pub fn problem_of(error: &anyhow::Error) -> Option<Problem> {
    error.chain().find_map(|cause| {
        let reported = cause.downcast_ref::<Reported>();
        (reported.map(|reported| reported.problem.clone()))
            .or_else(|| cause.downcast_ref::<Problem>().cloned())
            .or_else(|| Some(cause.downcast_ref::<SqlError>()?.clone().into()))
            .or_else(|| Some(cause.downcast_ref::<SpecError>()?.clone().into()))
    })
}

pub fn code_of(error: &anyhow::Error) -> Option<ErrorCode> {
    problem_of(error).map(|problem| problem.code)
}

/// The text of an error with all its causes.
pub fn message(error: &anyhow::Error) -> String {
    with_causes(error.to_string(), error.chain().nth(1))
}

/// The Python client makes its exceptions of this.
fn to_json(error: &anyhow::Error) -> Value {
    let problem = problem_of(error).unwrap_or_else(|| Problem::new(ErrorCode::Other, ""));
    let job_id = error.downcast_ref::<Reported>();
    let job_id = job_id.and_then(|reported| reported.job_id.as_ref());
    let kind = match problem.code {
        ErrorCode::JobFailed | ErrorCode::JobCancelled | ErrorCode::ResultIncomplete => "job",
        ErrorCode::Unreachable | ErrorCode::Unavailable => "unreachable",
        ErrorCode::Timeout => "timeout",
        ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => "access",
        _ if problem.status == tonic::Code::NotFound => "not_found",
        code if code.is_sql() || problem.position().is_some() => "sql",
        _ => "other",
    };
    let (line, column) = problem.position().unzip();
    let remedies = problem.remedies.iter();
    let remedies =
        remedies.map(|remedy| json!({ "action": remedy.action.name(), "text": remedy.text }));
    json!({ "error": {
        "kind": kind,
        "code": problem.code.name(),
        "retryable": problem.code.is_retryable(),
        "message": message(error),
        "line": line,
        "column": column,
        "job_id": job_id,
        "remedies": remedies.collect::<Value>(),
    }})
}

/// Whether a cluster has refused a script because its state is hosted.
pub fn asks_for_hosting(error: &anyhow::Error) -> bool {
    problem_of(error).is_some_and(|problem| problem.offers(Action::HostScript))
}
