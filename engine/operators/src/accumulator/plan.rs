//! What an aggregation keeps and how rows reach it, worked out once from its calls and schemas.

use arrow::datatypes::DataType;
use weir_dataflow::agg::Primitive;
use weir_dataflow::{Error, Result};
use weir_layout::tables::Aggregates;

use super::column::Column;
use super::distinct::DistinctSet;

/// Which rows count: those with a value in a column, and where a BOOLEAN column is true.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Selection {
    pub argument: Option<usize>,
    pub filter: Option<usize>,
}

/// Whence a primitive's rows get their weights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weighing {
    /// By its place in [`AggregatePlan::selections`].
    Selection(usize),
    /// The changes of a distinct set.
    Distinct { set: usize, variant: usize },
}

/// A set that DISTINCT aggregates over one argument share.
#[derive(Debug, Clone)]
pub struct DistinctSpec {
    pub argument: usize,
    pub data_type: DataType,
    /// One a variant, by its place in [`AggregatePlan::selections`].
    pub selections: Vec<usize>,
}

/// The layout of an aggregation.
#[derive(Debug, Clone)]
pub struct AggregatePlan {
    pub declared: Aggregates,
    pub weighings: Vec<Weighing>,
    pub selections: Vec<Selection>,
    pub sets: Vec<DistinctSpec>,
    /// Type of each call's result.
    pub outputs: Vec<DataType>,
    /// The fields that identify a collected ROW value, see [`weir_proto::v1::GroupAggregate::row_key`].
    pub row_key: Option<Vec<usize>>,
    has_entries: bool,
}

impl AggregatePlan {
    /// `outputs` are the types of the calls' results; there are none in the phase LOCAL.
    ///
    /// # Errors
    /// If a call can't be computed.
    pub fn new(declared: Aggregates, outputs: Vec<DataType>) -> Result<Self> {
        let mut plan = Self {
            declared,
            weighings: Vec::new(),
            selections: Vec::new(),
            sets: Vec::new(),
            outputs,
            row_key: None,
            has_entries: false,
        };
        if plan.declared.partials.is_none() {
            plan.read_rows()?;
        }
        plan.has_entries = plan.columns()?.iter().any(Column::has_entries);
        Ok(plan)
    }

    fn read_rows(&mut self) -> Result<()> {
        for (argument, filters) in self.declared.parts.distinct_sets() {
            let select = |filter| {
                self.selection(Selection {
                    argument: Some(argument),
                    filter,
                })
            };
            let selections = filters.into_iter().map(select).collect();
            self.sets.push(DistinctSpec {
                argument,
                data_type: self.declared.input_type(argument)?.clone(),
                selections,
            });
        }
        for primitive in self.declared.parts.primitives.clone() {
            if let Some(filter) = primitive.filter
                && *self.declared.input_type(filter)? != DataType::Boolean
            {
                return Err(Error::Config(format!(
                    "the FILTER column {filter} of an aggregate is not BOOLEAN"
                )));
            }
            let skips_nulls = !primitive.kind.counts_nulls();
            let selection = self.selection(Selection {
                argument: primitive.argument.filter(|_| skips_nulls),
                filter: primitive.filter,
            });
            let variant = self.variant(selection).filter(|_| primitive.distinct);
            self.weighings
                .push(variant.unwrap_or(Weighing::Selection(selection)));
        }
        Ok(())
    }

    fn selection(&mut self, selection: Selection) -> usize {
        match self.selections.iter().position(|s| *s == selection) {
            Some(place) => place,
            None => {
                self.selections.push(selection);
                self.selections.len() - 1
            }
        }
    }

    fn variant(&self, selection: usize) -> Option<Weighing> {
        self.sets.iter().enumerate().find_map(|(set, spec)| {
            let variant = spec
                .selections
                .iter()
                .position(|known| *known == selection)?;
            Some(Weighing::Distinct { set, variant })
        })
    }

    /// Accumulators of nothing.
    pub fn columns(&self) -> Result<Vec<Column>> {
        let primitives = self
            .declared
            .parts
            .primitives
            .iter()
            .zip(&self.declared.storages);
        let column = |(primitive, storage): (&Primitive, &DataType)| {
            let mut column =
                Column::new(primitive.kind, storage, self.declared.placement(primitive))?;
            if let (Column::Collection(values), Some(key)) = (&mut column, &self.row_key) {
                values.set_row_key(key);
            }
            Ok(column)
        };
        primitives.map(column).collect()
    }

    /// The primitives without DISTINCT.
    pub fn plain_columns(&self) -> impl Iterator<Item = usize> {
        let is_plain =
            |index: &usize| !matches!(self.weighings.get(*index), Some(Weighing::Distinct { .. }));
        (0..self.declared.storages.len()).filter(is_plain)
    }

    /// Some accumulators keep values as entries of their own.
    pub fn has_entries(&self) -> bool {
        self.has_entries
    }

    /// Empty distinct sets.
    pub fn distinct_sets(&self) -> Vec<DistinctSet> {
        let new = |set: &DistinctSpec| {
            DistinctSet::new(
                &set.data_type,
                set.selections.len(),
                self.declared.retracts(),
            )
        };
        self.sets.iter().map(new).collect()
    }
}
