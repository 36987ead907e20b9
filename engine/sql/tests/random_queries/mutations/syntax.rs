//! Prints and walks sqlparser's trees.
//!
//! A mutation may put any text into a tree with [`raw`]. It becomes a tree when the script is planned.

use std::fmt::Display;
use std::ops::ControlFlow::{self, Continue};

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, InTarget, ObjectName,
    OrderByOptions, OrderBySort, Query, Select, SelectItem, SetExpr, TableFactor, VisitMut,
    VisitorMut, WindowType,
};
use weir_sql::{Statement, parse_script};

pub fn raw(text: impl Into<String>) -> Expr {
    Expr::Identifier(Ident::new(text))
}

pub fn parse_query(text: &str) -> Option<Query> {
    match parse_script(text).ok()?.pop()?.statement {
        Statement::Query(query) => Some(*query),
        _ => None,
    }
}

pub fn parse_select(text: &str) -> Option<Select> {
    match *parse_query(text)?.body {
        SetExpr::Select(select) => Some(*select),
        _ => None,
    }
}

pub fn parse_factor(text: &str) -> Option<TableFactor> {
    let mut select = parse_select(&format!("SELECT * FROM {text}"))?;
    Some(select.from.pop()?.relation)
}

pub fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

enum Node<'a> {
    /// With the number of queries around it.
    Expr(&'a mut Expr, usize),
    Factor(&'a mut TableFactor),
    Select(&'a mut Select),
    Query(&'a mut Query),
}

/// The only visitor, because each one adds seconds to the build.
struct Walk<'a> {
    depth: usize,
    visit: &'a mut dyn FnMut(Node<'_>),
}

impl VisitorMut for Walk<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        (self.visit)(Node::Query(query));
        Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        (self.visit)(Node::Select(select));
        Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        (self.visit)(Node::Factor(factor));
        Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        (self.visit)(Node::Expr(expr, self.depth));
        Continue(())
    }
}

/// Children come before their parents.
#[allow(clippy::disallowed_methods)]
fn walk(tree: &mut impl VisitMut, visit: &mut dyn FnMut(Node<'_>)) {
    let _ = tree.visit(&mut Walk { depth: 0, visit });
}

/// The Flink syntax that the parser represents by this call, if any.
fn special_form(call: &Function) -> Option<String> {
    let name = call.name.to_string().to_uppercase();
    let (FunctionArguments::List(arguments), "MAP" | "TABLE") = (&call.args, name.as_str()) else {
        return None;
    };
    let arguments = list(&arguments.args);
    let keyword = if arguments.starts_with('(') {
        ""
    } else {
        "TABLE "
    };
    Some(match &call.over {
        _ if name == "MAP" => format!("MAP[{arguments}]"),
        Some(WindowType::WindowSpec(over)) => format!(
            "{keyword}{arguments} PARTITION BY ({})",
            list(&over.partition_by)
        ),
        _ => format!("{keyword}{arguments}"),
    })
}

/// Some forms, such as hints and the clauses of JSON functions, give a text that does not parse.
pub fn print<T: VisitMut + Display + Clone>(tree: &T) -> String {
    let mut tree = tree.clone();
    walk(&mut tree, &mut |node| match node {
        Node::Expr(expr, _) => {
            if let Expr::Function(call) = expr
                && let Some(text) = special_form(call)
            {
                *expr = raw(text);
            }
        }
        // sqlparser would print FOR SYSTEM_TIME after the alias.
        Node::Factor(TableFactor::Table { name, version, .. }) => {
            if let Some(version) = version.take() {
                *name = ObjectName::from(Ident::new(format!("{name} {version}")));
            }
        }
        _ => {}
    });
    tree.to_string()
}

pub fn each_expr(tree: &mut impl VisitMut, visit: &mut dyn FnMut(&mut Expr)) {
    walk(tree, &mut |node| {
        if let Node::Expr(expr, _) = node {
            visit(expr);
        }
    });
}

/// Like [`each_expr`], but leaves out subqueries.
pub fn each_own_expr(tree: &mut impl VisitMut, visit: &mut dyn FnMut(&mut Expr)) {
    walk(tree, &mut |node| {
        if let Node::Expr(expr, 0) = node {
            visit(expr);
        }
    });
}

pub fn each_select(query: &mut Query, visit: &mut dyn FnMut(&mut Select)) {
    walk(query, &mut |node| {
        if let Node::Select(select) = node {
            visit(select);
        }
    });
}

pub fn each_query(query: &mut Query, visit: &mut dyn FnMut(&mut Query)) {
    walk(query, &mut |node| {
        if let Node::Query(query) = node {
            visit(query);
        }
    });
}

pub fn factors(select: &mut Select) -> Vec<&mut TableFactor> {
    let factors = select.from.iter_mut().flat_map(|from| {
        let joined = from.joins.iter_mut().map(|join| &mut join.relation);
        std::iter::once(&mut from.relation).chain(joined)
    });
    factors.collect()
}

pub fn alias(factor: &mut TableFactor) -> Option<&mut sqlparser::ast::TableAlias> {
    match factor {
        TableFactor::Table { alias, .. }
        | TableFactor::Derived { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::MatchRecognize { alias, .. } => alias.as_mut(),
        _ => None,
    }
}

/// What the columns of a table or subquery are prefixed with.
pub fn qualifier(factor: &mut TableFactor) -> Option<String> {
    match (alias(factor).map(|alias| alias.name.to_string()), factor) {
        (None, TableFactor::Table { name, .. }) => Some(name.to_string()),
        (alias, _) => alias,
    }
}

pub fn item_expr(item: &mut SelectItem) -> Option<&mut Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

pub fn item_name(item: &SelectItem) -> Option<&Ident> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias),
        SelectItem::UnnamedExpr(expr) => column_name(expr),
        _ => None,
    }
}

/// The last part of a column reference.
pub fn column_name(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

pub fn operands(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::BinaryOp { left, right, .. } => vec![left, right],
        Expr::Between {
            expr, low, high, ..
        } => vec![expr, low, high],
        Expr::UnaryOp { expr, .. }
        | Expr::Cast { expr, .. }
        | Expr::Floor { expr, .. }
        | Expr::Ceil { expr, .. } => vec![expr],
        Expr::In {
            target: InTarget::List(list),
            ..
        }
        | Expr::Tuple(list) => list.iter_mut().collect(),
        Expr::Array(array) => array.elem.iter_mut().collect(),
        Expr::GroupingSets(sets) | Expr::Cube(sets) | Expr::Rollup(sets) => {
            sets.iter_mut().flatten().collect()
        }
        Expr::Case {
            conditions,
            else_result,
            ..
        } => {
            let results = conditions.iter_mut().map(|when| &mut when.result);
            results.chain(else_result.as_deref_mut()).collect()
        }
        Expr::Function(call) => {
            let FunctionArguments::List(arguments) = &mut call.args else {
                return Vec::new();
            };
            let unnamed = arguments
                .args
                .iter_mut()
                .filter_map(|argument| match argument {
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
                    _ => None,
                });
            unnamed.collect()
        }
        _ => Vec::new(),
    }
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && character != '_'
}

pub fn mentions(text: &str, name: &str) -> bool {
    text.contains(name) && text.split(is_separator).any(|word| word == name)
}

/// Replaces a word, except in string literals.
pub fn renamed(text: &str, from: &str, to: &str) -> String {
    let (mut result, mut is_literal) = (String::new(), false);
    for piece in text.split_inclusive(is_separator) {
        match piece.strip_prefix(from) {
            Some(rest) if !is_literal && rest.chars().all(is_separator) => {
                result.extend([to, rest])
            }
            _ => result += piece,
        }
        is_literal ^= piece.ends_with('\'');
    }
    result
}

pub fn reverse(order: &mut OrderByOptions) {
    order.sort = Some(match order.sort {
        Some(OrderBySort::Desc) => OrderBySort::Asc,
        _ => OrderBySort::Desc,
    });
}
