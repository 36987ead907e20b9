//! Runs the tests of `TestScript` in a task manager's worker.

use anyhow::Context;
use prost::Message as _;
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_proto::v1::test_case_result::Status;
use weir_session::preview::Preview;
use weir_taskmanager::{FunctionHost, FunctionOptions, TestAssignment};
use weir_trial::{Outcome, TestFile, Trial};

use crate::errors;

/// For the messages of all cases together.
const MESSAGE_CHARS: usize = 1 << 20;

/// Writes the results or the error to the output directory. Blocks.
pub fn run(config: &Config, assignment: &TestAssignment) -> std::io::Result<()> {
    let output = &assignment.output;
    std::fs::create_dir_all(output)?;
    match run_cases(config, assignment) {
        Ok(results) => std::fs::write(output.join("results.pb"), results.encode_to_vec()),
        Err(error) => std::fs::write(output.join("error.txt"), errors::message(&error)),
    }
}

fn run_cases(
    config: &Config,
    assignment: &TestAssignment,
) -> anyhow::Result<v1::TestScriptResponse> {
    let request = std::fs::read(&assignment.tests).context("cannot read the request")?;
    let request = v1::PlannedTests::decode(&*request).context("cannot decode the request")?;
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
