//! What a table's declaration says about its rows, enforced in front of its sink: NOT NULL, and the lengths of texts and bytes.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, RecordBatch, StringArray, StructArray,
    UInt32Array,
};
use arrow::compute::{and, is_not_null, take};
use arrow::datatypes::{Field, SchemaRef};
use weir_dataflow::held::HeldRows;
use weir_dataflow::nested::is_nested;
use weir_dataflow::row_problems::{Occurrence, ProblemKind, Reporter, bisect};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Batch, Error, OperatorInfo, Result, RowKind};
use weir_expr::eval::conform;
use weir_proto::v1;
use weir_proto::v1::sink::{LengthEnforcer, NestedEnforcer};

use crate::holding::{Change, Failing};
use crate::placeholders::placeholders;
use crate::sink_nested::{Fault, Nested, limit};

/// The rules of one sink.
pub(crate) struct Constraints {
    table: String,
    schema: SchemaRef,
    /// Columns that are NOT NULL.
    not_null: Vec<usize>,
    /// Rows with a NULL there are left out; else they fail the job.
    drops_null: bool,
    dropped: Reporter,
    held: Option<HeldRows>,
    lengths: Vec<(usize, LogicalType)>,
    /// Values of another length fail the job; else they are cut and padded.
    length_fails: bool,
    /// Rules hold inside of rows, and maybe collections, too.
    nested: Option<Nested>,
}

impl Constraints {
    /// As the sink's description says; `schema` has the table's types.
    pub(crate) fn new(spec: &v1::Sink, schema: &SchemaRef) -> Self {
        let enforcer = spec.length_enforcer();
        let reach = spec.nested_enforcer();
        let cuts_in_rows = reach != NestedEnforcer::Ignore && enforcer == LengthEnforcer::TrimPad;
        let enforced = |logical_type: &LogicalType| match logical_type {
            LogicalType::Row(_) => cuts_in_rows,
            _ => enforcer != LengthEnforcer::Ignore && limit(logical_type).is_some(),
        };
        let types = schema.fields().iter().enumerate();
        Self {
            table: spec.table.clone(),
            schema: Arc::clone(schema),
            not_null: spec.not_null.iter().map(|index| *index as usize).collect(),
            drops_null: spec.drop_null_rows,
            dropped: Reporter::default(),
            held: None,
            lengths: types
                .filter_map(|(index, field)| Some((index, LogicalType::from_field(field)?)))
                .filter(|(_, logical_type)| enforced(logical_type))
                .collect(),
            length_fails: enforcer == LengthEnforcer::Error,
            nested: (reach != NestedEnforcer::Ignore).then_some(Nested {
                collections: reach == NestedEnforcer::RowsAndCollections,
                lengths: enforcer == LengthEnforcer::Error,
            }),
        }
    }

    pub(crate) fn open(&mut self, info: &OperatorInfo) {
        self.dropped = Reporter::new(info, ProblemKind::Rejected, None);
        self.held = info.row_problems.held().cloned();
        // Bisection repeats `enforce`, which must then report nothing itself.
        self.drops_null &= !self.diverts();
    }

    fn diverts(&self) -> bool {
        self.dropped.diverts_errors() || self.held.as_ref().is_some_and(HeldRows::diverts)
    }

    /// The rows as they are written, under the table's names.
    ///
    /// # Errors
    /// A row breaks a rule that is not to be mended, and there is no dead-letter table.
    pub(crate) fn apply(&self, batch: Batch) -> Result<Batch> {
        if let Some(held) = &self.held {
            return self.apply_holding(&batch, held);
        }
        if !self.dropped.diverts_errors() {
            return self.enforce(batch);
        }
        let reason = "a NOT NULL column is NULL, or a value has the wrong length";
        self.dropped
            .bisect_map(&batch, reason, |rows| self.enforce(rows.clone()))
    }

    fn apply_holding(&self, batch: &Batch, held: &HeldRows) -> Result<Batch> {
        let found = bisect(
            batch.num_rows(),
            |rows| {
                Ok((
                    rows.start,
                    self.enforce(batch.slice(rows.start, rows.len()))?,
                ))
            },
            |error: &Error, _| matches!(error, Error::Data(_)),
        )?;
        let failing = Failing {
            is_rejected: true,
            ..Failing::new(batch.data(), &found.failures)
        };
        let mut parts = found.results;
        if let Some(key) = held.upsert_key() {
            for row in failing.hold_by_key(held, key, batch)? {
                let deletion = self.deletion(batch.slice(row, 1).data(), key)?;
                parts.extend(deletion.map(|deletion| (row, deletion)));
            }
            parts.sort_by_key(|(start, _)| *start);
        } else {
            failing.hold_by_row(held, |row| Change::of(batch.kind(row)))?;
        }
        if parts.is_empty() {
            return self.enforce(batch.slice(0, 0));
        }
        Batch::concat(&Vec::from_iter(parts.into_iter().map(|(_, part)| part)))
    }

    /// Deletes the key of a failing row. `None` if the key itself breaks a rule, so that it was never written.
    fn deletion(&self, row: &RecordBatch, key: &[u32]) -> Result<Option<Batch>> {
        let mut columns = Vec::with_capacity(row.num_columns());
        for (index, (value, field)) in row.columns().iter().zip(self.schema.fields()).enumerate() {
            if !key.contains(&(index as u32)) {
                columns.push(placeholders(field.data_type(), field.is_nullable(), 1)?);
                continue;
            }
            let fitted = match self.lengths.iter().find(|(limited, _)| *limited == index) {
                Some((_, logical_type)) => self.fitted(index, value, logical_type).ok(),
                None => Some(Arc::clone(value)),
            };
            let Some(value) = fitted.and_then(|value| conform(value, field).ok()) else {
                return Ok(None);
            };
            columns.push(value);
        }
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        Batch::with_kinds(rows, vec![RowKind::Delete]).map(Some)
    }

    fn enforce(&self, batch: Batch) -> Result<Batch> {
        let batch = self.without_nulls(batch)?;
        let batch = self.without_faults(batch)?;
        let mut columns = batch.data().columns().to_vec();
        if let Some(nested) = &self.nested {
            for (column, field) in columns.iter_mut().zip(self.schema.fields()) {
                *column = laid_out(column, field, nested)?;
            }
        }
        for (index, logical_type) in &self.lengths {
            if let Some(column) = columns.get_mut(*index) {
                *column = self.fitted(*index, column, logical_type)?;
            }
        }
        batch.with_data(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }

    fn keep(&self, batch: &Batch, kept: &BooleanArray) -> Result<Batch> {
        let dropped = Vec::from_iter((0..kept.len()).filter(|row| !kept.value(*row)));
        let reason = "a NOT NULL column is NULL";
        let describe = |index: usize| Occurrence::of_row(reason, batch.data(), dropped[index]);
        self.dropped.report(None, dropped.len(), describe);
        batch.filter(kept)
    }

    fn without_nulls(&self, batch: Batch) -> Result<Batch> {
        let mut kept: Option<BooleanArray> = None;
        for index in &self.not_null {
            let Some(column) = batch.data().columns().get(*index) else {
                continue;
            };
            if column.null_count() == 0 {
                continue;
            }
            if !self.drops_null {
                return Err(self.null_error(self.name(*index)));
            }
            let valid = is_not_null(column)?;
            kept = Some(match kept {
                Some(kept) => and(&kept, &valid)?,
                None => valid,
            });
        }
        match kept {
            Some(kept) => self.keep(&batch, &kept),
            None => Ok(batch),
        }
    }

    /// Without the rows that have a NULL inside of a value where the table's type is NOT NULL.
    fn without_faults(&self, batch: Batch) -> Result<Batch> {
        let Some(nested) = &self.nested else {
            return Ok(batch);
        };
        let mut kept = vec![true; batch.num_rows()];
        for (field, column) in self.schema.fields().iter().zip(batch.data().columns()) {
            // Arrow has no NULL in what is NOT NULL: a column that is of the table's very type has none to look for.
            let may_have_null = column.data_type() != field.data_type();
            if !is_nested(field.data_type()) || !(may_have_null || nested.lengths) {
                continue;
            }
            for (row, keeps) in kept.iter_mut().enumerate().filter(|(_, keeps)| **keeps) {
                let Some(Fault { path, length }) = nested.fault(field, column, row) else {
                    continue;
                };
                let name = format!("{}{path}", field.name());
                match length {
                    Some((logical_type, size)) => {
                        return Err(self.length_error(&name, &logical_type, size));
                    }
                    None if self.drops_null => *keeps = false,
                    None => return Err(self.null_error(&name)),
                }
            }
        }
        match kept.contains(&false) {
            true => self.keep(&batch, &BooleanArray::from(kept)),
            false => Ok(batch),
        }
    }

    fn null_error(&self, name: &str) -> Error {
        let advice = if self.diverts() {
            ""
        } else {
            "; filter such rows with WHERE, or set 'table.exec.sink.not-null-enforcer' to DROP"
        };
        Error::Data(format!(
            "column '{name}' of table '{}' is NOT NULL, but a NULL was written to it{advice}",
            self.table
        ))
    }

    fn length_error(&self, name: &str, logical_type: &LogicalType, size: usize) -> Error {
        Error::Data(format!(
            "column '{name}' of table '{}' is {logical_type}, but a value of length {size} was \
             written to it ('table.exec.sink.type-length-enforcer' is ERROR)",
            self.table
        ))
    }

    fn name(&self, index: usize) -> &str {
        let field = self.schema.fields().get(index);
        field.map_or("?", |field| field.name())
    }

    fn fitted(
        &self,
        index: usize,
        column: &ArrayRef,
        logical_type: &LogicalType,
    ) -> Result<ArrayRef> {
        if let (LogicalType::Row(fields), Some(rows)) = (logical_type, column.as_struct_opt()) {
            return self.fitted_rows(index, rows, fields);
        }
        let Some((length, fixed)) = limit(logical_type) else {
            return Ok(Arc::clone(column));
        };
        let fits = |size: usize| size == length || (size < length && !fixed);
        let wrong = |size: usize| self.length_error(self.name(index), logical_type, size);
        if let Some(texts) = column.as_string_opt::<i32>() {
            let size = |text: &str| text.chars().count();
            if let Some(text) = texts.iter().flatten().find(|text| !fits(size(text))) {
                if self.length_fails {
                    return Err(wrong(size(text)));
                }
                let fit = |text: &str| fit_text(text, length, fixed);
                let fitted = texts.iter().map(|text| text.map(fit));
                return Ok(Arc::new(fitted.collect::<StringArray>()));
            }
        }
        if let Some(values) = column.as_binary_opt::<i32>()
            && let Some(bytes) = values.iter().flatten().find(|bytes| !fits(bytes.len()))
        {
            if self.length_fails {
                return Err(wrong(bytes.len()));
            }
            let fit = |bytes: &[u8]| fit_bytes(bytes, length, fixed);
            let fitted = values.iter().map(|bytes| bytes.map(fit));
            return Ok(Arc::new(fitted.collect::<BinaryArray>()));
        }
        Ok(Arc::clone(column))
    }

    fn fitted_rows(
        &self,
        index: usize,
        rows: &StructArray,
        fields: &[(String, LogicalField)],
    ) -> Result<ArrayRef> {
        let columns = rows.columns().iter().zip(fields);
        let columns: Vec<ArrayRef> = columns
            .map(|(column, (_, field))| self.fitted(index, column, &field.logical_type))
            .collect::<Result<_>>()?;
        let (fields, nulls) = (rows.fields().clone(), rows.nulls().cloned());
        let fitted = StructArray::try_new_with_length(fields, columns, nulls, rows.len())?;
        Ok(Arc::new(fitted))
    }
}

/// A column without faults in the table's own type.
fn laid_out(column: &ArrayRef, field: &Field, nested: &Nested) -> Result<ArrayRef> {
    if column.data_type() == field.data_type() {
        return Ok(Arc::clone(column));
    }
    if !nested.collections {
        return Ok(conform(Arc::clone(column), field)?);
    }
    // Elements that no row refers to may be NULL still, which Arrow refuses, too. They are not taken along.
    let rows = UInt32Array::from_iter_values((0..column.len()).map(|row| row as u32));
    Ok(conform(take(column, &rows, None)?, field)?)
}

fn fit_text(text: &str, length: usize, fixed: bool) -> String {
    let mut fitted: String = text.chars().take(length).collect();
    let missing = length.saturating_sub(fitted.chars().count());
    if fixed {
        fitted.extend(std::iter::repeat_n(' ', missing));
    }
    fitted
}

fn fit_bytes(bytes: &[u8], length: usize, fixed: bool) -> Vec<u8> {
    let mut fitted = bytes[..bytes.len().min(length)].to_vec();
    if fixed {
        fitted.resize(length, 0);
    }
    fitted
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, ListArray};
    use arrow::buffer::OffsetBuffer;
    use arrow::datatypes::{DataType, Fields, Schema};
    use weir_dataflow::testing::open_context;

    use super::*;

    fn constraints(enforcer: LengthEnforcer, drop_null_rows: bool) -> Constraints {
        let fields = [
            ("c", LogicalType::Char(3)),
            ("v", LogicalType::VarChar(3)),
            ("b", LogicalType::Binary(2)),
        ]
        .map(|(name, logical_type)| LogicalField::nullable(logical_type).to_field(name));
        let spec = v1::Sink {
            table: "t".into(),
            not_null: vec![0],
            drop_null_rows,
            length_enforcer: enforcer.into(),
            ..v1::Sink::default()
        };
        Constraints::new(&spec, &Arc::new(Schema::new(fields.to_vec())))
    }

    fn apply(rules: &Constraints, texts: [Option<&str>; 2]) -> Result<Batch> {
        let columns: Vec<ArrayRef> = vec![
            Arc::new(StringArray::from(texts.to_vec())),
            Arc::new(StringArray::from(vec!["übers", "x"])),
            Arc::new(BinaryArray::from(vec![Some(&b"abc"[..]), Some(b"a")])),
        ];
        let data = RecordBatch::try_new(Arc::clone(&rules.schema), columns)?;
        rules.apply(Batch::inserts(data))
    }

    #[test]
    fn values_are_cut_and_padded() {
        let rules = constraints(LengthEnforcer::TrimPad, false);
        let batch = apply(&rules, [Some("abcd"), Some("a")]).unwrap();
        let text = |column: usize, row: usize| {
            batch
                .data()
                .column(column)
                .as_string::<i32>()
                .value(row)
                .to_owned()
        };
        assert_eq!([text(0, 0), text(0, 1)], ["abc", "a  "]);
        assert_eq!([text(1, 0), text(1, 1)], ["übe", "x"]);
        let bytes = batch.data().column(2).as_binary::<i32>();
        assert_eq!([bytes.value(0), bytes.value(1)], [&b"ab"[..], &b"a\0"[..]]);
    }

    #[test]
    fn a_wrong_length_is_told_or_ignored() {
        let rules = constraints(LengthEnforcer::Error, false);
        let error = apply(&rules, [Some("ab"), Some("abc")])
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("column 'c' of table 't' is CHAR(3), but a value of length 2"),
            "{error}"
        );
        let rules = constraints(LengthEnforcer::Ignore, false);
        assert_eq!(
            apply(&rules, [Some("ab"), Some("abcd")])
                .unwrap()
                .num_rows(),
            2
        );
    }

    #[test]
    fn rows_with_a_null_are_left_out() {
        let rules = constraints(LengthEnforcer::Ignore, true);
        assert_eq!(apply(&rules, [None, Some("a")]).unwrap().num_rows(), 1);
    }

    #[test]
    fn each_violation_is_one_dead_letter() {
        for drop_null_rows in [false, true] {
            let mut rules = constraints(LengthEnforcer::Error, drop_null_rows);
            let mut info = open_context(Vec::new(), Arc::clone(&rules.schema), 0, 1).info;
            info.row_problems = info
                .row_problems
                .with_dead_letters(v1::DeadLetters::DroppedAndFailed);
            rules.open(&info);
            assert_eq!(apply(&rules, [None, Some("ab")]).unwrap().num_rows(), 0);
            let letters = info.row_problems.take_dead_letters();
            assert_eq!(letters.len(), 2);
            assert!(letters[0].reason.ends_with("a NULL was written to it"));
            assert!(letters[1].reason.contains("is CHAR(3)"));
        }
    }

    fn not_null(logical_type: LogicalType) -> LogicalField {
        LogicalField {
            logical_type,
            nullable: false,
        }
    }

    /// Rules of a table with one column `a`.
    fn of_type(logical_type: LogicalType, spec: v1::Sink) -> Constraints {
        let field = LogicalField::nullable(logical_type).to_field("a");
        Constraints::new(&spec, &Arc::new(Schema::new(vec![field])))
    }

    fn apply_to(rules: &Constraints, column: ArrayRef) -> Result<Batch> {
        let data = RecordBatch::try_from_iter_with_nullable([("a", column, true)])?;
        let written = rules.apply(Batch::inserts(data))?;
        assert_eq!(written.schema(), rules.schema);
        Ok(written)
    }

    #[test]
    fn a_null_in_a_field_of_a_row_is_a_null_in_a_column() {
        let row = LogicalType::Row(vec![("b".into(), not_null(LogicalType::BigInt))]);
        let rules = |drop_null_rows: bool| {
            let spec = v1::Sink {
                table: "t".into(),
                drop_null_rows,
                nested_enforcer: NestedEnforcer::Rows.into(),
                ..v1::Sink::default()
            };
            of_type(row.clone(), spec)
        };
        let room = Fields::from(vec![Field::new("b", DataType::Int64, true)]);
        let values: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), None, None]));
        // The last row is NULL itself, which its column allows.
        let nulls = Some(vec![true, true, false].into());
        let column: ArrayRef = Arc::new(StructArray::new(room, vec![values], nulls));
        let written = apply_to(&rules(true), Arc::clone(&column)).unwrap();
        let rows = written.data().column(0);
        assert_eq!((rows.len(), rows.is_null(1)), (2, true));
        let error = apply_to(&rules(false), column).unwrap_err().to_string();
        assert!(error.contains("column 'a.b' of table 't'"), "{error}");
    }

    #[test]
    fn a_null_element_that_no_row_refers_to_hurts_nobody() {
        let element = Box::new(not_null(LogicalType::BigInt));
        let spec = v1::Sink {
            nested_enforcer: NestedEnforcer::RowsAndCollections.into(),
            ..v1::Sink::default()
        };
        let rules = of_type(LogicalType::Array(element), spec);
        let room = Arc::new(Field::new("item", DataType::Int64, true));
        let values: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), None]));
        let offsets = OffsetBuffer::from_lengths([1, 1]);
        let lists: ArrayRef = Arc::new(ListArray::new(room, offsets, values, None));
        assert_eq!(apply_to(&rules, lists.slice(0, 1)).unwrap().num_rows(), 1);
        let error = apply_to(&rules, lists).unwrap_err().to_string();
        assert!(error.contains("column 'a[0]'"), "{error}");
    }

    #[test]
    fn texts_are_cut_in_rows() {
        let code = LogicalField::nullable(LogicalType::Char(2));
        let row = LogicalType::Row(vec![("b".into(), code)]);
        let spec = v1::Sink {
            length_enforcer: LengthEnforcer::TrimPad.into(),
            nested_enforcer: NestedEnforcer::Rows.into(),
            ..v1::Sink::default()
        };
        let rules = of_type(row, spec);
        let DataType::Struct(fields) = rules.schema.field(0).data_type().clone() else {
            panic!("a row is no struct");
        };
        let texts: ArrayRef = Arc::new(StringArray::from(vec!["abc", "a"]));
        let column = Arc::new(StructArray::new(fields, vec![texts], None));
        let written = apply_to(&rules, column).unwrap();
        let texts = written.data().column(0).as_struct().column(0);
        let texts = texts.as_string::<i32>();
        assert_eq!([texts.value(0), texts.value(1)], ["ab", "a "]);
    }
}
