//! Queries: WITH, set operations, SELECT without aggregates; what a query is named and refused by.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use datafusion_expr::Expr;
use sqlparser::ast::{
    self, Distinct, GroupByExpr, Query, Select, SetExpr, SetOperator, SetQuantifier,
};
use weir_dataflow::types::LogicalField;

use super::expr::{Analyzer, check_condition, coerce};
use super::over::Overs;
use super::scope::{Scope, name_columns};
use super::select_aggregate::Parts;
use super::select_list::{SelectExpr, SelectValue, expand};
use super::set_operation::{self, SetOperation};
use super::subquery::Named;
use super::{aliases, call, group_window, select_aggregate, values};
use crate::catalog::{Catalog, Space, View};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::column_aliases;
use crate::rel::expr::column;
use crate::rel::inputs::{self, input_ref};
use crate::rel::window_firing::Firing;
use crate::rel::{Column, Projection, Rel, RelOp, RelRef, TimeAttribute, expr_schema, size};
use crate::{budget, visit};

/// Views may name views; deeper than this is a circle.
const MAX_DEPTH: usize = 64;
/// The fixed cost of planning a SELECT, in steps of the budget.
const STEPS_PER_SELECT: usize = 200;

/// Planned views, by the database in which their query was written and its text.
type Views = HashMap<(Space, String), RelRef>;

/// Resolves queries against a catalog.
pub(crate) struct Binder<'a> {
    pub context: &'a PlanContext<'a>,
    /// Resolves table names, with the database of the enclosing view in use. Functions use `context.catalog`.
    pub catalog: &'a Catalog,
    pub(super) lookup_hints: Vec<BTreeMap<String, String>>,
    /// WITH: the innermost scope last.
    ctes: Vec<HashMap<String, RelRef>>,
    /// Shared with the binders of the views.
    views: Rc<RefCell<Views>>,
    depth: usize,
    /// The outermost ORDER BY is checked, but the rows need no order.
    pub ignores_order: bool,
    /// Set for the FROM of a subquery: what its WHERE can name of the query around.
    pub(super) outer: Option<Scope>,
    /// The conditions of the last FROM that do, over its columns ++ those of the query around.
    pub(super) correlated: Vec<Expr>,
    /// The hint STATE_TTL of the SELECT whose FROM comes next: tables and milliseconds.
    pub(super) state_ttl_ms: Vec<(String, u64)>,
}

impl<'a> Binder<'a> {
    pub fn new(context: &'a PlanContext<'a>) -> Self {
        Self {
            context,
            catalog: context.catalog,
            lookup_hints: Vec::new(),
            ctes: Vec::new(),
            views: Rc::default(),
            depth: 0,
            ignores_order: false,
            outer: None,
            correlated: Vec::new(),
            state_ttl_ms: Vec::new(),
        }
    }

    /// A common table expression in sight.
    pub fn cte(&self, name: &str) -> Option<&RelRef> {
        let rel = self.ctes.iter().rev().find_map(|scope| scope.get(name))?;
        // The statement fails as a whole if the budget is exhausted.
        size::spend_on(rel).is_ok().then_some(rel)
    }

    /// A view's query sees no WITH of the query that uses the view.
    pub fn view(&mut self, view: &View) -> Result<RelRef> {
        let key = (view.space.clone(), view.text.clone());
        budget::charge_search(view.text.len());
        if let Some(rel) = self.views.borrow().get(&key) {
            size::spend_on(rel)?;
            return Ok(rel.clone());
        }
        let catalog = self.catalog.within(&view.space);
        let context = self.context.within(&view.space);
        let mut binder = Binder {
            catalog: &catalog,
            views: self.views.clone(),
            depth: self.depth,
            ..Binder::new(&context)
        };
        let rel = binder.query(&view.query)?;
        self.views.borrow_mut().insert(key, rel.clone());
        Ok(rel)
    }

    pub fn query(&mut self, query: &Query) -> Result<RelRef> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(SqlError::new(format!(
                "queries are nested more than {MAX_DEPTH} levels deep; check for a view that \
                 references itself"
            )));
        }
        let planned = self.with(query);
        self.depth -= 1;
        let rel = planned?;
        size::spend_on(&rel)?;
        Ok(rel)
    }

    fn with(&mut self, query: &Query) -> Result<RelRef> {
        self.ctes.push(HashMap::new());
        let planned = self
            .define_ctes(query)
            .and_then(|()| self.ordered(query, self.depth == 1));
        self.ctes.pop();
        planned
    }

    fn define_ctes(&mut self, query: &Query) -> Result<()> {
        let Some(with) = &query.with else {
            return Ok(());
        };
        for cte in &with.cte_tables {
            let rel = self.query(&cte.query)?;
            let rel = rename(rel, &column_aliases(Some(&cte.alias)))?;
            if let Some(scope) = self.ctes.last_mut() {
                scope.insert(cte.alias.name.value.clone(), rel);
            }
        }
        Ok(())
    }

    pub(super) fn set_expr(&mut self, body: &SetExpr) -> Result<RelRef> {
        match body {
            SetExpr::Select(select) => self.select(select),
            SetExpr::Query(query) => self.query(query),
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } => {
                let operation = match op {
                    SetOperator::Intersect => SetOperation::Intersect,
                    SetOperator::Except | SetOperator::Minus => SetOperation::Except,
                    SetOperator::Union => return self.union(left, right, *set_quantifier, body),
                };
                let all = match set_quantifier {
                    SetQuantifier::All => true,
                    SetQuantifier::None | SetQuantifier::Distinct => false,
                    other => {
                        return Err(SqlError::unsupported(format!("{op} {other}")).at(body));
                    }
                };
                let (left, right) = (self.set_expr(left)?, self.set_expr(right)?);
                let (sides, columns) = same_columns(self.context, &op.to_string(), left, right)
                    .map_err(|error| error.at(body))?;
                Ok(set_operation::plan(operation, all, sides, columns))
            }
            SetExpr::Values(written) => {
                values::values(self.context, written).map_err(|error| error.at(body))
            }
            SetExpr::Table(_) => Err(SqlError::unsupported("TABLE as a query").at(body)),
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                Err(SqlError::new("expected a query, found a data-modifying statement").at(body))
            }
        }
    }

    fn union(
        &mut self,
        left: &SetExpr,
        right: &SetExpr,
        quantifier: SetQuantifier,
        body: &SetExpr,
    ) -> Result<RelRef> {
        let (left, right) = (self.set_expr(left)?, self.set_expr(right)?);
        let union = union(self.context, left, right).map_err(|error| error.at(body))?;
        match quantifier {
            SetQuantifier::All => Ok(union),
            SetQuantifier::None | SetQuantifier::Distinct => Ok(distinct(union)),
            other => Err(SqlError::unsupported(format!("UNION {other}")).at(body)),
        }
    }

    fn select(&mut self, select: &Select) -> Result<RelRef> {
        budget::spend(STEPS_PER_SELECT)?;
        if let Some(rel) = self.subqueries_of_groups(select)? {
            return Ok(rel);
        }
        let planned = self
            .plan_from(select)
            .and_then(|from| self.select_from(select, from));
        planned.map_err(|error| aliases::explain(error, select))
    }

    /// The SELECT over its FROM and WHERE, which are planned.
    pub(super) fn select_from(&mut self, select: &Select, mut from: Named) -> Result<RelRef> {
        let group_by = group_by(select)?.to_vec();
        let items = expand(&select.projection, &from.1)?;
        for written in items.iter().filter_map(SelectExpr::written) {
            from = self.join_subqueries(from, written)?;
        }
        let mut parts = Parts {
            input: from.0,
            scope: from.1,
            items,
            group_by,
            having: select.having.clone(),
        };
        let has_window = group_window::rewrite(self.context, &mut parts)?;
        let (firing, at_select) = (Firing::of(self.context.options), |error: SqlError| {
            error.at(select)
        });
        let rel = match select_aggregate::plan(self.context, &parts, select)? {
            Some(rel) if has_window => firing.apply(&rel).map_err(at_select)?,
            Some(rel) => {
                firing.refuse_table_function(&rel).map_err(at_select)?;
                rel
            }
            None => {
                refuse_having(select)?;
                parts.scope.refuse_ttl().map_err(at_select)?;
                project(
                    self.context,
                    parts.input,
                    &parts.scope,
                    &parts.items,
                    Some(select),
                )?
            }
        };
        Ok(with_distinct(rel, select))
    }
}

pub(super) fn with_distinct(rel: RelRef, select: &Select) -> RelRef {
    match select.distinct {
        Some(Distinct::Distinct) => distinct(rel),
        _ => rel,
    }
}

pub(super) fn group_by(select: &Select) -> Result<&[ast::Expr]> {
    match &select.group_by {
        GroupByExpr::Expressions(keys, modifiers) if modifiers.is_empty() => Ok(keys),
        GroupByExpr::Expressions(..) => Err(SqlError::unsupported("GROUP BY ... WITH").at(select)),
        GroupByExpr::All(_) => Err(SqlError::unsupported("GROUP BY ALL").at(select)),
    }
}

/// For a SELECT that does not aggregate.
pub(super) fn refuse_having(select: &Select) -> Result<()> {
    let error = || SqlError::new("HAVING requires GROUP BY or an aggregate function");
    let having = select.having.as_ref();
    having.map_or(Ok(()), |having| Err(error().at(having)))
}

/// A SELECT list over a relation, with the calls with OVER and the QUALIFY of its `select`.
pub(super) fn project(
    context: &PlanContext<'_>,
    input: RelRef,
    scope: &Scope,
    items: &[SelectExpr],
    select: Option<&Select>,
) -> Result<RelRef> {
    let mut overs = Overs::new(select.map_or(&[], |select| &select.named_window));
    let mut analyzer = Analyzer::new(context, scope, "SELECT")?;
    analyzer.overs = Some(&mut overs);
    let raws = analyzer.raw_items(items)?;
    let qualify = select.and_then(|select| qualify(select, items));
    analyzer.clause = "QUALIFY";
    let raw_qualify = qualify
        .as_ref()
        .map(|expr| analyzer.raw(expr))
        .transpose()?;
    let schema = expr_schema(&input.columns)?;
    let (rel, places) = overs.append(input, &|raw| coerce(context, raw.clone(), &schema))?;
    let schema = expr_schema(&rel.columns)?;
    let locator = Analyzer::new(context, scope, "SELECT")?;
    let typed = |raw: Expr, written: &ast::Expr| {
        let replaced = Overs::replace(raw, &places);
        coerce(context, replaced, &schema).map_err(|error| locator.locate(written, error))
    };
    let filter = match (raw_qualify, &qualify) {
        (Some(raw), Some(written)) => {
            let (expr, field) = typed(raw, written)?;
            check_qualify(&overs, written, &field)?;
            Some(expr)
        }
        _ => None,
    };
    let mut projection = Vec::with_capacity(items.len());
    let mut columns = Vec::with_capacity(items.len());
    for (item, raw) in items.iter().zip(raws) {
        let (expr, mut out) = match &item.expr {
            SelectValue::Column(index) => (raw, scope.columns[*index].column.clone()),
            SelectValue::Written(written) => {
                let (expr, field) = typed(raw, written)?;
                let mut out = column("", field);
                if call::is_proctime(written) {
                    out.time = Some(TimeAttribute::Proctime);
                }
                if let Some(index) = inputs::as_input_ref(&expr) {
                    out.time = rel.columns[index].time;
                }
                (expr, out)
            }
        };
        out.name = item.name.clone();
        projection.push(expr);
        columns.push(out);
    }
    Ok(Rel::calc(rel, filter, projection, columns))
}

/// The condition of QUALIFY, with what the SELECT list's names stand for.
pub(super) fn qualify(select: &Select, items: &[SelectExpr]) -> Option<ast::Expr> {
    let mut condition = select.qualify.clone()?;
    let _ = visit::expressions_mut(&mut condition, |expr| {
        if let ast::Expr::Identifier(name) = expr {
            budget::charge_search(items.len());
            let meant = items.iter().find(|item| item.name == name.value);
            if let Some(SelectValue::Written(meant)) = meant.map(|item| &item.expr)
                && !matches!(meant.as_ref(), ast::Expr::Identifier(_))
                && budget::spend_on_syntax(meant).is_ok()
            {
                *expr = ast::Expr::Nested(meant.clone());
            }
        }
        std::ops::ControlFlow::<()>::Continue(())
    });
    Some(condition)
}

/// QUALIFY takes a condition on calls with OVER.
pub(super) fn check_qualify(
    overs: &Overs,
    written: &ast::Expr,
    field: &LogicalField,
) -> Result<()> {
    if overs.is_empty() {
        let error = SqlError::new("QUALIFY requires a window function with an OVER clause");
        return Err(error.at(written).hint("use WHERE"));
    }
    check_condition("QUALIFY", field).map_err(|error| error.at(written))
}

/// Gives the columns other names; none given: keeps them.
pub(super) fn rename(rel: RelRef, names: &[ast::Ident]) -> Result<RelRef> {
    let Some(last) = names.last() else {
        return Ok(rel);
    };
    let mut columns = rel.columns.clone();
    name_columns(&mut columns, names, "the query has").map_err(|error| error.at_name(last))?;
    Ok(Rel::leading(rel, None, columns))
}

/// One row of each kind: a GROUP BY over all columns.
pub(super) fn distinct(rel: RelRef) -> RelRef {
    let columns = Vec::from_iter(rel.columns.iter().map(Column::without_time));
    // A row that is there stays there, unless rows are taken away.
    Rel::grouped(rel, (0..columns.len()).collect(), Vec::new(), columns)
}

/// UNION ALL.
pub(crate) fn union(context: &PlanContext<'_>, left: RelRef, right: RelRef) -> Result<RelRef> {
    let (sides, columns) = same_columns(context, "UNION", left, right)?;
    let window = sides[0]
        .window
        .filter(|_| sides[0].window == sides[1].window);
    let mut inputs = Vec::new();
    for side in sides {
        match &side.op {
            // a UNION ALL b UNION ALL c is one union of three.
            RelOp::Union { inputs: more } => inputs.extend(more.iter().cloned()),
            _ => inputs.push(side),
        }
    }
    budget::charge_search(inputs.len());
    Ok(Rel::new(RelOp::Union { inputs }, columns, window))
}

/// Both sides with columns by position, with the type that both fit into, under the left side's names.
fn same_columns(
    context: &PlanContext<'_>,
    operation: &str,
    left: RelRef,
    right: RelRef,
) -> Result<([RelRef; 2], Vec<Column>)> {
    if left.columns.len() != right.columns.len() {
        return Err(SqlError::new(format!(
            "column count mismatch in {operation}: the inputs have {} and {} columns",
            left.columns.len(),
            right.columns.len()
        )));
    }
    let mut columns = Vec::with_capacity(left.columns.len());
    for (ours, theirs) in left.columns.iter().zip(&right.columns) {
        let field = common_type(context, &ours.field, &theirs.field).map_err(|_| {
            SqlError::new(format!(
                "type mismatch in column '{}' of {operation}: {} and {} have no common type",
                ours.name, ours.field.logical_type, theirs.field.logical_type
            ))
        })?;
        columns.push(Column {
            time: ours.time.filter(|time| theirs.time == Some(*time)),
            ..column(&ours.name, field)
        });
    }
    let sides = [
        cast_to(context, left, &columns)?,
        cast_to(context, right, &columns)?,
    ];
    Ok((sides, columns))
}

/// The type that CASE would have over both.
fn common_type(
    context: &PlanContext<'_>,
    left: &LogicalField,
    right: &LogicalField,
) -> Result<LogicalField> {
    if left == right {
        return Ok(left.clone());
    }
    let pair = [column("", left.clone()), column("", right.clone())];
    let case = weir_expr::coerce::case(
        vec![(input_ref(0).is_null(), input_ref(0))],
        Some(input_ref(1)),
    );
    let (_, field) = coerce(context, case, &expr_schema(&pair)?)?;
    let nullable = left.nullable || right.nullable;
    Ok(LogicalField { nullable, ..field })
}

fn cast_to(context: &PlanContext<'_>, rel: RelRef, columns: &[Column]) -> Result<RelRef> {
    let is_same = |(ours, wanted): (&Column, &Column)| {
        ours.name == wanted.name && ours.field.logical_type == wanted.field.logical_type
    };
    if rel.columns.iter().zip(columns).all(is_same) {
        return Ok(rel);
    }
    let schema = expr_schema(&rel.columns)?;
    let mut projection = Projection::default();
    for (index, (ours, wanted)) in rel.columns.iter().zip(columns).enumerate() {
        let (mut expr, mut column) = (input_ref(index), wanted.clone());
        if ours.field.logical_type != wanted.field.logical_type {
            expr = call::implicit_cast(context, expr, &wanted.field, &schema)?;
        }
        column.field.nullable = ours.field.nullable;
        projection.push(expr, column);
    }
    Ok(projection.over(rel))
}
