//! Weir's operators, one module each, and [`create`], which builds one from its description in the job graph.
//!
//! Owns: what an operator computes and what it keeps as state. Must never know: RocksDB, gRPC, connectors, the planner, threads.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod accumulator;
mod backlog;
mod codec;
mod conform;
mod deletion_times;
mod failed_rows;
mod halves;
#[cfg(test)]
mod held_output_tests;
mod holding;
mod input;
mod key_changes;
mod key_table;
mod late;
mod page;
mod paging;
mod placeholders;
mod postponed;
mod progress;
mod state;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod time_to_live_tests;
mod unique_keys;

pub mod batch_over;
pub mod calc;
pub mod changelog_conversion;
pub mod changelog_normalize;
pub mod committables;
pub mod deduplicate;
pub mod defer;
pub mod group_aggregate;
pub mod interval_join;
pub mod jar;
pub mod join;
pub mod lease;
pub mod lookup_join;
pub mod match_recognize;
pub mod multi_join;
pub mod over;
pub mod python;
pub mod rank;
pub mod session_aggregate;
pub mod sink;
mod sink_constraints;
mod sink_gate;
mod sink_nested;
pub mod sort;
pub mod sorted_over;
pub mod source;
pub mod temporal_join;
pub mod unnest;
pub mod watermark;
pub mod window;
pub mod window_aggregate;
pub mod window_assign;
pub mod window_join;
pub mod window_rank;

use weir_dataflow::{Error, Operator, Result};
pub use weir_expr::functions::set_query_time;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use backlog::Stateless;
use state::{Keyed, KeyedOperator, Paging};

/// Builds any operator but those that need a connector: [`source::SourceOperator`], [`sink::SinkOperator`] and [`lookup_join::LookupJoinOperator`].
///
/// # Errors
/// If the description can't be carried out: a kind that this version does not know, a column that the input does not have.
/// Expressions are decoded when the operator is opened, where the schemas are known.
pub fn create(operator: &v1::Operator) -> Result<Box<dyn Operator>> {
    create_keyed(operator).unwrap_or_else(|| create_stateless(operator))
}

/// Whether [`create`] builds an operator with keyed state.
pub fn is_keyed(operator: &v1::Operator) -> bool {
    create_keyed(operator).is_some()
}

fn create_keyed(operator: &v1::Operator) -> Option<Result<Box<dyn Operator>>> {
    fn keyed<O: KeyedOperator>(spec: &O::Spec, paging: Paging) -> Result<Box<dyn Operator>> {
        Ok(Box::new(Keyed::<O>::new(spec)?.with_paging(paging)))
    }
    let kind = operator.kind.as_ref()?;
    let paging = paging::of(kind, operator.every_change);
    Some(match kind {
        Kind::ChangelogNormalize(spec) => {
            keyed::<changelog_normalize::ChangelogNormalize>(spec, paging)
        }
        Kind::Deduplicate(spec) => keyed::<deduplicate::Deduplicate>(spec, paging),
        Kind::GroupAggregate(spec)
            if operator.every_change && paging::has_running_results(spec) =>
        {
            keyed::<group_aggregate::GroupAggregate<true>>(spec, paging)
        }
        Kind::GroupAggregate(spec) => keyed::<group_aggregate::GroupAggregate>(spec, paging),
        Kind::IntervalJoin(spec) => keyed::<interval_join::IntervalJoin>(spec, paging),
        Kind::Join(spec) => keyed::<join::Join>(spec, paging),
        Kind::MatchRecognize(spec) => keyed::<match_recognize::MatchRecognize>(spec, paging),
        Kind::MultiJoin(spec) => keyed::<multi_join::MultiJoin>(spec, paging),
        Kind::OverAggregate(spec) if spec.batch.is_some() => {
            keyed::<batch_over::BatchOver>(spec, paging)
        }
        Kind::OverAggregate(spec) if spec.order.is_some() => {
            keyed::<sorted_over::SortedOver>(spec, paging)
        }
        Kind::OverAggregate(spec) => keyed::<over::Over>(spec, paging),
        Kind::Rank(spec) => keyed::<rank::Rank>(spec, paging),
        Kind::SinkGate(spec) => keyed::<sink_gate::SinkGate>(spec, paging),
        Kind::Sort(spec) => keyed::<sort::Sort>(spec, paging),
        Kind::TemporalJoin(spec) if spec.processing_time => {
            keyed::<temporal_join::CurrentRowJoin>(spec, paging)
        }
        Kind::TemporalJoin(spec) => keyed::<temporal_join::TemporalJoin>(spec, paging),
        Kind::WindowAggregate(spec) if session_aggregate::is_session(spec) => {
            keyed::<session_aggregate::SessionAggregate>(spec, paging)
        }
        Kind::WindowAggregate(spec) if spec.firing.is_some() => {
            keyed::<window_aggregate::Firing>(spec, paging)
        }
        Kind::WindowAggregate(spec) => keyed::<window_aggregate::WindowAggregate>(spec, paging),
        Kind::WindowJoin(spec) => keyed::<window_join::WindowJoin>(spec, paging),
        Kind::WindowRank(spec) => keyed::<window_rank::WindowRank>(spec, paging),
        _ => return None,
    })
}

fn create_stateless(operator: &v1::Operator) -> Result<Box<dyn Operator>> {
    match &operator.kind {
        Some(Kind::Calc(spec)) => Ok(Box::new(Stateless::<calc::Calc>::new(spec.clone()))),
        Some(Kind::WindowAssign(spec)) => Ok(window_assign::create(spec)),
        Some(Kind::ChangelogConversion(spec)) => Ok(Box::new(
            changelog_conversion::ChangelogConversionOperator::new(spec)?,
        )),
        Some(Kind::Conform(spec)) => Ok(Box::new(conform::Conform::new(spec)?)),
        Some(Kind::Unnest(spec)) => Ok(Box::new(Stateless::<unnest::Unnest>::new(spec.clone()))),
        Some(Kind::Source(_) | Kind::Sink(_) | Kind::LookupJoin(_)) => Err(Error::Internal(
            format!("operator '{}' needs a connector", operator.name),
        )),
        _ => Err(Error::Config(format!(
            "operator '{}' has a type that this version of Weir does not support; upgrade Weir",
            operator.name
        ))),
    }
}
