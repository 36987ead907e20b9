//! Prints results on standard output, either as rows arrive or as a table at the end.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use serde_json::json;
use weir_dataflow::{Batch, RowKind};
use weir_expr::Zone;
use weir_session::executor::Table;
use weir_session::projection::Projection;
use weir_session::result_table::ResultTable;
use weir_sql::PlannedQuery;

use super::cells::{Row, RowEncoder};
use super::layout;
use crate::args::{ResultMode, RowFormat};
use crate::output::terminal::{Size, Stream::Stdout};

/// Lines of the live table that are not rows: three borders, the header and the footer.
const TABLE_OVERHEAD: usize = 5;

/// Prints the result of a statement such as SHOW.
pub fn print_rows(format: RowFormat, table: &Table) -> anyhow::Result<()> {
    let (columns, boolean, rows) = (&table.columns, table.boolean, &table.rows);
    let rows: Vec<&Row> = rows.iter().collect();
    let text = match format {
        RowFormat::Json => rows
            .iter()
            .map(|row| json_row(columns, boolean, row) + "\n")
            .collect(),
        RowFormat::Csv => csv_header(None, columns)? + &csv_rows(&rows)?,
        RowFormat::Vertical => layout::records(columns, &rows),
        RowFormat::Text => layout::table(columns, &rows, Stdout.columns()),
    };
    // The script continues if the reader has closed the pipe.
    Stdout.write(&text).ok();
    Ok(())
}

/// With the fields in the order of the columns.
fn json_row(columns: &[String], boolean: Option<usize>, row: &[Option<String>]) -> String {
    let cells = columns.iter().zip(row).enumerate();
    let fields = cells.map(|(place, (name, cell))| {
        let value = match cell {
            Some(text) if boolean == Some(place) => json!(text == "TRUE"),
            other => json!(other),
        };
        format!("{}:{value}", json!(name))
    });
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

fn csv_header(op: Option<&str>, columns: &[String]) -> anyhow::Result<String> {
    let names = op.into_iter().chain(columns.iter().map(String::as_str));
    layout::csv([names.map(Some)])
}

fn csv_rows(rows: &[&Row]) -> anyhow::Result<String> {
    layout::csv(rows.iter().map(|row| row.iter().map(Option::as_deref)))
}

/// What kind of result it is, and how the user wants to see it.
pub struct Display {
    pub mode: ResultMode,
    pub format: RowFormat,
    /// For values of TIMESTAMP_LTZ.
    pub zone: Zone,
    /// The result is not append-only.
    pub updating: bool,
    pub bounded: bool,
    /// Columns that identify a row of an updating result.
    pub key: Vec<usize>,
    /// Rows of an append-only result that are kept for the final table.
    pub capacity: usize,
}

impl Display {
    /// For a bounded, append-only result.
    pub fn plain(format: RowFormat) -> Self {
        Self {
            mode: ResultMode::Table,
            format,
            zone: Zone::Utc,
            updating: false,
            bounded: true,
            key: Vec::new(),
            capacity: usize::MAX,
        }
    }

    /// Whether rows are printed on arrival. A table has to wait: its widths depend on all rows.
    fn streams(&self, terminal: bool) -> bool {
        match (self.mode, self.format) {
            (ResultMode::Changelog, _) => true,
            _ if self.updating => false,
            (_, RowFormat::Text) => !self.bounded && !terminal,
            _ => true,
        }
    }
}

/// Shows the rows of one query.
pub struct Renderer {
    columns: Vec<String>,
    display: Display,
    encoder: RowEncoder,
    /// `None` if rows are printed on arrival.
    table: Option<ResultTable>,
    /// Set for ORDER BY with LIMIT, whose rows arrive in any order. Each row of the table then has its sort key as a last cell.
    order: Option<Projection>,
    received: u64,
}

impl Renderer {
    pub fn new(schema: &SchemaRef, display: Display) -> anyhow::Result<Self> {
        let names = schema.fields().iter().map(|field| field.name().clone());
        Ok(Self {
            encoder: RowEncoder::new(schema, display.format, display.zone)?,
            ..Self::for_texts(names.collect(), display)
        })
    }

    pub fn for_query(query: &PlannedQuery, display: Display) -> anyhow::Result<Self> {
        let visible = Arc::new(Schema::new(query.visible_fields()));
        let mut renderer = Self::new(&visible, display)?;
        if !query.order.keys.is_empty() && !renderer.streams() {
            let keys = query.order.keys.iter().copied();
            renderer.order = Some(Projection::new(&query.schema, keys)?);
        }
        Ok(renderer)
    }

    /// For rows that are already text. They are passed to [`Self::add_rows`].
    pub fn for_texts(columns: Vec<String>, display: Display) -> Self {
        let table = match display.updating {
            true => ResultTable::updating(),
            false => ResultTable::appending(display.capacity),
        };
        Self {
            columns,
            encoder: RowEncoder::Text(display.zone),
            table: (!display.streams(Stdout.can_redraw())).then_some(table),
            display,
            order: None,
            received: 0,
        }
    }

    /// Whether [`Self::add`] prints.
    pub fn streams(&self) -> bool {
        self.table.is_none()
    }

    /// Whether [`Self::live_table`] suits the output format.
    pub fn has_live_table(&self) -> bool {
        !self.streams() && matches!(self.display.format, RowFormat::Text | RowFormat::Vertical)
    }

    /// Whether there is no row left to print.
    pub fn is_empty(&self) -> bool {
        self.table.as_ref().is_none_or(|table| table.total() == 0)
    }

    pub fn add(&mut self, batches: &[Batch]) -> anyhow::Result<()> {
        for batch in batches {
            let visible = Vec::from_iter(0..self.columns.len());
            let shown = batch.with_data(batch.data().project(&visible)?)?;
            let mut rows = self.encoder.encode(&shown)?;
            if let Some(order) = &self.order {
                for (row, key) in rows.iter_mut().zip(&order.encode(batch.data().columns())?) {
                    row.push(Some(hex::encode(key)));
                }
            }
            self.add_rows(rows, &|index| batch.kind(index))?;
        }
        Ok(())
    }

    /// `kind` gives the kind of the row with an index.
    pub fn add_rows(
        &mut self,
        rows: Vec<Row>,
        kind: &dyn Fn(usize) -> RowKind,
    ) -> anyhow::Result<()> {
        let count = rows.len() as u64;
        match &mut self.table {
            Some(table) => {
                for (index, row) in rows.into_iter().enumerate() {
                    table.apply(kind(index), row);
                }
            }
            None if rows.is_empty() => {}
            None if self.received == 0 => {
                Stdout.write(&(self.header()? + &self.lines(kind, &rows)?))?
            }
            None => Stdout.write(&self.lines(kind, &rows)?)?,
        }
        self.received += count;
        Ok(())
    }

    fn header(&self) -> anyhow::Result<String> {
        let op = (self.display.mode == ResultMode::Changelog).then_some("op");
        Ok(match self.display.format {
            RowFormat::Text => tab_separated(op, self.columns.iter().map(String::as_str)),
            RowFormat::Csv => csv_header(op, &self.columns)?,
            RowFormat::Json | RowFormat::Vertical => String::new(),
        })
    }

    /// The output for rows that are printed on arrival.
    fn lines(&self, kind: &dyn Fn(usize) -> RowKind, rows: &[Row]) -> anyhow::Result<String> {
        let changelog = self.display.mode == ResultMode::Changelog;
        let rows = rows.iter().enumerate();
        let changes = rows.map(|(index, row)| (changelog.then(|| kind(index).short()), row));
        Ok(match self.display.format {
            RowFormat::Text => changes
                .map(|(op, row)| tab_separated(op, row.iter().map(layout::text)))
                .collect(),
            RowFormat::Json => changes.map(|(op, row)| json_line(op, row)).collect(),
            RowFormat::Csv => layout::csv(changes.map(|(op, row)| {
                let fields = row.iter().map(Option::as_deref);
                op.map(Some).into_iter().chain(fields)
            }))?,
            RowFormat::Vertical => changes
                .zip(self.received + 1..)
                .map(|((op, row), number)| {
                    let title = format!("{} {number}", op.unwrap_or("row"));
                    layout::record(&title, &self.columns, row)
                })
                .collect(),
        })
    }

    /// The first rows of an ordered result that fit into `size`, or else the most recently changed ones. Empty until the first row arrives.
    pub fn live_table(&self, size: Size) -> Vec<String> {
        let Some(table) = self.table.as_ref().filter(|_| self.received > 0) else {
            return Vec::new();
        };
        let room = size.rows.saturating_sub(TABLE_OVERHEAD).max(1);
        let sorted = self.sorted(table);
        let rows = match &sorted {
            Some(sorted) => sorted.iter().take(room).collect(),
            None => self.latest(table, room),
        };
        let (mut lines, shown) = layout::truncated_table(&self.columns, &rows, size.columns);
        let part = if sorted.is_some() { "first" } else { "latest" };
        let mut footer = row_count(part, rows.len(), table.total());
        if shown < self.columns.len() {
            footer += &format!(", first {shown} of {} columns", self.columns.len());
        }
        lines.push(footer);
        lines
    }

    fn latest<'a>(&self, table: &'a ResultTable, count: usize) -> Vec<&'a Row> {
        let mut rows: Vec<&Row> = table.rows().rev().take(count).collect();
        rows.reverse();
        // An updated row keeps its place. Comparing lengths first puts 9 before 10.
        rows.sort_by_cached_key(|row| {
            let key = self.display.key.iter();
            let cells = key.filter_map(|column| row.get(*column));
            let cells = cells.map(|cell| (layout::text(cell).len(), cell.clone()));
            cells.collect::<Vec<_>>()
        });
        rows
    }

    /// The rows in the order of the query, without their sort keys. `None` if it has no order.
    fn sorted(&self, table: &ResultTable) -> Option<Vec<Row>> {
        self.order.as_ref()?;
        let mut rows = Vec::from_iter(table.rows().filter_map(|row| row.split_last()));
        rows.sort_by_key(|(key, _)| *key);
        Some(rows.into_iter().map(|(_, cells)| cells.to_vec()).collect())
    }

    /// Prints what has not been printed on arrival.
    pub fn finish(&self) -> anyhow::Result<()> {
        let Some(table) = &self.table else {
            if self.received == 0 && self.display.format == RowFormat::Csv {
                Stdout.write(&self.header()?)?;
            }
            return Ok(());
        };
        let sorted = self.sorted(table);
        let rows: Vec<&Row> = match &sorted {
            Some(sorted) => sorted.iter().collect(),
            None => table.rows().collect(),
        };
        let text = match self.display.format {
            RowFormat::Json => rows.iter().map(|row| json_line(None, row)).collect(),
            RowFormat::Csv => self.header()? + &csv_rows(&rows)?,
            RowFormat::Vertical => layout::records(&self.columns, &rows),
            RowFormat::Text => {
                let count = row_count("latest", rows.len(), table.total());
                layout::table(&self.columns, &rows, Stdout.columns()) + &count + "\n"
            }
        };
        Ok(Stdout.write(&text)?)
    }
}

fn row_count(part: &str, shown: usize, total: u64) -> String {
    match total {
        _ if (shown as u64) < total => {
            format!("{part} {shown} of {} rows", indicatif::HumanCount(total))
        }
        1 => "1 row".to_owned(),
        _ => format!("{total} rows"),
    }
}

/// Scripts rely on the verbatim values of a changelog; other rows are kept to one line each.
fn tab_separated<'a>(op: Option<&'a str>, cells: impl Iterator<Item = &'a str>) -> String {
    let cells: Vec<_> = match op {
        Some(op) => std::iter::once(op).chain(cells).map(Into::into).collect(),
        None => cells.map(layout::one_line).collect(),
    };
    cells.join("\t") + "\n"
}

/// A JSON row is a single cell that holds the object.
fn json_line(op: Option<&str>, row: &Row) -> String {
    let object = row.first().map_or("{}", layout::text);
    match op {
        Some(op) => format!("{{\"op\":\"{op}\",\"row\":{object}}}\n"),
        None => format!("{object}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_of_a_statement_are_null_boolean_or_text() {
        let columns = ["name", "null", "key"].map(str::to_owned);
        let cells = [Some("TRUE"), Some("TRUE"), None].map(|cell| cell.map(str::to_owned));
        assert_eq!(
            json_row(&columns, Some(1), &cells),
            r#"{"name":"TRUE","null":true,"key":null}"#
        );
    }
}
