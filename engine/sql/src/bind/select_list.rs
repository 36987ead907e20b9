//! The SELECT list: wildcards written out, and a name for each expression.

use std::collections::{HashMap, HashSet};

use sqlparser::ast::{
    self, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};

use super::scope::{Naming, Scope};
use crate::budget;
use crate::error::{Result, SqlError};

/// The cost of naming one result column, in steps of the planning budget.
const STEPS_PER_ITEM: usize = 4;

/// An expression of a SELECT list with the name of its column.
#[derive(Clone)]
pub(super) struct SelectExpr {
    pub name: String,
    pub expr: SelectValue,
}

/// From a wildcard, or written.
#[derive(Clone)]
pub(super) enum SelectValue {
    Column(usize),
    Written(Box<ast::Expr>),
}

impl SelectExpr {
    pub fn of(name: String, expr: ast::Expr) -> Self {
        let expr = SelectValue::Written(Box::new(expr));
        Self { name, expr }
    }

    pub fn written(&self) -> Option<&ast::Expr> {
        match &self.expr {
            SelectValue::Written(written) => Some(written),
            SelectValue::Column(_) => None,
        }
    }

    pub fn written_mut(&mut self) -> Option<&mut ast::Expr> {
        match &mut self.expr {
            SelectValue::Written(written) => Some(written),
            SelectValue::Column(_) => None,
        }
    }
}

/// The SELECT list with its wildcards written out.
pub(super) fn expand(items: &[SelectItem], scope: &Scope) -> Result<Vec<SelectExpr>> {
    let mut expanded = Vec::with_capacity(items.len());
    for item in items {
        let before = expanded.len();
        match item {
            SelectItem::UnnamedExpr(expr) => {
                let name = own_name(expr).unwrap_or_else(|| format!("EXPR${before}"));
                expanded.push(SelectExpr::of(name, expr.clone()));
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                expanded.push(SelectExpr::of(alias.value.clone(), expr.clone()));
            }
            SelectItem::Wildcard(options) => {
                refuse_wildcard_options(options, item)?;
                if scope.columns.is_empty() {
                    return Err(SqlError::new("SELECT * requires a FROM clause").at(item));
                }
                expanded.extend(wildcard(scope, None));
            }
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                options,
            ) => {
                refuse_wildcard_options(options, item)?;
                let qualifier = name.0.last().and_then(|part| part.as_ident());
                let qualifier = qualifier.map(|ident| ident.value.as_str());
                expanded.extend(wildcard(scope, qualifier));
                if expanded.len() == before {
                    let unknown =
                        || SqlError::unknown_name(format!("unknown table '{name}'")).at(item);
                    expanded.extend(fields_of_row(scope, name).ok_or_else(unknown)?);
                }
            }
            other => return Err(SqlError::unsupported(format!("{other} in SELECT")).at(other)),
        }
        budget::spend(STEPS_PER_ITEM * (expanded.len() - before))?;
    }
    make_unique(&mut expanded);
    Ok(expanded)
}

fn refuse_wildcard_options(options: &WildcardAdditionalOptions, item: &SelectItem) -> Result<()> {
    if options.to_string().is_empty() {
        return Ok(());
    }
    Err(SqlError::unsupported(format!("{item} in SELECT")).at(item))
}

fn wildcard(scope: &Scope, qualifier: Option<&str>) -> Vec<SelectExpr> {
    let entries = scope.columns.iter().enumerate();
    let mut named: Vec<_> = entries
        .filter(|(_, entry)| match qualifier {
            None => matches!(entry.naming, Naming::Free | Naming::Common),
            Some(_) => {
                !matches!(entry.naming, Naming::Hidden | Naming::Explicit)
                    && entry.qualifier.as_deref() == qualifier
            }
        })
        .collect();
    if qualifier.is_none() {
        named.sort_by_key(|(_, entry)| entry.naming != Naming::Common);
    }
    let named = named.into_iter().map(|(index, entry)| SelectExpr {
        name: entry.column.name.clone(),
        expr: SelectValue::Column(index),
    });
    named.collect()
}

/// What `r.*` and `t.r.*` stand for, if `r` is a ROW.
fn fields_of_row(scope: &Scope, name: &ast::ObjectName) -> Option<Vec<SelectExpr>> {
    let path = name.0.iter().map(|part| part.as_ident().cloned());
    let path: Vec<ast::Ident> = path.collect::<Option<_>>()?;
    let fields = scope.fields(&path)?.into_iter().map(|field| {
        let mut names = path.clone();
        names.push(ast::Ident::with_quote('`', field.as_str()));
        SelectExpr::of(field, ast::Expr::CompoundIdentifier(names))
    });
    Some(fields.collect())
}

/// The name that an expression has without AS.
fn own_name(expr: &ast::Expr) -> Option<String> {
    match expr {
        ast::Expr::Identifier(name) => Some(name.value.clone()),
        ast::Expr::CompoundIdentifier(names) => Some(names.last()?.value.clone()),
        ast::Expr::Nested(inner) => own_name(inner),
        _ => None,
    }
}

/// A second `a` becomes `a0`, as in Flink.
fn make_unique(items: &mut [SelectExpr]) {
    let mut taken = HashSet::new();
    let mut next_number: HashMap<String, usize> = HashMap::new();
    for item in items {
        if !taken.insert(item.name.clone()) {
            let next = next_number.entry(item.name.clone()).or_default();
            while taken.contains(&format!("{}{next}", item.name)) {
                *next += 1;
            }
            item.name = format!("{}{next}", item.name);
            taken.insert(item.name.clone());
        }
    }
}
