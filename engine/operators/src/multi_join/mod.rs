//! Inner joins of several inputs on one common key: a row that comes or goes meets the rows that all others have of its key at once, and
//! nothing but the inputs' rows is kept.
//!
//! The result is the changelog that a chain of joins would give.

use weir_dataflow::{Batch, OpenContext, Result};
use weir_layout::tables::{self, Declare, JoinSide};
use weir_proto::v1;

use crate::input::check_spec;
use crate::join::changes::Regular;
use crate::join::joiner::{Input, Joiner};
use crate::state::{Context, KeyedOperator, Table, Ttl};

/// See [`v1::MultiJoin`].
pub struct MultiJoin(Joiner<Regular>);

impl KeyedOperator for MultiJoin {
    type Spec = v1::MultiJoin;
    type Tables = Vec<JoinSide>;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::multi_join;
    const LISTS_FINGERPRINT: bool = false;

    fn check(spec: &v1::MultiJoin) -> Result<()> {
        let keys = spec.null_safe.len();
        let same = spec.inputs.iter().all(|input| input.keys.len() == keys);
        check_spec(spec.inputs.len() >= 2 && keys > 0 && same, "multi-way join")
    }

    fn new(spec: &v1::MultiJoin, sides: Self::Tables, context: &OpenContext) -> Result<Self> {
        let inputs = spec.inputs.iter().map(|input| Input {
            ttl: Ttl::exact(input.ttl_ms, context.clock.now_ms()),
            primary_key: &input.primary_key,
            retracts: input.retracts,
            forwards_unknown: input.forwards_unknown,
            is_captured: false,
        });
        let inputs = inputs.collect::<Vec<_>>();
        let rule = Regular::new(v1::JoinKind::Inner);
        let condition = (&spec.null_safe[..], spec.condition.as_ref());
        Joiner::new(rule, &sides, &inputs, condition, context).map(Self)
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.0.store]
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        self.0.push((input, batch, context.now_ms), context)
    }

    fn has_more(&self) -> bool {
        self.0.has_more()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.0.resume(context)
    }
}

#[cfg(test)]
mod tests;
