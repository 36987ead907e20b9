//! Checks the manual: links, anchors, SQL examples and the keys in the settings reference.

mod application;
mod examples;
mod guides;
mod links;
mod output;
pub mod page;
mod settings;
mod tutorial;
mod walkthrough;

/// Fails with every problem, so that one run shows all pages that need a fix.
#[track_caller]
fn assert_no_problems(problems: &[String]) {
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}
