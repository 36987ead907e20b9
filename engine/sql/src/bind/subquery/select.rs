//! Plans a subquery for all outer rows at once.
//!
//! The conditions of its WHERE that read outer columns become join conditions, and the inner columns that they read are carried through the SELECT
//! list. An aggregate or OVER window also gets these columns as keys, which requires the conditions to be equalities (see `domain`).

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion_expr::Expr;
use sqlparser::ast::{self, Query, Select, SetExpr};

use super::domain::Domain;
use super::references::{
    Calls, explain_unknown_name, name_of, outer_columns, partition_by, unknown_outer_column,
};
use super::{Named, STEPS_PER_RETRY, Sub, aligned, conjunction, conjuncts, has_subquery, marker};
use crate::bind::correlation::{
    Correlation, List, Mixed, is_by_equality, needs_outer_rows, reads, take_out,
};
use crate::bind::grouping_sets::{Grouping, empty_sets, is_no_key};
use crate::bind::query::{Binder, group_by, project, qualify, refuse_having};
use crate::bind::scope::Scope;
use crate::bind::select_aggregate::{self, Parts};
use crate::bind::select_list::{SelectExpr, SelectValue, expand};
use crate::bind::written_order;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::item_expr;
use crate::rel::inputs::{input_ref, read_by, replace_inputs};
use crate::rel::keys::upsert_key;
use crate::rel::{Label, Rel, RelRef, constant, filter_by, guard};
use crate::{budget, visit};

/// A SELECT whose FROM and WHERE are planned. Conditions and `mixed` are over the outer columns ++ those of `from`.
struct Selection {
    select: Select,
    group_by: Vec<ast::Expr>,
    from: Named,
    conditions: Vec<Expr>,
    items: Vec<SelectExpr>,
    mixed: Vec<Mixed>,
    calls: Calls,
    /// The outer columns that were appended to `from`.
    domain: Vec<usize>,
}

impl Binder<'_> {
    /// Plans a subquery that may read the columns of `outer`.
    pub(in crate::bind) fn subquery(
        &mut self,
        query: &Query,
        outer: &Named,
        list: List,
        correlation: Correlation,
    ) -> Result<Sub> {
        self.plan_subquery(query, outer, list, correlation)
            .map_err(|error| explain_unknown_name(error, query, &outer.1))
    }

    fn plan_subquery(
        &mut self,
        query: &Query,
        outer: &Named,
        list: List,
        correlation: Correlation,
    ) -> Result<Sub> {
        let is_limited = query.limit_clause.is_some() || query.fetch.is_some();
        let select = match query.body.as_ref() {
            SetExpr::Select(select) if query.with.is_none() => Some(select),
            _ => None,
        };
        if let Some(select) = select
            && query.order_by.is_none()
            && !is_limited
            && !has_subquery_in_list(select)
        {
            return self.correlated_select(select, outer, list, correlation);
        }
        // Only planning shows whether a name belongs to the outer query.
        let error = match self.query(query) {
            Ok(rel) => {
                let single = upsert_key(&rel).is_some_and(|key| key.is_empty());
                return Ok(Sub::uncorrelated(rel, single));
            }
            Err(error) if unknown_outer_column(&error, query, &outer.1).is_some() => error,
            Err(error) => return Err(error),
        };
        budget::spend(STEPS_PER_RETRY)?;
        match (select, query.body.as_ref()) {
            (Some(_), _) if is_limited => self.limited(query, outer, list),
            (Some(select), _) => self.correlated_select(select, outer, list, correlation),
            (None, SetExpr::Query(inner)) if query.with.is_none() && !is_limited => {
                self.subquery(inner, outer, list, correlation)
            }
            (None, _) => Err(error),
        }
    }

    fn correlated_select(
        &mut self,
        select: &Select,
        outer: &Named,
        list: List,
        correlation: Correlation,
    ) -> Result<Sub> {
        let (mut selection, nested) = self.selection(select, outer, list)?;
        let is_check = |condition: &mut Expr| guard::is_check(condition);
        let checks = Vec::from_iter(selection.conditions.extract_if(.., is_check));
        let mut named = selection.outer_columns(&outer.1);
        let is_grouped = selection.is_grouped();
        if list == List::Unread && !is_grouped && select.qualify.is_none() {
            if named.is_empty() && !has_subquery_in_list(select) {
                // Reports mistakes in the list.
                selection.aggregate(self.context, &[])?;
            }
            (selection.items, selection.calls) = (Vec::new(), Calls::default());
            named.clear();
        }
        // As in Flink, a WHERE that is never true leaves no correlation, so the aggregate has its row.
        if selection.is_total() && constant::is_empty(&selection.from.0) {
            selection.conditions.clear();
        }
        let mut deferred = Vec::new();
        for condition in nested {
            match self.filter_with_subqueries(selection.from.clone(), condition) {
                Ok(filtered) => selection.from = filtered,
                Err(error) if unknown_outer_column(&error, condition, &outer.1).is_some() => {
                    budget::spend(STEPS_PER_RETRY)?;
                    named.extend(outer_columns(condition, &selection.from.1, &outer.1));
                    deferred.push(condition);
                }
                Err(error) => return Err(error),
            }
        }
        let outside = outer.0.columns.len();
        let needs_keys =
            correlation == Correlation::ByKey || is_grouped || selection.calls.has_over;
        let has_keys = is_by_equality(&selection.conditions, &|index| index >= outside);
        let has_domain = !named.is_empty() || (needs_keys && !has_keys);
        if has_domain {
            let domain = Domain::new(&outer.0, &selection.conditions, named.clone());
            let conditions = &mut selection.conditions;
            selection.from =
                domain.attach(self.context, selection.from, conditions, (outer, &named))?;
            selection.domain = domain.columns;
        }
        for condition in deferred {
            selection.from = self.filter_with_subqueries(selection.from, condition)?;
        }
        let is_for_all_keys = !has_domain && !selection.conditions.is_empty();
        let rows = is_for_all_keys.then(|| selection.from.0.clone());
        if is_for_all_keys && !needs_keys {
            let columns = [&outer.0.columns[..], &selection.from.0.columns].concat();
            let written = std::mem::take(&mut selection.conditions);
            selection.conditions = written_order::of_on(written, &columns, outside);
            selection.conditions.extend(checks);
        } else {
            let own = |check: &Expr| replace_inputs(check, |index| input_ref(index - outside));
            selection.from.0 = filter_by(selection.from.0, checks.iter().map(own).collect());
        }
        for written in written_items(&selection.items).filter(|_| !is_grouped) {
            selection.from = self.join_subqueries(selection.from, written)?;
        }
        let sub = selection.finish(self.context, &outer.0)?;
        Ok(Sub { rows, ..sub })
    }

    /// Plans FROM and WHERE. Returns the conditions with subqueries instead of applying them, because they may read outer columns too.
    fn selection<'q>(
        &mut self,
        written: &'q Select,
        outer: &Named,
        list: List,
    ) -> Result<(Selection, Vec<&'q ast::Expr>)> {
        let group_by = group_by(written)?.to_vec();
        let conditions = written.selection.iter().flat_map(conjuncts);
        let (nested, plain): (Vec<_>, Vec<_>) = conditions.partition(|it| has_subquery(it));
        let mut select = written.clone();
        select.selection = conjunction(plain);
        self.outer = Some(outer.1.clone());
        let from = self.plan_from(&select);
        self.outer = None;
        let mut conditions = std::mem::take(&mut self.correlated);
        let (input, inner) = from?;
        let mut items = expand(&select.projection, &inner)?;
        let mut mixed = match list {
            List::Lateral => take_out(self.context, &mut items, &inner, &outer.1)?,
            List::Unread | List::Values => Vec::new(),
        };
        // With the outer columns first, indexes stay valid when columns are appended to FROM.
        let (inside, outside) = (inner.columns.len(), outer.0.columns.len());
        let mixed_exprs = mixed.iter_mut().map(|item| &mut item.expr);
        for expr in conditions.iter_mut().chain(mixed_exprs) {
            *expr = replace_inputs(expr, |index| {
                input_ref(index.checked_sub(inside).unwrap_or(outside + index))
            });
        }
        let mut calls = Calls::default();
        written_items(&items).for_each(|item| calls.add(self.context, item));
        calls.add(self.context, &select.having);
        calls.add(self.context, &select.qualify);
        calls.refuse_outer_aggregates(&inner, &outer.1)?;
        let selection = Selection {
            select,
            group_by,
            from: aligned((input, inner)),
            conditions,
            items,
            mixed,
            calls,
            domain: Vec::new(),
        };
        Ok((selection, nested))
    }
}

impl Selection {
    fn is_grouped(&self) -> bool {
        !self.group_by.is_empty() || !self.calls.aggregates.is_empty()
    }

    /// Whether all rows form one group.
    fn is_total(&self) -> bool {
        self.is_grouped() && self.group_by.iter().all(is_no_key)
    }

    /// The outer columns that clauses other than WHERE read.
    fn outer_columns(&self, outer: &Scope) -> BTreeSet<usize> {
        let qualify = qualify(&self.select, &self.items);
        let clauses = written_items(&self.items)
            .chain(&self.group_by)
            .chain(&self.select.having)
            .chain(&qualify);
        let mut found = outer_columns(&self.select.named_window, &self.from.1, outer);
        found.extend(clauses.flat_map(|clause| outer_columns(clause, &self.from.1, outer)));
        found
    }

    /// The SELECT as an aggregate with `keys` added to its GROUP BY.
    fn aggregate(&self, context: &PlanContext<'_>, keys: &[usize]) -> Result<Option<RelRef>> {
        let (input, scope) = self.from.clone();
        let mut group_by = self.group_by.clone();
        group_by.extend(keys.iter().map(|key| name_of(&scope, *key)));
        let parts = Parts {
            input,
            scope,
            items: self.items.clone(),
            group_by,
            having: self.select.having.clone(),
        };
        select_aggregate::plan(context, &parts, &self.select)
    }

    /// Plans the SELECT list, followed by the inner columns that the conditions read.
    fn finish(mut self, context: &PlanContext<'_>, outer: &RelRef) -> Result<Sub> {
        let (width, outside) = (self.items.len(), outer.columns.len());
        let is_grouped = self.is_grouped();
        self.check(outside)?;
        let mixed = self.mixed.iter().map(|item| &item.expr);
        let used = read_by(self.conditions.iter().chain(mixed));
        let keys: Vec<usize> = used.range(outside..).map(|index| index - outside).collect();
        if !keys.is_empty() && !empty_sets(Grouping::of(&self.group_by)?.sets.as_deref()).is_empty()
        {
            let what = "ROLLUP, CUBE or an empty grouping set in a correlated subquery";
            let error = SqlError::unsupported(what).at(&self.select);
            return Err(error.hint("compute the total in a subquery without GROUP BY"));
        }
        if is_grouped && self.domain.is_empty() && !keys.is_empty() {
            // The added keys must not make an ungrouped column valid.
            self.aggregate(context, &[])?;
        }
        if self.calls.has_over {
            self.partition_windows(outside);
        }
        self.items.extend(keys.iter().map(|index| SelectExpr {
            name: format!("$outer{index}"),
            expr: SelectValue::Column(*index),
        }));
        let mut rel = self.list(context, &keys)?;
        let carried = Arc::make_mut(&mut rel).columns.iter_mut().skip(width);
        for (column, key) in carried.zip(&keys) {
            column.label = Label(Some(self.from.0.columns[*key].shown().into_owned()));
        }
        let is_total = self.is_total();
        let moved = |expr: &Expr| {
            replace_inputs(expr, |index| match index.checked_sub(outside) {
                Some(inner) => {
                    input_ref(outside + width + keys.partition_point(|key| *key < inner))
                }
                None => input_ref(index),
            })
        };
        for item in &mut self.mixed {
            item.expr = moved(&item.expr);
        }
        let mut sub = Sub {
            conditions: self.conditions.iter().map(moved).collect(),
            mixed: self.mixed,
            rel,
            width,
            single: self.select.from.is_empty() || is_total,
            no_rows: None,
            rows: None,
        };
        if is_total {
            sub.add_no_rows(outer, &self.domain)?;
        }
        Ok(sub)
    }

    fn check(&self, outside: usize) -> Result<()> {
        if !self.is_grouped() {
            refuse_having(&self.select)?;
        }
        let mut mixed = self.mixed.iter();
        let of_both = mixed.any(|item| reads(&item.expr, &|index| index >= outside));
        let grouped = self.is_grouped() && (of_both || self.items.is_empty());
        if !self.mixed.is_empty() && (grouped || (of_both && self.select.distinct.is_some())) {
            return Err(needs_outer_rows());
        }
        Ok(())
    }

    fn list(&self, context: &PlanContext<'_>, keys: &[usize]) -> Result<RelRef> {
        let (input, scope) = &self.from;
        if self.is_grouped() {
            let missing = || SqlError::new("internal error: the subquery has no aggregate");
            return self.aggregate(context, keys)?.ok_or_else(missing);
        }
        if self.items.is_empty() {
            let (truth, column) = marker(weir_proto::EXISTS_COLUMN);
            return Ok(Rel::calc(input.clone(), None, vec![truth], vec![column]));
        }
        let select = Some(&self.select);
        project(context, input.clone(), scope, &self.items, select)
    }

    /// An OVER window sees only the rows that belong to one outer row.
    fn partition_windows(&mut self, outside: usize) {
        let used = read_by(&self.conditions);
        let keys: Vec<usize> = used.range(outside..).map(|index| index - outside).collect();
        let scope = &self.from.1;
        for window in &mut self.select.named_window {
            if let ast::NamedWindowExpr::WindowSpec(window) = &mut window.1 {
                partition_by(window, &keys, scope);
            }
        }
        let items = self.items.iter_mut().filter_map(SelectExpr::written_mut);
        for clause in items.chain(&mut self.select.qualify) {
            let _ = visit::expressions_mut(clause, |expr| {
                if let ast::Expr::Function(call) = expr
                    && let Some(ast::WindowType::WindowSpec(window)) = &mut call.over
                {
                    partition_by(window, &keys, scope);
                }
                ControlFlow::<()>::Continue(())
            });
        }
    }
}

fn written_items(items: &[SelectExpr]) -> impl Iterator<Item = &ast::Expr> {
    items.iter().filter_map(SelectExpr::written)
}

/// In the SELECT list or in HAVING.
fn has_subquery_in_list(select: &Select) -> bool {
    let items = select.projection.iter().filter_map(item_expr);
    items.chain(&select.having).any(has_subquery)
}
