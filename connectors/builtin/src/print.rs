//! `print`: writes each row as Flink prints a Row, `+I[1, abc]`, to standard output or error. For looking at results; no guarantee.

use std::io::Write;

use arrow::datatypes::{Schema, TimeUnit};
use bytes::Bytes;
use weir_common::ids::JobId;
use weir_common::job_logs;
use weir_connectors_api::{
    Accepts, ConnectorFactory, OptionClass, OptionReader, SinkContext, SinkDescription, SinkFactory,
};
use weir_connectors_formats::cells::{Cells, Column, entries};
use weir_connectors_formats::json::columns_of;
use weir_connectors_formats::print;
use weir_dataflow::{Batch, Deferred, Error, Result, SinkWriter};
use weir_proto::v1;

use crate::option_classes;

struct PrintOptions {
    identifier: String,
    standard_error: bool,
}

fn read(options: OptionReader<'_>) -> Result<PrintOptions> {
    let read = PrintOptions {
        identifier: options.text("print-identifier").unwrap_or("").to_owned(),
        standard_error: options.flag("standard-error")?,
    };
    options.parallelism("sink.parallelism")?;
    options.finish()?;
    Ok(read)
}

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "print"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::PRINT.to_vec()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SinkFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        read(options)?;
        Ok(SinkDescription::new(Accepts::All))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let options = read(options)?;
        let number = context.info.subtask + 1;
        let prefix = match (options.identifier.as_str(), context.info.parallelism > 1) {
            ("", false) => String::new(),
            ("", true) => format!("{number}> "),
            (identifier, false) => format!("{identifier}> "),
            (identifier, true) => format!("{identifier}:{number}> "),
        };
        Ok(Box::new(Printer {
            job: context.info.job.clone(),
            prefix,
            standard_error: options.standard_error,
            lines: Vec::new(),
        }))
    }
}

struct Printer {
    job: JobId,
    prefix: String,
    standard_error: bool,
    lines: Vec<u8>,
}

impl Printer {
    /// Offers the rows to `weir app logs`.
    fn log(&self, batch: &Batch) -> Result<()> {
        let columns = columns_of(batch)?;
        job_logs::record_rows(self.job.as_str(), batch.num_rows(), |row| {
            let mut line = self.prefix.clone().into_bytes();
            format_row(&mut line, batch.kind(row).short(), &columns, row);
            String::from_utf8_lossy(&line).into_owned()
        });
        Ok(())
    }
}

impl SinkWriter for Printer {
    fn ready(&mut self) -> Result<bool> {
        Ok(true)
    }

    fn write(&mut self, batch: &Batch) -> Result<()> {
        self.lines.clear();
        format_batch(&mut self.lines, &self.prefix, batch)?;
        self.log(batch)?;
        let written = if self.standard_error {
            std::io::stderr().lock().write_all(&self.lines)
        } else {
            let mut out = std::io::stdout().lock();
            out.write_all(&self.lines).and_then(|()| out.flush())
        };
        written.map_err(|error| Error::io("failed to write the print sink's output", error))
    }

    fn prepare(&mut self, _: u64) -> Result<Deferred<Vec<Bytes>>> {
        Ok(Box::new(|| Ok(Vec::new())))
    }
}

/// One line a row.
fn format_batch(out: &mut Vec<u8>, prefix: &str, batch: &Batch) -> Result<()> {
    let columns = columns_of(batch)?;
    for row in 0..batch.num_rows() {
        out.extend_from_slice(prefix.as_bytes());
        format_row(out, batch.kind(row).short(), &columns, row);
        out.push(b'\n');
    }
    Ok(())
}

fn format_row(out: &mut Vec<u8>, kind: &str, columns: &[Column<'_>], row: usize) {
    out.extend_from_slice(kind.as_bytes());
    format_list(out, *b"[]", columns, |out, column| {
        format_cell(out, column, row)
    });
}

/// Items between brackets, separated by commas.
fn format_list<T>(
    out: &mut Vec<u8>,
    [open, close]: [u8; 2],
    items: impl IntoIterator<Item = T>,
    format: impl Fn(&mut Vec<u8>, T),
) {
    out.push(open);
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.extend_from_slice(b", ");
        }
        format(out, item);
    }
    out.push(close);
}

/// As `toString` of the class that Flink hands to the print sink.
fn format_cell(out: &mut Vec<u8>, column: &Column<'_>, row: usize) {
    if column.is_null(row) {
        out.extend_from_slice(b"null");
        return;
    }
    match &column.cells {
        Cells::Null => out.extend_from_slice(b"null"),
        Cells::Exact(values) => values.write(out, row),
        Cells::Float32(values) => print::float(out, values.value(row)),
        Cells::Float64(values) => print::double(out, values.value(row)),
        Cells::Decimal(values, scale) => print::decimal_plain(out, values.value(row), *scale),
        Cells::Text(values) => out.extend_from_slice(values.value(row).as_bytes()),
        Cells::Binary(values) => format_list(out, *b"[]", values.value(row), |out, byte| {
            print::integer(out, *byte as i8)
        }),
        Cells::Uuid(values) => print::uuid(out, values[row]),
        Cells::Date(values) => print::date(out, i64::from(values.value(row))),
        Cells::Time(values) => {
            print::java_time(out, values.value(row).into(), TimeUnit::Millisecond, false);
        }
        Cells::Timestamp(values, unit, zoned) => {
            print::java_timestamp(out, values[row], *unit, *zoned);
        }
        Cells::List(list, element) => {
            let entries = entries(list.value_offsets(), row);
            format_list(out, *b"[]", entries, |out, at| {
                format_cell(out, element, at)
            });
        }
        Cells::Map(map, keys, values) => {
            format_list(out, *b"{}", entries(map.value_offsets(), row), |out, at| {
                format_cell(out, keys, at);
                out.push(b'=');
                format_cell(out, values, at);
            })
        }
        Cells::Row(columns) => format_row(out, "+I", columns, row),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::datatypes::DataType;
    use weir_connectors_api::testing::{sink, sink_context};
    use weir_dataflow::testing::{batch, schema};

    #[test]
    fn rows_are_printed_as_flink_does() {
        let timestamp =
            |zone: Option<&str>| DataType::Timestamp(TimeUnit::Millisecond, zone.map(Into::into));
        let schema = schema(&[
            ("a", DataType::Int32),
            ("b", DataType::Utf8),
            ("c", timestamp(None)),
            ("d", timestamp(Some("UTC"))),
            ("e", DataType::Float64),
        ]);
        let rows = "
            1 abc 2026-03-31T18:40:00 2026-03-31T18:40:00Z 1e10
            -U 2 null 2026-03-31T18:40:01.300 2026-03-31T18:40:01.300Z 0.5
            -D null x 2026-03-31T18:40:01 null null";
        let mut out = Vec::new();
        format_batch(&mut out, "2> ", &batch(&schema, rows).unwrap()).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "2> +I[1, abc, 2026-03-31T18:40, 2026-03-31T18:40:00Z, 1.0E10]\n\
             2> -U[2, null, 2026-03-31T18:40:01.300, 2026-03-31T18:40:01.300Z, 0.5]\n\
             2> -D[null, x, 2026-03-31T18:40:01, null, null]\n"
        );
    }

    #[test]
    fn an_option_with_a_slip_is_refused() {
        let context = sink_context(schema(&[("a", DataType::Int32)]), 0, 1);
        let spec = sink("print", &[("print-identifer", "x")]);
        let error = crate::factory::CONNECTORS
            .open_sink(&spec, context)
            .err()
            .unwrap()
            .to_string();
        assert!(
            error.contains("did you mean 'print-identifier'?"),
            "{error}"
        );
    }
}
