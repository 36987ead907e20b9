//! `weir app dead-letters`. Doc comments on arguments are the `--help` texts.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;

use super::api::Command;
use super::text::warn;
use crate::args::{duration, millis};
use crate::output::listing::{lines, table, time};
use crate::output::terminal::printable;

#[derive(Debug, Clone, Args)]
pub struct DeadLettersArgs {
    /// How many of the latest letters to show, at most 1000 [default: 20].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rows: Option<u32>,
    /// How long to read the table, at most 60s [default: 10s].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    duration: Option<Duration>,
}

pub async fn run(command: Command, args: DeadLettersArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    let request = v1::ReadDeadLettersRequest {
        application: name.clone(),
        max_letters: args.rows.unwrap_or(0),
        duration_ms: millis(args.duration),
    };
    let answer = api
        .cluster
        .client
        .inspect()
        .read_dead_letters(request)
        .await;
    let mut letters = answer.map_err(Problem::from)?.into_inner();
    check_readable(&name, &letters)?;
    if letters.partial {
        letters.warnings.push(format!(
            "the read has ended at its time limit, so the counts are too low and later letters may be missing; raise --duration, or query '{}' with SQL",
            letters.table
        ));
    }
    format.print(printable(&text(&letters)), json(&letters))?;
    warn(&letters.warnings);
    Ok(())
}

fn check_readable(name: &str, letters: &v1::ReadDeadLettersResponse) -> Result<(), Problem> {
    let message = if letters.table.is_empty() {
        format!(
            "application '{name}' has no dead-letter table; SET 'table.exec.dead-letter-table' in its SQL"
        )
    } else if !letters.unreadable.is_empty() {
        format!(
            "Weir cannot read the dead-letter table '{}', so look at its destination instead: {}",
            letters.table, letters.unreadable
        )
    } else {
        return Ok(());
    };
    Err(Problem::new(ErrorCode::FailedPrecondition, message))
}

fn text(letters: &v1::ReadDeadLettersResponse) -> String {
    let mut text = vec![format!(
        "Table '{}' ({}) has {}{} dead letter{}.",
        letters.table,
        letters.connector,
        if letters.partial { "at least " } else { "" },
        letters.total,
        if letters.total == 1 { "" } else { "s" },
    )];
    if letters.total > 0 {
        let mut counts = table(&["COUNT", "SOURCE", "REASON"]);
        for count in &letters.counts {
            let texts =
                [&count.source, &count.reason].map(|text| if text.is_empty() { "-" } else { text });
            counts.add_row([&count.count.to_string(), texts[0], texts[1]]);
        }
        text.push(String::new());
        text.extend(lines(counts));
        text.extend([String::new(), "Latest first:".to_owned()]);
    }
    let indent = format!("\n{:12}", "");
    for letter in &letters.latest {
        let written = letter.written_ms.map(time);
        let note = letter.truncated.then(|| "truncated".to_owned());
        let fields = [
            ("written", &written),
            ("reason", &letter.reason),
            ("source", &letter.source),
            ("position", &letter.position),
            ("record", &letter.record),
            ("note", &note),
        ];
        text.push(String::new());
        for (name, value) in fields {
            // Further lines are indented, so that a record cannot pass for another letter.
            let indented = value.iter().map(|value| value.replace('\n', &indent));
            text.extend(indented.map(|value| format!("  {name:10}{value}")));
        }
    }
    text.join("\n")
}

fn json(letters: &v1::ReadDeadLettersResponse) -> serde_json::Value {
    let count = |count: &v1::DeadLetterCount| json!({"reason": count.reason, "source": count.source, "count": count.count});
    let letter = |letter: &v1::StoredDeadLetter| {
        json!({
            "reason": letter.reason, "record": letter.record, "source": letter.source,
            "position": letter.position, "written_ms": letter.written_ms, "truncated": letter.truncated,
        })
    };
    json!({
        "table": letters.table, "connector": letters.connector,
        "total": letters.total, "partial": letters.partial,
        "counts": Vec::from_iter(letters.counts.iter().map(count)),
        "latest": Vec::from_iter(letters.latest.iter().map(letter)),
        "warnings": letters.warnings,
    })
}
