//! The accumulators that aggregate calls need, and where each one is stored.

use arrow::datatypes::{DataType, SchemaRef};
use weir_dataflow::agg::{Decomposition, Primitive, PrimitiveKind, squared_distances_type};
use weir_dataflow::nested::is_encoded;
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_proto::v1::window_aggregate::Phase;

use crate::tables::fields::input_field;
use crate::tables::place;

/// The accumulators of a group.
#[derive(Debug, Clone)]
pub struct Aggregates {
    /// The schema of the rows that are aggregated.
    pub input: SchemaRef,
    pub parts: Decomposition,
    /// Storage type of each primitive.
    pub storages: Vec<DataType>,
    /// The primitive that counts all rows; there if rows may be taken back.
    pub row_count: Option<usize>,
    /// A column of the input whose values stay when their rows are taken back.
    pub lasting: Option<usize>,
    /// Columns of partial results in the input, a primitive each; there in the phase GLOBAL.
    pub partials: Option<Vec<usize>>,
}

/// Where an accumulator is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// In the entry of its group.
    Inline,
    /// As an entry per value, keyed by the value.
    Multiset,
    /// As an entry per value, keyed by the order of arrival.
    Collection,
}

impl Aggregates {
    /// # Errors
    /// If a call can't be computed, or the input lacks its columns.
    pub fn new(calls: &[v1::AggregateCall], input: &SchemaRef, retracts: bool) -> Result<Self> {
        Self::in_phase(Phase::Single, calls, input, retracts)
    }

    pub(super) fn in_phase(
        phase: Phase,
        calls: &[v1::AggregateCall],
        input: &SchemaRef,
        retracts: bool,
    ) -> Result<Self> {
        let mut parts = Decomposition::of(calls)?;
        let row_count = retracts.then(|| {
            parts.place(Primitive {
                kind: PrimitiveKind::Count,
                argument: None,
                filter: None,
                distinct: false,
            })
        });
        let mut aggregates = Self {
            input: input.clone(),
            parts,
            storages: Vec::new(),
            row_count,
            lasting: None,
            partials: None,
        };
        if phase == Phase::Global {
            aggregates.read_partials()?;
        } else {
            aggregates.read_rows()?;
        }
        Ok(aggregates)
    }

    fn read_partials(&mut self) -> Result<()> {
        if self.parts.has_distinct() {
            return Err(Error::config(
                "an aggregate with DISTINCT has no GLOBAL phase",
            ));
        }
        let mut columns = Vec::new();
        for primitive in &self.parts.primitives {
            let label = primitive.label();
            let (column, field) = self.input.column_with_name(&label).ok_or_else(|| {
                Error::Config(format!(
                    "a GLOBAL aggregation misses the partial column {label} in its input"
                ))
            })?;
            columns.push(column);
            self.storages.push(match primitive.kind {
                PrimitiveKind::SquaredDistances => squared_distances_type(),
                _ => field.data_type().clone(),
            });
        }
        self.partials = Some(columns);
        Ok(())
    }

    fn read_rows(&mut self) -> Result<()> {
        for primitive in &self.parts.primitives {
            let argument = primitive.argument.map(|column| self.input_type(column));
            let storage = primitive.storage_type(argument.transpose()?)?;
            self.storages.push(storage);
        }
        Ok(())
    }

    /// # Errors
    /// If the input has no such column.
    pub fn input_type(&self, column: usize) -> Result<&DataType> {
        Ok(input_field(&self.input, column)?.data_type())
    }

    /// Whether the input may take rows back.
    #[inline]
    pub fn retracts(&self) -> bool {
        self.row_count.is_some()
    }

    pub fn placement(&self, primitive: &Primitive) -> Placement {
        let lasts = self.lasting.is_some() && primitive.argument == self.lasting;
        let retracts = self.retracts() && !lasts;
        match primitive.kind {
            PrimitiveKind::Min | PrimitiveKind::Max if retracts => Placement::Multiset,
            PrimitiveKind::First | PrimitiveKind::Last if retracts => Placement::Collection,
            kind if kind.keeps_values() => Placement::Collection,
            _ => Placement::Inline,
        }
    }

    /// Arguments and filters are numbered as they first appear, since a column's place in the input is no part of the state.
    pub(crate) fn fingerprint(&self) -> String {
        let mut seen = Vec::new();
        let mut number = |column: Option<usize>| match column {
            None => "*".to_owned(),
            Some(column) => place(&mut seen, column).to_string(),
        };
        let mut texts = Vec::new();
        for (primitive, storage) in self.parts.primitives.iter().zip(&self.storages) {
            let distinct = if primitive.distinct { " distinct" } else { "" };
            texts.push(format!(
                "{:?}{distinct} {} filter {}: {storage}",
                primitive.kind,
                number(primitive.argument),
                number(primitive.filter)
            ));
        }
        texts.extend(self.retracts().then(|| "retracting".to_owned()));
        texts.join("; ")
    }
}

/// How aggregates keep values of a type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Int,
    Float,
    Wide,
    Bytes,
}

impl Layout {
    /// Of an Arrow type.
    #[inline]
    pub fn of(data_type: &DataType) -> Self {
        match data_type {
            DataType::Float32 | DataType::Float64 => Self::Float,
            DataType::Decimal128(_, _) => Self::Wide,
            DataType::Utf8 | DataType::Binary => Self::Bytes,
            other if is_encoded(other) => Self::Bytes,
            _ => Self::Int,
        }
    }
}
