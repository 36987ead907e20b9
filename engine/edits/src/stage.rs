//! A source, stateful operator or sink, with the definitions of what it reads.

use std::collections::BTreeSet;

use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use weir_dataflow::agg::LAST_ROW;
use weir_dataflow::{Result, postponed};
use weir_layout::tables::PACKED_ROW;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::definition::{Definition, Doubt, Past, union};
use crate::meaning;
use crate::meaning::decode;

pub(crate) struct Stage<'a> {
    /// The operator's position in its flow.
    pub index: usize,
    pub operator: &'a v1::Operator,
    /// The operator's, but with the keys of its LOCAL phase.
    pub kind: Kind,
    /// A source has one without feeds: the columns that it reads.
    pub inputs: Vec<Input>,
    /// What the state holds of each call of an aggregation. May be shorter than the calls.
    pub calls: Vec<Past>,
    /// Why it may emit other rows for earlier input.
    pub doubts: Vec<Doubt>,
}

pub(crate) struct Input {
    pub schema: SchemaRef,
    /// Those of the schema. A materializer has the fields of [`PACKED_ROW`] in place of that column.
    pub fields: Vec<FieldRef>,
    /// One per field, over all feeds.
    pub columns: Vec<Definition>,
    pub feeds: Vec<Feed>,
    /// The definition of [`PACKED_ROW`].
    pub packed: Option<Definition>,
}

/// A path from one stage to another.
#[derive(Clone)]
pub(crate) struct Feed {
    pub from: usize,
    pub source_filter: Option<Definition>,
    /// The conjuncts of the filters after `from`.
    pub filters: Vec<Definition>,
    /// See `OperatorDefinition.Feed.steps`.
    pub steps: Vec<String>,
    pub step_definitions: Vec<Definition>,
    /// Why it may pass other rows, although its filters and steps are the same.
    pub doubts: Vec<Doubt>,
    /// The operator of each step, by its position in the flow.
    pub step_operators: Vec<usize>,
    /// The other operators on the path.
    pub other_operators: Vec<usize>,
    pub columns: Vec<Definition>,
    pub is_updating: bool,
}

impl Feed {
    /// What decides which rows pass: the [`Self::conditions`] and the steps.
    pub fn selectors(&self) -> impl Iterator<Item = &Definition> {
        let conditions = self.conditions();
        let pushed = self.source_filter.iter().flat_map(Definition::conjuncts);
        pushed
            .filter(move |filter| {
                conditions
                    .binary_search_by(|text| text.as_str().cmp(filter.text()))
                    .is_ok()
            })
            .chain(&self.filters)
            .chain(&self.step_definitions)
    }

    /// Whether a filter can now decide otherwise on the same record, although its text is the same.
    pub fn has_refined_filter(&self) -> bool {
        self.filters
            .iter()
            .chain(&self.source_filter)
            .any(|filter| filter.is_refined)
    }

    /// The conjuncts of all filters, sorted. A shared source passes what any of its consumers wants, which says nothing about
    /// one of them.
    pub fn conditions(&self) -> Vec<String> {
        let own: BTreeSet<&str> = self.filters.iter().map(Definition::text).collect();
        let is_implied = |filter: &&Definition| {
            let choices: BTreeSet<&str> = filter.disjuncts().iter().map(Definition::text).collect();
            let holds = |choice: &Definition| {
                choice
                    .conjuncts()
                    .iter()
                    .all(|part| own.contains(part.text()))
            };
            let narrows = |own: &Definition| {
                own.disjuncts()
                    .iter()
                    .all(|part| choices.contains(part.text()))
            };
            filter.disjuncts().iter().any(holds) || self.filters.iter().any(narrows)
        };
        let pushed = self
            .source_filter
            .iter()
            .filter(|filter| !is_implied(filter));
        let pushed = pushed.flat_map(Definition::conjuncts).map(Definition::text);
        let all: BTreeSet<&str> = pushed.chain(own.iter().copied()).collect();
        all.into_iter().map(str::to_owned).collect()
    }
}

impl Input {
    pub fn new(schema: &Schema, mut columns: Vec<Definition>, mut feeds: Vec<Feed>) -> Self {
        if postponed::width(schema) < schema.fields().len() {
            columns.pop();
            feeds.iter_mut().for_each(|feed| drop(feed.columns.pop()));
        }
        let schema = postponed::schema_without(schema);
        Self {
            fields: schema.fields().to_vec(),
            schema,
            columns,
            feeds,
            packed: None,
        }
    }

    /// Replaces the last column by its fields, if it is a [`PACKED_ROW`].
    fn unpack(&mut self) {
        let last = self
            .fields
            .last()
            .filter(|field| field.name() == PACKED_ROW)
            .cloned();
        let Some(DataType::Struct(fields)) = last.as_ref().map(|field| field.data_type()) else {
            return;
        };
        self.fields.pop();
        self.fields.extend(fields.iter().cloned());
        self.packed = self.columns.pop();
        self.columns
            .resize(self.fields.len(), Definition::default());
        for feed in &mut self.feeds {
            let row = feed.columns.pop().unwrap_or_default();
            feed.columns
                .extend_from_slice(row.fields().unwrap_or_default());
            feed.columns
                .resize(self.fields.len(), Definition::default());
        }
    }

    /// Derives each column from the feeds, so that it does not matter on which side of a UNION ALL it is computed.
    fn merge_feeds(&mut self) {
        let is_packed = self.packed.is_some();
        for (at, column) in self.columns.iter_mut().enumerate() {
            let branches = self
                .feeds
                .iter()
                .filter_map(|feed| feed.columns.get(at).cloned());
            let mut merged = union(&branches.collect::<Vec<_>>());
            if !is_packed || column.literal.is_some() {
                merged.literal = column.literal.take();
            }
            *column = merged;
        }
    }

    /// The definitions of the schema's columns, without the arithmetic before this stage.
    pub fn whole_columns(&self) -> Vec<Definition> {
        let mut columns = self.columns.clone();
        for column in &mut columns {
            column.arithmetic = 0;
            column.cuts = 0;
        }
        let Some(packed) = &self.packed else {
            return columns;
        };
        let (keys, fields) = columns.split_at(self.key_count());
        [keys, &[packed.clone().with_fields(fields.to_vec())]].concat()
    }

    /// The number of columns that are not fields of a [`PACKED_ROW`].
    pub fn key_count(&self) -> usize {
        self.schema.fields().len() - usize::from(self.packed.is_some())
    }

    /// The schema with other names, one per field.
    pub fn renamed(&self, names: &[String]) -> SchemaRef {
        let fields = self.schema.fields().iter().enumerate();
        let fields =
            fields.map(
                |(at, field)| match names.get(at).filter(|_| at < self.key_count()) {
                    Some(name) => field.as_ref().clone().with_name(name),
                    None => field.as_ref().clone(),
                },
            );
        SchemaRef::new(Schema::new(fields.collect::<Vec<_>>()))
    }
}

impl<'a> Stage<'a> {
    pub fn new(
        index: usize,
        operator: &'a v1::Operator,
        kind: Kind,
        mut inputs: Vec<Input>,
    ) -> Result<Self> {
        for input in &mut inputs {
            if matches!(&kind, Kind::GroupAggregate(spec) if keeps_a_row(spec)) {
                input.unpack();
            }
            input.merge_feeds();
        }
        match &kind {
            Kind::Source(source) => {
                let schema = decode(&source.read_schema)?;
                let columns = meaning::read_columns(&source.table, &schema);
                inputs = vec![Input::new(&schema, columns, Vec::new())];
            }
            Kind::Sink(sink) => {
                let fields = decode(&sink.schema)?.fields().to_vec();
                for input in inputs
                    .iter_mut()
                    .filter(|input| input.fields.len() == fields.len())
                {
                    input.fields.clone_from(&fields);
                }
            }
            _ => {}
        }
        Ok(Self {
            index,
            operator,
            kind,
            inputs,
            calls: Vec::new(),
            doubts: Vec::new(),
        })
    }

    /// Whether it keeps the rows of each key of a sink.
    pub fn is_materializer(&self) -> bool {
        self.inputs.iter().any(|input| input.packed.is_some())
    }

    /// Each feed with the number of its input.
    pub fn feeds(&self) -> impl Iterator<Item = (usize, &Feed)> {
        let inputs = self.inputs.iter().enumerate();
        inputs.flat_map(|(number, input)| input.feeds.iter().map(move |feed| (number, feed)))
    }

    /// The definitions of the columns that it emits.
    pub fn output(&self) -> Vec<Definition> {
        let inputs: Vec<Vec<Definition>> = self.inputs.iter().map(Input::whole_columns).collect();
        let mut columns = meaning::stage_output(&self.kind, &inputs, &self.calls);
        self.note_sums(&mut columns);
        columns
    }

    /// An integer SUM is wide in the state, but its result must fit the type of its argument.
    fn note_sums(&self, output: &mut [Definition]) {
        let Some(input) = self.inputs.first() else {
            return;
        };
        let (first, calls): (usize, Vec<&v1::AggregateCall>) = match &self.kind {
            Kind::GroupAggregate(spec) => {
                (spec.key_columns.len(), spec.aggregates.iter().collect())
            }
            Kind::WindowAggregate(spec) => {
                (spec.key_columns.len(), spec.aggregates.iter().collect())
            }
            Kind::OverAggregate(spec) => (
                input.fields.len(),
                spec.calls
                    .iter()
                    .filter_map(|over| over.call.as_ref())
                    .collect(),
            ),
            _ => return,
        };
        for (result, call) in output.iter_mut().skip(first).zip(calls) {
            let argument = call
                .arguments
                .first()
                .and_then(|at| input.fields.get(*at as usize));
            if let Some(argument) = argument
                && call.function.contains("SUM")
                && argument.data_type().is_integer()
            {
                result.note_arithmetic(argument.data_type());
            }
        }
    }
}

fn keeps_a_row(spec: &v1::GroupAggregate) -> bool {
    matches!(spec.aggregates.as_slice(), [call] if [LAST_ROW, "FIRST_VALUE"].contains(&call.function.as_str()))
}
