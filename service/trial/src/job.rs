//! Runs a job graph on this thread, with one instance of each operator and a clock that only the caller moves.

mod stage;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array};
use arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use weir_common::clock::Clock;
use weir_dataflow::held::lifecycle::Agreement;
use weir_dataflow::row_problems::{ProblemKind, RowProblems};
use weir_dataflow::schema::{decode_schema, rows_of};
use weir_dataflow::testing::{Harness, open_context};
use weir_dataflow::{Batch, OpenContext, Operator, Result, SlotWaker, SourceEvent};
use weir_expr::functions::set_processing_time;
use weir_job::table_load;
use weir_operators::lease::Lease;
use weir_operators::lookup_join::LookupJoinOperator;
use weir_operators::sink::SinkOperator;
use weir_operators::source::SourceOperator;
use weir_proto::v1::{self, operator::Kind};
use weir_sql::values_row_count;
use weir_taskmanager::FunctionHost;

use crate::replacements::{Capture, Feed, Lookup, Written, without_connector_jars};
use stage::{Input, Stage, Work};

/// One of the sources that read a table.
pub(crate) struct Scan {
    pub uid: String,
    pub table: String,
    pub schema: SchemaRef,
    pub feed: Feed,
}

pub(crate) struct Job {
    pub scans: Vec<Scan>,
    pub lookups: Vec<Arc<Lookup>>,
    /// The tables that a processing-time temporal join loads first.
    pub loaded_tables: Vec<String>,
    /// Each follows its inputs.
    stages: Vec<Stage>,
    sinks: usize,
    written: Arc<Mutex<Vec<Written>>>,
    clock: Clock,
    problems: RowProblems,
}

impl Job {
    pub fn open(graph: &v1::JobGraph, now_ms: i64, functions: &FunctionHost<'_>) -> Result<Self> {
        let graph = &without_connector_jars(graph);
        let mut job = Self {
            scans: Vec::new(),
            lookups: Vec::new(),
            loaded_tables: loaded_tables(graph),
            stages: Vec::new(),
            sinks: 0,
            written: Arc::default(),
            clock: Clock::manual(now_ms),
            problems: RowProblems::default(),
        };
        set_processing_time(Some(now_ms));
        let stream_edges = table_load::stream_edges(graph);
        let mut last_stages: BTreeMap<u32, usize> = BTreeMap::new();
        let after = |stage| Input {
            stage,
            port: 0,
            is_table: false,
        };
        for vertex in &graph.vertices {
            let edges = graph
                .row_edges()
                .filter(|edge| edge.target_vertex == vertex.id);
            let input = |edge: &v1::Edge| Input {
                is_table: !stream_edges.contains(&edge),
                stage: last_stages[&edge.source_vertex],
                port: edge.target_input as usize,
            };
            let mut inputs: Vec<Input> = edges.map(input).collect();
            let mut schemas = weir_layout::input_schemas(graph, vertex.id)?;
            let mut edges = graph.edges.iter();
            if let Some(edge) =
                edges.find(|edge| edge.dead_letters && edge.target_vertex == vertex.id)
            {
                inputs.push(after(job.stages.len()));
                let work = Work::DeadLetters {
                    problems: job.problems.clone(),
                    schema: decode_schema(&edge.schema)?,
                };
                job.stages.push(Stage::new(work, None, Vec::new()));
            }
            for operator in &vertex.chain {
                let context = job.context(graph, operator, schemas)?;
                schemas = vec![Arc::clone(&context.output_schema)];
                let info = context.info.clone();
                let work = job.open_operator(operator, context, functions)?;
                let stage = job.stages.len();
                job.stages.push(Stage::new(work, Some(info), inputs));
                inputs = vec![after(stage)];
                last_stages.insert(vertex.id, stage);
            }
        }
        job.settle()?;
        Ok(job)
    }

    fn context(
        &self,
        graph: &v1::JobGraph,
        operator: &v1::Operator,
        inputs: Vec<SchemaRef>,
    ) -> Result<OpenContext> {
        let output = match &operator.kind {
            Some(Kind::Sink(sink)) => &sink.schema,
            _ => &operator.output_schema,
        };
        let mut context = open_context(inputs, decode_schema(output)?, 0, 1);
        context.info.uid = operator.uid.as_str().into();
        context.info.name = operator.name.as_str().into();
        let problems = self.problems.clone();
        context.info.row_problems = problems.of_operator(operator);
        context.job_options = Arc::new(graph.options.clone());
        context.clock = self.clock.clone();
        let thread = std::thread::current();
        context.waker = SlotWaker::calling(move || thread.unpark());
        Ok(context)
    }

    fn open_operator(
        &mut self,
        spec: &v1::Operator,
        context: OpenContext,
        functions: &FunctionHost<'_>,
    ) -> Result<Work> {
        let operator: Box<dyn Operator> = match &spec.kind {
            Some(Kind::Source(source)) => return self.open_source(source, &context, functions),
            Some(Kind::Sink(sink)) => {
                let capture = Capture {
                    sink: self.sinks,
                    log: Arc::clone(&self.written),
                };
                self.sinks += 1;
                let lease = Lease::default();
                Box::new(SinkOperator::new(sink.clone(), Box::new(capture), &lease)?)
            }
            Some(Kind::LookupJoin(join)) => {
                let table = Arc::new(Lookup::new(&spec.uid, join)?);
                self.lookups.push(Arc::clone(&table));
                Box::new(LookupJoinOperator::new(join.clone(), table)?)
            }
            Some(kind) if !kind.python_functions().is_empty() => {
                functions.open(kind, spec.every_change, &context)?
            }
            _ => weir_operators::create(spec)?,
        };
        let harness = Harness::open_with(operator, context)?;
        Ok(Work::Operator(Box::new(harness)))
    }

    fn open_source(
        &mut self,
        spec: &v1::Source,
        context: &OpenContext,
        functions: &FunctionHost<'_>,
    ) -> Result<Work> {
        let (feed, schema) = (Feed::default(), decode_schema(&spec.read_schema)?);
        feed.push(SourceEvent::SplitStarted(0));
        if let Some(count) = values_row_count(spec) {
            let numbers: ArrayRef = Arc::new(Int32Array::from_iter_values(0..count));
            let columns = vec![numbers; schema.fields().len()];
            let batch = Batch::inserts(rows_of(&schema, columns, count as usize)?);
            feed.push(SourceEvent::Batch { split: 0, batch });
            feed.push(SourceEvent::EndOfData);
        } else {
            self.scans.push(Scan {
                uid: context.info.uid.to_string(),
                table: spec.table.clone(),
                schema,
                feed: feed.clone(),
            });
        }
        let mut spec = spec.clone();
        // A watermark follows each row anyway.
        if let Some(watermark) = &mut spec.watermark {
            watermark.eager_interval_ms = None;
        }
        let calls = functions.open_in_source(&spec, context)?;
        let mut source = SourceOperator::new(spec, Box::new(feed)).with_python(calls);
        source.open(context)?;
        Ok(Work::Source(Box::new(source)))
    }

    /// Takes what the feeds hold, and the watermarks that follow from it, through all operators.
    pub fn settle(&mut self) -> Result<()> {
        for index in 0..self.stages.len() {
            let (earlier, rest) = self.stages.split_at_mut(index);
            rest[0].run(earlier, self.clock.now_ms())?;
        }
        Ok(())
    }

    pub fn set_processing_time(&mut self, time_ms: i64) -> Result<()> {
        self.clock.set(time_ms);
        set_processing_time(Some(time_ms));
        self.settle()
    }

    /// Returns whether any source has a watermark.
    pub fn advance_event_time(&mut self, time_ms: i64) -> Result<bool> {
        let mut has_watermark = false;
        for stage in &mut self.stages {
            if let Work::Source(source) = &mut stage.work
                && source.has_watermark()
            {
                source.advance_watermark(time_ms);
                has_watermark = true;
            }
        }
        self.settle().map(|()| has_watermark)
    }

    /// Reports the failing rows that the operators hold, as a checkpoint would.
    pub fn decide_held_rows(&mut self) -> Result<()> {
        for stage in &self.stages {
            stage.decide(Agreement::Barrier)?;
        }
        self.settle()
    }

    pub fn end_input(&mut self) -> Result<()> {
        for scan in &self.scans {
            scan.feed.push(SourceEvent::EndOfData);
        }
        self.settle()
    }

    /// A note for each operator that has dropped rows.
    pub fn dropped_rows(&self) -> Vec<String> {
        let note = |problem: v1::RowProblem| {
            let why = match problem.kind() {
                ProblemKind::Late => "late",
                ProblemKind::NoVersion | ProblemKind::LateVersion => {
                    let example = problem.example.unwrap_or_default().record;
                    let (operator, reason) = (problem.operator, problem.reason);
                    return Some(format!(
                        "note: in '{operator}', {reason}; example: {example}"
                    ));
                }
                ProblemKind::Rejected => "rejected",
                ProblemKind::Failed => "failed",
                _ => return None,
            };
            let verb = if problem.dead_lettered {
                "set aside"
            } else {
                "dropped"
            };
            let (operator, count) = (problem.operator, problem.count);
            let noun = if count == 1 { "row" } else { "rows" };
            let example = problem.example.unwrap_or_default().record;
            Some(format!(
                "note: '{operator}' has {verb} {count} {why} {noun}; example: {example}"
            ))
        };
        self.problems.list().into_iter().filter_map(note).collect()
    }

    pub fn take_written(&self) -> Vec<Written> {
        std::mem::take(&mut *self.written.lock())
    }
}

fn loaded_tables(graph: &v1::JobGraph) -> Vec<String> {
    let feeders = table_load::feeders(graph);
    let vertices = graph.vertices.iter();
    let tables = vertices.filter_map(|vertex| match &vertex.chain.first()?.kind {
        Some(Kind::Source(source)) if feeders.contains(&vertex.id) => Some(source.table.clone()),
        _ => None,
    });
    tables.collect()
}

impl Drop for Job {
    fn drop(&mut self) {
        set_processing_time(None);
    }
}
