//! TABLESAMPLE as a random filter. SYSTEM also decides for each row.

use datafusion_common::ScalarValue;
use sqlparser::ast::{
    self, TableFactor, TableSample, TableSampleKind, TableSampleMethod, TableSampleSeedModifier,
};

use crate::bind::expr::coerce;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{literal_expr, scalar};
use crate::rel::{Rel, RelRef, expr_schema};

/// The rows of a table reference that its TABLESAMPLE keeps, if it has one.
pub(super) fn apply(
    context: &PlanContext<'_>,
    rel: RelRef,
    factor: &TableFactor,
) -> Result<RelRef> {
    let (TableFactor::Table {
        sample: Some(sample),
        ..
    }
    | TableFactor::Derived {
        sample: Some(sample),
        ..
    }) = factor
    else {
        return Ok(rel);
    };
    let (TableSampleKind::BeforeTableAlias(sample) | TableSampleKind::AfterTableAlias(sample)) =
        sample;
    let (percent, seed) = arguments(sample).ok_or_else(|| {
        SqlError::new(format!("invalid {sample}")).hint(
            "write TABLESAMPLE BERNOULLI (percentage) [REPEATABLE (seed)], with a percentage from 0 to 100 and an INT as the seed",
        )
    })?;
    if percent == 100.0 {
        return Ok(rel);
    }
    let seed = seed.map(|seed| literal_expr(ScalarValue::Int32(Some(seed))));
    let share = literal_expr(ScalarValue::Float64(Some(percent / 100.0)));
    let is_kept = scalar("RAND", Vec::from_iter(seed))?.lt(share);
    let (is_kept, _) = coerce(context, is_kept, &expr_schema(&rel.columns)?)?;
    Ok(Rel::filter(rel, is_kept))
}

/// The percentage and the seed. `None` for the forms of other databases.
fn arguments(sample: &TableSample) -> Option<(f64, Option<i32>)> {
    let (TableSampleMethod::Bernoulli | TableSampleMethod::System) = sample.name.as_ref()? else {
        return None;
    };
    let quantity = sample.quantity.as_ref()?;
    let (ast::Expr::Value(percent), None, None) = (&quantity.value, &quantity.unit, &sample.offset)
    else {
        return None;
    };
    let percent = percent.to_string().parse().ok();
    let seed = match &sample.seed {
        Some(seed) if seed.modifier == TableSampleSeedModifier::Repeatable => {
            Some(seed.value.to_string().parse().ok()?)
        }
        Some(_) => return None,
        None => None,
    };
    Some((
        percent.filter(|percent| (0.0..=100.0).contains(percent))?,
        seed,
    ))
}
