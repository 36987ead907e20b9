//! Selects the Python calls that can share one round trip to the worker.
//!
//! A call is ready once its arguments and the conditions that guard it (CASE, AND, OR, COALESCE)
//! depend on no other call. The result of a selected call replaces it as a new column.

use std::sync::Arc;

use datafusion_expr::expr::ScalarFunction;
use datafusion_expr::{BinaryExpr, Case, Expr, Operator};
use weir_expr::tree;

use crate::budget;
use crate::python::Signature;
use crate::rel::expr::{binary, conjunction};
use crate::rel::inputs::{all_inputs, input_ref};
use crate::rel::python::{as_call, is_called};

/// The new columns of one round. Column `width + n` stands for `values[n]`.
pub(super) struct Round {
    width: usize,
    pub values: Vec<Value>,
}

/// A Python call, or a non-deterministic guard that must be evaluated only once.
pub(super) struct Value {
    pub expr: Expr,
    /// It is computed for the rows that satisfy all of these.
    guards: Vec<Expr>,
}

/// The circumstances under which a subexpression is evaluated.
#[derive(Clone, Default)]
struct Path {
    guards: Vec<Expr>,
    /// There are more guards, which cannot be evaluated yet.
    blocked: bool,
}

impl Value {
    pub fn condition(&self) -> Option<Expr> {
        conjunction(self.guards.iter().cloned())
    }

    pub fn as_call(&self) -> Option<(&Arc<Signature>, &[Expr])> {
        as_call(&self.expr).map(|(callee, arguments)| (&callee.function, arguments))
    }

    /// Whether its column has the value of `call` on all rows of a path.
    fn covers(&self, call: &Expr, path: &Path) -> bool {
        // BETWEEN and COALESCE repeat their operand, but it is still one call.
        let site = |expr: &Expr| as_call(expr).map(|(callee, _)| callee.site);
        self.expr == *call
            && path.guards.starts_with(&self.guards)
            && (!call.is_volatile() || site(&self.expr) == site(call))
    }
}

impl Round {
    pub fn new(width: usize) -> Self {
        Self {
            width,
            values: Vec::new(),
        }
    }

    /// Selects the calls of an expression that are ready.
    pub fn select(&mut self, expr: Expr) -> Expr {
        self.rewrite(expr, &Path::default())
    }

    /// Only replaces the calls that were selected elsewhere.
    pub fn reuse(&mut self, expr: Expr) -> Expr {
        let path = Path {
            guards: Vec::new(),
            blocked: true,
        };
        self.rewrite(expr, &path)
    }

    fn rewrite(&mut self, expr: Expr, path: &Path) -> Expr {
        budget::charge_for(&expr);
        if budget::is_exhausted() || !is_called(&expr) {
            return expr;
        }
        match expr {
            Expr::Case(case) => self.case(case, path),
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: op @ (Operator::And | Operator::Or),
                right,
            }) => {
                let mut path = path.clone();
                let left = self.guard(*left, &path, is_called(&right));
                let undecided = match op {
                    Operator::And => left.clone().is_not_false(),
                    _ => left.clone().is_not_true(),
                };
                self.narrow(&mut path, undecided);
                binary(left, op, self.rewrite(*right, &path))
            }
            Expr::ScalarFunction(call) if matches!(call.name(), "COALESCE" | "IFNULL") => {
                self.coalesce(call, path)
            }
            other => {
                let node = tree::map_operands(other, |operand| self.rewrite(operand, path));
                self.replace_call(node, path)
            }
        }
    }

    fn replace_call(&mut self, node: Expr, path: &Path) -> Expr {
        let Some((callee, arguments)) = as_call(&node) else {
            return node;
        };
        budget::charge(self.values.len());
        if let Some(known) = self
            .values
            .iter()
            .position(|value| value.covers(&node, path))
        {
            return input_ref(self.width + known);
        }
        // A worker runs one language, so calls in the other one wait for a later round.
        let first = self.values.iter().find_map(Value::as_call);
        let shares_worker =
            first.is_none_or(|(function, _)| function.language() == callee.function.language());
        if shares_worker
            && !path.blocked
            && arguments.iter().all(|argument| self.is_ready(argument))
        {
            self.add(node, path)
        } else {
            node
        }
    }

    fn case(&mut self, case: Case, path: &Path) -> Expr {
        debug_assert!(case.expr.is_none(), "the analyzer expands CASE x WHEN");
        let mut path = path.clone();
        let calls_later = case.else_expr.as_deref().is_some_and(is_called);
        let last_call = (case.when_then_expr.iter())
            .rposition(|(when, then)| is_called(when) || is_called(then));
        let mut branches = Vec::with_capacity(case.when_then_expr.len());
        for (at, (when, then)) in case.when_then_expr.into_iter().enumerate() {
            let guards_call = calls_later || last_call.is_some_and(|last| at <= last);
            let when = self.guard(*when, &path, guards_call);
            let then = match is_called(&then) {
                true => {
                    let mut taken = path.clone();
                    self.narrow(&mut taken, when.clone().is_true());
                    self.rewrite(*then, &taken)
                }
                false => *then,
            };
            self.narrow(&mut path, when.clone().is_not_true());
            branches.push((Box::new(when), Box::new(then)));
        }
        let otherwise = case.else_expr.map(|it| Box::new(self.rewrite(*it, &path)));
        Expr::Case(Case::new(None, branches, otherwise))
    }

    fn coalesce(&mut self, call: ScalarFunction, path: &Path) -> Expr {
        let mut path = path.clone();
        let last_call = call.args.iter().rposition(is_called).unwrap_or(0);
        let mut operands = Vec::with_capacity(call.args.len());
        for (at, operand) in call.args.into_iter().enumerate() {
            let operand = self.guard(operand, &path, at < last_call);
            self.narrow(&mut path, operand.clone().is_null());
            operands.push(operand);
        }
        Expr::ScalarFunction(ScalarFunction::new_udf(call.func, operands))
    }

    /// Rewrites an operand that decides whether later ones are evaluated. If it guards a call, it
    /// is evaluated before and after the call, so a non-deterministic one becomes a column.
    fn guard(&mut self, operand: Expr, path: &Path, guards_call: bool) -> Expr {
        let operand = self.rewrite(operand, path);
        match guards_call && !path.blocked && operand.is_volatile() && self.is_ready(&operand) {
            true => self.add(operand, path),
            false => operand,
        }
    }

    fn narrow(&self, path: &mut Path, guard: Expr) {
        budget::charge(path.guards.len());
        path.blocked |= !self.is_ready(&guard);
        if !path.blocked {
            path.guards.push(guard);
        }
    }

    fn is_ready(&self, expr: &Expr) -> bool {
        !is_called(expr) && all_inputs(expr, |index| index < self.width)
    }

    fn add(&mut self, expr: Expr, path: &Path) -> Expr {
        let guards = path.guards.clone();
        self.values.push(Value { expr, guards });
        input_ref(self.width + self.values.len() - 1)
    }
}
