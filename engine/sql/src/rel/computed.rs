//! Computed columns that call Python functions or are guarded by one. A source has only one batch
//! with a worker at a time, so a projection after the scan computes them, unless the watermark needs them.

use std::collections::BTreeSet;

use datafusion_expr::Expr;

use super::failure::rejects_values;
use super::inputs::{as_input_ref, input_ref, references, replace_inputs};
use super::python::is_called;
use super::{Column, Rel, RelOp, RelRef, Scan, ScanWatermark};

/// The projection that gives all columns of the table.
pub(crate) struct Deferred {
    projection: Vec<Expr>,
    columns: Vec<Column>,
}

impl Deferred {
    /// Removes the Python columns from the parts of a scan; `None` if there are none.
    pub fn take(
        columns: &mut Vec<Column>,
        projection: &mut Vec<Expr>,
        watermark: Option<&mut ScanWatermark>,
    ) -> Option<Self> {
        Self::take_if(columns, projection, watermark, is_called)
    }

    /// For a table that is normalized: removes all computed columns but the volatile ones, which must be stored.
    pub fn take_stable(
        columns: &mut Vec<Column>,
        projection: &mut Vec<Expr>,
        watermark: Option<&mut ScanWatermark>,
    ) -> Option<Self> {
        Self::take_if(columns, projection, watermark, |expr| {
            is_called(expr) || (as_input_ref(expr).is_none() && !expr.is_volatile())
        })
    }

    /// Columns that the watermark uses always stay.
    fn take_if(
        columns: &mut Vec<Column>,
        projection: &mut Vec<Expr>,
        watermark: Option<&mut ScanWatermark>,
        moves: fn(&Expr) -> bool,
    ) -> Option<Self> {
        let pinned = watermark.as_deref().map(inputs_of).unwrap_or_default();
        let stays = |at: &usize| pinned.contains(at) || !moves(&projection[*at]);
        let kept: Vec<usize> = (0..projection.len()).filter(stays).collect();
        if kept.len() == projection.len() {
            return None;
        }
        let place = |index: usize| kept.binary_search(&index).unwrap_or_default();
        if let Some(watermark) = watermark {
            watermark.column = place(watermark.column);
            watermark.expr = replace_inputs(&watermark.expr, |index| input_ref(place(index)));
        }
        let scanned: Vec<Expr> = kept.iter().map(|at| projection[*at].clone()).collect();
        // Every column that the connector delivers is also a column of the table.
        let of_read = |read: usize| {
            let found = scanned.iter().position(|it| as_input_ref(it) == Some(read));
            input_ref(found.unwrap_or_default())
        };
        let all = projection
            .iter()
            .enumerate()
            .map(|(at, expr)| match kept.binary_search(&at) {
                Ok(place) => input_ref(place),
                Err(_) => replace_inputs(expr, of_read),
            });
        let deferred = Self {
            projection: all.collect(),
            columns: columns.clone(),
        };
        *columns = kept
            .iter()
            .map(|at| deferred.columns[*at].clone())
            .collect();
        *projection = scanned;
        Some(deferred)
    }

    pub fn over(self, scan: RelRef) -> RelRef {
        Rel::calc(scan, None, self.projection, self.columns)
    }
}

/// An unpruned scan with the computed columns that can fail moved into a projection, so that a
/// Python condition can run before them. `None` if there are no such columns.
pub(crate) fn with_fallible_columns_deferred(rel: &Rel, scan: &Scan) -> Option<RelRef> {
    if rel.updating || scan.filter.is_some() {
        return None;
    }
    let (mut scan, mut columns) = (scan.clone(), rel.columns.clone());
    let watermark = scan.watermark.as_mut();
    let deferred = Deferred::take_if(
        &mut columns,
        &mut scan.projection,
        watermark,
        rejects_values,
    )?;
    Some(deferred.over(Rel::new(RelOp::Scan(scan), columns, None)))
}

/// The columns on which a watermark depends.
pub(crate) fn inputs_of(watermark: &ScanWatermark) -> BTreeSet<usize> {
    let mut read = BTreeSet::from([watermark.column]);
    read.extend(references(&watermark.expr));
    read
}
