//! A source, stateful operator or sink, with the definitions of what it reads.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use weir_dataflow::agg::LAST_ROW;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Result, postponed};
use weir_layout::tables::PACKED_ROW;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::definition::{Definition, Digest, Doubt, Op, Past, difference, field, settled};
use crate::meaning::{self, decode};

#[derive(Clone)]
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

#[derive(Clone)]
pub(crate) struct Input {
    pub schema: SchemaRef,
    /// Those of the schema. A materializer has the fields of [`PACKED_ROW`] in place of that column.
    pub fields: Vec<FieldRef>,
    /// One per field. They are the leaves of the definitions up to the next stage.
    pub columns: Vec<Definition>,
    pub feeds: Vec<Feed>,
    pub is_packed: bool,
}

/// A path from one stage to another.
#[derive(Clone, Default)]
pub(crate) struct Feed {
    pub from: usize,
    /// A [`Stage`] merges it into `filters`.
    pub source_filter: Option<Definition>,
    /// The conjuncts of the filters after `from`.
    pub filters: Vec<Definition>,
    /// The conditions whose checks are on the path.
    pub checked: Vec<Definition>,
    /// The shapes of the filters. Set by a [`Stage`].
    pub conditions: BTreeSet<Digest>,
    /// See [`meaning::passed`].
    pub steps: Vec<Definition>,
    /// Why it may pass other rows, although its filters and steps have the same shapes.
    pub doubts: Vec<Doubt>,
    /// The operator of each step, by its position in the flow.
    pub step_operators: Vec<usize>,
    /// The other operators on the path.
    pub other_operators: Vec<usize>,
    pub columns: Vec<Definition>,
    pub is_updating: bool,
}

impl Feed {
    /// What decides which rows pass.
    pub fn selectors(&self) -> impl Iterator<Item = &Definition> + Clone {
        self.filters.iter().chain(&self.steps)
    }

    pub fn has_steps_of(&self, other: &Self) -> bool {
        let shapes = other.steps.iter().map(Definition::shape);
        self.steps.iter().map(Definition::shape).eq(shapes)
    }

    fn merge_filters(&mut self) {
        if let Some(pushed) = self.source_filter.take()
            && !self.implies(&pushed)
        {
            self.filters.extend(pushed.conjuncts());
        }
        self.filters = settled(&self.filters, &self.checked);
        self.conditions = self.filters.iter().map(Definition::shape).collect();
    }

    /// A shared source passes what any of its consumers wants, which says nothing about one of them.
    fn implies(&self, pushed: &Definition) -> bool {
        let conditions = BTreeSet::from_iter(self.filters.iter().map(Definition::shape));
        let choices = BTreeSet::from_iter(pushed.disjuncts().iter().map(Definition::shape));
        let holds = |choice: &Definition| {
            let parts = choice.conjuncts();
            (parts.iter()).all(|part| conditions.contains(&part.shape()))
        };
        let narrows = |own: &Definition| {
            let mut parts = own.disjuncts().iter();
            parts.all(|part| choices.contains(&part.shape()))
        };
        pushed.disjuncts().iter().any(holds) || self.filters.iter().any(narrows)
    }
}

impl Input {
    pub fn new(schema: &Schema, mut feeds: Vec<Feed>) -> Self {
        let schema = postponed::schema_without(schema);
        for feed in &mut feeds {
            feed.columns
                .resize(schema.fields().len(), Definition::default());
            feed.merge_filters();
        }
        Self {
            fields: schema.fields().to_vec(),
            schema,
            columns: Vec::new(),
            feeds,
            is_packed: false,
        }
    }

    /// Replaces the last column by its fields, if it is a [`PACKED_ROW`].
    fn unpack(&mut self) {
        let last = self.fields.last().filter(|last| last.name() == PACKED_ROW);
        let Some(DataType::Struct(fields)) = last.map(|last| last.data_type().clone()) else {
            return;
        };
        self.fields.pop();
        self.fields.extend(fields.iter().cloned());
        self.is_packed = true;
        for feed in &mut self.feeds {
            let row = feed.columns.pop().unwrap_or_default();
            let part = |own: &FieldRef| field(&row, own.name(), LogicalType::from_field(own));
            feed.columns.extend(fields.iter().map(part));
        }
    }

    /// Columns with the same values on all feeds get one identity, so it does not matter which of them is used later.
    fn define_columns(&mut self, input: usize) {
        let mut firsts: BTreeMap<Vec<Digest>, usize> = BTreeMap::new();
        for (at, field) in self.fields.iter().enumerate() {
            let branches = Vec::from_iter(self.feeds.iter().map(|feed| feed.columns[at].clone()));
            let shapes = branches.iter().map(Definition::shape).collect();
            let first = *firsts.entry(shapes).or_insert(at);
            let is_copy = self.feeds.iter().all(|feed| {
                let (own, other) = (&feed.columns[at], &feed.columns[first]);
                difference(own, other).or(difference(other, own)).is_none()
            });
            let column = if is_copy { first } else { at };
            let op = Op::Input { input, column };
            self.columns.push(Definition::input(op, field, &branches));
        }
    }

    /// The definitions of the schema's columns.
    pub fn whole_columns(&self) -> Vec<Definition> {
        let mut columns = self.columns.clone();
        if self.is_packed {
            let fields = columns.split_off(self.key_count());
            columns.push(Definition::call(Op::Call("ROW".to_owned()), "ROW", fields));
        }
        columns
    }

    /// The number of columns that are not fields of a [`PACKED_ROW`].
    pub fn key_count(&self) -> usize {
        self.schema.fields().len() - usize::from(self.is_packed)
    }

    pub fn is_updating(&self) -> bool {
        self.feeds.iter().any(|feed| feed.is_updating)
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
        for (number, input) in inputs.iter_mut().enumerate() {
            match &kind {
                Kind::GroupAggregate(spec) if keeps_a_row(spec) => input.unpack(),
                Kind::Sink(sink) => {
                    let fields = decode(&sink.schema)?.fields().to_vec();
                    if fields.len() == input.fields.len() {
                        input.fields = fields;
                    }
                }
                _ => {}
            }
            input.define_columns(number);
        }
        if let Kind::Source(source) = &kind {
            let schema = decode(&source.read_schema)?;
            inputs = vec![Input {
                columns: meaning::read_columns(&source.table, &schema, false),
                ..Input::new(&schema, Vec::new())
            }];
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
        self.inputs.iter().any(|input| input.is_packed)
    }

    pub fn has_updating_input(&self) -> bool {
        self.inputs.iter().any(Input::is_updating)
    }

    /// Each feed with the number of its input.
    pub fn feeds(&self) -> impl Iterator<Item = (usize, &Feed)> {
        let inputs = self.inputs.iter().enumerate();
        inputs.flat_map(|(number, input)| input.feeds.iter().map(move |feed| (number, feed)))
    }

    /// The definitions of the columns that it emits.
    pub fn output(&self) -> Result<Vec<Definition>> {
        let inputs = Vec::from_iter(self.inputs.iter().map(Input::whole_columns));
        let columns = meaning::stage_output(&self.kind, &inputs, &self.calls)?;
        Ok(meaning::fitted(
            columns,
            &*decode(&self.operator.output_schema)?,
        ))
    }
}

fn keeps_a_row(spec: &v1::GroupAggregate) -> bool {
    matches!(spec.aggregates.as_slice(), [call] if [LAST_ROW, "FIRST_VALUE"].contains(&call.function.as_str()))
}
