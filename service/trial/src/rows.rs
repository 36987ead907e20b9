//! The rows of `given` and `expect`: inline, or in a CSV or JSON Lines file.

use std::path::{Path, PathBuf};

use arrow::datatypes::{Fields, SchemaRef};
use weir_dataflow::schema::rows_of;
use weir_dataflow::{Batch, RowKind};

use crate::columns::{check_names, columns};
use crate::error::{Mistake, Result};
use crate::file::{Content, TableRows};
use crate::sinks::{Style, json_members};
use crate::tree::{self, Node};

/// The key of a row's kind.
pub(crate) const KIND: &str = "$op";

pub(crate) struct Rows {
    /// Where the rows are written.
    pub file: PathBuf,
    pub nodes: Vec<Node>,
}

impl Rows {
    pub fn load(table: &TableRows, test_file: &Path) -> Result<Self> {
        let path = match &table.content {
            Content::File(path) => path,
            Content::Inline(nodes) => {
                return Ok(Self {
                    file: test_file.to_owned(),
                    nodes: nodes.clone(),
                });
            }
        };
        let unreadable = |cause: &str| {
            let message = format!("cannot read {}: {cause}", path.display());
            Mistake::new(table.line, message).in_file(test_file)
        };
        let text = weir_common::text::read(path).map_err(|error| unreadable(&error.to_string()))?;
        let nodes = if is_json_lines(path) {
            read_json_lines(&text)
        } else if has_extension(path, "csv") {
            read_csv(&text)
        } else {
            return Err(unreadable("expected a .csv or .jsonl file"));
        };
        Ok(Self {
            file: path.clone(),
            nodes: nodes.map_err(|mistake| mistake.in_file(path))?,
        })
    }

    /// `extra` is a key that is allowed besides the columns.
    pub fn check_names(&self, fields: &Fields, extra: Option<&str>) -> Result<()> {
        let checked = self
            .nodes
            .iter()
            .try_for_each(|row| check_names(row, fields, extra));
        checked.map_err(|mistake| mistake.in_file(&self.file))
    }

    pub fn batch(&self, schema: &SchemaRef) -> Result<Batch> {
        let located = |mistake: Mistake| mistake.in_file(&self.file);
        let rows: Vec<_> = self.nodes.iter().map(Some).collect();
        let columns = columns(&rows, schema.fields()).map_err(located)?;
        let kinds: Result<Vec<_>, Mistake> = self.nodes.iter().map(kind).collect();
        Ok(Batch::with_kinds(
            rows_of(schema, columns, rows.len())?,
            kinds.map_err(located)?,
        )?)
    }
}

fn kind(row: &Node) -> Result<RowKind, Mistake> {
    let Some(node) = row.get(KIND).and_then(Node::present) else {
        return Ok(RowKind::Insert);
    };
    let text = node.text()?;
    let found = (0..4)
        .filter_map(RowKind::from_u8)
        .find(|kind| kind.short() == text);
    found.ok_or_else(|| node.expected("+I, -U, +U or -D"))
}

fn has_extension(path: &Path, wanted: &str) -> bool {
    path.extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case(wanted))
}

pub(crate) fn is_json_lines(path: &Path) -> bool {
    ["jsonl", "ndjson", "json"]
        .into_iter()
        .any(|extension| has_extension(path, extension))
}

fn read_json_lines(text: &str) -> Result<Vec<Node>, Mistake> {
    let lines = text.lines().map(str::trim).enumerate();
    lines
        .filter(|(_, line)| !line.is_empty())
        .map(|(index, line)| {
            tree::parse(line, index).map_err(|mistake| Mistake::new(index + 1, mistake.message))
        })
        .collect()
}

fn read_csv(text: &str) -> Result<Vec<Node>, Mistake> {
    // The reader would count the line break of CRLF for the next record.
    let text = text.replace("\r\n", "\n");
    let first = text.lines().next().unwrap_or_default();
    let delimiter = first.bytes().find(|byte| b",;\t".contains(byte));
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(delimiter.unwrap_or(b','))
        .from_reader(text.as_bytes());
    let line_of =
        |position: Option<&csv::Position>| position.map_or(1, |position| position.line() as usize);
    let invalid = |error: csv::Error| Mistake::new(line_of(error.position()), error.to_string());
    let header = reader.headers().map_err(invalid)?.clone();
    let mut rows = Vec::new();
    for record in reader.records() {
        let record = record.map_err(invalid)?;
        let line = line_of(record.position());
        let pairs = header.iter().zip(record.iter()).flat_map(|(name, text)| {
            let value = (!text.is_empty()).then_some(text);
            [
                Node::scalar(1, Some(name.trim())),
                Node::scalar(line, value),
            ]
        });
        rows.push(Node::mapping(line, &pairs.collect::<Vec<_>>())?);
    }
    Ok(rows)
}

/// A line for each row, as a file for `given` has it.
pub fn json_lines(batch: &Batch, schema: &SchemaRef) -> Result<Vec<String>> {
    let rows = Style::Json.rows(batch, schema)?;
    let lines = rows.iter().enumerate().map(|(index, row)| {
        let members = json_members(schema, row);
        match batch.kind(index) {
            RowKind::Insert => format!("{{{members}}}\n"),
            kind => format!("{{\"{KIND}\": \"{}\", {members}}}\n", kind.short()),
        }
    });
    Ok(lines.collect())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};

    use super::*;

    #[test]
    fn a_spreadsheet_and_a_recording_give_the_same_rows() {
        let schema = SchemaRef::new(Schema::new(vec![Field::new("s", DataType::Utf8, true)]));
        let printed = |nodes| {
            let rows = Rows {
                file: PathBuf::new(),
                nodes,
            };
            json_lines(&rows.batch(&schema).unwrap(), &schema)
                .unwrap()
                .concat()
        };
        let recorded = "{\"s\": \"a;\\\"b\"}\n{\"$op\": \"-D\", \"s\": null}\n";
        let nodes = read_csv("s;$op\r\n\"a;\"\"b\";\r\n;-D\r\n").unwrap();
        assert_eq!(nodes[1].line, 3);
        assert_eq!(printed(nodes), recorded);
        assert_eq!(printed(read_json_lines(recorded).unwrap()), recorded);
    }
}
