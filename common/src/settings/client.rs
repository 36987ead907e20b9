//! The SQL client.

use super::declaration::DefaultValue::{Derived, Value};
use super::declaration::settings;
use super::kind::Kind::{AtLeast, Flag, OneOf};
use crate::impact::Impact::Operational;

settings! {
    RESULT_MODE: Option<String> = "sql-client.execution.result-mode" {
        kind: OneOf(&["table", "changelog", "tableau"]),
        default: Derived("The `--result` flag"),
        impact: Operational,
        description: "Shows a query's result as a `table` or a `changelog`; `tableau` is accepted and has no effect.",
    }
    MAX_RESULT_ROWS: u32 = "sql-client.execution.max-table-result.rows" {
        kind: AtLeast(1),
        default: Value("1000"),
        impact: Operational,
        description: "The number of rows of an unbounded append-only result that the terminal table keeps.",
    }
    DML_SYNC: Option<bool> = "table.dml-sync" {
        kind: Flag,
        default: Derived("Waits only for bounded input"),
        impact: Operational,
        description: "Controls whether the prompt [waits for an INSERT](../sql/client.md#insert-statements) to finish.",
    }
}
