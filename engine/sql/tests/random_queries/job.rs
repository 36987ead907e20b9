//! Runs the graph of a job on one thread, without a cluster: operators with state in memory, and channels between them whose turn comes at random.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use arrow::array::UInt32Array;
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::SmallRng;
use weir_common::clock::Clock;
use weir_common::key_group::{key_group_of_hash, subtask_of};
use weir_dataflow::OperatorInfo;
use weir_dataflow::held::lifecycle::{Agreement, decide};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::testing::{Harness, HarnessSnapshot, open_context};
use weir_dataflow::{
    Batch, Element, LookupTable, OperatorStates, Result, RowKind, SourceEvent, SourceReader,
};
use weir_layout::input_schemas;
use weir_operators::lookup_join::LookupJoinOperator;
use weir_operators::source::{SourceOperator, SourceStatus};
use weir_proto::v1::{self, Partitioning, operator::Kind};

use super::tables::{self, Step};
use super::value::{Row, rows};

/// What every operator had at a cut, by uid.
pub type Snapshot = BTreeMap<String, HarnessSnapshot>;

/// How a graph is run.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub parallelism: u32,
    /// Of each operator: little makes it write its working set and read it back.
    pub memory_bytes: usize,
}

/// Opens the table of a lookup join, which must answer at once.
pub type Lookups<'a> = &'a dyn Fn(&v1::LookupJoin) -> Result<Arc<dyn LookupTable>>;

type Events = Arc<Mutex<VecDeque<SourceEvent>>>;

struct Reader(Events);

impl SourceReader for Reader {
    fn poll(&mut self) -> Result<SourceEvent> {
        Ok(self
            .0
            .lock()
            .unwrap()
            .pop_front()
            .unwrap_or(SourceEvent::Pending))
    }

    fn snapshot(&mut self, _: u64) -> Result<Vec<Bytes>> {
        Ok(Vec::new())
    }
}

struct Source {
    uid: String,
    spec: v1::Source,
    operator: SourceOperator,
    events: Events,
}

struct Subtask {
    source: Option<Source>,
    /// With their uids.
    operators: Vec<(String, Harness)>,
    /// Of the operators that hold their failing rows.
    holding: Vec<OperatorInfo>,
    /// By channel: how far event time has come there.
    watermarks: BTreeMap<usize, i64>,
    watermark: i64,
}

struct Channel {
    edge: usize,
    from: u32,
    to: u32,
    waiting: VecDeque<Element>,
}

/// A job that runs. What reaches its sink is in `results`.
pub struct Job {
    graph: v1::JobGraph,
    subtasks: Vec<Vec<Subtask>>,
    channels: Vec<Channel>,
    encoders: Vec<Option<KeyEncoder>>,
    pub results: Vec<(RowKind, Row)>,
    holds_failures: bool,
}

impl Job {
    /// Starts a graph, afresh or from a snapshot.
    pub fn start(graph: &v1::JobGraph, setup: Setup, from: Option<&Snapshot>) -> Result<Self> {
        Self::start_with(graph, setup, from, &|_| panic!("the job has a lookup join"))
    }

    pub fn start_with(
        graph: &v1::JobGraph,
        setup: Setup,
        from: Option<&Snapshot>,
        lookups: Lookups<'_>,
    ) -> Result<Self> {
        Self::open_all(graph, setup, from, lookups, false)
    }

    /// A job whose operators hold their failing rows until [`Self::end`]. Its snapshots lack them.
    pub fn start_holding(graph: &v1::JobGraph, setup: Setup) -> Result<Self> {
        Self::open_all(
            graph,
            setup,
            None,
            &|_| panic!("the job has a lookup join"),
            true,
        )
    }

    fn open_all(
        graph: &v1::JobGraph,
        setup: Setup,
        from: Option<&Snapshot>,
        lookups: Lookups<'_>,
        holds_failures: bool,
    ) -> Result<Self> {
        let mut graph = graph.clone();
        for vertex in &mut graph.vertices {
            if !vertex.fixed_parallelism {
                vertex.parallelism = setup.parallelism;
            }
        }
        let mut job = Self {
            subtasks: Vec::new(),
            channels: Vec::new(),
            encoders: Vec::new(),
            results: Vec::new(),
            holds_failures,
            graph,
        };
        for edge in &job.graph.edges {
            let keys: Vec<usize> = edge.key_columns.iter().map(|key| *key as usize).collect();
            let hashes = edge.partitioning() == Partitioning::Hash;
            let schema = decode_schema(&edge.schema)?;
            let encoder = hashes
                .then(|| KeyEncoder::new(&schema, &keys))
                .transpose()?;
            job.encoders.push(encoder);
        }
        job.connect();
        for vertex in &job.graph.vertices {
            let subtasks =
                (0..vertex.parallelism).map(|at| job.open(vertex, at, setup, from, lookups));
            let subtasks = subtasks.collect::<Result<Vec<_>>>()?;
            job.subtasks.push(subtasks);
        }
        for vertex in 0..job.subtasks.len() {
            for at in 0..job.subtasks[vertex].len() {
                if job.subtasks[vertex][at].source.is_some() && !job.has_split(vertex, at) {
                    job.broadcast(vertex, at, &Element::Watermark(i64::MAX));
                }
            }
        }
        Ok(job)
    }

    /// Whether a source subtask has the one split of its table. Others are idle.
    fn has_split(&self, vertex: usize, at: usize) -> bool {
        let subtasks = &self.subtasks[vertex];
        let source = subtasks[at].source.as_ref();
        source.is_some_and(|source| source.spec.table.len() % subtasks.len() == at)
    }

    fn connect(&mut self) {
        for (index, edge) in self.graph.edges.iter().enumerate() {
            let parallelism = |vertex: u32| self.graph.vertices[vertex as usize].parallelism;
            let forward = edge.partitioning() == Partitioning::Forward;
            for from in 0..parallelism(edge.source_vertex) {
                for to in 0..parallelism(edge.target_vertex) {
                    if !forward || from == to {
                        self.channels.push(Channel {
                            edge: index,
                            from,
                            to,
                            waiting: VecDeque::new(),
                        });
                    }
                }
            }
        }
    }

    fn open(
        &self,
        vertex: &v1::Vertex,
        at: u32,
        setup: Setup,
        from: Option<&Snapshot>,
        lookups: Lookups<'_>,
    ) -> Result<Subtask> {
        let into = |channel: &Channel| {
            let edge = &self.graph.edges[channel.edge];
            edge.target_vertex == vertex.id && channel.to == at
        };
        let channels = self.channels.iter().enumerate();
        let mut subtask = Subtask {
            source: None,
            operators: Vec::new(),
            holding: Vec::new(),
            watermarks: channels
                .filter(|(_, channel)| into(channel))
                .map(|(index, _)| (index, i64::MIN))
                .collect(),
            watermark: i64::MIN,
        };
        let mut inputs = input_schemas(&self.graph, vertex.id)?;
        for operator in &vertex.chain {
            if let Some(Kind::Sink(_)) = &operator.kind {
                break;
            }
            let output = decode_schema(&operator.output_schema)?;
            let inputs = std::mem::replace(&mut inputs, vec![Arc::clone(&output)]);
            let mut context = open_context(inputs, output, at, vertex.parallelism);
            context.memory_bytes = setup.memory_bytes;
            context.info.max_parallelism = self.graph.max_parallelism;
            context.info.uid = operator.uid.as_str().into();
            if self.holds_failures {
                context.info.row_problems = RowProblems::default().of_operator(operator);
                subtask.holding.push(context.info.clone());
            }
            if let Some(Kind::Source(spec)) = &operator.kind {
                let events = Events::default();
                let mut source =
                    SourceOperator::new(spec.clone(), Box::new(Reader(Arc::clone(&events))));
                source.open(&context)?;
                subtask.source = Some(Source {
                    uid: operator.uid.clone(),
                    spec: spec.clone(),
                    operator: source,
                    events,
                });
                continue;
            }
            let opened = match &operator.kind {
                Some(Kind::LookupJoin(join)) => {
                    Box::new(LookupJoinOperator::new(join.clone(), lookups(join)?)?)
                }
                _ => weir_operators::create(operator)?,
            };
            let harness = match from.and_then(|snapshot| snapshot.get(&operator.uid)) {
                Some(snapshot) => {
                    context.clock = Clock::manual(snapshot.taken_ms);
                    Harness::restore(opened, context, snapshot)?
                }
                None => Harness::open_with(opened, context)?,
            };
            subtask.operators.push((operator.uid.clone(), harness));
        }
        Ok(subtask)
    }

    /// Rows for the sources of their tables.
    pub fn read(&mut self, steps: &[Step], random: &mut SmallRng) -> Result<()> {
        let batch = |_: &str, source: &v1::Source| {
            let rows = Vec::from_iter(steps.iter().filter(|step| step.table == source.table));
            let schema = decode_schema(&source.read_schema)?;
            Ok((!rows.is_empty()).then(|| tables::batch(&schema, &rows)))
        };
        self.read_batches(batch, random)
    }

    /// Each source reads what `batch` gives for its UID and its table.
    pub fn read_batches(
        &mut self,
        batch: impl Fn(&str, &v1::Source) -> Result<Option<Batch>>,
        random: &mut SmallRng,
    ) -> Result<()> {
        for vertex in 0..self.subtasks.len() {
            let parallelism = self.subtasks[vertex].len();
            for at in 0..parallelism {
                let Some(source) = &self.subtasks[vertex][at].source else {
                    continue;
                };
                if self.has_split(vertex, at)
                    && let Some(batch) = batch(&source.uid, &source.spec)?
                {
                    let event = SourceEvent::Batch { split: 0, batch };
                    source.events.lock().unwrap().push_back(event);
                }
                self.poll(vertex, at)?;
                // Others may go on before the next table is read.
                for _ in 0..random.random_range(0..4) {
                    self.step(random)?;
                }
            }
        }
        Ok(())
    }

    fn poll(&mut self, vertex: usize, at: usize) -> Result<()> {
        loop {
            let Some(source) = &mut self.subtasks[vertex][at].source else {
                return Ok(());
            };
            let mut out = Vec::new();
            let status = source.operator.poll(&mut out, 0)?;
            let watermark = source.operator.take_watermark(0);
            self.through(vertex, at, 0, 0, out)?;
            if let Some(watermark) = watermark {
                self.advance(vertex, at, watermark)?;
            }
            if status != SourceStatus::Emitted {
                return Ok(());
            }
        }
    }

    /// Batches for an operator of a chain, and what it makes of them for those behind it.
    fn through(
        &mut self,
        vertex: usize,
        at: usize,
        first: usize,
        input: usize,
        batches: Vec<Batch>,
    ) -> Result<()> {
        let Some((_, harness)) = self.subtasks[vertex][at].operators.get_mut(first) else {
            return batches
                .into_iter()
                .try_for_each(|batch| self.emit(vertex, at, batch));
        };
        for batch in batches {
            harness.push(input, batch)?;
        }
        let out = harness.take();
        match out.is_empty() {
            true => Ok(()),
            false => self.through(vertex, at, first + 1, 0, out),
        }
    }

    /// To the channels, or to the results.
    fn emit(&mut self, vertex: usize, at: usize, batch: Batch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let chain = &self.graph.vertices[vertex].chain;
        if chain
            .iter()
            .any(|operator| matches!(operator.kind, Some(Kind::Sink(_))))
        {
            self.results.extend(rows(&batch));
            return Ok(());
        }
        for channel in &mut self.channels {
            let edge = &self.graph.edges[channel.edge];
            if (edge.source_vertex as usize, channel.from as usize) != (vertex, at) {
                continue;
            }
            let part = match &self.encoders[channel.edge] {
                Some(encoder) => {
                    let mut hashes = Vec::new();
                    encoder.hashes(batch.data(), &mut hashes)?;
                    let groups = self.graph.max_parallelism;
                    let to = self.graph.vertices[edge.target_vertex as usize].parallelism;
                    let here = |hash: &u64| {
                        subtask_of(key_group_of_hash(*hash, groups), groups, to) == channel.to
                    };
                    let here = hashes.iter().enumerate().filter(|(_, hash)| here(hash));
                    batch.take(&UInt32Array::from_iter_values(
                        here.map(|(row, _)| row as u32),
                    ))?
                }
                None if channel.to == 0
                    || matches!(
                        edge.partitioning(),
                        Partitioning::Forward | Partitioning::Broadcast
                    ) =>
                {
                    batch.clone()
                }
                None => continue,
            };
            if part.num_rows() > 0 {
                channel.waiting.push_back(Element::Batch(part));
            }
        }
        Ok(())
    }

    /// Event time through a chain, and on.
    fn advance(&mut self, vertex: usize, at: usize, watermark: i64) -> Result<()> {
        let mut watermark = watermark;
        for place in 0..self.subtasks[vertex][at].operators.len() {
            let (_, harness) = &mut self.subtasks[vertex][at].operators[place];
            watermark = harness.watermark(watermark)?;
            let out = harness.take();
            self.through(vertex, at, place + 1, 0, out)?;
        }
        self.broadcast(vertex, at, &Element::Watermark(watermark));
        Ok(())
    }

    fn broadcast(&mut self, vertex: usize, at: usize, element: &Element) {
        for channel in &mut self.channels {
            let from = self.graph.edges[channel.edge].source_vertex as usize;
            if (from, channel.from as usize) == (vertex, at) {
                channel.waiting.push_back(element.clone());
            }
        }
    }

    /// Takes one element from a channel; `false` if all are empty.
    fn step(&mut self, random: &mut SmallRng) -> Result<bool> {
        let full: Vec<usize> = (0..self.channels.len())
            .filter(|index| !self.channels[*index].waiting.is_empty())
            .collect();
        if full.is_empty() {
            return Ok(false);
        }
        self.take(full[random.random_range(0..full.len())])?;
        Ok(true)
    }

    fn take(&mut self, index: usize) -> Result<()> {
        let channel = &mut self.channels[index];
        let edge = &self.graph.edges[channel.edge];
        let (vertex, at) = (edge.target_vertex as usize, channel.to as usize);
        let input = edge.target_input as usize;
        match channel.waiting.pop_front() {
            Some(Element::Batch(batch)) => self.through(vertex, at, 0, input, vec![batch]),
            Some(Element::Watermark(watermark)) => {
                let subtask = &mut self.subtasks[vertex][at];
                subtask.watermarks.insert(index, watermark);
                let slowest = subtask
                    .watermarks
                    .values()
                    .copied()
                    .min()
                    .unwrap_or(i64::MIN);
                if slowest <= subtask.watermark {
                    return Ok(());
                }
                subtask.watermark = slowest;
                self.advance(vertex, at, slowest)
            }
            _ => Ok(()),
        }
    }

    /// Sets the processing time of all operators.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        for vertex in 0..self.subtasks.len() {
            for at in 0..self.subtasks[vertex].len() {
                for place in 0..self.subtasks[vertex][at].operators.len() {
                    let (_, harness) = &mut self.subtasks[vertex][at].operators[place];
                    harness.tick(now_ms)?;
                    let out = harness.take();
                    self.through(vertex, at, place + 1, 0, out)?;
                }
            }
        }
        Ok(())
    }

    /// Until nothing is on its way.
    pub fn settle(&mut self, random: &mut SmallRng) -> Result<()> {
        while self.step(random)? {}
        Ok(())
    }

    /// A barrier, with nothing on its way. What operators freeze is written by [`Self::write`], or when the snapshot is taken.
    pub fn begin_snapshot(&mut self, random: &mut SmallRng) -> Result<()> {
        // In the order of the graph: what an operator emits because of the barrier is in front of it.
        for vertex in 0..self.subtasks.len() {
            self.settle(random)?;
            for at in 0..self.subtasks[vertex].len() {
                for place in 0..self.subtasks[vertex][at].operators.len() {
                    let (_, harness) = &mut self.subtasks[vertex][at].operators[place];
                    harness.begin_snapshot()?;
                    let out = harness.take();
                    self.through(vertex, at, place + 1, 0, out)?;
                }
            }
        }
        self.settle(random)
    }

    /// Some operators write a part of what the barrier froze.
    pub fn write(&mut self, random: &mut SmallRng) -> Result<()> {
        for (_, harness) in self
            .subtasks
            .iter_mut()
            .flatten()
            .flat_map(|subtask| &mut subtask.operators)
        {
            if random.random_range(0..3) == 0 {
                harness.write_frozen()?;
            }
        }
        Ok(())
    }

    /// What the last barrier cut.
    pub fn finish_snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::new();
        for (uid, harness) in self
            .subtasks
            .iter_mut()
            .flatten()
            .flat_map(|subtask| &mut subtask.operators)
        {
            let part = harness.finish_snapshot()?;
            match snapshot.get_mut(uid) {
                Some(whole) => {
                    whole.keyed.extend(part.keyed);
                    let lists = std::mem::take(&mut whole.states).into_inner().into_iter();
                    whole.states =
                        OperatorStates::from_parts(lists.chain(part.states.into_inner()));
                }
                None => {
                    snapshot.insert(uid.clone(), part);
                }
            }
        }
        Ok(snapshot)
    }

    /// The end of all inputs.
    pub fn end(&mut self, random: &mut SmallRng) -> Result<()> {
        for vertex in 0..self.subtasks.len() {
            self.settle(random)?;
            for at in 0..self.subtasks[vertex].len() {
                if self.subtasks[vertex][at].source.is_some() {
                    self.advance(vertex, at, i64::MAX)?;
                }
            }
        }
        for vertex in 0..self.subtasks.len() {
            self.settle(random)?;
            for at in 0..self.subtasks[vertex].len() {
                for place in 0..self.subtasks[vertex][at].operators.len() {
                    let (_, harness) = &mut self.subtasks[vertex][at].operators[place];
                    harness.end()?;
                    let out = harness.take();
                    self.through(vertex, at, place + 1, 0, out)?;
                }
            }
        }
        self.settle(random)?;
        let mut holding = self.subtasks.iter().flatten().flat_map(|it| &it.holding);
        holding.try_for_each(|info| decide(info, Agreement::End))
    }
}
