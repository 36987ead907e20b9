//! Arranges rows as tables, vertical records and CSV. No I/O.

use std::borrow::Cow;

use comfy_table::{ColumnConstraint, ContentArrangement, Table, presets};
use itertools::Itertools as _;
use unicode_width::UnicodeWidthStr;

use super::cells::Row;

/// A column that is squeezed below this width is no longer readable.
const COLUMN_WIDTH_MIN: usize = 10;
/// Values up to this width, such as IDs and timestamps, stay on one line if there is room.
const SHORT_VALUE_WIDTH: usize = 32;
/// One border and two spaces per column.
const COLUMN_OVERHEAD: usize = 3;
/// `comfy_table` takes several hundred bytes for a cell, so it gets this many rows at a time.
const PAGE_ROWS: usize = 10_000;

pub fn text(cell: &Option<String>) -> &str {
    cell.as_deref().unwrap_or("NULL")
}

/// Escapes control characters, so that a value can neither break a line nor control the terminal.
pub fn one_line(text: &str) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 1);
    for character in text.chars() {
        match character.is_control() {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    Cow::Owned(escaped)
}

/// Like [`one_line`], but keeps line breaks and continues with `separator` after each.
fn multi_line(text: &str, separator: &str) -> String {
    text.split('\n').map(one_line).join(separator)
}

fn new_table<T: ToString>(header: impl IntoIterator<Item = T>) -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::ASCII_FULL_CONDENSED)
        .set_truncation_indicator("...")
        .set_header(header);
    table
}

fn squeezed(content: impl Into<usize>) -> usize {
    content.into().clamp(1, COLUMN_WIDTH_MIN)
}

fn fit(table: &mut Table, width: usize) {
    let contents = table.column_max_content_widths();
    let needed = contents
        .iter()
        .map(|content| squeezed(*content) + COLUMN_OVERHEAD);
    let mut spare = width.saturating_sub(needed.sum::<usize>() + 1);
    for (column, content) in table.column_iter_mut().zip(contents) {
        let extra = usize::from(content).saturating_sub(COLUMN_WIDTH_MIN);
        if usize::from(content) <= SHORT_VALUE_WIDTH && (1..=spare).contains(&extra) {
            column.set_constraint(ColumnConstraint::ContentWidth);
            spare -= extra;
        }
    }
    table
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(u16::try_from(width).unwrap_or(u16::MAX));
}

/// How many of the first columns stay readable within `width`; at least one.
fn readable_columns(contents: Vec<impl Into<usize> + Copy>, width: usize) -> usize {
    let mut used = 1;
    let fitting = contents.into_iter().take_while(|content| {
        used += squeezed(*content) + COLUMN_OVERHEAD;
        used <= width
    });
    fitting.count().max(1)
}

/// A table with every value in full. Within a terminal's `width` cells wrap, and if there are too
/// many columns for that, the rows become vertical records.
pub fn table(columns: &[String], rows: &[&Row], width: Option<usize>) -> String {
    let header: Row = columns.iter().cloned().map(Some).collect();
    let shown = |line| match width {
        Some(_) => one_line(line),
        None => Cow::Borrowed(line),
    };
    let mut widths = vec![1; columns.len()];
    for row in rows.iter().copied().chain([&header]) {
        for (widest, cell) in widths.iter_mut().zip(row) {
            let lines = text(cell).split('\n').map(|line| shown(line).width());
            *widest = lines.fold(*widest, usize::max);
        }
    }
    let needed: usize = widths.iter().map(|width| width + COLUMN_OVERHEAD).sum();
    if let Some(width) = width.filter(|width| needed >= *width) {
        if readable_columns(widths, width) < columns.len() {
            return records(columns, rows);
        }
        return wrapped(columns, rows, width);
    }
    let rule = |fill: &str, joint: &str| {
        let cells = widths.iter().map(|width| fill.repeat(width + 2));
        format!("+{}+\n", Vec::from_iter(cells).join(joint))
    };
    let mut table = rule("-", "+");
    push_row(&mut table, &header, &widths, shown);
    table += &rule("=", "=");
    for row in rows {
        push_row(&mut table, row, &widths, shown);
    }
    table + &rule("-", "+")
}

/// Takes as many lines as the tallest cell has.
fn push_row<'a>(
    table: &mut String,
    row: &'a Row,
    widths: &[usize],
    shown: impl Fn(&'a str) -> Cow<'a, str>,
) {
    let mut cells = Vec::from_iter(row.iter().map(|cell| text(cell).split('\n').peekable()));
    while cells.iter_mut().any(|lines| lines.peek().is_some()) {
        for (lines, width) in cells.iter_mut().zip(widths) {
            let line = shown(lines.next().unwrap_or_default());
            table.extend(["| ", &line]);
            table.extend(std::iter::repeat_n(' ', width + 1 - line.width()));
        }
        table.push_str("|\n");
    }
}

/// One table for each page of rows.
fn wrapped(columns: &[String], rows: &[&Row], width: usize) -> String {
    let page = |start: usize| {
        let mut table = new_table(columns.iter().map(|name| one_line(name)));
        for row in rows[start..].iter().take(PAGE_ROWS) {
            table.add_row(row.iter().map(|cell| multi_line(text(cell), "\n")));
        }
        fit(&mut table, width);
        format!("{table}\n")
    };
    let starts = (0..rows.len().max(1)).step_by(PAGE_ROWS);
    starts.map(page).collect()
}

/// A table with one line per row, and the number of leading columns that it has room for.
pub fn truncated_table(columns: &[String], rows: &[&Row], width: usize) -> (Vec<String>, usize) {
    let build = |count: usize| {
        let line = |cells: Vec<&str>| {
            let mut row = comfy_table::Row::from(cells.into_iter().take(count).map(one_line));
            row.max_height(1);
            row
        };
        let mut table = new_table(&columns[..count.min(columns.len())]);
        table.set_header(line(columns.iter().map(String::as_str).collect()));
        for row in rows {
            table.add_row(line(row.iter().map(text).collect()));
        }
        table
    };
    let count = readable_columns(build(columns.len()).column_max_content_widths(), width);
    let mut table = build(count);
    fit(&mut table, width);
    (table.lines().collect(), count)
}

/// Numbered vertical records.
pub fn records(columns: &[String], rows: &[&Row]) -> String {
    let numbered = rows.iter().zip(1u64..);
    numbered
        .map(|(row, number)| record(&format!("row {number}"), columns, row))
        .collect()
}

/// One line per column, under a title.
pub fn record(title: &str, columns: &[String], row: &Row) -> String {
    let names: Vec<_> = columns.iter().map(|name| one_line(name)).collect();
    let width = names.iter().map(|name| name.width()).max().unwrap_or(0);
    let continuation = format!("\n{:width$} | ", "");
    let mut lines = format!("-[ {title} ]-\n");
    for (name, cell) in names.iter().zip(row) {
        let padding = " ".repeat(width - name.width());
        let value = multi_line(text(cell), &continuation);
        lines.push_str(&format!("{name}{padding} | {value}\n"));
    }
    lines
}

/// Lines of CSV. NULL is an empty field.
pub fn csv<'a, F>(lines: impl IntoIterator<Item = F>) -> anyhow::Result<String>
where
    F: IntoIterator<Item = Option<&'a str>>,
{
    let mut writer = csv::Writer::from_writer(Vec::new());
    for fields in lines {
        writer.write_record(fields.into_iter().map(Option::unwrap_or_default))?;
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(count: usize, value: &str) -> (Vec<String>, Row) {
        let columns = (0..count).map(|n| format!("column{n}")).collect();
        (columns, vec![Some(value.to_owned()); count])
    }

    #[test]
    fn tables_never_exceed_the_width() {
        for value in ["7", &"x".repeat(70), &"日本".repeat(9), "a\tb\n\x1b[2J"] {
            for count in [1, 2, 5, 30] {
                let (columns, row) = sample(count, value);
                for width in [20, 41, 80] {
                    let (lines, shown) = truncated_table(&columns, &[&row], width);
                    assert_eq!(lines.len(), 5, "{lines:#?}");
                    assert!(lines.iter().all(|line| line.width() <= width), "{lines:#?}");
                    assert!(!lines.concat().contains(char::is_control), "{lines:#?}");
                    let full = table(&columns, &[&row], Some(width));
                    let fits = full.lines().all(|line| line.width() <= width);
                    assert!(fits || (shown < count && full.starts_with("-[")), "{full}");
                }
            }
        }
    }

    #[test]
    fn a_table_that_fits_looks_like_one_that_wraps() {
        let columns = ["a", "", "long name"].map(str::to_owned);
        let cells = [
            [Some("日本"), Some(""), None],
            [Some("x\n\ty\n"), Some(""), Some("1")],
        ];
        let rows = cells.map(|row| Vec::from(row.map(|cell| cell.map(str::to_owned))));
        for rows in [&rows[..], &[]] {
            let rows = Vec::from_iter(rows);
            assert_eq!(
                table(&columns, &rows, Some(80)),
                wrapped(&columns, &rows, 80)
            );
        }
    }

    #[test]
    fn a_job_id_stays_on_one_line() {
        let (columns, mut row) = sample(4, &"x".repeat(50));
        let id = "a".repeat(32);
        row[0] = Some(id.clone());
        let wrapped = table(&columns, &[&row], Some(80));
        assert!(
            wrapped.contains(&id) && wrapped.starts_with('+'),
            "{wrapped}"
        );
        assert!(wrapped.lines().all(|line| line.len() <= 80), "{wrapped}");
    }

    #[test]
    fn wrapping_loses_no_text() {
        let (columns, row) = sample(3, &"x".repeat(70));
        let wrapped = table(&columns, &[&row], Some(80));
        assert!(wrapped.starts_with('+'), "{wrapped}");
        assert_eq!(wrapped.matches('x').count(), 210);
    }
}
