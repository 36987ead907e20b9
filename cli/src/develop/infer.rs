//! `weir infer`. Doc comments on the arguments are the `--help` texts.

use std::io::{IsTerminal, stdout};

use anyhow::Context;
use clap::{Args, ValueHint};
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_connectors_api::JobAccess;
use weir_connectors_infer::{Request, Sampler, infer};
use weir_proto::v1;

use crate::output::terminal::{print, printable};

const SAMPLE_MIB: u16 = 4;

#[derive(Debug, Args)]
pub struct InferArgs {
    /// A file, a directory, s3://BUCKET/PATH, kafka://HOST:PORT/TOPIC or kinesis://STREAM.
    #[arg(value_hint = ValueHint::AnyPath)]
    source: String,
    /// Name of the table. Default: that of the file, topic or stream.
    #[arg(long, value_name = "TABLE")]
    name: Option<String>,
    /// Set a table option, for example aws.region=eu-west-1 or format=csv. Can be repeated.
    #[arg(long = "option", value_name = "KEY=VALUE", value_parser = option)]
    options: Vec<(String, String)>,
    /// Size of the sample in MiB.
    #[arg(long, value_name = "N", default_value_t = SAMPLE_MIB, value_parser = clap::value_parser!(u16).range(1..=256))]
    sample_mib: u16,
}

/// The value is not trimmed, because a delimiter can be a space or a tab.
fn option(text: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = text.split_once('=').context("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

fn sampler(config: &Config, sample_mib: u16) -> Sampler {
    Sampler {
        connectors: CONNECTORS,
        access: JobAccess::new(config),
        s3: config.s3.clone(),
        runtime: tokio::runtime::Handle::current(),
        sample_mib,
    }
}

/// A task manager's [`weir_taskmanager::Inference`].
pub fn on_request(
    config: &Config,
    request: v1::InferTableRequest,
) -> weir_dataflow::Result<v1::InferTableResponse> {
    let request = Request {
        source: request.source,
        name: Some(request.table).filter(|name| !name.is_empty()),
        options: request.options,
    };
    let inferred = infer(request, &sampler(config, SAMPLE_MIB))?;
    let error = inferred.failure.map(|failure| failure.to_string());
    Ok(v1::InferTableResponse {
        statement: inferred.statement,
        error: error.unwrap_or_default(),
    })
}

pub async fn run(config: &Config, args: InferArgs) -> anyhow::Result<()> {
    let sampler = sampler(config, args.sample_mib);
    let request = Request {
        source: args.source.clone(),
        name: args.name,
        options: args.options.into_iter().collect(),
    };
    let inferred = tokio::task::spawn_blocking(move || infer(request, &sampler)).await?;
    let source = CONNECTORS.redact_option("path", &args.source);
    let inferred = inferred.with_context(|| format!("cannot infer a table from {source}"))?;
    // Field names can hold escape sequences, but a saved statement needs the exact names.
    let shown = stdout()
        .is_terminal()
        .then(|| printable(&inferred.statement));
    print(shown.unwrap_or(inferred.statement))?;
    match inferred.failure {
        Some(failure) => Err(failure).context("the inferred table needs a correction"),
        None => Ok(()),
    }
}
