//! Adapts a job to the snapshot that it starts from, so that it continues what that has computed.
//!
//! The state of GROUPING SETS has the number of each row's set in its key, so reordered sets get their earlier numbers back. The
//! verdict does not rely on that: it judges the adapted graph.

use std::collections::{BTreeMap, BTreeSet};

use weir_proto::v1;
use weir_proto::v1::expression_node::literal::Value;
use weir_proto::v1::expression_node::{Binary, Kind as NodeKind};
use weir_proto::v1::operator::Kind;

use crate::definition::{Definition, Digest, Op, columns_read};
use crate::flow::Flow;
use crate::stage::Stage;
use crate::upgrade::comparable_graph;

/// The planner's name for the number of the set.
const SET: &str = "$set";

/// Must precede [`crate::fit`] and [`crate::judge`].
pub fn adopt(graph: &mut v1::JobGraph, manifest: &v1::Manifest) {
    crate::hosted::adopt(graph, manifest);
    let old = match comparable_graph(graph, manifest) {
        Ok(Some(old)) => old,
        Ok(None) => return keep_uncut_times(graph),
        Err(_) => return,
    };
    let olds = aggregations(&old);
    for sets in aggregations(graph) {
        if olds.iter().all(|old| old.keys != sets.keys)
            && let Some(numbers) = olds.iter().find_map(|old| sets.numbers_in(old))
            && let Some(adapted) = sets.renumbered(graph, &numbers)
        {
            *graph = adapted;
        }
    }
}

/// The state of a snapshot without a graph has uncut times, which retractions must find, and nothing could be proved about them.
/// The job's own snapshots have a graph, so the restore of those judges the cut.
fn keep_uncut_times(graph: &mut v1::JobGraph) {
    let flow = Flow::new(graph);
    let updating = flow.indexes().filter(|index| flow.is_updating(*index));
    let updating = BTreeSet::from_iter(updating.map(|index| flow.operator(index).uid.clone()));
    for operator in graph.operators_mut() {
        if let Some(Kind::Source(source)) = &mut operator.kind {
            source.cuts_times &= !updating.contains(&operator.uid);
        }
    }
}

/// An aggregation over grouping sets.
struct Sets {
    uid: String,
    /// The position of the set's number in its output.
    column: usize,
    /// The keys of each set, as text.
    keys: Vec<BTreeSet<String>>,
    /// All else that reaches it.
    others: Vec<Digest>,
    /// The UIDs of the operators on its feeds, and of those that read its output.
    before: BTreeSet<String>,
    after: BTreeSet<String>,
}

fn aggregations(graph: &v1::JobGraph) -> Vec<Sets> {
    let (flow, mut found) = (Flow::new(graph), Vec::new());
    let walked = flow.walk(|stages| {
        found.extend(stages.iter().filter_map(|stage| Sets::of(stage, &flow)));
        Ok(())
    });
    walked.map(|()| found).unwrap_or_default()
}

impl Sets {
    fn of(stage: &Stage<'_>, flow: &Flow<'_>) -> Option<Self> {
        let (Kind::GroupAggregate(v1::GroupAggregate { key_columns, .. })
        | Kind::WindowAggregate(v1::WindowAggregate { key_columns, .. })) = &stage.kind
        else {
            return None;
        };
        let input = stage.inputs.first()?;
        let is_set =
            |key: &u32| (input.fields.get(*key as usize)).is_some_and(|it| it.name() == SET);
        let column = key_columns.iter().position(is_set)?;
        let mut keys: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
        let mut others = Vec::new();
        for feed in &input.feeds {
            let columns = (0..).zip(&feed.columns).filter(|(at, _)| !is_set(at));
            let columns = columns.map(|(_, column)| column);
            others.extend(columns.chain(feed.selectors()).map(Definition::exact));
            let values = key_columns
                .iter()
                .map(|key| feed.columns.get(*key as usize));
            let mut values: Vec<&Definition> = values.collect::<Option<_>>()?;
            let Op::Number(number) = values.remove(column).op() else {
                return None;
            };
            let grouped = values.iter().filter(|value| *value.op() != Op::Null);
            (keys.entry(number.parse().ok()?).or_default())
                .extend(grouped.map(|value| value.text().to_owned()));
        }
        let uid = |index: &usize| flow.operator(*index).uid.clone();
        let paths = input.feeds.iter().flat_map(|feed| &feed.other_operators);
        keys.keys().copied().eq(0..keys.len()).then(|| Self {
            uid: stage.operator.uid.clone(),
            column,
            keys: keys.into_values().collect(),
            others,
            before: paths.map(uid).collect(),
            after: flow.consumers(stage.index).iter().map(uid).collect(),
        })
    }

    /// The number that each set had, if `old` has the same ones.
    fn numbers_in(&self, old: &Self) -> Option<Vec<usize>> {
        let mut unused = Vec::from_iter(0..old.keys.len());
        let numbers = self.keys.iter().map(|keys| {
            let at = unused
                .iter()
                .position(|number| old.keys[*number] == *keys)?;
            Some(unused.remove(at))
        });
        numbers.collect::<Option<_>>().filter(|_| unused.is_empty())
    }

    /// `None` if anything but GROUPING or GROUP_ID reads the numbers, or another aggregation shares them.
    fn renumbered(&self, graph: &v1::JobGraph, numbers: &[usize]) -> Option<v1::JobGraph> {
        let number = |old: i64| numbers.get(usize::try_from(old).ok()?).copied();
        let mut adapted = graph.clone();
        for operator in adapted.operators_mut() {
            let is_after = self.after.contains(&operator.uid);
            match operator.kind.as_mut()? {
                Kind::Calc(calc) if is_after => {
                    let projection = calc.projection.iter_mut().flat_map(|item| &mut item.expr);
                    for expr in projection
                        .chain(&mut calc.filter)
                        .chain(&mut calc.provisional)
                    {
                        self.reorder_choices(expr, numbers)?;
                    }
                }
                _ if is_after => return None,
                Kind::Calc(calc) if self.before.contains(&operator.uid) => {
                    for item in calc.projection.iter_mut().filter(|item| item.name == SET) {
                        if let [node] = &mut item.expr.as_mut()?.expression.as_mut()?.nodes[..]
                            && let Some(NodeKind::Literal(literal)) = &mut node.kind
                            && let Some(Value::Integer(own)) = &mut literal.value
                        {
                            *own = i64::try_from(number(*own)?).ok()?;
                        }
                    }
                }
                Kind::GroupAggregate(spec) if operator.uid == self.uid => {
                    for own in &mut spec.empty_sets {
                        *own = i32::try_from(number((*own).into())?).ok()?;
                    }
                }
                _ => {}
            }
        }
        let is_intended = |(was, is): (&Self, &Self)| {
            let moved = |(keys, at): (&BTreeSet<String>, &usize)| is.keys.get(*at) == Some(keys);
            if was.uid == self.uid {
                was.others == is.others && was.keys.iter().zip(numbers).all(moved)
            } else {
                was.keys == is.keys
            }
        };
        let [before, after] = [graph, &adapted].map(aggregations);
        (before.len() == after.len() && before.iter().zip(&after).all(is_intended))
            .then_some(adapted)
    }

    /// GROUPING is `CASE WHEN $set = 0 THEN a WHEN $set = 1 THEN b ELSE c END`, with a constant for each set. `None` if the
    /// expression reads the number in another way.
    fn reorder_choices(&self, expr: &mut v1::Expr, numbers: &[usize]) -> Option<()> {
        if !columns_read(expr).contains(&self.column) {
            return Some(());
        }
        let (nodes, last) = (&mut expr.expression.as_mut()?.nodes, numbers.len() - 1);
        let is_number = |node: &v1::ExpressionNode| matches!(&node.kind, Some(NodeKind::Column(read)) if read.index as usize == self.column);
        let integer = |node: &v1::ExpressionNode| match &node.kind {
            Some(NodeKind::Literal(v1::expression_node::Literal {
                value: Some(Value::Integer(value)),
                ..
            })) => usize::try_from(*value).ok(),
            _ => None,
        };
        let place = |set: usize| 4 * set + if set == last { 0 } else { 3 };
        let mut start = 0;
        while let Some(offset) = nodes[start..].iter().position(is_number) {
            start += offset;
            let case = nodes.get(start..start + 4 * last + 2)?.to_vec();
            let is_branch = |(set, branch): (usize, &[v1::ExpressionNode])| {
                is_number(&branch[0])
                    && integer(&branch[1]) == Some(set)
                    && branch[2].kind == Some(NodeKind::Binary(Binary::Equal.into()))
            };
            let is_table = case.chunks(4).take(last).enumerate().all(is_branch)
                && (0..=last).all(|set| integer(&case[place(set)]).is_some())
                && matches!(case[4 * last + 1].kind, Some(NodeKind::Case(_)))
                && case[4 * last + 1].operands as usize == 2 * last + 1;
            is_table.then_some(())?;
            for (set, number) in numbers.iter().enumerate() {
                nodes[start + place(*number)] = case[place(set)].clone();
            }
            start += case.len();
        }
        Some(())
    }
}
