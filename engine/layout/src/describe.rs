//! The descriptions of a job graph's operators.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use crate::flow::Flow;
use crate::origin::origins;
use crate::tables::Describe;
use crate::{aggregate, identity, join, match_recognize, over, row_store};

/// Ends the `detail` of a source or sink whose connector is in a jar.
pub const JAR_SUFFIX: &str = " from a jar";

/// An operator of a graph with the schemas of its inputs.
pub(crate) struct Placed<'a> {
    pub operator: &'a v1::Operator,
    /// See [`crate::stage::Stage::kind`].
    pub kind: &'a Kind,
    pub inputs: Vec<SchemaRef>,
}

/// Describes every operator of a graph that can have state, in the graph's order.
///
/// # Errors
/// If the graph is broken: a schema that can't be decoded, an aggregate that can't be computed.
pub fn describe(graph: &v1::JobGraph) -> Result<Vec<v1::OperatorDescription>> {
    if graph.hosted.is_some() {
        return Ok(crate::hosted::describe(graph));
    }
    if let Some(replay) = &graph.replay {
        return Ok(replay.descriptions.clone());
    }
    let (flow, mut by_index) = (Flow::new(graph), BTreeMap::new());
    flow.walk(|stages| {
        for stage in stages {
            let mut description = describe_operator(&Placed {
                operator: stage.operator,
                kind: &stage.kind,
                inputs: stage
                    .inputs
                    .iter()
                    .map(|input| input.schema.clone())
                    .collect(),
            })?;
            if let Kind::Source(source) = &stage.kind {
                description.origins = origins(&source.connector, &source.options);
            }
            description
                .added_accumulators
                .clone_from(&stage.operator.added_accumulators);
            description.definitions = identity::by_label(stage);
            // The expressions of version 1 are opaque.
            if graph.format_version >= 2 {
                description.definition = Some(identity::definition(stage, &flow)?);
            }
            by_index.insert(stage.index, description);
        }
        Ok(())
    })?;
    let mut descriptions: Vec<_> = by_index.into_values().collect();
    crate::functions::record(graph, &mut descriptions);
    descriptions.extend(crate::hosted::describe(graph));
    Ok(descriptions)
}

/// The parts of a description that depend only on the operator and its input schemas.
pub(crate) fn describe_operator(placed: &Placed<'_>) -> Result<v1::OperatorDescription> {
    let inputs = &placed.inputs;
    // A GLOBAL phase is described by the input of its LOCAL phase, whose columns name the accumulators.
    let phase = Phase::Single.into();
    // A jar's connector cannot read the state of the built-in one with the same name.
    let connector = |name: &str| match placed.operator.jar() {
        Some(_) => format!("{name}{JAR_SUFFIX}"),
        None => name.to_owned(),
    };
    let (kind, detail, tables) = match placed.kind {
        Kind::Source(source) => ("source", connector(&source.connector), Vec::new()),
        Kind::Sink(sink) => ("sink", connector(&sink.connector), Vec::new()),
        Kind::WindowAggregate(spec) => (
            "window-aggregate",
            aggregate::window_detail(spec),
            aggregate::window_aggregate(
                &v1::WindowAggregate {
                    phase,
                    ..spec.clone()
                },
                inputs,
            )?
            .tables
            .describe()?,
        ),
        Kind::GroupAggregate(spec) => (
            "group-aggregate",
            String::new(),
            aggregate::group_aggregate(
                &v1::GroupAggregate {
                    phase,
                    ..spec.clone()
                },
                inputs,
            )?
            .tables
            .describe()?,
        ),
        Kind::WindowJoin(spec) => (
            "window-join",
            join::kind_text(spec.kind()),
            join::window_join(spec, inputs)?.tables.describe()?,
        ),
        Kind::Join(spec) => (
            "join",
            join::kind_text(spec.kind()),
            join::join(spec, inputs)?.tables.describe()?,
        ),
        Kind::IntervalJoin(spec) => (
            "interval-join",
            join::interval_join_detail(spec),
            join::interval_join(spec, inputs)?.tables.describe()?,
        ),
        Kind::MultiJoin(spec) => (
            "multi-join",
            String::new(),
            join::multi_join(spec, inputs)?.tables.describe()?,
        ),
        Kind::TemporalJoin(spec) => (
            "temporal-join",
            join::join_detail(spec.join.as_ref()),
            row_store::temporal_join(spec, inputs)?.tables.describe()?,
        ),
        Kind::OverAggregate(spec) => (
            "over-aggregate",
            over::over_detail(spec, placed)?,
            over::describe(spec, inputs)?,
        ),
        Kind::Deduplicate(spec) => (
            "deduplicate",
            row_store::deduplicate_detail(spec),
            row_store::deduplicate(spec, inputs)?.tables.describe()?,
        ),
        Kind::ChangelogNormalize(spec) => (
            "changelog-normalize",
            String::new(),
            row_store::changelog_normalize(spec, inputs)?
                .tables
                .describe()?,
        ),
        Kind::WindowRank(spec) => (
            "window-rank",
            row_store::order_text(&spec.order, placed)?,
            row_store::window_rank(spec, inputs)?.tables.describe()?,
        ),
        Kind::Sort(spec) => (
            "sort",
            row_store::order_text(&spec.order, placed)?,
            row_store::sort(spec, inputs)?.tables.describe()?,
        ),
        Kind::Rank(spec) => (
            "rank",
            row_store::rank_detail(spec, placed)?,
            row_store::rank(spec, inputs)?.tables.describe()?,
        ),
        Kind::MatchRecognize(spec) => (
            "match-recognize",
            match_recognize::match_detail(spec),
            match_recognize::match_recognize(spec, inputs)?
                .tables
                .describe()?,
        ),
        Kind::Calc(_)
        | Kind::Unnest(_)
        | Kind::LookupJoin(_)
        | Kind::PythonCalc(_)
        | Kind::PythonCorrelate(_)
        | Kind::Hosted(_)
        | Kind::SinkGate(_)
        | Kind::Conform(_)
        | Kind::ChangelogConversion(_)
        | Kind::WindowAssign(_) => {
            return Err(Error::Internal(
                "an operator without state has no description".to_owned(),
            ));
        }
    };
    Ok(v1::OperatorDescription {
        operator_uid: placed.operator.uid.clone(),
        operator_name: placed.operator.name.clone(),
        kind: kind.to_owned(),
        detail,
        lineage: placed.operator.lineage.clone(),
        unfiltered_lineage: placed.operator.unfiltered_lineage.clone(),
        tables,
        ..Default::default()
    })
}

/// A piece of a key or value.
pub(crate) fn field(encoding: v1::StateEncoding, columns: usize) -> v1::StateField {
    v1::StateField {
        encoding: encoding.into(),
        columns: columns as u32,
        constant: 0,
    }
}

/// A byte that is always the same.
pub(crate) fn constant(byte: u8) -> v1::StateField {
    v1::StateField {
        encoding: v1::StateEncoding::Constant.into(),
        columns: 0,
        constant: u32::from(byte),
    }
}

/// A schema of columns, of which no two have the same name.
pub(crate) fn schema_of(columns: Vec<Field>) -> Vec<u8> {
    let mut named: Vec<Field> = Vec::with_capacity(columns.len());
    for column in columns {
        let name = column.name().clone();
        let mut unique = name.clone();
        let mut number = 1;
        while named.iter().any(|other| *other.name() == unique) {
            number += 1;
            unique = format!("{name} #{number}");
        }
        named.push(column.with_name(unique));
    }
    encode_schema(&Schema::new(named))
}

/// A column of an operator's input.
pub(crate) fn input_field(schema: &Schema, column: usize) -> Result<&Field> {
    match schema.fields().get(column) {
        Some(field) => Ok(field),
        None => Err(Error::Config(format!(
            "column index {column} is out of range for {} columns",
            schema.fields().len()
        ))),
    }
}

pub(crate) fn all_fields(schema: &Schema) -> Vec<Field> {
    schema.fields().iter().map(|f| f.as_ref().clone()).collect()
}

pub(crate) fn time_field(name: &str) -> Field {
    let data_type = DataType::Timestamp(TimeUnit::Millisecond, None);
    Field::new(name, data_type, false)
}

/// What an operator's detail says about its clock.
pub(crate) fn clock_text(processing_time: bool) -> &'static str {
    match processing_time {
        true => ", processing time",
        false => "",
    }
}
