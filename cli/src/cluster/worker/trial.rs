//! Runs the tests of `TestScript`, or the comparison of a diff, in a task manager's worker.

use anyhow::Context;
use prost::Message as _;
use weir_common::clock::Clock;
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_proto::v1::test_case_result::Status;
use weir_session::preview::Preview;
use weir_taskmanager::{FunctionHost, FunctionOptions, TestAssignment};
use weir_trial::{Outcome, TestFile, Trial, Version};

use crate::output::errors;

/// For the messages of all cases together.
const MESSAGE_CHARS: usize = 1 << 20;

/// Writes the results or the error to the output directory. Blocks.
pub fn run(config: &Config, assignment: &TestAssignment) -> std::io::Result<()> {
    let output = &assignment.output;
    std::fs::create_dir_all(output)?;
    match encoded_results(config, assignment) {
        Ok(results) => std::fs::write(output.join("results.pb"), results),
        Err(error) => std::fs::write(output.join("error.txt"), errors::message(&error)),
    }
}

fn encoded_results(config: &Config, assignment: &TestAssignment) -> anyhow::Result<Vec<u8>> {
    let request = std::fs::read(&assignment.tests).context("cannot read the request")?;
    let mut request = v1::PlannedTests::decode(&*request).context("cannot decode the request")?;
    Ok(match request.comparison.take() {
        Some(comparison) => {
            compare(config, request.graph.unwrap_or_default(), comparison)?.encode_to_vec()
        }
        None => run_cases(config, request)?.encode_to_vec(),
    })
}

fn compare(
    config: &Config,
    new: v1::JobGraph,
    comparison: v1::PlannedComparison,
) -> anyhow::Result<v1::ApplicationDiff> {
    let options = FunctionOptions::new(config);
    let runtime = tokio::runtime::Handle::current();
    let now_ms = Clock::System.now_ms();
    let run = |graph: v1::JobGraph, version: Version, folder: &str| -> anyhow::Result<_> {
        weir_trial::check_names(&graph)?;
        let plan = Preview::of(graph, CONNECTORS)?;
        let folder = config.taskmanager.data_dir.join(folder);
        let functions = FunctionHost::new(&plan.graph, &options, &folder, &config.s3, &runtime);
        let samples = &comparison.samples;
        Ok(weir_trial::results(
            &plan, version, samples, now_ms, &functions,
        ))
    };
    let previous = comparison.previous.clone().unwrap_or_default();
    let previous = run(previous, Version::Previous, "previous")?;
    let mut diff = v1::ApplicationDiff::default();
    match (previous, run(new, Version::New, "job")?) {
        (Ok(previous), Ok(new)) => {
            let shown_rows = comparison.options.unwrap_or_default().shown_rows;
            diff.sinks = weir_trial::compare(&previous, &new, shown_rows as usize);
        }
        (_, Err(error)) => {
            diff.not_compared = format!("the new version fails on the sample: {error}");
            diff.has_failed = true;
        }
        (Err(error), Ok(_)) => {
            diff.not_compared = format!("only the deployed version fails on the sample: {error}");
        }
    }
    Ok(diff)
}

fn run_cases(config: &Config, request: v1::PlannedTests) -> anyhow::Result<v1::TestScriptResponse> {
    let cases = TestFile::inline_cases(&request.tests)?;
    let graph = request.graph.unwrap_or_default();
    weir_trial::check_names(&graph)?;
    let plan = Preview::of(graph, CONNECTORS)?;
    let options = FunctionOptions::new(config);
    let runtime = tokio::runtime::Handle::current();
    let folder = config.taskmanager.data_dir.join("job");
    let functions = FunctionHost::new(&plan.graph, &options, &folder, &config.s3, &runtime);
    let mut response = v1::TestScriptResponse::default();
    for case in &cases {
        let trial = Trial {
            case,
            plan: &plan,
            connectors: CONNECTORS,
        };
        let (status, mut message) = match trial.run(&functions) {
            Ok(Outcome::Passed) => (Status::Passed, String::new()),
            Ok(Outcome::Failed(difference)) => (Status::Failed, difference),
            Ok(Outcome::Error(message)) => (Status::Error, message),
            Err(error) => (Status::Error, error.to_string()),
        };
        if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS / cases.len()) {
            message.replace_range(end.., "...");
        }
        response.cases.push(v1::TestCaseResult {
            name: case.name.clone(),
            status: status.into(),
            message,
        });
    }
    Ok(response)
}
