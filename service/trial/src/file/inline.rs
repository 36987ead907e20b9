//! A test file that a client has sent with its script. It must not name a file, which would be the server's.

use std::path::Path;

use weir_common::yaml::{self, Mistake, Node};

use super::{Action, Case, Content, FIELDS, TestFile, cases, required};
use crate::error::{InFile, Result, check_keys};

/// Stands for the file in messages.
const NAME: &str = "tests";

impl TestFile {
    /// For a script that is already planned. The top-level `application` is ignored, so that a file can be sent unchanged.
    pub fn inline_cases(text: &str) -> Result<Vec<Case>> {
        parse(text.trim_start_matches('\u{feff}'))
            .map_err(|mistake| mistake.in_file(Path::new(NAME)))
    }
}

fn parse(text: &str) -> Result<Vec<Case>, Mistake> {
    let root = yaml::parse_file(text)?;
    check_keys(&root, "field", &FIELDS)?;
    refuse(&root, "properties", "set the script's runtime properties")?;
    refuse(&root, "settings", "use SET in the script")?;
    for case in required(&root, "cases")?.items()? {
        refuse(case, "application", "test one script at a time")?;
    }
    let script = Node::scalar(root.line, Some("script"));
    let cases = cases(&root, Some(&script), Path::new(NAME))?;
    for step in cases.iter().flat_map(|case| &case.steps) {
        if let Action::Give(tables) | Action::Expect(tables) = &step.action
            && let Some(rows) = tables
                .iter()
                .find(|rows| !matches!(rows.content, Content::Inline(_)))
        {
            let message = "only `weir test` reads files; write the rows as a list";
            return Err(Mistake::new(rows.line, message));
        }
    }
    Ok(cases)
}

fn refuse(node: &Node, field: &str, advice: &str) -> Result<(), Mistake> {
    let entry = node.entries()?.iter().find(|entry| entry.key == field);
    entry.map_or(Ok(()), |entry| {
        let message = format!("only `weir test` supports '{field}' here; {advice}");
        Err(Mistake::new(entry.line, message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASE: &str = "cases:\n- name: a\n  expect: {t: []}\n";

    #[test]
    fn the_application_is_optional() {
        for start in ["", "application: a.sql\n"] {
            assert_eq!(parse(&format!("{start}{CASE}")).unwrap().len(), 1);
        }
    }

    #[test]
    fn files_and_overrides_are_refused() {
        for end in [
            "  given: {t: t.csv}",
            "  steps: [{expect: {t: t.jsonl}}]",
            "  application: b.sql",
            "properties: {a: {b: c}}",
            "settings: {a: b}",
        ] {
            let error = TestFile::inline_cases(&format!("{CASE}{end}")).unwrap_err();
            assert!(
                error
                    .to_string()
                    .starts_with("tests: line 4: only `weir test`"),
                "{error}"
            );
        }
    }
}
