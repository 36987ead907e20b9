//! What identifies the state of a stage in a snapshot. All texts are stored, so their form must not change.

pub(crate) mod arithmetic;
pub(crate) mod decoding;

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::Field;
use weir_common::key_group::hash_key;
use weir_dataflow::Result;
use weir_dataflow::agg::Variance;
use weir_dataflow::schema::decode_schema;
use weir_layout::describe::describe_operator;
use weir_layout::tables::Placed;
use weir_layout::tables::has_undescribed_entries;
use weir_layout::types::sql_type;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::operator_definition as stored;

use crate::definition::{Definition, named, of_expression};
use crate::flow::Flow;
use crate::meaning::{aggregate, all_at, at, match_values, time_column, used_columns};
use crate::stage::{Input, Stage};

/// A stage as it would be described if its input columns had other names.
pub(crate) struct Template {
    pub detail: String,
    pub subject: String,
    pub tables: Vec<stored::Table>,
}

impl Template {
    /// `names` has one name per field of each input.
    pub fn new(stage: &Stage<'_>, names: &[Vec<String>]) -> Result<Self> {
        let inputs = stage.inputs.iter().zip(names);
        let placed = Placed {
            operator: stage.operator,
            kind: &stage.kind,
            inputs: inputs.map(|(input, names)| input.renamed(names)).collect(),
        };
        let description = describe_operator(&placed)?;
        let columns = names
            .iter()
            .map(|names| names.iter().map(|name| named(name)).collect());
        let parts = subject(stage, &columns.collect::<Vec<_>>());
        Ok(Self {
            subject: format!("{}; {}", description.detail, parts.join("; ")),
            tables: table_names(&description.tables)?,
            detail: description.detail,
        })
    }

    /// With [`position`] as the name of each column.
    pub fn by_position(stage: &Stage<'_>) -> Result<Self> {
        let names = |(number, input): (usize, &Input)| {
            (0..input.fields.len())
                .map(|at| position(number, at))
                .collect()
        };
        Self::new(
            stage,
            &stage
                .inputs
                .iter()
                .enumerate()
                .map(names)
                .collect::<Vec<_>>(),
        )
    }
}

/// What stands for an input column in an `OperatorDefinition`.
pub(crate) fn position(input: usize, column: usize) -> String {
    format!("{{{input}.{column}}}")
}

pub(crate) fn table_names(tables: &[v1::StateTable]) -> Result<Vec<stored::Table>> {
    let names = |table: &v1::StateTable| {
        let schema = decode_schema(&table.schema)?;
        Ok(stored::Table {
            name: table.name.clone(),
            columns: schema
                .fields()
                .iter()
                .map(|field| field.name().clone())
                .collect(),
        })
    };
    tables.iter().map(names).collect()
}

pub(crate) fn definition(stage: &Stage<'_>, flow: &Flow<'_>) -> Result<v1::OperatorDefinition> {
    let template = Template::by_position(stage)?;
    let input = |input: &Input| stored::Input {
        names: input
            .fields
            .iter()
            .map(|field| field.name().clone())
            .collect(),
        types: input.fields.iter().map(|field| sql_type(field)).collect(),
    };
    let feeds = stage.feeds().map(|(number, feed)| stored::Feed {
        input: number as u32,
        from_uid: flow.operator(feed.from).uid.clone(),
        filters: feed.conditions(),
        steps: feed.steps.clone(),
        columns: feed
            .columns
            .iter()
            .map(|column| column.text().to_owned())
            .collect(),
        ..Default::default()
    });
    let mut definition = v1::OperatorDefinition {
        subject: template.subject,
        inputs: stage.inputs.iter().map(input).collect(),
        feeds: feeds.collect(),
        tables: template.tables,
        sinks: flow
            .sinks(stage.index)
            .into_iter()
            .map(str::to_owned)
            .collect(),
        ..Default::default()
    };
    match &stage.kind {
        Kind::Source(source) => definition.table.clone_from(&source.table),
        Kind::Sink(sink) => {
            definition.table.clone_from(&sink.table);
            definition.primary_key.clone_from(&sink.primary_key);
        }
        _ => {}
    }
    Ok(definition)
}

/// What must stay the same besides the detail. The order of keys does not matter, because a migration can change it.
fn subject(stage: &Stage<'_>, inputs: &[Vec<Definition>]) -> Vec<String> {
    let [first, second] = [0, 1].map(|number| inputs.get(number).map_or(&[][..], Vec::as_slice));
    let one = |input: &[Definition], column: u32| at(input, column).text().to_owned();
    let listed =
        |columns: &[Definition]| Vec::from_iter(columns.iter().map(Definition::text)).join(", ");
    let keys = |columns: &[u32]| {
        let mut keys = all_at(first, columns);
        keys.sort_by(|a, b| a.canonical.cmp(&b.canonical));
        listed(&keys)
    };
    let join = |join: &v1::Join| {
        joined(
            inputs,
            &[&join.left_keys, &join.right_keys],
            &join.null_safe,
            join.condition.as_ref(),
        )
    };
    match &stage.kind {
        Kind::Source(source) => vec![options_digest(source)],
        Kind::GroupAggregate(spec) => {
            vec![keys(&spec.key_columns), stage.is_materializer().to_string()]
        }
        Kind::WindowAggregate(spec) => {
            let time = Vec::from_iter(
                time_column(spec)
                    .into_iter()
                    .chain(spec.window_start_column),
            );
            let mut parts = vec![
                keys(&spec.key_columns),
                listed(&all_at(first, &time)),
                spec.time_zone.clone(),
            ];
            if has_undescribed_entries(spec) {
                parts.extend(
                    spec.aggregates
                        .iter()
                        .filter(|call| Variance::of(&call.function).is_none())
                        .map(|call| aggregate(first, call).text().to_owned()),
                );
            }
            parts
        }
        Kind::Join(spec) => vec![join(spec)],
        Kind::MultiJoin(spec) => {
            let keys: Vec<&[u32]> = spec.inputs.iter().map(|input| &input.keys[..]).collect();
            vec![joined(
                inputs,
                &keys,
                &spec.null_safe,
                spec.condition.as_ref(),
            )]
        }
        Kind::IntervalJoin(spec) => {
            let times = (!spec.processing_time)
                .then(|| [one(first, spec.left_time), one(second, spec.right_time)]);
            spec.join
                .iter()
                .map(join)
                .chain(times.into_iter().flatten())
                .collect()
        }
        Kind::TemporalJoin(spec) => {
            let more = [
                one(first, spec.left_time),
                one(second, spec.right_time),
                spec.newest_only.to_string(),
            ];
            spec.join.iter().map(join).chain(more).collect()
        }
        Kind::WindowJoin(spec) => vec![
            joined(
                inputs,
                &[&spec.left_keys, &spec.right_keys],
                &spec.null_safe,
                spec.condition.as_ref(),
            ),
            listed(&all_at(
                first,
                &[spec.left_window_start, spec.left_window_end],
            )),
            listed(&all_at(
                second,
                &[spec.right_window_start, spec.right_window_end],
            )),
            spec.time_zone.clone(),
        ],
        Kind::OverAggregate(spec) => {
            let by_time = spec.order.is_none() && spec.batch.is_none() && !spec.processing_time;
            let time = by_time.then(|| one(first, spec.time_column));
            let frame = format!("{} {}", spec.rows, spec.preceding.unwrap_or(-1));
            [keys(&spec.partition_columns), frame]
                .into_iter()
                .chain(time)
                .collect()
        }
        Kind::Deduplicate(spec) => vec![keys(&spec.key_columns), keys(spec.time_column.as_slice())],
        Kind::ChangelogNormalize(spec) => vec![keys(&spec.key_columns)],
        Kind::Rank(spec) => vec![
            keys(&spec.partition_columns),
            format!("{} to {}", spec.start, spec.end),
            keys(spec.end_column.as_slice()),
        ],
        Kind::WindowRank(spec) => vec![
            keys(&spec.partition_columns),
            format!(
                "{} to {} {} {}",
                spec.start, spec.end, spec.last_of_equal, spec.time_zone
            ),
        ],
        Kind::MatchRecognize(spec) => {
            let order = spec.order.iter().map(|key| {
                format!(
                    "{} {} {}",
                    one(first, key.column),
                    key.descending,
                    key.nulls_first
                )
            });
            let parts = [
                keys(&spec.partition_columns),
                one(first, spec.time_column),
                spec.skip_variable.to_string(),
            ];
            // Partial matches hold whole rows in a form that cannot be migrated.
            let values = match_values(first, spec).into_iter().zip(&spec.values);
            // The parts of a variance stand for it.
            let values = values.filter(|(_, value)| Variance::of(&value.function).is_none());
            let values = Vec::from_iter(values.map(|(definition, _)| definition));
            let rows = [listed(first), listed(&values)];
            parts.into_iter().chain(rows).chain(order).collect()
        }
        _ => Vec::new(),
    }
}

fn joined(
    inputs: &[Vec<Definition>],
    keys: &[&[u32]],
    null_safe: &[bool],
    condition: Option<&v1::Expr>,
) -> String {
    let equality = |number: usize| {
        let columns = inputs
            .iter()
            .zip(keys)
            .filter_map(|(input, keys)| Some(at(input, *keys.get(number)?)));
        let columns: Vec<Definition> = columns.collect();
        let equals = if null_safe.get(number) == Some(&true) {
            " <=> "
        } else {
            " = "
        };
        Vec::from_iter(columns.iter().map(Definition::text)).join(equals)
    };
    let mut parts: BTreeSet<String> = (0..keys.first().map_or(0, |keys| keys.len()))
        .map(equality)
        .collect();
    if condition.is_some() {
        let condition = of_expression(condition, &inputs.concat());
        parts.extend(
            condition
                .conjuncts()
                .iter()
                .map(|part| part.text().to_owned()),
        );
    }
    Vec::from_iter(parts).join(" AND ")
}

/// Values count only for `scan.*` options and addresses, because others can be credentials.
fn options_digest(source: &v1::Source) -> String {
    let options = source.options.iter().map(|(key, value)| {
        let value = match key.as_str() {
            "properties.bootstrap.servers"
            | "properties.group.id"
            | "aws.endpoint"
            | "stream.arn"
            | "s3.endpoint" => value,
            "url" => value
                .split('?')
                .next()
                .and_then(|location| location.rsplit('@').next())
                .unwrap_or_default(),
            key if key.starts_with("scan.") => value,
            _ => "",
        };
        format!("{key}={value}\n")
    });
    format!("{:016x}", hash_key(options.collect::<String>().as_bytes()))
}

/// `OperatorDescription.definitions`, of which those with a [`label`] are compared if a snapshot has no `definition`.
pub(crate) fn by_label(stage: &Stage<'_>) -> BTreeMap<String, String> {
    let mut found = match &stage.kind {
        Kind::Source(_) => BTreeMap::new(),
        _ => arithmetic::entries(stage),
    };
    found.extend(crate::functions::entries(stage));
    for (number, input) in stage.inputs.iter().enumerate() {
        let used = used_columns(&stage.kind);
        let mut occurrences: BTreeMap<&str, usize> = BTreeMap::new();
        for ((at, field), column) in (0..).zip(input.schema.fields()).zip(input.whole_columns()) {
            if used.as_ref().is_some_and(|used| !used.contains(&at)) {
                continue;
            }
            let occurrence = occurrences.entry(field.name()).or_default();
            *occurrence += 1;
            let label = label(&numbered(field, *occurrence), number, stage.inputs.len());
            found.extend(column.literal.map(|text| (label, text.to_string())));
        }
    }
    found
}

fn numbered(field: &Field, occurrence: usize) -> String {
    match occurrence {
        1 => field.name().clone(),
        later => format!("{} #{later}", field.name()),
    }
}

/// How messages and [`by_label`] name a column of one of an operator's `inputs`.
pub(crate) fn label(name: &str, input: usize, inputs: usize) -> String {
    if inputs > 1 {
        format!("'{name}' of input {}", input + 1)
    } else {
        format!("'{name}'")
    }
}
