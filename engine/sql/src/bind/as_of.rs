//! `JOIN ... FOR SYSTEM_TIME AS OF o.ts`: with the versions of a table at the time of each row, or, if that is processing time, with what the table
//! has when the row comes. A connector that can look rows up is asked for them, and any other table is read.

use datafusion_expr::Expr;
use sqlparser::ast::{self, Spanned, TableFactor, TableVersion};
use sqlparser::tokenizer::Location;
use weir_dataflow::types::LogicalType;
use weir_proto::v1::{JoinKind, WindowKind};

use super::changelog_normalize::normalized_as;
use super::expr::Analyzer;
use super::java::table;
use super::query::Binder;
use super::scope::Scope;
use super::table_keys::Inputs;
use super::{call, filtered_versions, scan};
use crate::catalog::{Relation, Table};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::hints;
use crate::rel::inputs::as_input_ref;
use crate::rel::join::build;
use crate::rel::keys::{unique_key, upsert_keys};
use crate::rel::lookup::Settings;
use crate::rel::python::PythonOp;
use crate::rel::rank::{self, RankKind};
use crate::rel::{
    self, Column, JoinShape, KeyedChanges, Over, Rank, Rel, RelOp, RelRef, TimeAttribute, Unnest,
};
use crate::{java, statement};

/// A table of FROM as it is at the time of each row in front of it.
pub(super) struct AsOf {
    pub rel: RelRef,
    time: Time,
    /// Only for processing time.
    settings: Option<Settings>,
}

/// The time after AS OF, with its column in the relations in front.
#[derive(Clone, Copy)]
enum Time {
    Event(usize),
    Processing,
    /// A TIMESTAMP_LTZ that is no time attribute. It is valid if it derives from processing time, which shows once the left input is joined.
    Derived(usize, Location),
}

impl Time {
    fn of(
        context: &PlanContext<'_>,
        factor: &TableFactor,
        written: &ast::Expr,
        (first, front): (&Rel, &Scope),
    ) -> Result<Self> {
        // Flink takes the bare name for the function.
        let is_function = call::is_proctime(written)
            || matches!(written, ast::Expr::Identifier(name)
                if name.value.eq_ignore_ascii_case("proctime")
                    && front.columns.iter().all(|it| it.column.name != name.value));
        if is_function {
            return Ok(Self::Processing);
        }
        let column = match Analyzer::new(context, front, "FOR SYSTEM_TIME AS OF")?.typed(written) {
            Ok((typed, _)) => as_input_ref(&typed),
            Err(_) if is_of(factor, written) => None,
            Err(error) => {
                return Err(error.hint("the time attribute must come from the left table"));
            }
        };
        let place = written.span().start;
        let found = column.and_then(|at| Some((at, &front.columns.get(at)?.column)));
        let Some((at, column)) = found else {
            return Err(no_time_attribute(place));
        };
        match (column.time, &column.field.logical_type) {
            (Some(TimeAttribute::Rowtime), _) => Ok(Self::Event(at)),
            (Some(TimeAttribute::Proctime), _) => Ok(Self::Processing),
            (None, _) if at < first.columns.len() && is_event_time(first, at) => {
                Ok(Self::Event(at))
            }
            (None, LogicalType::TimestampLtz(3)) => Ok(Self::Derived(at, place)),
            (None, _) => Err(no_time_attribute(place)),
        }
    }
}

fn no_time_attribute(place: Location) -> SqlError {
    SqlError::new("FOR SYSTEM_TIME AS OF requires a time attribute of the left table")
        .at_location(place)
        .hint("use a column that has a WATERMARK or is defined AS PROCTIME()")
}

/// Whether the watermark applies to a column. That includes the time column of a window function that does not hold rows back.
fn is_event_time(rel: &Rel, column: usize) -> bool {
    if rel.columns[column].time == Some(TimeAttribute::Rowtime) {
        return true;
    }
    let in_input = |input: &Rel, at: usize| at < input.columns.len() && is_event_time(input, at);
    match &rel.op {
        RelOp::Calc(input, _, projection) => {
            as_input_ref(&projection[column]).is_some_and(|at| in_input(input, at))
        }
        RelOp::WindowAssign { input, window } => {
            window.kind != WindowKind::Session
                && window.time_column == column
                && in_input(input, column)
        }
        RelOp::Unnest(Unnest { input, .. }) => in_input(input, column),
        RelOp::Join(join) => match join.shape {
            JoinShape::Temporal { left, .. } => left == column && in_input(&join.left, column),
            JoinShape::Current(_) | JoinShape::Lookup(_) => in_input(&join.left, column),
            _ => false,
        },
        _ => false,
    }
}

/// Whether a column holds a processing time that has passed a join or an aggregate such as MAX.
fn derives_from_proctime(rel: &Rel, column: usize) -> bool {
    if rel.columns[column].time == Some(TimeAttribute::Proctime) {
        return true;
    }
    let source = match &rel.op {
        RelOp::Calc(input, _, projection) => {
            as_input_ref(&projection[column]).map(|at| (input, at))
        }
        op if let Some((input, keys, aggregates)) = op.as_aggregate() => {
            let argument = || aggregates.get(column - keys.len())?.arguments.first();
            keys.get(column).or_else(argument).map(|at| (input, *at))
        }
        RelOp::Join(join) => Some(match column.checked_sub(join.left.columns.len()) {
            Some(at) => (&join.right, at),
            None => (&join.left, column),
        }),
        RelOp::Union { inputs } => inputs.first().map(|input| (input, column)),
        RelOp::WindowAssign { input, .. }
        | RelOp::Rank(Rank { input, .. })
        | RelOp::Over(Over { input, .. })
        | RelOp::Python(PythonOp { input, .. })
        | RelOp::Unnest(Unnest { input, .. }) => {
            (column < input.columns.len()).then_some((input, column))
        }
        _ => None,
    };
    source.is_some_and(|(input, at)| derives_from_proctime(input, at))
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

impl Binder<'_> {
    /// Plans the table. `front` has the first relation of FROM, and the names of all relations in front.
    pub(super) fn as_of(
        &mut self,
        (factor, time): (&TableFactor, &ast::Expr),
        front: (&Rel, &Scope),
    ) -> Result<(AsOf, Scope)> {
        let time = Time::of(self.context, factor, time, front)?;
        if let Time::Event(_) = time {
            let (rel, scope) = self.relation(factor)?;
            return Ok((AsOf::new(rel, time, None), scope));
        }
        let TableFactor::Table {
            name,
            alias,
            with_hints,
            ..
        } = factor
        else {
            return Err(
                SqlError::unsupported("a lookup join with anything other than a table").at(factor),
            );
        };
        let own = statement::relation_name(name)?.value.clone();
        let shown = alias.as_ref().map_or(&own, |alias| &alias.name.value);
        let looked_up = match self.catalog.resolve(name)? {
            Relation::Table(table) => {
                let table = table.with_options(&hints::table_options(with_hints));
                self.looked_up(&table)
                    .map_err(|error| error.unlocated().at(name))?
            }
            Relation::View(_) => None,
        };
        let renames = alias.iter().any(|alias| !alias.columns.is_empty());
        let (rel, scope) = match looked_up {
            None => self.relation(factor)?,
            Some(_) if renames => {
                return Err(
                    SqlError::unsupported("a column alias list on a lookup table").at(name),
                );
            }
            Some(rel) => {
                let scope = Scope::of_relation(Some(shown), &rel.columns);
                (rel, scope)
            }
        };
        let [in_catalog, whole] = self.catalog.path(name)?.qualified_names();
        let settings = Some(self.lookup_settings(&[shown, &own, &in_catalog, &whole])?);
        Ok((AsOf::new(rel, time, settings), scope))
    }

    /// `None` if the table has to be read instead.
    fn looked_up(&self, table: &Table) -> Result<Option<RelRef>> {
        let connector = rel::table::connector(table)?;
        if table::reads(self.context, table) {
            let what = format!("a lookup join with connector '{connector}'");
            return Err(rel::table::in_table(table, java::unsupported(&what)));
        }
        scan::is_looked_up(self.context, table, connector)
            .then(|| scan::looked_up(self.context, table))
            .transpose()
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
    fn new(rel: RelRef, time: Time, settings: Option<Settings>) -> Self {
        Self {
            rel,
            time,
            settings,
        }
    }

    /// The rows that a table which is read has when each row arrives.
    pub(super) fn current(rel: RelRef, settings: Settings) -> Self {
        Self::new(rel, Time::Processing, Some(settings))
    }

    /// The join. `conditions` are over left columns ++ the table's.
    pub(super) fn join(
        self,
        context: &PlanContext<'_>,
        kind: JoinKind,
        left: RelRef,
        conditions: Vec<Expr>,
    ) -> Result<RelRef> {
        if !matches!(kind, JoinKind::Inner | JoinKind::Left) {
            return Err(SqlError::new(
                "FOR SYSTEM_TIME AS OF supports only INNER JOIN and LEFT JOIN",
            ));
        }
        let is_looked_up = matches!(&self.rel.op, RelOp::Scan(scan) if scan.looked_up);
        match (self.time, self.settings) {
            (Time::Event(time), _) => {
                filtered_versions::join(left, self.rel, conditions, |left, right, conditions| {
                    by_version(context, kind, left, right, time, conditions)
                })
            }
            (Time::Derived(time, place), _) if !derives_from_proctime(&left, time) => {
                Err(no_time_attribute(place))
            }
            (_, Some(settings)) if is_looked_up => {
                let sides = Inputs::new(context, &left, &self.rel).by_lookup(&conditions)?;
                build(kind, JoinShape::Lookup(settings), left, self.rel, sides)
            }
            (_, Some(settings)) => {
                let join = by_current_row(context, kind, left, &self.rel, settings, conditions)?;
                let mut scans = rel::walk::scans(vec![&self.rel]).into_iter();
                scans.try_for_each(|scan| check_loadable(context, scan))?;
                Ok(join)
            }
            (_, None) => Err(SqlError::new("internal error: the lookup has no settings")),
        }
    }
}

fn by_version(
    context: &PlanContext<'_>,
    kind: JoinKind,
    left: RelRef,
    right: RelRef,
    time: usize,
    conditions: Vec<Expr>,
) -> Result<RelRef> {
    if !is_event_time(&left, time) {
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
                "declare a PRIMARY KEY and keep all its columns in any view or subquery, \
                 or deduplicate with ROW_NUMBER() OVER (PARTITION BY key \
                 ORDER BY time DESC) = 1",
            )
        })?;
    let sides = Inputs::new(context, &left, &right).by_primary_key(&[key], &conditions)?;
    let all = versions(&right, true);
    let shape = JoinShape::Temporal {
        left: time,
        right: right_time,
        newest_only: all.is_some(),
    };
    let as_versions = |changes| match changes {
        KeyedChanges::Events | KeyedChanges::ExpiringEvents => KeyedChanges::Versions,
        KeyedChanges::Upserts => KeyedChanges::UpsertVersions,
        other => other,
    };
    let right = all.unwrap_or_else(|| normalized_as(&right, as_versions));
    build(kind, shape, left, right, sides)
}

/// A table that is read only in part would silently lack keys.
fn check_loadable(context: &PlanContext<'_>, scan: &rel::Scan) -> Result<()> {
    let (connector, options) = (rel::table::connector(&scan.table)?, &scan.table.options);
    let error = if scan.jar.is_some() {
        java::unsupported("a processing-time temporal join with a connector from a jar")
    } else if let Some(option) = context.connectors().missing_start(connector, options) {
        SqlError::new(
            "the table of a processing-time temporal join requires a start position, because the default skips existing keys",
        )
        .hint(format!("set {option}"))
    } else {
        return Ok(());
    };
    Err(rel::table::in_table(&scan.table, error))
}

fn by_current_row(
    context: &PlanContext<'_>,
    kind: JoinKind,
    left: RelRef,
    right: &RelRef,
    settings: Settings,
    conditions: Vec<Expr>,
) -> Result<RelRef> {
    let mut keys = upsert_keys(right);
    keys.retain(|key| !key.is_empty());
    if keys.is_empty() {
        return Err(SqlError::new(
            "the table of a processing-time temporal join requires a primary key, unless its connector supports lookups",
        )
        .hint(
            "declare a PRIMARY KEY and keep all its columns in any view or subquery, \
                 or deduplicate in a view with ROW_NUMBER() OVER (PARTITION BY key \
             ORDER BY time DESC) = 1",
        ));
    }
    let sides = Inputs::new(context, &left, right).by_primary_key(&keys, &conditions)?;
    // Such a join retracts all results of a changed row before it emits the new ones.
    let has_gaps = |rel: &&RelRef| {
        rel.updating && matches!(&rel.op, RelOp::Join(join) if join.shape == JoinShape::Regular)
    };
    if rel::walk::distinct(right).iter().any(has_gaps) {
        return Err(SqlError::new(
            "the table of a processing-time temporal join cannot contain an updating regular join, whose rows are missing while they change",
        )
        .hint("join each of its tables with FOR SYSTEM_TIME AS OF instead"));
    }
    // If a row expired in the normalization, its deletion would never reach the join.
    let as_lasting = |changes| match changes {
        KeyedChanges::Upserts => KeyedChanges::LastingUpserts,
        KeyedChanges::ExpiringEvents => KeyedChanges::Events,
        other => other,
    };
    let right = versions(right, false).unwrap_or_else(|| normalized_as(right, as_lasting));
    build(kind, JoinShape::Current(settings), left, right, sides)
}

/// The rows of which a relation keeps the last one of each key, by event time or else by arrival: each of them was a version, also if
/// several came at once.
fn versions(rel: &RelRef, by_event_time: bool) -> Option<RelRef> {
    match &rel.op {
        RelOp::Rank(rank) => match rank::kind(rank) {
            RankKind::Deduplicate {
                time,
                keep_last: true,
            } if time.is_some() == by_event_time => Some(rank.input.clone()),
            _ => None,
        },
        RelOp::Calc(input, None, projection) => Some(Rel::calc(
            versions(input, by_event_time)?,
            None,
            projection.clone(),
            rel.columns.clone(),
        )),
        _ => None,
    }
}
