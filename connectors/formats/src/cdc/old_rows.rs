//! Notices deletions whose old row has only the key, which would leave the deleted row in a query's result.
//!
//! The event alone does not tell: its other fields are absent, NULL, zero, empty or defaults, as they can be in a whole row. So a source
//! compares deletions with the rows that it has emitted. It remembers a limited number of them, and only in memory. A deletion that
//! contradicts one is an error. So is one that has no row to compare with and can be a bare key. A few blank values
//! are common in the whole rows of a wide table, and cause only a warning until a restored source has read enough rows.
//!
//! A comparison is valid only if the changes of a row arrive in order. Capture tools ensure that. Weir and Flink may spread them over
//! partitions and files, which is harmless because they write whole rows.

mod cells;
mod history;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use weir_common::settings::CDC_EVENTS_DUPLICATE;
use weir_connectors_api::SourceContext;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Result, RowKind};
use weir_proto::v1;

use self::history::History;
use super::Dialect;
use crate::{DecodeError, Decoded, Decoder, renumber};

/// What the check needs to know of one source subtask.
#[derive(Debug, Clone)]
pub(crate) struct OldRowCheck {
    table: String,
    primary_key: Vec<String>,
    needed_columns: Vec<String>,
    /// Whether the job has read no rows before.
    is_first_run: bool,
    /// The job has turned normalization off, and thereby vouches for the old rows.
    is_trusting: bool,
    reads_files: bool,
    is_only_subtask: bool,
    /// Differs from the operator's name, under which the connector has its own warning.
    warning_key: Arc<str>,
    problems: RowProblems,
}

impl OldRowCheck {
    pub(crate) fn new(spec: &v1::Source, context: &SourceContext) -> Result<Self> {
        let mut primary_key = Vec::new();
        if !spec.primary_key.is_empty() {
            let table = decode_schema(&spec.table_schema)?;
            let places = spec.primary_key.iter();
            let key = places.filter_map(|place| table.fields().get(*place as usize));
            primary_key.extend(key.map(|field| field.name().clone()));
        }
        Ok(Self {
            table: spec.table.clone(),
            primary_key,
            needed_columns: context.deletion_columns.clone(),
            is_first_run: context.restored.is_empty(),
            is_trusting: CDC_EVENTS_DUPLICATE.get(&context.job_options) == Some(false),
            reads_files: spec.connector == "filesystem",
            is_only_subtask: context.info.parallelism == 1,
            warning_key: format!("{}: deletions", context.info.name).into(),
            problems: context.info.row_problems.clone(),
        })
    }

    /// A decoder for the columns `read` of `table`. `decoder` creates one without the check, and `origin` decodes [`Dialect::origin`].
    pub(crate) fn decoder(
        &self,
        dialect: &'static Dialect,
        origin: Box<dyn Decoder>,
        read: &SchemaRef,
        table: &SchemaRef,
        decoder: impl Fn(&SchemaRef) -> Result<Box<dyn Decoder>>,
    ) -> Result<Box<dyn Decoder>> {
        let rows = decoder(read)?;
        let names = Vec::from_iter(table.fields().iter().map(|field| field.name().clone()));
        let is_needed = Vec::from_iter(names.iter().map(|name| self.needed_columns.contains(name)));
        let key = self.primary_key.iter().map(|name| table.index_of(name));
        // Rows cannot be told apart if the key is in another part of the record.
        let Ok(key) = key.collect::<Result<Vec<_>, _>>() else {
            return Ok(rows);
        };
        let whole_rows = if names.iter().any(|name| read.index_of(name).is_err()) {
            // The format need not support the type of a column that is not read.
            let Ok(whole_rows) = decoder(&crate::nullable(table)) else {
                return Ok(rows);
            };
            Some(whole_rows)
        } else {
            None
        };
        Ok(Box::new(CheckedDecoder {
            check: self.clone(),
            dialect,
            rows,
            whole_rows,
            origin,
            is_captured: None,
            names,
            history: Some(History::new(key, is_needed, self.is_first_run)),
            doubted: None,
            suspected: None,
        }))
    }
}

struct CheckedDecoder {
    check: OldRowCheck,
    dialect: &'static Dialect,
    rows: Box<dyn Decoder>,
    /// Decodes all columns, unless `rows` does. Its errors must not fail a query that does not read their columns.
    whole_rows: Option<Box<dyn Decoder>>,
    origin: Box<dyn Decoder>,
    /// Whether the first event is from a capture tool.
    is_captured: Option<bool>,
    /// Of the table's columns.
    names: Vec<String>,
    /// `None` once old rows are known to be whole.
    history: Option<History>,
    /// A column that a deletion lacked, if the row that it resembles is its own.
    doubted: Option<usize>,
    /// The column that the current warning names.
    suspected: Option<usize>,
}

impl Decoder for CheckedDecoder {
    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, DecodeError> {
        let decoded = self.rows.decode(records)?;
        if decoded.columns.num_rows() == 0 {
            return Ok(decoded);
        }
        let is_captured = self.is_captured(records[decoded.record_of(0)]);
        if !is_captured && !self.check.reads_files {
            self.history = None;
        }
        self.compare(records, &decoded)?;
        self.history.take_if(|history| history.has_whole_old_rows());
        let history = self.history.as_ref();
        self.warn(history.and_then(|history| self.doubted.or(history.suspected_column())));
        Ok(decoded)
    }

    /// Another subtask or a later file may have the changes in between. For the only subtask, those of a capture tool matter only if
    /// the table has updates.
    fn start_file(&mut self) {
        if let Some(history) = &mut self.history
            && (!self.check.is_only_subtask
                || self.is_captured == Some(false)
                || history.has_updates())
        {
            history.forget();
        }
    }
}

impl CheckedDecoder {
    fn is_captured(&mut self, record: &[u8]) -> bool {
        *self.is_captured.get_or_insert_with(|| {
            let origins = self.origin.decode(&[record]);
            origins.is_ok_and(|origins| origins.columns.column(0).null_count() == 0)
        })
    }

    fn compare(&mut self, records: &[&[u8]], decoded: &Decoded) -> Result<(), DecodeError> {
        let Some(history) = &mut self.history else {
            return Ok(());
        };
        let mut rows = 0..decoded.columns.num_rows();
        if !history.is_filling() && !rows.any(|row| kind_of(decoded, row).is_retraction()) {
            return Ok(());
        }
        let whole = self.whole_rows.as_mut().map(|decoder| {
            let rows = 0..decoded.columns.num_rows();
            let rows =
                rows.filter(|row| history.is_filling() || kind_of(decoded, *row).is_retraction());
            let mut wanted = Vec::from_iter(rows.map(|row| decoded.record_of(row)));
            wanted.dedup();
            let selected = Vec::from_iter(wanted.iter().map(|record| records[*record]));
            renumber(decoder.decode(&selected), &wanted)
        });
        let Ok(whole) = whole.transpose() else {
            history.forget();
            return Ok(());
        };
        let whole = whole.as_ref().unwrap_or(decoded);
        let Ok(rows) = cells::of_rows(&whole.columns, &self.names) else {
            history.forget();
            return Ok(());
        };
        let mut last_foreign = None;
        for (index, row) in rows.into_iter().enumerate() {
            match kind_of(whole, index) {
                RowKind::Insert | RowKind::UpdateAfter => history.insert(row),
                RowKind::UpdateBefore => history.update(&row),
                RowKind::Delete => {
                    let record = whole.record_of(index);
                    if !self.dialect.is_own_deletion(records[record]) {
                        last_foreign = Some(record);
                    }
                    let lacking = history.delete(&row);
                    // Without a key, the changes of a row can be in different partitions.
                    let is_certain = !self.check.primary_key.is_empty()
                        || (self.check.reads_files && self.check.is_only_subtask);
                    if !is_certain {
                        self.doubted = self.doubted.or(lacking);
                    } else if let Some(column) = lacking {
                        let reason = format!(
                            "the deletion lacks the value that its row has in column '{}', so \
                                 the row would stay in the result; {}",
                            self.names[column],
                            self.dialect.partial_row_advice()
                        );
                        return Err(DecodeError::new(record, reason));
                    }
                }
            }
        }
        let suspected = self.doubted.or_else(|| history.likely_missing_column());
        match last_foreign.zip(suspected) {
            Some((record, column)) if !self.check.is_trusting => Err(DecodeError::new(
                record,
                format!(
                    "deletions seem to lack the value of column '{}', so their rows would stay in the \
                     result; {}; if they are whole, set '{CDC_EVENTS_DUPLICATE}' = 'false'",
                    self.names[column],
                    self.dialect.partial_row_advice()
                ),
            )),
            _ => Ok(()),
        }
    }

    fn warn(&mut self, suspected: Option<usize>) {
        if std::mem::replace(&mut self.suspected, suspected) == suspected {
            return;
        }
        let warning = suspected.map(|column| v1::ConnectorWarning {
            cause: format!(
                "table '{}': deletions seem to lack the value of column '{}', so deleted rows may \
                 stay in the result",
                self.check.table, self.names[column]
            ),
            next_step: self.dialect.partial_row_advice(),
        });
        if let Some(warning) = &warning {
            tracing::warn!("{}; {}", warning.cause, warning.next_step);
        }
        self.check.problems.warn(&self.check.warning_key, warning);
    }
}

fn kind_of(decoded: &Decoded, row: usize) -> RowKind {
    let kinds = decoded.kinds.as_ref();
    kinds.map_or(RowKind::Insert, |kinds| kinds[row])
}
