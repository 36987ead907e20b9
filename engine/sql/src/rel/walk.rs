//! Traversals that visit a shared relation once.
//!
//! A view or subquery that is used twice is one relation with two consumers. Following every path through such a graph takes exponential time.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;

use super::{Rel, RelOp, RelRef, Scan, is_updating};
use crate::budget;
use crate::error::Result;

/// A relation as a map key, compared by address. It keeps the relation alive, so that the address is not reused.
#[derive(Clone)]
pub(crate) struct ByAddress(pub RelRef);

impl PartialEq for ByAddress {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ByAddress {}

impl std::hash::Hash for ByAddress {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.0).hash(state);
    }
}

/// The results of one rewrite rule so far.
#[derive(Default)]
pub(crate) struct Rewritten(HashMap<ByAddress, RelRef>);

impl Rewritten {
    /// Like [`bottom_up`], but reuses the results of earlier calls, which must have had the same rule.
    pub fn bottom_up(&mut self, rel: &RelRef, mut rule: impl FnMut(RelRef) -> RelRef) -> RelRef {
        let Ok(rel) = self.apply(rel, &mut |rel| Ok::<_, Infallible>(rule(rel)));
        rel
    }

    fn apply<E>(
        &mut self,
        rel: &RelRef,
        rule: &mut dyn FnMut(RelRef) -> std::result::Result<RelRef, E>,
    ) -> std::result::Result<RelRef, E> {
        let key = ByAddress(rel.clone());
        if let Some(known) = self.0.get(&key) {
            return Ok(known.clone());
        }
        let mut inputs = Vec::new();
        let mut changed = is_updating(&rel.op, rel.updating) != rel.updating;
        for input in rel.inputs() {
            let rewritten = self.apply(input, rule)?;
            changed |= !Arc::ptr_eq(input, &rewritten);
            inputs.push(rewritten);
        }
        let result = rule(match changed {
            true => with_inputs(rel, inputs),
            false => rel.clone(),
        })?;
        self.0.insert(key, result.clone());
        Ok(result)
    }
}

/// Applies a rule to every relation, after its inputs.
pub(crate) fn bottom_up(rel: &RelRef, rule: impl FnMut(RelRef) -> RelRef) -> RelRef {
    Rewritten::default().bottom_up(rel, rule)
}

/// Like [`bottom_up`], for a rule that can fail.
pub(crate) fn try_bottom_up(
    rel: &RelRef,
    mut rule: impl FnMut(RelRef) -> Result<RelRef>,
) -> Result<RelRef> {
    Rewritten::default().apply(rel, &mut rule)
}

/// Every relation once, in pre-order.
pub(crate) fn distinct(rel: &RelRef) -> Vec<&RelRef> {
    let mut seen: HashSet<*const Rel> = HashSet::new();
    let (mut found, mut pending) = (Vec::new(), vec![rel]);
    while let Some(rel) = pending.pop() {
        if seen.insert(Arc::as_ptr(rel)) {
            found.push(rel);
            pending.extend(rel.inputs().into_iter().rev());
        }
    }
    found
}

/// The same relation over other inputs.
pub(crate) fn with_inputs(rel: &Rel, inputs: Vec<RelRef>) -> RelRef {
    budget::charge(rel.columns.len());
    let mut op = rel.op.clone();
    let own = match &mut op {
        RelOp::Scan(_) => Vec::new(),
        RelOp::Calc(input, ..)
        | RelOp::WindowAssign { input, .. }
        | RelOp::ChangelogNormalize(input, ..) => vec![input],
        RelOp::WindowAggregate(aggregate) => vec![&mut aggregate.input],
        RelOp::GroupAggregate(group) => vec![&mut group.input],
        RelOp::Join(join) => vec![&mut join.left, &mut join.right],
        RelOp::Unnest(unnest) => vec![&mut unnest.input],
        RelOp::ChangelogConversion(conversion) => vec![&mut conversion.input],
        RelOp::Python(python) => vec![&mut python.input],
        RelOp::Over(over) => vec![&mut over.input],
        RelOp::Rank(rank) => vec![&mut rank.input],
        RelOp::MatchRecognize(matching) => vec![&mut matching.input],
        RelOp::Sort(sort) => vec![&mut sort.input],
        RelOp::Union { inputs } => inputs.iter_mut().collect(),
    };
    for (old, new) in own.into_iter().zip(inputs) {
        *old = new;
    }
    Arc::new(Rel {
        updating: is_updating(&op, rel.updating),
        op,
        columns: rel.columns.clone(),
        window: rel.window,
    })
}

pub(crate) fn scans(mut pending: Vec<&RelRef>) -> Vec<&Scan> {
    let (mut found, mut seen) = (Vec::new(), HashSet::new());
    while let Some(rel) = pending.pop() {
        if !seen.insert(Arc::as_ptr(rel)) {
            continue;
        }
        if let RelOp::Scan(scan) = &rel.op {
            found.push(scan);
        }
        pending.extend(rel.inputs());
    }
    found
}
