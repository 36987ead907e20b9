//! Checks the tables of docs/reference/settings.md against the keys that a session accepts.

use weir_sql::SessionOptions;

use crate::manual::assert_no_problems;
use crate::manual::page::repository;

const PAGE: &str = "docs/reference/settings.md";

#[test]
fn documented_settings_exist_and_accept_their_defaults() {
    let text = std::fs::read_to_string(repository().join(PAGE)).unwrap();
    let mut checked = 0;
    let mut problems = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let ["", key, _, default, _, ""] = cells[..] else {
            continue;
        };
        let Some(key) = code_span(key) else {
            continue;
        };
        let mut options = SessionOptions::default();
        let result = match code_span(default) {
            Some(default) => options.set(key, default),
            None => options.reset(key),
        };
        if let Err(error) = result {
            problems.push(format!("{PAGE}:{}: {error}", index + 1));
        }
        checked += 1;
    }
    assert!(checked > 0, "{PAGE} has no table of settings");
    assert_no_problems(&problems);
}

fn code_span(cell: &str) -> Option<&str> {
    cell.strip_prefix('`')?.strip_suffix('`')
}
