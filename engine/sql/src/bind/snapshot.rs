//! `JOIN LATERAL SNAPSHOT(TABLE t)`: the processing-time temporal join with a table that is read, also if its connector has lookups.

use sqlparser::ast::{FunctionArg, Ident, ObjectName, TableAlias, TableFactor};
use weir_proto::v1::JoinKind;

use super::as_of::AsOf;
use super::from::aliased;
use super::python::table::lateral_function;
use super::query::Binder;
use super::scope::Scope;
use super::signature::{self, Signature, TvfInput, plain_arguments};
use crate::error::{Result, SqlError};
use crate::rel::keys::upsert_keys;
use crate::rel::{Rel, RelRef, TimeAttribute};
use crate::statement::relation_name;

const NAME: &str = "SNAPSHOT";
const USAGE: &str =
    "usage: JOIN LATERAL SNAPSHOT(input => TABLE t, on_time => DESCRIPTOR(column)) AS s ON ...";

/// Flink's parameters after `input` and `on_time`, each with what holds instead.
const REFUSED: [(&str, &str); 3] = [
    (
        "load_completed_time",
        "the table is always read to its current end before the first row is joined",
    ),
    (
        "load_completed_idle_timeout",
        "the load ends at the table's current end, so a quiet table does not delay it",
    ),
    (
        "state_ttl",
        "the join keeps one row for each key until it is deleted",
    ),
];

/// A call of the function.
pub(super) struct Snapshot<'q> {
    args: &'q [FunctionArg],
    alias: Option<&'q TableAlias>,
}

impl<'q> Snapshot<'q> {
    /// `LATERAL SNAPSHOT(...)` or `LATERAL TABLE(SNAPSHOT(...))`; `None` if the factor is something else.
    pub fn of(factor: &'q TableFactor) -> Option<Self> {
        let TableFactor::Function {
            name,
            args,
            alias,
            with_ordinality: false,
            ..
        } = factor
        else {
            return None;
        };
        let (name, args) = match lateral_function(factor) {
            Some(function) => (&function.name, plain_arguments(function)?),
            None => (name, args.as_slice()),
        };
        let alias = alias.as_ref();
        is_snapshot(name).then_some(Self { args, alias })
    }
}

fn is_snapshot(name: &ObjectName) -> bool {
    name.to_string().eq_ignore_ascii_case(NAME)
}

/// The error for a call that is not the right side of a join, or lacks LATERAL.
pub(super) fn misplaced(factor: &TableFactor) -> Option<SqlError> {
    let is_plain_call =
        signature::call(factor).is_some_and(|(name, ..)| name.value.eq_ignore_ascii_case(NAME));
    (is_plain_call || Snapshot::of(factor).is_some()).then(|| {
        SqlError::new("SNAPSHOT is allowed only after LATERAL, on the right side of a join")
            .hint(USAGE)
    })
}

impl Binder<'_> {
    /// Plans the table of a join of this kind.
    pub(super) fn snapshot(
        &mut self,
        call: &Snapshot<'_>,
        kind: JoinKind,
    ) -> Result<(RelRef, Scope)> {
        if !matches!(kind, JoinKind::Inner | JoinKind::Left) {
            return Err(SqlError::new(
                "LATERAL SNAPSHOT supports only INNER JOIN and LEFT JOIN",
            ));
        }
        let (input, on_time) = arguments(call.args)?;
        let (rel, own) = match &input {
            TvfInput::Table(name) => (self.named(name)?, Some(relation_name(name)?.value.as_str())),
            TvfInput::Query(query) => (self.query(query)?, None),
        };
        if let Some(name) = on_time {
            check_time(&rel, &name, self.context.options.is_batch())?;
        }
        aliased(rel, own, call.alias)
    }

    /// The current rows of a table from [`Self::snapshot`], in a streaming query.
    pub(super) fn current_rows(&mut self, rel: RelRef, scope: &Scope) -> Result<AsOf> {
        if upsert_keys(&rel).iter().all(|key| key.is_empty()) {
            return Err(
                SqlError::refusing("the table of LATERAL SNAPSHOT requires a primary key").hint(
                    "declare a PRIMARY KEY and keep all its columns in any view or subquery, \
                 or deduplicate in a view with ROW_NUMBER() OVER (PARTITION BY key \
                 ORDER BY time DESC) = 1",
                ),
            );
        }
        let name = scope
            .columns
            .first()
            .and_then(|column| column.qualifier.as_ref());
        let settings = self.lookup_settings(name.as_slice())?;
        Ok(AsOf::current(rel, settings))
    }
}

/// The table, and the column of `on_time`.
fn arguments(args: &[FunctionArg]) -> Result<(TvfInput, Option<Ident>)> {
    let mut parameters = vec!["input", "on_time"];
    parameters.extend(REFUSED.map(|(name, _)| name));
    let signature = Signature {
        name: NAME,
        parameters,
        usage: USAGE.to_owned(),
    };
    let values = signature.assign(args)?;
    for ((name, instead), value) in REFUSED.iter().zip(&values[2..]) {
        if let Some(value) = value {
            let error =
                SqlError::refusing(format!("SNAPSHOT does not support the argument '{name}'"));
            return Err(error.hint(format!("remove it; {instead}")).at(*value));
        }
    }
    let missing = || SqlError::new("SNAPSHOT is missing the required argument 'input'").hint(USAGE);
    let (input, partition_by) = signature.input("input", values[0].ok_or_else(missing)?)?;
    if let Some(first) = partition_by.first() {
        let error = SqlError::new("SNAPSHOT does not support PARTITION BY");
        return Err(error
            .hint("remove it; the join condition gives the key")
            .at(first));
    }
    let on_time = values[1].map(|descriptor| signature.descriptor("on_time", descriptor));
    Ok((input, on_time.transpose()?))
}

/// Flink shows a change only once the watermark of this column has passed it. That delays the table's rows, but does not choose among them.
fn check_time(table: &Rel, name: &Ident, is_batch: bool) -> Result<()> {
    let names = table.columns.iter().map(|column| column.name.as_str());
    let error = match table
        .columns
        .iter()
        .find(|column| column.name == name.value)
    {
        Some(column) if is_batch || column.time == Some(TimeAttribute::Rowtime) => return Ok(()),
        Some(_) => SqlError::new(format!(
            "column '{}' in on_time of SNAPSHOT is not an event-time attribute",
            name.value
        ))
        .hint("declare a WATERMARK for it, or leave out on_time"),
        None => SqlError::unknown_name(format!(
            "the table of SNAPSHOT has no column '{}'",
            name.value
        ))
        .did_you_mean(&name.value, names),
    };
    Err(error.at_name(name))
}
