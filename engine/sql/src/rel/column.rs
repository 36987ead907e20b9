//! The columns of relations, and their Arrow schemas.

use std::borrow::Cow;
use std::cell::LazyCell;

use arrow::datatypes::Schema;
use datafusion_common::DFSchema;
use datafusion_expr::Expr;
use weir_dataflow::agg::SQUARED_DISTANCES;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::{EXCEEDS_KEY, OWN_SCALE_KEY, own_scale};

use super::exceeding::Exceeds;
use crate::budget;
use crate::error::{Result, SqlError};

/// A column of a relation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Column {
    pub name: String,
    pub field: LogicalField,
    pub time: Option<TimeAttribute>,
    pub label: Label,
    pub own_scale: OwnScale,
    pub exceeds: Exceeds,
}

impl Column {
    /// The column as an ordinary value, which is no time attribute.
    pub fn without_time(&self) -> Self {
        let mut column = self.clone();
        column.time = None;
        column
    }

    /// The name in error messages. Generated names are part of UIDs, so they cannot change themselves.
    pub fn shown(&self) -> Cow<'_, str> {
        match (&self.label.0, self.name.as_str()) {
            (Some(label), _) => label.into(),
            (None, "$value" | "$array_agg") => "(SELECT ...)".into(),
            (None, name) => name
                .replace(SQUARED_DISTANCES, "SUM_OF_SQUARED_DEVIATIONS")
                .into(),
        }
    }
}

/// What the query calls a column whose name is generated. It has no effect on a plan, so all labels are equal.
#[derive(Debug, Clone, Default)]
pub(crate) struct Label(pub Option<String>);

impl PartialEq for Label {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The [scale without the digits that a division has added](own_scale), if it has added any. Only the binding of expressions
/// over the column reads it, so all are equal.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct OwnScale(Option<i8>);

impl PartialEq for OwnScale {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Gives the columns of a projection the own scales of their expressions.
pub(crate) fn note_own_scales(columns: &mut [Column], projection: &[Expr], input: &[Column]) {
    let schema = LazyCell::new(|| expr_schema(input).ok());
    for (column, expr) in columns.iter_mut().zip(projection) {
        // No result has fewer digits than six because of an overflow.
        column.own_scale = OwnScale(match column.field.logical_type {
            LogicalType::Decimal(_, scale @ 7..) => {
                let own = schema
                    .as_ref()
                    .and_then(|schema| own_scale(expr, schema).ok());
                own.filter(|own| *own < scale)
            }
            _ => None,
        });
    }
}

/// What makes a timestamp drive windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeAttribute {
    /// It has a watermark.
    Rowtime,
    /// PROCTIME()
    Proctime,
}

/// The schema that expressions over these columns are typed and compiled against.
pub(crate) fn expr_schema(columns: &[Column]) -> Result<DFSchema> {
    budget::spend(columns.len())?;
    let fields: Vec<_> = columns
        .iter()
        .enumerate()
        .map(|(index, column)| {
            let mut field = column.field.to_field(&format!("#{index}"));
            if let Some(scale) = column.own_scale.0 {
                let metadata = field.metadata_mut();
                metadata.insert(OWN_SCALE_KEY, scale.to_string());
            }
            if column.exceeds.0 {
                field.metadata_mut().insert(EXCEEDS_KEY, "");
            }
            field
        })
        .collect();
    DFSchema::try_from(Schema::new(fields)).map_err(SqlError::of)
}

/// The Arrow schema of rows with these columns.
pub(crate) fn row_schema(columns: &[Column]) -> Schema {
    let fields: Vec<_> = columns
        .iter()
        .map(|column| column.field.to_field(&column.name))
        .collect();
    Schema::new(fields)
}
