//! The third phase. Relations become operators with exchanges between them: a graph in which equal parts stand once.

mod aggregate;
mod batch_over;
pub(crate) mod bridge;
mod changelog;
mod dead_letters;
mod deletion_times;
mod empty_results;
mod encode;
pub(crate) mod graph;
mod holding;
mod identity;
mod join;
mod join_checks;
mod lookup;
mod match_arguments;
mod match_recognize;
mod match_watermark;
mod multi_join;
mod observers;
mod over;
mod properties;
mod provisional;
mod python;
mod rank;
mod retractions;
mod sink;
mod source;
mod width;
mod window_rank;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion_expr::Expr;
use weir_common::settings::{
    AGG_PHASE_STRATEGY, IDLE_TIMEOUT, KEYED_SHUFFLE, MINI_BATCH, MULTI_JOIN, NOT_NULL_ENFORCER,
    TYPE_LENGTH_ENFORCER, WATERMARK_INTERVAL,
};
use weir_expr::Zone;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, Partitioning};

use self::identity::meaning;
use self::python::extract;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::operator::{Input, Node, NodeId, PhysicalPlan};
use crate::rel::sink::SinkPlan;
use crate::rel::walk::ByAddress;
use crate::rel::window_firing::Firing;
use crate::rel::{Rel, RelOp, RelRef, Window, final_rows, guard, is_updating, sizing};

/// The operators of a job.
pub(crate) fn lower(
    context: &PlanContext<'_>,
    sinks: Vec<SinkPlan>,
    dead_letters: Option<v1::Sink>,
) -> Result<PhysicalPlan> {
    let mut lowering = Lowering::new(context, settings(context, dead_letters.is_some()));
    sinks.iter().try_for_each(|sink| lowering.sink(sink))?;
    lowering.settle_empty_results(&sinks)?;
    lowering.settle_update_before(sinks.iter().map(SinkPlan::needs_update_before).collect());
    lowering.settle_unknown_retractions(sinks.iter().map(SinkPlan::is_keyed).collect());
    lowering.settle_deletion_times();
    lowering.settle_match_watermarks();
    lowering.settle_observers()?;
    lowering.settle_match_arguments();
    lowering.settle_window_ranks();
    lowering.nodes = width::settle(lowering.nodes)?;
    lowering.settle_holding();
    if let Some(sink) = dead_letters {
        lowering.add_dead_letter_sink(sink);
    }
    Ok(PhysicalPlan {
        nodes: lowering.nodes,
        sinks,
    })
}

/// What planning takes from the options.
#[derive(Debug, Clone, Default)]
struct Settings {
    pub state_ttl_ms: u64,
    pub idle_timeout_ms: u64,
    /// 'table.exec.sink.not-null-enforcer' is DROP.
    pub drop_null_rows: bool,
    /// 'table.exec.sink.type-length-enforcer'
    pub length_enforcer: v1::sink::LengthEnforcer,
    /// 'table.exec.sink.nested-constraint-enforcer'
    pub nested_enforcer: v1::sink::NestedEnforcer,
    /// 'pipeline.auto-watermark-interval'
    pub watermark_interval_ms: u64,
    /// No row is late: the only watermark is the one behind all rows.
    pub batch: bool,
    /// See [`final_rows`].
    pub holds_output: bool,
    /// 'table.exec.mini-batch.enabled'
    pub mini_batch: bool,
    pub two_phase: bool,
    /// 'table.exec.emit.*'
    pub firing: Firing,
    /// 'table.optimizer.multi-join.enabled'
    pub multi_join: bool,
    pub keyed_shuffle: KeyedShuffle,
    pub has_dead_letter_table: bool,
}

/// 'table.exec.sink.keyed-shuffle': when rows are partitioned by the PRIMARY KEY of their sink.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum KeyedShuffle {
    /// Only if updates would otherwise overtake each other.
    None,
    /// If the sink can have another parallelism than its input.
    #[default]
    Auto,
    Force,
}

/// Collects the operators of all INSERTs of a job.
struct Lowering<'a> {
    context: &'a PlanContext<'a>,
    pub nodes: Vec<Node>,
    settings: Settings,
    known: HashMap<String, NodeId>,
    /// A shared scan has the filters of all its consumers, so it is encoded only once.
    scans: HashMap<ByAddress, NodeId>,
}

impl<'a> Lowering<'a> {
    pub fn new(context: &'a PlanContext<'a>, settings: Settings) -> Self {
        Self {
            context,
            nodes: Vec::new(),
            settings,
            known: HashMap::new(),
            scans: HashMap::new(),
        }
    }

    /// 'table.exec.state.ttl'; 0: for ever.
    pub fn state_ttl_ms(&self) -> u64 {
        self.settings.state_ttl_ms
    }

    /// The operators of a relation; several for a UNION ALL.
    fn lower(&mut self, rel: &RelRef) -> Result<Vec<NodeId>> {
        if let Some(extracted) = extract::extract(rel)? {
            return self.lower(&extracted);
        }
        let node = match &rel.op {
            RelOp::Union { inputs } => {
                let mut nodes = Vec::with_capacity(inputs.len());
                for input in inputs {
                    nodes.extend(self.lower(input)?);
                }
                return Ok(nodes);
            }
            RelOp::Scan(scan) => {
                let key = ByAddress(rel.clone());
                if let Some(known) = self.scans.get(&key) {
                    return Ok(vec![*known]);
                }
                let node = self.scan(rel, scan)?;
                let id = self.place(node);
                self.scans.insert(key, id);
                return Ok(vec![id]);
            }
            RelOp::Calc(input, filter, projection) => {
                self.calc(rel, input, filter.as_ref(), projection)?
            }
            RelOp::WindowAssign { input, window } => {
                refuse_assignment(input, window)?;
                let inputs = self.lower(input)?;
                let assign = v1::WindowAssign {
                    window: Some(window_spec(self.context, window)),
                    time_zone: time_zone(self.context, rel),
                    rank: None,
                };
                let meaning = meaning::window_assign(window, &input.columns, &assign.time_zone);
                self.chained(
                    rel,
                    Kind::WindowAssign(assign),
                    "WindowAssign",
                    meaning,
                    &inputs,
                )
            }
            RelOp::WindowAggregate(aggregate) => self.window_aggregate(rel, aggregate)?,
            RelOp::GroupAggregate(group) => self.group_aggregate(rel, group)?,
            RelOp::Join(join) => {
                let node = match self.multi_join(rel, join)? {
                    Some(node) => node,
                    None => self.join(rel, join)?,
                };
                let is_chain = matches!(node.kind, Kind::MultiJoin(_));
                let joins = std::iter::successors(Some(join), |join| match &join.left.op {
                    RelOp::Join(left) if is_chain => Some(left),
                    _ => None,
                });
                for check in joins.flat_map(join_checks::of) {
                    self.lower(&check)?;
                }
                node
            }
            RelOp::Python(python) => self.python(rel, python)?,
            RelOp::Unnest(unnest) => self.unnest(rel, unnest)?,
            RelOp::ChangelogNormalize(input, key, changes) => {
                self.normalize(rel, input, key, *changes)?
            }
            RelOp::ChangelogConversion(conversion) => self.conversion(rel, conversion)?,
            RelOp::Over(over) => self.over(rel, over)?,
            RelOp::Rank(rank) => self.rank(rel, rank)?,
            RelOp::MatchRecognize(matching) => self.match_recognize(rel, matching)?,
            RelOp::Sort(sort)
                if sort.order.is_empty()
                    && final_rows::can_hold(&sort.input)
                    && self.settings.holds_output =>
            {
                let held = Rel {
                    updating: false,
                    ..Rel::clone(&sort.input)
                };
                return self.lower(&Arc::new(held));
            }
            RelOp::Sort(sort) => self.sort(rel, sort)?,
        };
        Ok(vec![self.place(node)])
    }

    fn calc(
        &mut self,
        rel: &Rel,
        input: &RelRef,
        filter: Option<&Expr>,
        projection: &[Expr],
    ) -> Result<Node> {
        let inputs = self.lower(input)?;
        let provisional = provisional::condition(input, filter, projection)?;
        let encoded = |condition: &Expr| encode::expr(condition, &input.columns);
        let calc = v1::Calc {
            filter: filter.map(encoded).transpose()?,
            projection: encode::projection(projection, &input.columns, &rel.columns)?,
            postponed: BTreeMap::new(),
            provisional: provisional.as_ref().map(encoded).transpose()?,
        };
        let meaning = if sizing::is_marked(projection) || guard::only_checks(rel) {
            meaning::SIZING.to_owned()
        } else {
            meaning::calc(&calc)
        };
        let mut node = self.chained(rel, Kind::Calc(calc), "Calc", meaning, &inputs);
        node.conditions = meaning::conditions(filter, &input.columns);
        node.input_key = properties::input_key(input);
        if provisional.is_some() {
            (node.inputs, node.single) = (exchange(&inputs, 0, &[]), true);
        }
        Ok(node)
    }

    /// The place of a node; an equal one is used again.
    fn place(&mut self, node: Node) -> NodeId {
        let identity = format!("{:?} {:?} {:?}", node.kind, node.inputs, node.schema);
        if let Some(known) = self.known.get(&identity) {
            return *known;
        }
        self.nodes.push(node);
        self.known.insert(identity, self.nodes.len() - 1);
        self.nodes.len() - 1
    }

    /// A node that takes its input as it comes.
    fn chained(
        &self,
        rel: &Rel,
        kind: Kind,
        name: &str,
        meaning: String,
        inputs: &[NodeId],
    ) -> Node {
        Node {
            schema: encode::schema(&rel.columns),
            inputs: forward(inputs),
            single: self.are_single(inputs),
            updating: rel.updating,
            bounded: inputs.iter().all(|input| self.nodes[*input].bounded),
            ..Node::new(kind, name.to_owned(), meaning)
        }
    }

    fn are_single(&self, inputs: &[NodeId]) -> bool {
        inputs.iter().all(|input| self.nodes[*input].single)
    }

    /// A node behind an exchange by these columns; without columns it is a single subtask.
    fn keyed(
        &self,
        rel: &Rel,
        kind: Kind,
        name: &str,
        meaning: String,
        inputs: Vec<Input>,
    ) -> Node {
        Node {
            single: inputs
                .iter()
                .any(|input| input.partitioning == Partitioning::Global),
            bounded: inputs.iter().all(|input| self.nodes[input.from].bounded),
            inputs,
            key: properties::own_key(rel),
            ..self.chained(rel, kind, name, meaning, &[])
        }
    }
}

/// Whether only the final rows are wanted of an operation that would update its rows.
fn holds_output(rel: &Rel) -> bool {
    !rel.updating && is_updating(&rel.op, false)
}

/// Connectors have checked the value.
fn own_parallelism(options: &BTreeMap<String, String>, key: &str) -> Option<u32> {
    options.get(key)?.trim().parse().ok()
}

fn forward(inputs: &[NodeId]) -> Vec<Input> {
    let edge = |from: &NodeId| Input {
        from: *from,
        target: 0,
        partitioning: Partitioning::Forward,
        keys: Vec::new(),
    };
    inputs.iter().map(edge).collect()
}

/// By key; everything to one subtask if there is none.
fn exchange(inputs: &[NodeId], target: u32, keys: &[u32]) -> Vec<Input> {
    let edge = |from: &NodeId| Input {
        from: *from,
        target,
        partitioning: if keys.is_empty() {
            Partitioning::Global
        } else {
            Partitioning::Hash
        },
        keys: keys.to_vec(),
    };
    inputs.iter().map(edge).collect()
}

/// Some windows are known only to an aggregate.
fn refuse_assignment(input: &Rel, window: &Window) -> Result<()> {
    if window.kind == v1::WindowKind::Session && input.updating {
        return Err(SqlError::unsupported(
            "SESSION over an updating input, unless directly followed by GROUP BY window_start, \
             window_end and exactly its PARTITION BY columns,",
        ));
    }
    if window.processing_time && input.updating {
        return Err(SqlError::unsupported(
            "a processing-time window over an updating input, unless directly followed by GROUP BY \
             window_start, window_end,",
        ));
    }
    Ok(())
}

/// The zone by whose clocks the windows of a relation begin and end: empty if that makes no difference.
fn time_zone(context: &PlanContext<'_>, rel: &Rel) -> String {
    let is_local = rel.window.is_some_and(|window| window.local);
    let is_utc = |zone: &String| Zone::parse(zone) == Some(Zone::Utc);
    let zone = context
        .coercer
        .time_zone
        .clone()
        .filter(|zone| is_local && !is_utc(zone));
    zone.unwrap_or_default()
}

fn window_spec(context: &PlanContext<'_>, window: &Window) -> v1::WindowSpec {
    v1::WindowSpec {
        kind: window.kind.into(),
        size_ms: window.size_ms,
        slide_ms: window.slide_ms,
        offset_ms: window.offset_ms,
        time_column: encode::index(window.time_column),
        processing_time: window.processing_time,
        skips_null_times: context.options.is_batch(),
    }
}

fn settings(context: &PlanContext<'_>, has_dead_letter_table: bool) -> Settings {
    let options = context.options;
    let phases = options.get(AGG_PHASE_STRATEGY.key);
    Settings {
        // As in Flink, a batch job forgets nothing before its end.
        state_ttl_ms: match options.is_batch() {
            true => 0,
            false => options.state_ttl_ms(),
        },
        idle_timeout_ms: options.millis(&IDLE_TIMEOUT),
        drop_null_rows: options.value(&NOT_NULL_ENFORCER) == "DROP",
        length_enforcer: match options.value(&TYPE_LENGTH_ENFORCER).as_str() {
            "TRIM_PAD" => v1::sink::LengthEnforcer::TrimPad,
            "ERROR" => v1::sink::LengthEnforcer::Error,
            _ => v1::sink::LengthEnforcer::Ignore,
        },
        nested_enforcer: context.nested_enforcer(),
        watermark_interval_ms: options.millis(&WATERMARK_INTERVAL),
        batch: options.is_batch(),
        holds_output: final_rows::is_required(options),
        mini_batch: options.value(&MINI_BATCH),
        firing: Firing::of(options),
        multi_join: options.value(&MULTI_JOIN),
        keyed_shuffle: match options.value(&KEYED_SHUFFLE).as_str() {
            "NONE" => KeyedShuffle::None,
            "FORCE" => KeyedShuffle::Force,
            _ => KeyedShuffle::Auto,
        },
        has_dead_letter_table,
        two_phase: options.value(&MINI_BATCH) && phases != Some("ONE_PHASE"),
    }
}
