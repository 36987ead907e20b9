//! A projection in which some columns record their failures instead of failing the row; see `Calc.postponed` in `graph.proto`.
//!
//! The failures of a row are pairs of a key and a message. Snapshots store them in that form.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, RecordBatch, new_null_array};
use arrow::compute::concat;
use arrow::datatypes::SchemaRef;
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::Result;
use weir_dataflow::row_problems::bisect;
use weir_expr::ExprError;
use weir_expr::eval::Projector;

use crate::codec::{Reader, put_bytes};

pub struct Postponing {
    /// The other columns.
    strict: Projector,
    /// In the order of their indexes.
    postponed: Vec<Postponed>,
    output: SchemaRef,
}

struct Postponed {
    index: usize,
    key: String,
    projector: Projector,
}

impl Postponing {
    /// `output` has the column of the failures after those of `exprs`.
    pub fn new(
        exprs: &[Arc<dyn PhysicalExpr>],
        keys: &BTreeMap<u32, String>,
        output: SchemaRef,
    ) -> Result<Self> {
        let projector = |indexes: &[usize]| -> Result<Projector> {
            let exprs = indexes.iter().filter_map(|at| exprs.get(*at).cloned());
            let schema = Arc::new(output.project(indexes)?);
            Ok(Projector::new(exprs.collect(), schema)?)
        };
        let strict = (0..exprs.len()).filter(|index| !keys.contains_key(&(*index as u32)));
        let postponed = keys.iter().map(|(index, key)| {
            Ok(Postponed {
                index: *index as usize,
                key: key.clone(),
                projector: projector(&[*index as usize])?,
            })
        });
        Ok(Self {
            strict: projector(&Vec::from_iter(strict))?,
            postponed: postponed.collect::<Result<_>>()?,
            output,
        })
    }

    pub fn apply(&self, rows: &RecordBatch) -> weir_expr::Result<RecordBatch> {
        let mut columns = self.strict.apply_whole(rows)?.columns().to_vec();
        let mut failures = vec![None; rows.num_rows()];
        for column in &self.postponed {
            columns.insert(column.index, column.evaluate(rows, &mut failures)?);
        }
        columns.push(Arc::new(BinaryArray::from_iter(failures)));
        Ok(RecordBatch::try_new(Arc::clone(&self.output), columns)?)
    }
}

impl Postponed {
    /// NULL where it fails. `failures` has an entry for each row.
    fn evaluate(
        &self,
        rows: &RecordBatch,
        failures: &mut [Option<Vec<u8>>],
    ) -> weir_expr::Result<ArrayRef> {
        let attempt = |range: Range<usize>| {
            let part = rows.slice(range.start, range.len());
            let part = self.projector.apply_whole(&part)?;
            Ok((range.start, Arc::clone(part.column(0))))
        };
        let is_of_row = |error: &ExprError, _| matches!(error, ExprError::Evaluate(_));
        let bisected = bisect(rows.num_rows(), attempt, is_of_row)?;
        let mut parts = bisected.results;
        let null = new_null_array(self.projector.output_schema().field(0).data_type(), 1);
        for (row, error) in bisected.failures {
            let recorded = failures[row].get_or_insert_default();
            put_bytes(self.key.as_bytes(), recorded);
            put_bytes(error.to_string().as_bytes(), recorded);
            parts.push((row, Arc::clone(&null)));
        }
        parts.sort_by_key(|(start, _)| *start);
        let parts = Vec::from_iter(parts.iter().map(|(_, part)| part.as_ref()));
        Ok(concat(&parts)?)
    }
}

/// The message under `key` among the failures of a row.
pub fn message<'a>(failures: &'a [u8], key: &str) -> Option<&'a str> {
    let mut reader = Reader(failures);
    while !reader.0.is_empty() {
        let (known, message) = (reader.bytes().ok()?, reader.bytes().ok()?);
        if known == key.as_bytes() {
            return std::str::from_utf8(message).ok();
        }
    }
    None
}
