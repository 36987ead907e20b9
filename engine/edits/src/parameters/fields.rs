//! The impact of each field of a job graph.

use std::collections::HashMap;
use std::sync::LazyLock;

use weir_common::impact::Impact::{self, Operational, Results};
use weir_common::impact::Rule;

const NAME: Impact = Impact::NAME;
const ADDRESS: Impact = Impact::ADDRESS;
const UNKNOWN: Impact = Impact::UNKNOWN;
const COMPARED: Impact = Results(Rule::Compared);
const INTERNAL: Impact = Results(Rule::Internal);
const FROM_NOW_ON: Impact = Results(Rule::FromNowOn);
const TOLERANCE: Impact = Results(Rule::Tolerance);
const RETENTION: Impact = Results(Rule::Retention);
const WATERMARK: Impact = Results(Rule::Watermark);
const USER_CODE: Impact = Results(Rule::UserCode);

/// A message, an impact, and the fields that have it. An operational or internal field covers all fields within it.
///
/// Use `COMPARED` only for what depends on the positions or aliases of columns, and add it to the operator's subject or to its definitions.
#[rustfmt::skip]
const FIELDS: &[(&str, Impact, &str)] = &[
    ("JobGraph", Operational, "name checkpoint restart adaptive warnings profile"),
    ("JobGraph", NAME, "max_parallelism"),
    ("JobGraph", COMPARED, "vertices edges options python java"),
    ("JobGraph", INTERNAL, "format_version bounded hosted replay event_time_reset query_time_ms batch_plan has_uncounted_subquery ledger restored_graph"),
    ("PythonEnvironment", USER_CODE, "files requirements packages executable python_version"),
    ("PythonEnvironment", Operational, "location"),
    ("JavaEnvironment", USER_CODE, "flink_version jars connectors"),
    ("JavaEnvironment", Operational, "location restored_checkpoint_id"),
    ("Artifact", USER_CODE, "name sha256"),
    ("Artifact", Operational, "size_bytes content"),
    ("Vertex", Operational, "name parallelism own_parallelism"),
    ("Vertex", COMPARED, "chain"),
    ("Vertex", INTERNAL, "id fixed_parallelism max_parallelism flink_id"),
    ("Edge", COMPARED, "source_vertex target_vertex target_input"),
    ("Edge", INTERNAL, "id partitioning key_columns schema append_only source_output dead_letters"),
    ("Operator", Operational, "name"),
    ("Operator", INTERNAL, "uid lineage unfiltered_lineage every_change added_accumulators dead_letters properties holding hosted sink_gate conform"),
    ("Operator", COMPARED, "output_schema source calc window_assign window_aggregate group_aggregate window_join sink join interval_join temporal_join lookup_join"),
    ("Operator", COMPARED, "multi_join unnest changelog_conversion over_aggregate deduplicate rank match_recognize window_rank sort changelog_normalize"),
    ("Operator", COMPARED, "python_calc python_correlate"),
    ("Expr", Operational, "text"),
    ("Expr", COMPARED, "physical expression"),
    ("NamedExpr", Operational, "name"),
    ("NamedExpr", COMPARED, "expr"),
    ("Expression", COMPARED, "nodes types"),
    ("ExpressionNode", COMPARED, "operands column literal unary binary case in_list cast call"),
    ("ExpressionNode.Column", Operational, "name"),
    ("ExpressionNode.Column", COMPARED, "index"),
    ("ExpressionNode.Literal", COMPARED, "type boolean integer float_bits decimal text binary arrow"),
    ("ExpressionNode.Case", COMPARED, "has_value has_else"),
    ("ExpressionNode.InList", COMPARED, "negated"),
    ("ExpressionNode.Cast", COMPARED, "type"),
    ("ExpressionNode.Call", COMPARED, "function type reads_iso"),
    ("ExpressionNode.Call", INTERNAL, "nullable"),
    ("Source", NAME, "table connector"),
    ("Source", COMPARED, "options read_schema projection filter watermark table_schema primary_key python_steps jar cuts_times"),
    ("Source", INTERNAL, "skipped_records resumed_positions filled_columns history deletion_times"),
    ("WatermarkSpec", COMPARED, "time_column expr"),
    ("WatermarkSpec", WATERMARK, "idle_timeout_ms eager_interval_ms max_future_ms quiet"),
    ("QuietAdvance", WATERMARK, "after_ms delay_ms time_zone"),
    ("WatermarkSpec", Operational, "alignment"),
    ("WatermarkSpec", INTERNAL, "every_step one_reader"),
    ("Sink", NAME, "table connector"),
    ("Sink", COMPARED, "options schema primary_key not_null length_enforcer jar"),
    ("Sink", INTERNAL, "unique_key"),
    ("Sink", TOLERANCE, "drop_null_rows"),
    ("Sink", FROM_NOW_ON, "nested_enforcer"),
    ("Jar", COMPARED, "table"),
    ("Jar", INTERNAL, "description uid"),
    ("JarTable", ADDRESS, "path"),
    ("JarTable", COMPARED, "elements options columns settings"),
    ("JarTable", FROM_NOW_ON, "partitioned_by"),
    ("JarTable", INTERNAL, "is_sink has_updates"),
    ("Calc", COMPARED, "filter projection"),
    ("Calc", INTERNAL, "postponed provisional"),
    ("WindowSpec", UNKNOWN, "kind size_ms slide_ms offset_ms processing_time"),
    ("WindowSpec", COMPARED, "time_column"),
    ("WindowSpec", INTERNAL, "skips_null_times"),
    ("WindowAssign", COMPARED, "window"),
    ("WindowAssign", UNKNOWN, "time_zone"),
    ("WindowAssign", INTERNAL, "rank"),
    ("AggregateCall", Operational, "name"),
    ("AggregateCall", COMPARED, "function arguments distinct filter python"),
    ("AggregateCall", INTERNAL, "unique_keys"),
    ("WindowAggregate", COMPARED, "window key_columns aggregates window_properties window_start_column window_end_column firing"),
    ("WindowAggregate", UNKNOWN, "time_zone"),
    ("WindowAggregate", FROM_NOW_ON, "splits_sessions"),
    ("WindowAggregate", INTERNAL, "phase input_retracts"),
    ("WindowFiring", Operational, "early_delay_ms late_delay_ms"),
    ("WindowFiring", WATERMARK, "allowed_lateness_ms"),
    ("WindowFiring", INTERNAL, "emit_update_before"),
    ("GroupAggregate", COMPARED, "key_columns aggregates"),
    ("GroupAggregate", RETENTION, "state_ttl_ms"),
    ("GroupAggregate", INTERNAL, "input_retracts emit_update_before phase row_key empty_result empty_sets holds_output"),
    ("OverAggregate", COMPARED, "partition_columns time_column calls order batch"),
    ("OverAggregate", UNKNOWN, "processing_time rows preceding"),
    ("OverAggregate", RETENTION, "state_ttl_ms"),
    ("OverAggregate", INTERNAL, "input_retracts emit_update_before upsert_key"),
    ("BatchWindow", COMPARED, "order"),
    ("BatchWindow", FROM_NOW_ON, "rows start end scale"),
    ("OverCall", COMPARED, "call offset"),
    ("SortColumn", COMPARED, "column descending nulls_first"),
    ("WindowJoin", UNKNOWN, "kind time_zone"),
    ("WindowJoin", COMPARED, "left_keys right_keys left_window_start left_window_end right_window_start right_window_end condition null_safe"),
    ("Join", UNKNOWN, "kind"),
    ("Join", COMPARED, "left_keys right_keys null_safe condition"),
    ("Join", RETENTION, "left_ttl_ms right_ttl_ms"),
    ("Join", INTERNAL, "left_retracts right_retracts left_primary_key right_primary_key left_forwards_unknown right_forwards_unknown stores_null_keys stores_by_primary_key holds_output always_matches left_captured right_captured skips_repeated_keys skips_further_partners"),
    ("MultiJoin", COMPARED, "inputs null_safe condition"),
    ("MultiJoin", INTERNAL, "stores_by_primary_key"),
    ("MultiJoin.Input", COMPARED, "keys"),
    ("MultiJoin.Input", RETENTION, "ttl_ms"),
    ("MultiJoin.Input", INTERNAL, "retracts primary_key forwards_unknown"),
    ("IntervalJoin", COMPARED, "join left_time right_time"),
    ("IntervalJoin", UNKNOWN, "lower_ms upper_ms processing_time"),
    ("TemporalJoin", COMPARED, "join left_time right_time"),
    ("TemporalJoin", UNKNOWN, "newest_only processing_time"),
    ("TemporalJoin", FROM_NOW_ON, "has_deletion_times miss_attempts miss_delay_ms"),
    ("LookupJoin", UNKNOWN, "kind"),
    ("LookupJoin", COMPARED, "table left_keys table_keys condition"),
    ("LookupJoin", Operational, "capacity timeout_ms"),
    ("LookupJoin", FROM_NOW_ON, "miss_attempts miss_delay_ms"),
    ("Deduplicate", COMPARED, "key_columns time_column"),
    ("Deduplicate", UNKNOWN, "keep_last"),
    ("Deduplicate", RETENTION, "state_ttl_ms"),
    ("Deduplicate", INTERNAL, "emit_update_before holds_output"),
    ("ChangelogNormalize", COMPARED, "key_columns"),
    ("ChangelogNormalize", RETENTION, "state_ttl_ms"),
    ("ChangelogNormalize", INTERNAL, "emit_update_before input_retracts keeps_all forwards_unknown captured emits_unchanged version_time_column"),
    ("Rank", COMPARED, "partition_columns order end_column"),
    ("Rank", UNKNOWN, "start end"),
    ("Rank", RETENTION, "state_ttl_ms"),
    ("Rank", INTERNAL, "output_rank input_retracts emit_update_before upsert_key ends_output holds_output"),
    ("WindowRank", COMPARED, "partition_columns order"),
    ("WindowRank", UNKNOWN, "start end time_zone last_of_equal"),
    ("WindowRank", INTERNAL, "output_rank window_start_column window_end_column last_by_attribute"),
    ("Sort", COMPARED, "order"),
    ("Sort", INTERNAL, "time_column"),
    ("Unnest", COMPARED, "collection with_ordinality condition"),
    ("Unnest", UNKNOWN, "outer multiset"),
    ("Unnest", TOLERANCE, "retracts_null_rows"),
    ("ChangelogConversion", UNKNOWN, "from_codes"),
    ("ChangelogConversion", COMPARED, "code_column codes"),
    ("ChangelogConversion.Code", COMPARED, "code row_kind"),
    ("MatchRecognize", COMPARED, "partition_columns time_column order pattern values value_schema measures"),
    ("MatchRecognize", UNKNOWN, "processing_time skip skip_variable within_ms"),
    ("MatchRecognize", INTERNAL, "holds_watermark postponed"),
    ("PatternVariable", Operational, "name"),
    ("PatternVariable", COMPARED, "condition"),
    ("PatternVariable", UNKNOWN, "min max greedy"),
    ("MatchValue", COMPARED, "variable pick offset function columns"),
    ("PythonCalc", COMPARED, "calls"),
    ("PythonCorrelate", COMPARED, "call"),
    ("PythonCorrelate", UNKNOWN, "outer"),
    ("PythonCall", COMPARED, "function arguments"),
    ("PythonCall", INTERNAL, "condition"),
    ("PythonCall", UNKNOWN, "cuts_times"),
    ("PythonFunction", COMPARED, "name import_path pickled kind argument_types result_type fingerprint"),
    ("PythonFunction", INTERNAL, "pickled_artifact java min_arguments max_arguments non_deterministic"),
];

/// Takes the name of a message without its package, such as `MultiJoin.Input`. `None` if the field has no declaration.
pub fn field_impact(message: &str, field: &str) -> Option<Impact> {
    type ByField = HashMap<&'static str, Impact>;
    static IMPACTS: LazyLock<HashMap<&str, ByField>> = LazyLock::new(|| {
        let mut impacts: HashMap<&str, ByField> = HashMap::new();
        for (message, impact, fields) in FIELDS {
            let own = impacts.entry(message).or_default();
            own.extend(fields.split(' ').map(|field| (field, *impact)));
        }
        impacts
    });
    IMPACTS.get(message)?.get(field).copied()
}

/// Whether the fields within a field of this impact have impacts of their own.
pub(super) fn is_opened(impact: Impact) -> bool {
    impact != Operational && impact != INTERNAL
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::reflection::{descriptor, short_name};
    use super::*;

    #[test]
    fn every_field_of_a_job_graph_is_declared_once() {
        let (mut pending, mut seen) = (vec![descriptor("JobGraph").unwrap()], BTreeSet::new());
        while let Some(message) = pending.pop() {
            for field in message.fields() {
                let is_new = seen.insert(format!("{}.{}", short_name(&message), field.name()));
                let is_open =
                    field_impact(short_name(&message), field.name()).is_some_and(is_opened);
                if is_new && is_open && !field.is_map() {
                    pending.extend(field.kind().as_message().cloned());
                }
            }
        }
        let mut declared: Vec<String> = FIELDS
            .iter()
            .flat_map(|(message, _, fields)| {
                fields
                    .split(' ')
                    .map(move |field| format!("{message}.{field}"))
            })
            .collect();
        let missing = Vec::from_iter(seen.iter().filter(|field| !declared.contains(field)));
        assert!(
            missing.is_empty(),
            "declare the impact of {missing:?} in FIELDS"
        );
        declared.sort();
        assert_eq!(declared, Vec::from_iter(seen));
    }
}
