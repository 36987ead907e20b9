//! Follows rows through a job graph: what reaches each source, stateful operator and sink, and from where.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{Schema, SchemaRef};
use weir_dataflow::{Error, Result};
use weir_layout::united;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::definition::of_expression;
use crate::meaning::{self, decode, is_described, local_keys};
use crate::stage::{Feed, Input, Stage};

/// Each UNION ALL can double the paths to an operator.
const FEEDS_MAX: usize = 1 << 14;

/// The operators of a graph in topological order. A [`Stage`] and a [`Feed`] refer to them by position.
pub(crate) struct Flow<'a> {
    nodes: Vec<Node<'a>>,
}

struct Node<'a> {
    operator: &'a v1::Operator,
    kind: &'a Kind,
    is_updating: bool,
    reads_clock: bool,
    links: Vec<Link<'a>>,
    consumers: Vec<usize>,
    /// The number of stages on the longest path that ends here.
    level: usize,
}

struct Link<'a> {
    from: usize,
    /// `None` within a chain.
    edge: Option<&'a v1::Edge>,
}

/// The rows between two operators.
#[derive(Clone)]
struct Stream {
    schema: SchemaRef,
    feeds: Vec<Feed>,
    /// Set after the LOCAL phase of an aggregation: its key columns. The stream then stands for the input of that phase.
    local_keys: Option<Vec<u32>>,
}

impl<'a> Flow<'a> {
    pub fn new(graph: &'a v1::JobGraph) -> Self {
        let mut nodes: Vec<Node<'a>> = Vec::new();
        let mut ends: BTreeMap<u32, usize> = BTreeMap::new();
        for vertex in graph.vertices.iter().filter(|vertex| !vertex.is_hosted()) {
            let edges = graph
                .row_edges()
                .filter(|edge| edge.target_vertex == vertex.id);
            let link = |edge: &'a v1::Edge| {
                let from = *ends.get(&edge.source_vertex)?;
                Some(Link {
                    from,
                    edge: Some(edge),
                })
            };
            let mut links: Vec<Link<'a>> = edges.filter_map(link).collect();
            for operator in &vertex.chain {
                let Some(kind) = &operator.kind else { continue };
                let properties = operator.properties.clone().unwrap_or_default();
                let from = nodes.len();
                let links = std::mem::replace(&mut links, vec![Link { from, edge: None }]);
                links
                    .iter()
                    .for_each(|link| nodes[link.from].consumers.push(from));
                let before = links.iter().map(|link| nodes[link.from].level).max();
                nodes.push(Node {
                    operator,
                    kind,
                    is_updating: properties.is_updating(),
                    reads_clock: properties.reads_clock,
                    links,
                    consumers: Vec::new(),
                    level: before.unwrap_or(0) + usize::from(is_described(kind)),
                });
                ends.insert(vertex.id, from);
            }
        }
        Self { nodes }
    }

    pub fn operator(&self, index: usize) -> &'a v1::Operator {
        self.nodes[index].operator
    }

    /// The operators that read the output of one.
    pub fn consumers(&self, index: usize) -> &[usize] {
        &self.nodes[index].consumers
    }

    /// Whether it is a join that only raises the errors of another one's keys or inputs. No result depends on its state.
    pub fn is_join_check(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        node.consumers.is_empty()
            && matches!(node.kind, Kind::Join(join) if join.kind() == v1::JoinKind::Semi)
    }

    /// Whether an operator emits updates or deletions.
    pub fn is_updating(&self, index: usize) -> bool {
        self.nodes[index].is_updating
    }

    /// Whether an expression in or after an operator uses the time or the watermark.
    pub fn reaches_clock(&self, index: usize) -> bool {
        self.reached(index)
            .any(|index| self.nodes[index].reads_clock)
    }

    /// An operator and all that its rows reach.
    pub fn downstream(&self, index: usize) -> impl Iterator<Item = &'a v1::Operator> {
        self.reached(index).map(|index| self.operator(index))
    }

    /// The positions of all operators.
    pub fn indexes(&self) -> impl Iterator<Item = usize> + use<> {
        0..self.nodes.len()
    }

    /// The positions of [`Self::downstream`].
    pub fn reached(&self, index: usize) -> impl Iterator<Item = usize> {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![index]);
        while let Some(next) = pending.pop() {
            if seen.insert(next) {
                pending.extend(&self.nodes[next].consumers);
            }
        }
        seen.into_iter()
    }

    /// The SQL tables of the sinks that an operator's rows reach.
    pub fn sinks(&self, index: usize) -> BTreeSet<&'a str> {
        let table = |operator: &'a v1::Operator| match &operator.kind {
            Some(Kind::Sink(sink)) => Some(sink.table.as_str()),
            _ => None,
        };
        self.downstream(index).filter_map(table).collect()
    }

    /// Visits the stages level by level. What `visit` changes of a stage applies to the columns that it emits.
    pub fn walk(&self, visit: impl FnMut(&mut [Stage<'a>]) -> Result<()>) -> Result<()> {
        self.outputs(visit).map(drop)
    }

    /// Describes every operator as if it were a stage, in the order of their positions.
    pub fn operators_as_stages(&self) -> Result<Vec<Stage<'a>>> {
        let outputs = self.outputs(|_| Ok(()))?;
        let stages = self.indexes().map(|index| self.stage(index, &outputs));
        stages.collect()
    }

    fn outputs(
        &self,
        mut visit: impl FnMut(&mut [Stage<'a>]) -> Result<()>,
    ) -> Result<BTreeMap<usize, Stream>> {
        let mut levels: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, node) in self.nodes.iter().enumerate() {
            levels.entry(node.level).or_default().push(index);
        }
        let mut outputs: BTreeMap<usize, Stream> = BTreeMap::new();
        for level in levels.into_values() {
            let (described, others): (Vec<usize>, Vec<usize>) = level
                .iter()
                .partition(|index| is_described(self.nodes[**index].kind));
            let stages = described
                .into_iter()
                .map(|index| self.stage(index, &outputs));
            let mut stages = stages.collect::<Result<Vec<_>>>()?;
            visit(&mut stages)?;
            for stage in &stages {
                let is_updating = self.nodes[stage.index].is_updating;
                outputs.insert(stage.index, emitted(stage, is_updating)?);
            }
            for index in others {
                let node = &self.nodes[index];
                let input = inputs(node, &outputs)?.pop().unwrap_or_else(Stream::empty);
                outputs.insert(index, passed(index, node, input)?);
            }
        }
        Ok(outputs)
    }

    fn stage(&self, index: usize, outputs: &BTreeMap<usize, Stream>) -> Result<Stage<'a>> {
        let node = &self.nodes[index];
        let streams = inputs(node, outputs)?;
        let mut kind = node.kind.clone();
        // A two-phase aggregation keeps the same state as a single one.
        let local_keys = streams.first().and_then(|first| first.local_keys.as_ref());
        match (&mut kind, local_keys) {
            (Kind::GroupAggregate(spec), Some(keys)) => spec.key_columns.clone_from(keys),
            (Kind::WindowAggregate(spec), Some(keys)) => spec.key_columns.clone_from(keys),
            _ => {}
        }
        let input = |stream: Stream| Input::new(&stream.schema, stream.feeds);
        let inputs = streams.into_iter().map(input).collect();
        Stage::new(index, node.operator, kind, inputs)
    }
}

impl Stream {
    fn empty() -> Self {
        Self {
            schema: SchemaRef::new(Schema::empty()),
            feeds: Vec::new(),
            local_keys: None,
        }
    }

    /// As it arrives over an edge.
    fn over(mut self, edge: &v1::Edge) -> Result<Self> {
        if self.local_keys.is_none() {
            self.schema = decode(&edge.schema)?;
        }
        Ok(self)
    }
}

fn inputs(node: &Node<'_>, outputs: &BTreeMap<usize, Stream>) -> Result<Vec<Stream>> {
    let mut inputs: BTreeMap<u32, Vec<Stream>> = BTreeMap::new();
    for link in &node.links {
        let stream = outputs.get(&link.from).cloned();
        let stream = stream.unwrap_or_else(Stream::empty);
        let (number, stream) = match link.edge {
            Some(edge) => (edge.target_input, stream.over(edge)?),
            None => (0, stream),
        };
        inputs.entry(number).or_default().push(stream);
    }
    inputs.into_values().map(merged).collect()
}

fn merged(mut branches: Vec<Stream>) -> Result<Stream> {
    if branches.len() == 1 {
        return Ok(branches.remove(0));
    }
    let feeds: usize = branches.iter().map(|branch| branch.feeds.len()).sum();
    if feeds > FEEDS_MAX {
        return Err(Error::Config(format!(
            "a UNION ALL has more than {FEEDS_MAX} branches"
        )));
    }
    let last = branches.last().cloned().unwrap_or_else(Stream::empty);
    Ok(Stream {
        schema: branches.iter().fold(last.schema.clone(), |schema, branch| {
            united(&schema, &branch.schema)
        }),
        feeds: branches
            .into_iter()
            .flat_map(|branch| branch.feeds)
            .collect(),
        ..last
    })
}

fn emitted(stage: &Stage<'_>, is_updating: bool) -> Result<Stream> {
    let schema = decode(&stage.operator.output_schema)?;
    let columns = stage.output()?;
    let pushed = match &stage.kind {
        Kind::Source(source) => source.filter.as_ref(),
        _ => None,
    };
    let feed = Feed {
        from: stage.index,
        source_filter: pushed.map(|filter| of_expression(Some(filter), &columns)),
        doubts: stage.doubts.clone(),
        columns,
        is_updating,
        ..Feed::default()
    };
    Ok(Stream {
        schema,
        feeds: vec![feed],
        local_keys: None,
    })
}

/// The output of an operator without state.
fn passed(index: usize, node: &Node<'_>, mut stream: Stream) -> Result<Stream> {
    if let Some(keys) = local_keys(node.kind) {
        stream.local_keys = Some(keys.to_vec());
        return Ok(stream);
    }
    stream.schema = decode(&node.operator.output_schema)?;
    for feed in &mut stream.feeds {
        if let Kind::Calc(calc) = node.kind
            && let Some(filter) = &calc.filter
        {
            let filter = of_expression(Some(filter), &feed.columns);
            feed.filters.extend(filter.conjuncts());
            feed.checked.extend(filter.checked());
        }
        let (columns, step) =
            meaning::passed(node.kind, &feed.columns, &stream.schema, &feed.steps)?;
        if let Some(step) = step {
            feed.steps.push(step);
            feed.step_operators.push(index);
        } else {
            feed.other_operators.push(index);
        }
        feed.columns = columns;
        // The others pass on each branch of a UNION ALL as it is.
        if matches!(node.kind, Kind::ChangelogConversion(_)) {
            feed.is_updating = node.is_updating;
        }
    }
    Ok(stream)
}
