//! A regular join: every row of one input meets every row of the other with its key, however far apart they come, and both inputs may be
//! updated.
//!
//! While a batch of one input is joined, the rows of the other are constant: pairs are found and tested for many rows at once. Only what an
//! outer, semi or anti join has to know, how many partners a row has, goes row by row. NULL keys equal nothing (unless the join is null-safe),
//! so rows with one are not kept. As in Flink, updates go on as `-U` and `+U`, but of an outer join mostly as `-D` and `+I`.

pub(crate) mod changes;
pub(crate) mod chunk;
mod comparison;
pub(crate) mod joiner;
pub(crate) mod keys;
pub(crate) mod output;
mod presence;
mod primary_key;
pub(crate) mod probe;
mod review;
pub(crate) mod schemas;
pub(crate) mod search;

use arrow::array::new_null_array;
use weir_dataflow::{Batch, OpenContext, Result, RowKind, StateTable};
use weir_layout::tables::{self, Declare, JoinSide};
use weir_proto::v1;
use weir_proto::v1::JoinKind;

use crate::input::{check_spec, schemas};
use crate::state::{Context, KeyedOperator, Pass, State, Table, Ttl, rows_of};
use changes::Regular;
use joiner::{Input, Joiner};
use presence::Presence;
use review::Review;
use search::Renewal;

/// See [`v1::Join`].
pub struct Join {
    joiner: Joiner<Regular>,
    always_matches: bool,
}

/// What each input keeps.
fn inputs(spec: &v1::Join, now_ms: i64) -> [Input<'_>; 2] {
    [0, 1].map(|input| Input {
        ttl: Ttl::exact([spec.left_ttl_ms, spec.right_ttl_ms][input], now_ms),
        primary_key: [&spec.left_primary_key, &spec.right_primary_key][input],
        retracts: [spec.left_retracts, spec.right_retracts][input],
        forwards_unknown: [spec.left_forwards_unknown, spec.right_forwards_unknown][input],
        is_captured: [spec.left_captured, spec.right_captured][input],
    })
}

/// Lets a semi or anti join do without exact match counts, where that is possible.
fn stop_at_first_partner(spec: &v1::Join, joiner: &mut Joiner<Regular>) {
    if !spec.right_retracts {
        // The retraction of a row must meet the same failing pairs as the row did.
        joiner.rule.stops_early = !spec.left_retracts || !joiner.can_fail_unseen();
        return;
    }
    let Joiner { rule, search, .. } = joiner;
    let comparison = search.comparison.as_ref();
    let Some(comparison) = comparison.filter(|it| it.is_whole && it.all_columns() == 1) else {
        return;
    };
    search.notes_loose_values = comparison.is_equality() && comparison.null_matches;
    rule.review = Some(Review::new(match spec.kind() {
        JoinKind::Semi => RowKind::Delete,
        _ => RowKind::Insert,
    }));
    rule.stops_early = spec.skips_further_partners;
    // A left row must outlive the retraction of its last partner.
    rule.renewal = Renewal::new(spec.left_ttl_ms).filter(|_| rule.stops_early);
    search.renewal = rule.renewal;
}

impl Join {
    /// Reviews the retractions of a batch, once all of it is joined.
    fn review(&mut self, context: &mut Context<'_>) -> Result<()> {
        if self.joiner.has_more() {
            return Ok(());
        }
        let Joiner {
            rule,
            store,
            search,
            output,
            ..
        } = &mut self.joiner;
        match &mut rule.review {
            Some(review) => review.resume((store, &*search, &*output), context),
            None => Ok(()),
        }
    }
}

impl KeyedOperator for Join {
    type Spec = v1::Join;
    type Tables = Vec<JoinSide>;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::join;
    const LISTS_FINGERPRINT: bool = false;

    fn check(spec: &v1::Join) -> Result<()> {
        let keys = spec.left_keys.len();
        let same = keys == spec.right_keys.len() && keys == spec.null_safe.len();
        check_spec(spec.kind() != JoinKind::Unspecified && same, "join")
    }

    fn new(spec: &v1::Join, sides: Self::Tables, context: &OpenContext) -> Result<Self> {
        let inputs = inputs(spec, context.clock.now_ms());
        let condition = (&spec.null_safe[..], spec.condition.as_ref());
        let [_, right] = schemas(context)?;
        let rule = Regular {
            holds_unmatched: spec.holds_output,
            presence: Presence::of(spec, right),
            ..Regular::new(spec.kind())
        };
        let mut joiner = Joiner::new(rule, &sides, &inputs, condition, context)?;
        if spec.kind().is_filter() && joiner.rule.presence.is_none() {
            stop_at_first_partner(spec, &mut joiner);
        }
        let preserved = usize::from(spec.kind() == JoinKind::Right);
        Ok(Self {
            joiner: joiner.storing_nulls(spec.stores_null_keys.then_some(preserved)),
            always_matches: spec.always_matches,
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.joiner.store]
    }

    fn held_tables(&self) -> Option<Vec<StateTable>> {
        (self.joiner.rule.holds_unmatched).then(|| self.joiner.store.numbers())
    }

    fn held_rows(&mut self, pass: &mut Pass, state: &mut State<'_>) -> Result<Option<Batch>> {
        if self.always_matches {
            return Ok(None);
        }
        let Joiner { store, output, .. } = &self.joiner;
        let Some((input, rows)) = store.next_unmatched(pass, state)? else {
            return Ok(None);
        };
        let rows = Vec::from_iter(rows.iter());
        let own = store.sides[input].encoder.decode(&rows)?;
        let left_width = store.sides[0].encoder.types().len();
        let (left, right) = output.fields().split_at(left_width);
        let padding = [right, left][input].iter();
        let padding = padding.map(|field| new_null_array(field.data_type(), rows.len()));
        let mut sides = [own, padding.collect()];
        sides.rotate_left(input);
        let rows = rows_of(output, sides.concat(), rows.len())?;
        Ok(Some(Batch::inserts(rows)))
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        self.joiner.push((input, batch, context.now_ms), context)?;
        self.review(context)
    }

    fn has_more(&self) -> bool {
        self.joiner.has_more() || self.joiner.rule.review.iter().any(Review::has_more)
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.joiner.resume(context)?;
        self.review(context)
    }
}

#[cfg(test)]
mod tests;
