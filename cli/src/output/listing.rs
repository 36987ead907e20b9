//! Plain tables and times for the output of commands.

use comfy_table::{ColumnConstraint, ContentArrangement, Table, presets};
use unicode_width::UnicodeWidthStr;
use weir_common::failure::FailureLocation;

/// For output that does not go to a terminal.
const DEFAULT_COLUMNS: u16 = 80;

pub fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    table
}

/// The rows, without outer padding.
pub fn lines(mut table: Table) -> Vec<String> {
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    Vec::from_iter(table.lines().map(|line| line.trim_end().to_owned()))
}

/// Lets one column wrap so that the table fits.
pub fn fit(table: &mut Table, wrapping: usize, columns: Option<usize>) {
    let columns = columns.map_or(DEFAULT_COLUMNS, |count| {
        count.try_into().unwrap_or(u16::MAX)
    });
    // The padding of the last column is trimmed.
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(columns.saturating_add(2));
    for column in table.column_iter_mut().filter(|it| it.index != wrapping) {
        column.set_constraint(ColumnConstraint::ContentWidth);
    }
}

pub fn time(ms: i64) -> String {
    let time = Some(ms).filter(|ms| *ms > 0).and_then(utc);
    time.unwrap_or_else(|| "-".to_owned())
}

pub fn utc(ms: i64) -> Option<String> {
    let time = arrow::temporal_conversions::timestamp_ms_to_datetime(ms)?;
    Some(time.format("%Y-%m-%dT%H:%M:%SZ").to_string())
}

/// Breaks a line at spaces and indents the continuations. A long word, such as a path, stays whole.
pub fn wrap(line: &str, columns: Option<usize>) -> String {
    const INDENT: &str = "    ";
    let columns = columns.unwrap_or(usize::MAX);
    let mut words = line.split(' ');
    let mut text = words.next().unwrap_or_default().to_owned();
    let mut width = text.width();
    for word in words {
        if width + 1 + word.width() > columns {
            text.push('\n');
            text.push_str(INDENT);
            width = INDENT.len();
        } else {
            text.push(' ');
            width += 1;
        }
        text.push_str(word);
        width += word.width();
    }
    text
}

/// Wraps a line, but gives a command in it a line of its own, from which it can be copied.
pub fn with_command_apart(line: &str, columns: Option<usize>) -> String {
    let (text, place) = FailureLocation::split(line).map_or((line, ""), |(text, _)| {
        (text, line.strip_prefix(text).unwrap_or_default())
    });
    // The advice comes last, and the text before it may quote a record.
    match text.rsplit_once(" run: weir ") {
        Some((advice, command)) => {
            let parts = [
                wrap(&format!("{advice} run:"), columns),
                format!("weir {command}"),
                place.trim().to_owned(),
            ];
            parts.join("\n    ").trim_end().to_owned()
        }
        None => wrap(line, columns),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_never_wrapped_or_followed_by_other_text() {
        let line = "cause: bad record 'a run: weir b'. To skip it, run: weir app skip-record orders --offset 7 [operator 'Source', subtask 0 on a:1]";
        let text = with_command_apart(line, Some(20));
        assert!(
            text.contains("run:\n    weir app skip-record orders --offset 7\n    [operator"),
            "{text}"
        );
        assert!(!with_command_apart(line, None).contains("\n    weir b"));
    }
}
