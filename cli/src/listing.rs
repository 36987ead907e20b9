//! Plain tables and times for the output of commands.

use comfy_table::{ColumnConstraint, ContentArrangement, Table, presets};

pub fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_header(header);
    table
}

/// The rows, without outer padding.
pub fn lines(mut table: Table) -> Vec<String> {
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
        .lines()
        .map(|line| line.trim_end().to_owned())
        .collect()
}

/// Lets one column wrap so that the table fits.
pub fn fit(table: &mut Table, wrapping: usize, columns: u16) {
    // The padding of the last column is trimmed.
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(columns.saturating_add(2));
    for column in table.column_iter_mut().filter(|it| it.index != wrapping) {
        column.set_constraint(ColumnConstraint::ContentWidth);
    }
}

pub fn time(ms: i64) -> String {
    match arrow::temporal_conversions::timestamp_ms_to_datetime(ms) {
        Some(time) if ms > 0 => time.format("%Y-%m-%dT%H:%M:%SZ").to_string(),
        _ => "-".to_owned(),
    }
}
