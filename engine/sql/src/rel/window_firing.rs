//! Early and late firing ('table.exec.emit.*'). As in Flink, it applies only to TUMBLE and HOP in GROUP BY.

use std::sync::Arc;

use weir_common::settings::{
    ALLOWED_LATENESS, EARLY_FIRE, EARLY_FIRE_DELAY, LATE_FIRE, LATE_FIRE_DELAY,
};
use weir_proto::v1::{self, WindowKind};

use super::walk::with_inputs;
use super::{Rel, RelOp, RelRef};
use crate::error::{Result, SqlError};
use crate::options::SessionOptions;

/// The session's settings. They are validated only when a query has a window.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Firing {
    early: bool,
    early_delay_ms: Option<u64>,
    late: bool,
    late_delay_ms: Option<u64>,
    allowed_lateness_ms: u64,
}

impl Firing {
    pub fn of(options: &SessionOptions) -> Self {
        if options.is_batch() {
            return Self::default();
        }
        let lateness_ms = options.optional_millis(&ALLOWED_LATENESS);
        Self {
            early: options.value(&EARLY_FIRE),
            early_delay_ms: options.optional_millis(&EARLY_FIRE_DELAY),
            late: options.value(&LATE_FIRE),
            late_delay_ms: options.optional_millis(&LATE_FIRE_DELAY),
            allowed_lateness_ms: lateness_ms.unwrap_or_else(|| options.state_ttl_ms()),
        }
    }

    /// The settings of an aggregation that [`Self::apply`] has made updating.
    pub fn spec(&self, by_clock: bool) -> v1::WindowFiring {
        let late = self.late && !by_clock;
        v1::WindowFiring {
            early_delay_ms: self.early_delay_ms.filter(|_| self.early),
            late_delay_ms: self.late_delay_ms.filter(|_| late).unwrap_or(0),
            allowed_lateness_ms: if late { self.allowed_lateness_ms } else { 0 },
            emit_update_before: true,
        }
    }

    /// Marks the aggregation of a SELECT with a group window as updating, if its windows fire more than once.
    pub fn apply(&self, select: &RelRef) -> Result<RelRef> {
        if !self.early && !self.late {
            return Ok(select.clone());
        }
        if !matches!(select.op, RelOp::WindowAggregate(_)) {
            let Some(input) = toward_aggregate(select) else {
                return Ok(select.clone());
            };
            return Ok(with_inputs(select, vec![self.apply(input)?]));
        }
        if is_session(select) {
            return Err(SqlError::new("a SESSION window does not support early or late firing")
                .hint("RESET 'table.exec.emit.early-fire.enabled' and 'table.exec.emit.late-fire.enabled'"));
        }
        let by_clock = select.window.is_some_and(|window| window.by_clock);
        self.check(by_clock)?;
        Ok(Arc::new(Rel {
            updating: self.early || !by_clock,
            ..Rel::clone(select)
        }))
    }

    /// Refuses firing for a SELECT that aggregates the windows of a table function.
    pub fn refuse_table_function(&self, select: &RelRef) -> Result<()> {
        let mut rel = select;
        while let Some(input) = toward_aggregate(rel) {
            rel = input;
        }
        if (self.early || self.late) && matches!(rel.op, RelOp::WindowAggregate(_)) {
            return Err(SqlError::new(
                "a window table function does not support early or late firing",
            )
            .hint(
                "use GROUP BY TUMBLE(...) or HOP(...), or RESET the 'table.exec.emit.*' settings",
            ));
        }
        Ok(())
    }

    fn check(&self, by_clock: bool) -> Result<()> {
        let missing = |kind: &str| {
            SqlError::new(format!("{kind} firing requires a delay")).hint(format!(
                "SET 'table.exec.emit.{kind}-fire.delay' = '0 s' emits every update"
            ))
        };
        if self.early && self.early_delay_ms.is_none() {
            return Err(missing("early"));
        }
        if !self.late || by_clock {
            return Ok(());
        }
        let delay_ms = self.late_delay_ms.ok_or_else(|| missing("late"))?;
        if self.allowed_lateness_ms < delay_ms.max(1) {
            return Err(SqlError::new(
                "late firing requires a positive 'table.exec.emit.allow-lateness' that is at least \
                 'table.exec.emit.late-fire.delay'",
            ));
        }
        Ok(())
    }
}

/// The input of a relation that a SELECT puts on top of its aggregation.
fn toward_aggregate(rel: &Rel) -> Option<&RelRef> {
    match &rel.op {
        RelOp::Calc(input, ..) => Some(input),
        RelOp::Over(over) => Some(&over.input),
        RelOp::Rank(rank) => Some(&rank.input),
        _ => None,
    }
}

fn is_session(aggregate: &Rel) -> bool {
    let mut rel = aggregate;
    while let Some(input) = rel.inputs().into_iter().next() {
        if let RelOp::WindowAssign { window, .. } = &input.op {
            return window.kind == WindowKind::Session;
        }
        rel = input;
    }
    false
}

/// The alternative upsert keys of an updating window aggregation: its grouping keys with any one property of the window.
pub(crate) fn keys(rel: &Rel) -> Vec<Vec<usize>> {
    match &rel.op {
        RelOp::WindowAggregate(op) if rel.updating => (op.keys.len() + op.aggregates.len()
            ..rel.columns.len())
            .map(|property| (0..op.keys.len()).chain([property]).collect())
            .collect(),
        _ => Vec::new(),
    }
}
