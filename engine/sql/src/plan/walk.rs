//! Traversals that visit a shared relation once.
//!
//! A view or subquery that is used twice is one relation with two consumers. Following every path through such a graph takes exponential time.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;

use super::optimize::with_inputs;
use super::rel::{Rel, RelRef, is_updating};
use crate::error::Result;

/// A relation as a map key, compared by address. It keeps the relation alive, so that the address is not reused.
#[derive(Clone)]
pub(super) struct ByAddress(pub RelRef);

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
pub(super) struct Rewritten(HashMap<ByAddress, RelRef>);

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
pub(super) fn bottom_up(rel: &RelRef, rule: impl FnMut(RelRef) -> RelRef) -> RelRef {
    Rewritten::default().bottom_up(rel, rule)
}

/// Like [`bottom_up`], for a rule that can fail.
pub(super) fn try_bottom_up(
    rel: &RelRef,
    mut rule: impl FnMut(RelRef) -> Result<RelRef>,
) -> Result<RelRef> {
    Rewritten::default().apply(rel, &mut rule)
}

/// Every relation once, in pre-order.
pub(super) fn distinct(rel: &RelRef) -> Vec<&RelRef> {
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
