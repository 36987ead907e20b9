//! `weir job sample` and `weir job stacks`, for jobs and applications. Doc comments on arguments are the `--help` texts.

use std::time::Duration;

use clap::Args;
use itertools::Itertools as _;
use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1::{self, sql_row::Kind};
use weir_session::Cluster;

use crate::args::{JobCommand, OutputFormat, duration, millis};
use crate::output::listing::{lines, table};
use crate::output::terminal::{notice, printable};

#[derive(Debug, Clone, Args)]
pub struct SampleArgs {
    /// An operator's name or ID prefix, or the table of a source or sink. Default: all sinks.
    #[arg(long, value_name = "OPERATOR")]
    operator: Option<String>,
    /// Rows for each operator, at most 1000 [default: 20].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rows: Option<u32>,
    /// How long to wait for them, at most 60s [default: 5s].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    duration: Option<Duration>,
}

/// An application or a job.
pub struct Subject {
    pub cluster: Cluster,
    pub format: OutputFormat,
    pub application: String,
    pub job_id: String,
}

impl Subject {
    pub async fn job(config: &Config, command: JobCommand) -> anyhow::Result<Self> {
        let (cluster, job_id) = command.resolve(config).await?;
        Ok(Self {
            cluster,
            format: command.cluster.format,
            application: String::new(),
            job_id,
        })
    }

    pub async fn sample(self, args: SampleArgs) -> anyhow::Result<()> {
        let format = match self.format {
            OutputFormat::Text => v1::SqlValueFormat::Text,
            OutputFormat::Json => v1::SqlValueFormat::Json,
        };
        let request = v1::SampleRowsRequest {
            application: self.application,
            job_id: self.job_id,
            operator: args.operator.unwrap_or_default(),
            max_rows: args.rows.unwrap_or(0),
            duration_ms: millis(args.duration),
            format: format.into(),
        };
        let answer = self.cluster.client.inspect().sample_rows(request).await;
        for sample in answer.map_err(Problem::from)?.into_inner().samples {
            self.format
                .print(printable(&sample_text(&sample)), sample_json(&sample))?;
            for warning in &sample.warnings {
                notice(&format!("warning: {}", printable(warning)));
            }
        }
        Ok(())
    }

    pub async fn stacks(self) -> anyhow::Result<()> {
        let request = v1::GetStacksRequest {
            application: self.application,
            job_id: self.job_id,
        };
        let answer = self.cluster.client.inspect().get_stacks(request).await;
        let workers = answer.map_err(Problem::from)?.into_inner().workers;
        if workers.is_empty() {
            notice(
                "No worker is running. Only Flink programs and Python functions run in workers.",
            );
        }
        for found in workers {
            let (worker, host) = (found.worker, found.task_manager);
            let (stacks, error) = (found.stacks, found.error);
            let text = printable(&format!("{worker} on {host}:\n{stacks}{error}"));
            let object =
                json!({"task_manager": host, "worker": worker, "stacks": stacks, "error": error});
            self.format.print(text, object)?;
        }
        Ok(())
    }
}

fn symbol(row: &v1::SqlRow) -> &'static str {
    match row.kind() {
        Kind::Unspecified | Kind::Insert => "+I",
        Kind::UpdateBefore => "-U",
        Kind::UpdateAfter => "+U",
        Kind::Delete => "-D",
    }
}

fn sample_text(sample: &v1::OperatorSample) -> String {
    let mut header = vec!["op"];
    header.extend(sample.columns.iter().map(|column| column.name.as_str()));
    let mut rows = table(&header);
    for row in &sample.rows {
        let texts = row.values.iter().map(|value| value.text.as_deref());
        let cells = texts.map(|text| text.unwrap_or("<NULL>"));
        rows.add_row(std::iter::once(symbol(row)).chain(cells));
    }
    let note = if sample.truncated {
        "The sample has ended at its size limit.\n"
    } else if sample.rows.is_empty() {
        "No rows in this time. Raise --duration, or choose an earlier --operator.\n"
    } else {
        ""
    };
    let (name, uid) = (&sample.operator_name, &sample.operator_uid);
    format!("{name} ({uid:.8})\n{}\n{note}", lines(rows).join("\n"))
}

/// The values are JSON already, and parsing them would round decimals.
fn sample_json(sample: &v1::OperatorSample) -> String {
    let object = |row: &v1::SqlRow| {
        let mut members = sample
            .columns
            .iter()
            .zip(&row.values)
            .map(|(column, value)| {
                let text = value.text.as_deref().unwrap_or("null");
                format!("{}:{text}", json!(column.name))
            });
        format!("{{{}}}", members.join(","))
    };
    let kinds: Vec<_> = sample.rows.iter().map(symbol).collect();
    format!(
        r#"{{"operator":{},"name":{},"rows":[{}],"kinds":{},"truncated":{},"warnings":{}}}"#,
        json!(sample.operator_uid),
        json!(sample.operator_name),
        sample.rows.iter().map(object).join(","),
        json!(kinds),
        sample.truncated,
        json!(sample.warnings),
    )
}
