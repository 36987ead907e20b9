//! Refuses what sqlparser reads and Flink SQL does not have, or what has no plan yet, so that no part of a query is ever read and then ignored.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Distinct, Expr, Function, FunctionArgumentClause, FunctionArguments, ObjectName, Query, Select,
    SelectFlavor, SelectItem, SetExpr, TableFactor, TableVersion, Visitor,
};

use super::reserved;
use crate::error::{Result, SqlError};
use crate::statement::Statement;
use crate::visit;

/// All queries in a statement.
pub(crate) fn check_statement(statement: &mut Statement) -> Result<()> {
    let check = |query: &Query| visit::nodes(query, &mut Check).continue_ok();
    for insert in statement.inserts_mut() {
        check(&insert.query)?;
    }
    statement.query_mut().map_or(Ok(()), |query| check(query))
}

struct Check;

fn foreign(what: &str) -> SqlError {
    SqlError::new(format!("{what} is not part of Flink SQL"))
}

/// The first refusal whose condition holds.
fn first(refusals: impl IntoIterator<Item = (bool, SqlError)>) -> Option<SqlError> {
    refusals
        .into_iter()
        .find_map(|(holds, error)| holds.then_some(error))
}

fn end(error: Option<SqlError>, place: &impl sqlparser::ast::Spanned) -> ControlFlow<SqlError> {
    match error {
        Some(error) => ControlFlow::Break(error.at(place)),
        None => ControlFlow::Continue(()),
    }
}

impl Visitor for Check {
    type Break = SqlError;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<SqlError> {
        let body = match query.body.as_ref() {
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                Some("a data-modifying statement inside a query")
            }
            SetExpr::Table(_) => Some("this form of TABLE"),
            _ => None,
        };
        let recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        let error = first([
            (!query.locks.is_empty(), foreign("FOR UPDATE")),
            (query.for_clause.is_some(), foreign("FOR XML / FOR JSON")),
            (query.settings.is_some(), foreign("SETTINGS")),
            (query.format_clause.is_some(), foreign("FORMAT")),
            (!query.pipe_operators.is_empty(), foreign("|>")),
            (recursive, SqlError::unsupported("WITH RECURSIVE")),
            (body.is_some(), foreign(body.unwrap_or_default())),
        ]);
        end(error, query)
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<SqlError> {
        let distinct_on = matches!(select.distinct, Some(Distinct::On(_)));
        let starts_with_from = !matches!(select.flavor, SelectFlavor::Standard);
        let error = first([
            (distinct_on, foreign("DISTINCT ON")),
            (select.top.is_some(), foreign("TOP")),
            (select.exclude.is_some(), foreign("EXCLUDE")),
            (select.into.is_some(), foreign("SELECT INTO")),
            (!select.lateral_views.is_empty(), foreign("LATERAL VIEW")),
            (select.prewhere.is_some(), foreign("PREWHERE")),
            (!select.connect_by.is_empty(), foreign("CONNECT BY")),
            (!select.cluster_by.is_empty(), foreign("CLUSTER BY")),
            (!select.distribute_by.is_empty(), foreign("DISTRIBUTE BY")),
            (!select.sort_by.is_empty(), foreign("SORT BY")),
            (select.value_table_mode.is_some(), foreign("SELECT AS")),
            (starts_with_from, foreign("FROM before SELECT")),
            (
                select.projection.iter().any(has_wildcard_options),
                foreign("EXCEPT, EXCLUDE, REPLACE or RENAME after *"),
            ),
            (
                select.projection.iter().any(has_text_alias),
                foreign("a string literal as a column alias").hint("use AS `name`"),
            ),
        ]);
        let names = select.projection.iter().filter_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(alias),
            _ => None,
        });
        let reserved = names.map(reserved::check).find_map(Result::err);
        end(error.or(reserved), select)
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<SqlError> {
        let name = match expr {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(names) => names.first(),
            Expr::Function(function) if has_where(function) => {
                let error = foreign("WHERE in an argument list").hint("use FILTER (WHERE ...)");
                return end(Some(error), expr);
            }
            _ => None,
        };
        end(name.and_then(|name| reserved::check(name).err()), expr)
    }

    fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<SqlError> {
        let mut names = relation.0.iter().filter_map(|part| part.as_ident());
        end(names.try_for_each(reserved::check).err(), relation)
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<SqlError> {
        let error = match factor {
            TableFactor::Table {
                name,
                args,
                version,
                with_hints,
                partitions,
                with_ordinality,
                json_path,
                sample,
                index_directives,
                inheritance,
                ..
            } => first([
                (
                    !matches!(version, None | Some(TableVersion::ForSystemTimeAsOf(_))),
                    foreign("this table version clause"),
                ),
                (
                    !with_hints.is_empty(),
                    foreign("WITH (...) after a table name"),
                ),
                (
                    !partitions.is_empty(),
                    foreign("PARTITION after a table name"),
                ),
                (
                    *with_ordinality && !name.to_string().eq_ignore_ascii_case("UNNEST"),
                    foreign("WITH ORDINALITY without UNNEST"),
                ),
                (
                    json_path.is_some(),
                    foreign("a JSON path after a table name"),
                ),
                (
                    sample.is_some() && (version.is_some() || args.is_some()),
                    SqlError::unsupported(
                        "TABLESAMPLE on a table function or with FOR SYSTEM_TIME AS OF",
                    ),
                ),
                (!index_directives.is_empty(), foreign("an index hint")),
                (inheritance.is_some(), foreign("table inheritance")),
            ]),
            TableFactor::Derived {
                lateral: true,
                sample: Some(_),
                ..
            } => Some(SqlError::unsupported("TABLESAMPLE on a LATERAL subquery")),
            TableFactor::Pivot { .. } => Some(foreign("PIVOT")),
            TableFactor::Unpivot { .. } | TableFactor::UnpivotExpr { .. } => {
                Some(foreign("UNPIVOT"))
            }
            TableFactor::JsonTable { .. } => Some(foreign("JSON_TABLE")),
            TableFactor::OpenJsonTable { .. } => Some(foreign("OPENJSON")),
            TableFactor::XmlTable { .. } => Some(foreign("XMLTABLE")),
            TableFactor::SemanticView { .. } => Some(foreign("SEMANTIC_VIEW")),
            _ => None,
        };
        end(error, factor)
    }
}

fn has_where(function: &Function) -> bool {
    let is_where = |clause| matches!(clause, &FunctionArgumentClause::Where(_));
    matches!(&function.args, FunctionArguments::List(list) if list.clauses.iter().any(is_where))
}

fn has_text_alias(item: &SelectItem) -> bool {
    matches!(item, SelectItem::ExprWithAlias { alias, .. } if alias.quote_style == Some('\''))
}

fn has_wildcard_options(item: &SelectItem) -> bool {
    let options = match item {
        SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => options,
        SelectItem::ExprWithAliases { .. } => return true,
        _ => return false,
    };
    options.opt_ilike.is_some()
        || options.opt_exclude.is_some()
        || options.opt_except.is_some()
        || options.opt_replace.is_some()
        || options.opt_rename.is_some()
}
