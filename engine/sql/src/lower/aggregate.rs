//! Aggregates over windows and groups as operators: one, or two with an exchange between them.

use weir_dataflow::agg;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::types::LogicalType;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use super::identity::meaning;
use super::{Lowering, encode, exchange, holds_output, time_zone, window_spec};
use crate::error::{Result, SqlError};
use crate::rel::operator::{Node, NodeId};
use crate::rel::{
    Aggregate, Column, GroupAggregate, Rel, WindowAggregate, WindowSource, keys, row_schema,
};

impl Lowering<'_> {
    pub(super) fn window_aggregate(&mut self, rel: &Rel, op: &WindowAggregate) -> Result<Node> {
        let (input, window, keys, aggregates) = (&op.input, &op.window, &op.keys, &op.aggregates);
        let by_clock = rel.window.is_some_and(|window| window.by_clock);
        if matches!(window, WindowSource::Attached { .. }) && (by_clock || rel.updating) {
            return Err(SqlError::unsupported(
                "a processing-time, early-firing or late-firing window aggregation that reads the \
                 window's columns in a filter, a key or an aggregate",
            ));
        }
        let mut inputs = self.lower(input)?;
        let mut aggregate = v1::WindowAggregate {
            key_columns: encode::indexes(keys),
            aggregates: calls(aggregates, &rel.columns[keys.len()..]),
            window_properties: op.properties.iter().map(|p| p.name().to_owned()).collect(),
            phase: Phase::Single.into(),
            time_zone: time_zone(self.context, rel),
            input_retracts: input.updating,
            firing: rel.updating.then(|| self.settings.firing.spec(by_clock)),
            ..Default::default()
        };
        match window {
            WindowSource::Assign(window) => {
                let window = window_spec(self.context, window);
                aggregate.splits_sessions = input.updating
                    && window.kind() == v1::WindowKind::Session
                    && !window.processing_time;
                aggregate.window = Some(window);
            }
            WindowSource::Attached { start, end } => {
                aggregate.window_start_column = Some(encode::index(*start));
                aggregate.window_end_column = Some(encode::index(*end));
            }
        }
        let meaning =
            meaning::window_aggregate(&aggregate, window, (keys, aggregates), &input.columns);
        let local = local_schema(&aggregate, aggregates, window, input);
        // A dead letter is a row, but the GLOBAL phase would drop a partial aggregate.
        if let Some(schema) = local.filter(|_| !self.settings.has_dead_letter_table) {
            let mut local = aggregate.clone();
            local.phase = Phase::Local.into();
            local.window_properties = Vec::new();
            let kind = Kind::WindowAggregate(local);
            inputs = self.local_phase(input, kind, &schema, &meaning, &inputs);
            aggregate.phase = Phase::Global.into();
            aggregate.key_columns = (0..encode::index(keys.len())).collect();
        }
        let name = match aggregate.phase() {
            Phase::Global => "GlobalWindowAggregate",
            _ => "WindowAggregate",
        };
        let inputs = exchange(&inputs, 0, &aggregate.key_columns);
        Ok(self.keyed(rel, Kind::WindowAggregate(aggregate), name, meaning, inputs))
    }

    pub(super) fn group_aggregate(&mut self, rel: &Rel, op: &GroupAggregate) -> Result<Node> {
        let (input, keys, aggregates) = (&op.input, &op.keys, &op.aggregates);
        let mut inputs = self.lower(input)?;
        let row_key = keys::of_kept_rows(rel).filter(|_| input.updating);
        let mut aggregate = v1::GroupAggregate {
            key_columns: encode::indexes(keys),
            aggregates: calls(aggregates, &rel.columns[keys.len()..]),
            input_retracts: input.updating,
            emit_update_before: true,
            state_ttl_ms: op.state_ttl_ms.unwrap_or(self.state_ttl_ms()),
            phase: Phase::Single.into(),
            row_key: row_key.map(|key| v1::RowKey {
                columns: encode::indexes(&key),
            }),
            holds_output: holds_output(rel),
            empty_sets: op.empty_sets.clone(),
            ..Default::default()
        };
        let meaning = meaning::group_aggregate(keys, aggregates, &input.columns);
        // The keys of JSON_OBJECTAGG are checked against all rows of the group.
        let may_check_keys = self.settings.has_dead_letter_table
            && aggregates
                .iter()
                .any(|call| collects_pairs(call, &input.columns));
        let splits = self.settings.two_phase
            && !aggregates.is_empty()
            && !input.updating
            && !may_check_keys
            && aggregates
                .iter()
                .all(|call| !call.distinct && call.function != agg::PYTHON);
        if splits
            && let Ok(schema) =
                agg::group_local_output_schema(&aggregate, &row_schema(&input.columns))
        {
            let mut local = aggregate.clone();
            local.phase = Phase::Local.into();
            local.holds_output = false;
            let kind = Kind::GroupAggregate(local);
            inputs = self.local_phase(input, kind, &schema, &meaning, &inputs);
            aggregate.phase = Phase::Global.into();
            aggregate.key_columns = (0..encode::index(keys.len())).collect();
        }
        let name = match aggregate.phase() {
            Phase::Global => "GlobalGroupAggregate",
            _ => "GroupAggregate",
        };
        let inputs = exchange(&inputs, 0, &aggregate.key_columns);
        Ok(self.keyed(rel, Kind::GroupAggregate(aggregate), name, meaning, inputs))
    }

    /// The first half of a two-phase aggregation, in the chain of its input; `schema` is what it hands to the second half.
    fn local_phase(
        &mut self,
        input: &Rel,
        kind: Kind,
        schema: &arrow::datatypes::Schema,
        meaning: &str,
        inputs: &[NodeId],
    ) -> Vec<NodeId> {
        let name = match kind {
            Kind::WindowAggregate(_) => "LocalWindowAggregate",
            _ => "LocalGroupAggregate",
        };
        let node = Node {
            schema: encode_schema(schema),
            ..self.chained(input, kind, name, meaning.to_owned(), inputs)
        };
        vec![self.place(node)]
    }
}

/// What the LOCAL phase emits, if the aggregate can be split in two.
fn local_schema(
    aggregate: &v1::WindowAggregate,
    calls: &[Aggregate],
    window: &WindowSource,
    input: &Rel,
) -> Option<arrow::datatypes::Schema> {
    let assigns = matches!(window, WindowSource::Assign(_));
    let fires = aggregate.firing.is_some();
    if !assigns || fires || input.updating || calls.iter().any(|call| call.distinct) {
        return None;
    }
    agg::local_output_schema(aggregate, &row_schema(&input.columns)).ok()
}

fn calls(aggregates: &[Aggregate], out: &[Column]) -> Vec<v1::AggregateCall> {
    let calls = aggregates.iter().zip(out);
    calls
        .map(|(call, column)| encode::call(call, column))
        .collect()
}

/// Whether the call has the form in which JSON_OBJECTAGG collects its keys and values.
fn collects_pairs(call: &Aggregate, input: &[Column]) -> bool {
    let is_pair = |&argument: &usize| match &input[argument].field.logical_type {
        LogicalType::Row(fields) => {
            let mut types = fields.iter().map(|(_, field)| &field.logical_type);
            fields.len() == 2 && types.all(|of| matches!(of, LogicalType::VarChar(_)))
        }
        _ => false,
    };
    call.function == "ARRAY_AGG" && call.arguments.iter().all(is_pair)
}
