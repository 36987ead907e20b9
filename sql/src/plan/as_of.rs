//! `JOIN ... FOR SYSTEM_TIME AS OF o.ts`: with the versions of a table at the time of each row, or, if that is processing time, with what a table
//! outside has when the row comes.

use datafusion_expr::Expr;
use sqlparser::ast::{self, TableFactor, TableVersion};
use weir_proto::v1::JoinKind;

use super::expr::Analyzer;
use super::join::{Sides, build, equality};
use super::query::Planner;
use super::rank::{self, RankKind};
use super::rel::{Column, JoinShape, Rel, RelOp, RelRef, as_input_ref};
use super::scope::Scope;
use super::{TimeAttribute, lookup, scan, upsert_key};
use crate::catalog::Relation;
use crate::error::{Result, SqlError};

/// A table of FROM as it is at the time of each row in front of it.
pub(super) struct AsOf {
    pub rel: RelRef,
    /// The column of the relations in front.
    time: usize,
    /// Set if rows are looked up.
    lookup: Option<lookup::Settings>,
}

/// A table without its version, and the time.
pub(super) fn version(factor: &TableFactor) -> Option<(TableFactor, &ast::Expr)> {
    let TableFactor::Table {
        version: Some(TableVersion::ForSystemTimeAsOf(time)),
        ..
    } = factor
    else {
        return None;
    };
    let mut plain = factor.clone();
    if let TableFactor::Table { version, .. } = &mut plain {
        *version = None;
    }
    Some((plain, time))
}

impl Planner<'_> {
    /// Plans the table. `whole` names the relations in front.
    pub(super) fn as_of(
        &mut self,
        (factor, time): (&TableFactor, &ast::Expr),
        whole: &Scope,
    ) -> Result<(AsOf, Scope)> {
        let column = match Analyzer::new(whole, "FOR SYSTEM_TIME AS OF")?.typed(time) {
            Ok((typed, _)) => as_input_ref(&typed).filter(|at| *at < whole.columns.len()),
            Err(_) if is_of(factor, time) => None,
            Err(error) => {
                return Err(error.hint("the time attribute must come from the left table"));
            }
        };
        let attribute = column.and_then(|at| whole.columns[at].column.time);
        let (Some(column), Some(attribute)) = (column, attribute) else {
            return Err(SqlError::new(
                "FOR SYSTEM_TIME AS OF requires a time attribute of the left table",
            )
            .at(time)
            .hint("use a column that has a WATERMARK or is defined AS PROCTIME()"));
        };
        if attribute == TimeAttribute::Rowtime {
            let (rel, scope) = self.relation(factor)?;
            let as_of = AsOf {
                rel,
                time: column,
                lookup: None,
            };
            return Ok((as_of, scope));
        }
        let TableFactor::Table { name, alias, .. } = factor else {
            return Err(
                SqlError::unsupported("a lookup join with anything other than a table").at(factor),
            );
        };
        let Relation::Table(table) = self.catalog.resolve(name)? else {
            return Err(SqlError::new(format!(
                "a lookup join requires a table, but '{name}' is a view"
            ))
            .at(name)
            .hint(
                "to join a versioned view, use an event-time attribute in FOR SYSTEM_TIME AS OF",
            ));
        };
        let options = crate::parse::hints::table_options(match factor {
            TableFactor::Table { with_hints, .. } => with_hints,
            _ => &[],
        });
        let rel = scan::looked_up(&table.with_options(&options)).map_err(|mut error| {
            error.position = None;
            error.at(name)
        })?;
        let own = crate::statement::relation_name(name)?.value.clone();
        if alias
            .as_ref()
            .is_some_and(|alias| !alias.columns.is_empty())
        {
            return Err(SqlError::unsupported("a column alias list on a lookup table").at(name));
        }
        let shown = alias.as_ref().map_or(&own, |alias| &alias.name.value);
        let settings = self.lookups.settings(&[shown, &own])?;
        let scope = Scope::of_relation(Some(shown), &rel.columns);
        let as_of = AsOf {
            rel,
            time: column,
            lookup: Some(settings),
        };
        Ok((as_of, scope))
    }
}

/// Whether an expression is a column of this very table.
fn is_of(factor: &TableFactor, expr: &ast::Expr) -> bool {
    let (TableFactor::Table { name, alias, .. }, ast::Expr::CompoundIdentifier(names)) =
        (factor, expr)
    else {
        return false;
    };
    let own = name.0.last().and_then(|part| part.as_ident());
    let mut own = own.into_iter().chain(alias.iter().map(|alias| &alias.name));
    own.any(|own| names.first().is_some_and(|first| first.value == own.value))
}

impl AsOf {
    /// The join. `conditions` are over left columns ++ the table's.
    pub(super) fn join(
        self,
        kind: JoinKind,
        left: RelRef,
        conditions: Vec<Expr>,
    ) -> Result<RelRef> {
        if !matches!(kind, JoinKind::Inner | JoinKind::Left) {
            return Err(SqlError::new(
                "FOR SYSTEM_TIME AS OF supports only INNER JOIN and LEFT JOIN",
            ));
        }
        match self.lookup {
            Some(settings) => by_lookup(kind, left, self.rel, settings, conditions),
            None => by_version(kind, left, self.rel, self.time, conditions),
        }
    }
}

fn by_version(
    kind: JoinKind,
    left: RelRef,
    right: RelRef,
    time: usize,
    conditions: Vec<Expr>,
) -> Result<RelRef> {
    if left.columns[time].time != Some(TimeAttribute::Rowtime) {
        return Err(SqlError::new(format!(
            "column '{}' in FOR SYSTEM_TIME AS OF is no longer a time attribute after an earlier \
             join",
            left.columns[time].name
        ))
        .hint("put the temporal join before the other joins"));
    }
    let is_rowtime = |column: &Column| column.time == Some(TimeAttribute::Rowtime);
    let right_time = right.columns.iter().position(is_rowtime).ok_or_else(|| {
        SqlError::new(
            "the versioned table of a temporal join requires an event-time attribute; declare a \
             WATERMARK on it",
        )
    })?;
    let key = unique_key(&right)
        .filter(|key| !key.is_empty())
        .ok_or_else(|| {
            SqlError::new("the versioned table of a temporal join requires a primary key").hint(
                "declare a PRIMARY KEY, or deduplicate with ROW_NUMBER() OVER (PARTITION BY key \
                 ORDER BY time DESC) = 1",
            )
        })?;
    let mut sides = Sides::default();
    let mut joined = Vec::new();
    for condition in conditions {
        let found = equality(&condition, &left, &right)?;
        let column = found.as_ref().and_then(|found| as_input_ref(&found.right));
        let column = column.filter(|at| key.contains(at) && !joined.contains(at));
        match (found, column) {
            (Some(found), Some(column)) => {
                joined.push(column);
                sides.keys.push(found);
            }
            _ => sides.residual.push(condition),
        }
    }
    if let Some(missing) = key.iter().find(|column| !joined.contains(column)) {
        return Err(SqlError::new(format!(
            "temporal join condition must include the full primary key: no equality condition on \
             '{}'",
            right.columns[*missing].name
        )));
    }
    let all = versions(&right);
    let shape = JoinShape::Temporal {
        left: time,
        right: right_time,
        newest_only: all.is_some(),
    };
    build(kind, shape, left, all.unwrap_or(right), sides)
}

/// The rows of which a relation keeps the last one of each key by event time: each of them was a version, also if several came at once.
fn versions(rel: &RelRef) -> Option<RelRef> {
    match &rel.op {
        RelOp::Rank(rank) => match rank::kind(rank) {
            RankKind::Deduplicate {
                time: Some(_),
                keep_last: true,
            } => Some(rank.input.clone()),
            _ => None,
        },
        RelOp::Calc {
            input,
            filter: None,
            projection,
        } => Some(Rel::calc(
            versions(input)?,
            None,
            projection.clone(),
            rel.columns.clone(),
        )),
        _ => None,
    }
}

fn by_lookup(
    kind: JoinKind,
    left: RelRef,
    right: RelRef,
    settings: lookup::Settings,
    conditions: Vec<Expr>,
) -> Result<RelRef> {
    let mut sides = Sides::default();
    for condition in conditions {
        match equality(&condition, &left, &right)? {
            Some(key) if !key.null_safe && is_stored(&right, &key.right) => sides.keys.push(key),
            _ => sides.residual.push(condition),
        }
    }
    if sides.keys.is_empty() {
        return Err(SqlError::new(
            "a lookup join requires an equality condition on a column of the lookup table",
        ));
    }
    build(kind, JoinShape::Lookup(settings), left, right, sides)
}

/// Whether the system outside has a column: it can be asked by it.
fn is_stored(table: &Rel, key: &Expr) -> bool {
    match (&table.op, as_input_ref(key)) {
        (RelOp::Scan(scan), Some(at)) => {
            as_input_ref(&scan.projection[at]).is_some_and(|read| scan.read[read].1.is_none())
        }
        _ => false,
    }
}

/// The columns of which no two rows have the same values at one time.
pub(super) fn unique_key(rel: &RelRef) -> Option<Vec<usize>> {
    match &rel.op {
        RelOp::Scan(scan) => {
            let names = scan.table.primary_key.iter();
            names
                .map(|name| rel.columns.iter().position(|column| column.name == *name))
                .collect()
        }
        RelOp::Calc {
            input, projection, ..
        } => {
            let key = unique_key(input)?;
            let place = |column: &usize| {
                let mut columns = projection.iter().map(as_input_ref);
                columns.position(|at| at == Some(*column))
            };
            key.iter().map(place).collect()
        }
        RelOp::Over(over) => unique_key(&over.input),
        _ => upsert_key(rel),
    }
}
