//! Bounds the work of planning, which runs in a process that other jobs share.
//!
//! A step is about the cost of copying one column or one node of an expression. Steps are counted
//! instead of time, so a statement is accepted or refused regardless of the machine and its load.
//! The count is kept per thread, because each statement is planned on its own thread (`stack`).
//!
//! An exhausted budget stays exhausted, and [`Budget::apply`] then discards the result. Code that
//! cannot return an error therefore only has to stop early.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion_expr::Expr;
use sqlparser::ast;
use weir_expr::tree;

use crate::error::{Result, SqlError};
use crate::visit;

/// The most steps for one statement.
pub const STATEMENT_STEPS: usize = 4_000_000;
/// The most steps for all statements of a submitted script.
pub const SCRIPT_STEPS: usize = 10 * STATEMENT_STEPS;
/// The fixed cost of a statement, mostly that of starting its thread.
const STEPS_PER_STATEMENT: usize = 500;
/// The cost of parsing one node of the syntax tree, which is large.
pub(crate) const STEPS_PER_SYNTAX_NODE: usize = 4;
/// The cost of copying such a node, and of dropping the copy.
const STEPS_PER_COPIED_NODE: usize = 10;
/// How many names a search compares in one step.
const COMPARISONS_PER_STEP: usize = 32;

thread_local! {
    static LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
    static CANCELLATION: RefCell<Option<Cancellation>> = const { RefCell::new(None) };
}

/// Lets another thread stop the planner.
#[derive(Debug, Clone, Default)]
pub struct Cancellation(Arc<AtomicBool>);

impl Cancellation {
    /// Makes the current statement and all later ones fail.
    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::cancel`] was called.
    pub fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The planning work that a session may still do.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    left: usize,
    cancellation: Cancellation,
}

impl Budget {
    /// Limits each statement, but not their number.
    pub fn interactive() -> Self {
        Self {
            left: usize::MAX,
            cancellation: Cancellation::default(),
        }
    }

    /// Also limits the sum over all statements.
    pub fn script(cancellation: Cancellation) -> Self {
        Self {
            left: SCRIPT_STEPS,
            cancellation,
        }
    }

    /// Plans one statement on the current thread.
    pub fn apply<T>(&mut self, plan: impl FnOnce() -> Result<T>) -> Result<T> {
        let granted = self.left.min(STATEMENT_STEPS);
        LEFT.set(granted);
        CANCELLATION.set(Some(self.cancellation.clone()));
        let planned = spend(STEPS_PER_STATEMENT).and_then(|()| plan());
        CANCELLATION.set(None);
        let left = LEFT.replace(usize::MAX);
        self.left -= granted - left;
        match left {
            0 if self.cancellation.is_cancelled() => Err(SqlError::new("planning was cancelled")),
            0 if granted < STATEMENT_STEPS => Err(script_too_complex()),
            0 => Err(statement_too_complex()),
            _ => planned,
        }
    }
}

/// Counts work, and fails if the budget is exhausted.
pub(crate) fn spend(steps: usize) -> Result<()> {
    charge(steps);
    check()
}

/// Like [`spend`], for a copy of an expression as it was parsed.
pub(crate) fn spend_on_syntax(expr: &ast::Expr) -> Result<()> {
    let _ = visit::expressions(expr, |_| {
        charge(STEPS_PER_COPIED_NODE);
        ControlFlow::<()>::Continue(())
    });
    check()
}

/// Counts work in code that cannot fail.
pub(crate) fn charge(steps: usize) {
    LEFT.set(LEFT.get().saturating_sub(steps));
}

/// Like [`charge`], with one step for each node of an expression.
pub(crate) fn charge_for(expr: &Expr) {
    charge(tree::nodes(expr).count());
}

/// Counts a linear search through `names` names.
pub(crate) fn charge_search(names: usize) {
    charge(names / COMPARISONS_PER_STEP);
}

/// Whether planning must stop, because no steps are left or it was cancelled.
pub(crate) fn is_exhausted() -> bool {
    if CANCELLATION.with_borrow(|token| token.as_ref().is_some_and(Cancellation::is_cancelled)) {
        LEFT.set(0);
    }
    LEFT.get() == 0
}

/// Fails if the budget is exhausted.
pub(crate) fn check() -> Result<()> {
    match is_exhausted() {
        true => Err(statement_too_complex()),
        false => Ok(()),
    }
}

fn statement_too_complex() -> SqlError {
    SqlError::new(format!(
        "the statement is too complex: planning it takes more than {STATEMENT_STEPS} steps"
    ))
    .hint(
        "every reference to a view or WITH query is expanded, so reduce repeated references and \
         deeply nested expressions, or split the query into jobs with a table between them",
    )
}

fn script_too_complex() -> SqlError {
    SqlError::new(format!(
        "the script is too complex: planning it takes more than {SCRIPT_STEPS} steps"
    ))
    .hint("submit its jobs as separate scripts")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_discarded_even_if_the_planner_ignored_the_exhausted_budget() {
        let planned = Budget::interactive().apply(|| {
            charge(STATEMENT_STEPS);
            Ok(())
        });
        assert_eq!(planned, Err(statement_too_complex()));
    }

    #[test]
    fn only_a_script_has_a_limit_on_the_sum_of_its_statements() {
        let plan_all = |mut budget: Budget| {
            (0..30).try_for_each(|_| budget.apply(|| spend(STATEMENT_STEPS / 2)))
        };
        assert_eq!(plan_all(Budget::interactive()), Ok(()));
        let script = Budget::script(Cancellation::default());
        assert_eq!(plan_all(script), Err(script_too_complex()));
    }

    #[test]
    fn cancellation_stops_a_statement_at_its_next_step() {
        let cancellation = Cancellation::default();
        let mut steps = 0;
        let planned: Result<()> = Budget::script(cancellation.clone()).apply(|| {
            loop {
                spend(1)?;
                steps += 1;
                if steps == 10 {
                    cancellation.cancel();
                }
            }
        });
        assert_eq!(planned.unwrap_err().message, "planning was cancelled");
        assert_eq!(steps, 10);
    }
}
