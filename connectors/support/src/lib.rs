//! Building blocks that several connectors use: I/O threads, AWS credentials, TLS, key stores and split state.
//!
//! Must never know: a particular connector or format.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod aws;
pub mod changelog_key;
pub mod gaps;
pub mod history;
pub mod http;
pub mod io_thread;
pub mod key_stores;
pub mod lag_gauge;
pub mod missing_input;
pub mod pace;
pub mod part_source;
pub mod portions;
pub mod quiet;
pub mod split_state;
pub mod start_positions;
pub mod tls;
pub mod whole_table;

use metrics::Label;
use weir_dataflow::OperatorInfo;

/// Of the metrics that one subtask has of a table.
pub fn table_labels(info: &OperatorInfo, table: &str) -> Vec<Label> {
    vec![
        Label::new("job", info.job.to_string()),
        Label::new("table", table.to_owned()),
        Label::new("subtask", info.subtask.to_string()),
    ]
}
