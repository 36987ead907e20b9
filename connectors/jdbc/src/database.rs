//! A connection to a database of either dialect, and what can go wrong with it.

use std::ops::Range;
use std::time::Duration;

use arrow::datatypes::Schema;
use weir_dataflow::Error;

use super::changes::{Cell, Changes};
use super::mysql::MySql;
use super::options::{Dialect, JdbcOptions};
use super::postgres::PostgreSql;
use super::server::{Host, Server};
use super::table::{Known, Table, is_subquery};
use super::tls;
use super::zone::{Shift, Shifts};

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A query may take as long as it needs to give its next row, so it has no time limit. That its server has vanished shows by this: a connection that
/// has been silent for so long is asked whether it still lives.
pub(super) const KEEPALIVE: Duration = Duration::from_secs(30);
/// Of one statement that writes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Result of a call.
pub(super) type Outcome<T> = Result<T, Failure>;

/// Why a call failed.
#[derive(Debug)]
pub(super) struct Failure {
    pub message: String,
    pub cause: Cause,
}

/// What helps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Another try.
    Passing,
    /// Another setting, of the table or in the database.
    Setting,
    /// Nothing: the rows are at fault.
    Rows,
}

impl Failure {
    /// The connection does not work.
    pub(super) fn broken(message: String) -> Self {
        let cause = Cause::Passing;
        Self { message, cause }
    }

    /// The settings are at fault.
    pub(super) fn config(message: String) -> Self {
        let cause = Cause::Setting;
        Self { message, cause }
    }

    /// The rows are at fault.
    pub(super) fn data(message: String) -> Self {
        let cause = Cause::Rows;
        Self { message, cause }
    }

    /// Says which host could not be connected to.
    pub(super) fn connecting(self, server: &Server, host: &Host) -> Self {
        let place = format!("{}:{}/{}", host.name, host.port, server.database);
        let message = format!("cannot connect to {place}: {}", self.message);
        match tls::advice(server.dialect, &self.message) {
            Some(advice) => Self::config(format!("{message}; {advice}")),
            None => Self { message, ..self },
        }
    }

    /// Combines the failures of several hosts. Another try helps if it helps for one of them.
    pub(super) fn of_all(failures: Vec<Self>) -> Self {
        let messages: Vec<&str> = failures.iter().map(|it| it.message.as_str()).collect();
        match failures.iter().any(|it| it.cause == Cause::Passing) {
            true => Self::broken(messages.join("; ")),
            false => Self::config(messages.join("; ")),
        }
    }

    /// The server has said no, with a SQLSTATE, whose first two characters are its class.
    pub(super) fn refused(state: &str, message: String) -> Self {
        let cause = match state.get(..2) {
            // A row changed twice, data exception, violated constraint or view, and the errors that triggers raise.
            Some("21" | "22" | "23" | "44" | "45" | "P0") => Cause::Rows,
            // Authorization, catalog, schema, names and rights.
            Some("28" | "3D" | "3F" | "42") => Cause::Setting,
            _ => Cause::Passing,
        };
        Self { message, cause }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let cause = match error {
            Error::External { .. } => Cause::Passing,
            Error::Config(_) => Cause::Setting,
            _ => Cause::Rows,
        };
        let message = error.to_string();
        Self { message, cause }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let message = failure.message;
        match failure.cause {
            Cause::Passing => Self::external("jdbc", message),
            Cause::Setting => Self::Config(format!("connector 'jdbc': {message}")),
            Cause::Rows => Self::Data(format!("connector 'jdbc': {message}")),
        }
    }
}

/// An open connection.
pub(super) enum Database {
    PostgreSql(Box<PostgreSql>),
    MySql(MySql),
}

pub(super) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Outcome<T>>,
) -> Outcome<T> {
    let late = || Failure::broken(format!("timed out after {} s", limit.as_secs()));
    tokio::time::timeout(limit, call)
        .await
        .unwrap_or_else(|_| Err(late()))
}

impl Database {
    /// Connects, and finds the table and its declared columns. `keys`: places of a sink's PRIMARY KEY.
    pub(super) async fn open(
        options: &JdbcOptions,
        schema: &Schema,
        keys: Vec<usize>,
    ) -> Result<(Self, Table), Error> {
        // No row is at fault, so none must become a dead letter.
        Self::find(options, schema, keys)
            .await
            .map_err(|error| match error {
                Error::Data(message) => Error::Config(message),
                error => error,
            })
    }

    async fn find(
        options: &JdbcOptions,
        schema: &Schema,
        keys: Vec<usize>,
    ) -> Result<(Self, Table), Error> {
        let mut database = Self::connect(&options.server).await?;
        let known = within(WRITE_TIMEOUT, database.describe(&options.table)).await?;
        let mut table = Table::find(options.server.dialect, known, schema, keys)?;
        if !table.keys.is_empty() {
            within(WRITE_TIMEOUT, database.check_key(&options.table, &table)).await?;
        }
        if let Some(parameter) = &options.server.unknown_zone {
            tracing::warn!(
                "connector 'jdbc': '{parameter}' in 'url' is not a known time zone; times are in UTC"
            );
        }
        if let Some(zone) = options.server.zone {
            table.set_zones(options.job_zone, zone);
        }
        Ok((database, table))
    }

    async fn connect(server: &Server) -> Outcome<Self> {
        Ok(match server.dialect {
            Dialect::PostgreSql => Self::PostgreSql(Box::new(PostgreSql::connect(server).await?)),
            Dialect::MySql => Self::MySql(MySql::connect(server).await?),
        })
    }

    /// An upsert finds the row of its key only through a unique index.
    async fn check_key(&mut self, name: &str, table: &Table) -> Outcome<()> {
        let is_unique = match self {
            Self::PostgreSql(database) => database.can_upsert(table).await?,
            Self::MySql(database) => table.is_key_among(&database.unique_indexes(name).await?),
        };
        if is_unique {
            return Ok(());
        }
        let (key, relation) = (table.key_names(), table.relation());
        Err(Failure::config(format!(
            "table {relation} has no unique index on the declared PRIMARY KEY ({key}), so a row \
             cannot replace that of its key; run ALTER TABLE {relation} ADD UNIQUE ({key}), or \
             declare the key that the table has"
        )))
    }

    /// The same for all spellings of the table's URL and name. `None` for a subquery, or if the server does not say.
    pub(super) async fn identity(&mut self, options: &JdbcOptions) -> Option<String> {
        if is_subquery(&options.table) {
            return None;
        }
        let identity = match self {
            Self::PostgreSql(database) => {
                let host = options.server.hosts.first()?;
                database.identity(&options.table, host).await
            }
            Self::MySql(database) => database.identity(&options.table).await,
        };
        identity.ok().flatten()
    }

    /// Looks up what 'table-name' refers to.
    async fn describe(&mut self, name: &str) -> Outcome<Known> {
        if is_subquery(name) {
            // The line break ends a trailing comment.
            let query = format!("SELECT * FROM {name}\n");
            let columns = match self {
                Self::PostgreSql(database) => database.columns(&query).await,
                Self::MySql(database) => database.columns(&query).await,
            };
            let columns = columns.map_err(|failure| Failure {
                message: format!("the subquery in 'table-name' failed: {}", failure.message),
                ..failure
            })?;
            return Ok(Known::subquery(&query, columns));
        }
        let known = match self {
            Self::PostgreSql(database) => database.table(name).await?,
            Self::MySql(database) => database.table(name).await?,
        };
        known.ok_or_else(|| {
            Failure::config(format!("table '{name}' does not exist; create it first"))
        })
    }

    /// Brings the table to where a part of the changes leads. Doing so again changes nothing if the table has a key.
    /// Rows that are rejected together may be accepted one after the other.
    pub(super) async fn write(
        &mut self,
        table: &Table,
        changes: &Changes,
        part: Range<usize>,
    ) -> Outcome<()> {
        let (written, deleted) = changes.fold(part, &table.keys, &table.deleted_by());
        let rows = |columns: &[Vec<Cell<'_>>]| columns.first().map_or(0, Vec::len);
        if rows(&deleted) > 0 {
            if let (Self::PostgreSql(database), true) = (&mut *self, rows(&written) > 0) {
                let checked = database.check_distinct_keys(table, &written, &deleted);
                within(WRITE_TIMEOUT, checked).await?;
            }
            let delete = |rows| table.delete(rows);
            let shifts = table.shifts_of(&table.deleted_by());
            within(WRITE_TIMEOUT, self.execute(delete, &deleted, &shifts)).await?;
        }
        if rows(&written) > 0 {
            let write = |rows| table.write(rows);
            let shifts = table.shifts();
            within(WRITE_TIMEOUT, self.execute(write, &written, &shifts)).await?;
        }
        Ok(())
    }

    /// Like [`Self::write`] for insertions, but writes nothing if a row is rejected. After any other failure, drop the connection.
    pub(super) async fn insert_atomically(
        &mut self,
        table: &Table,
        changes: &Changes,
        part: Range<usize>,
    ) -> Outcome<()> {
        self.control_transaction("START TRANSACTION").await?;
        let written = self.write(table, changes, part).await;
        let end = match &written {
            Ok(()) => "COMMIT",
            Err(failure) if failure.cause == Cause::Rows => "ROLLBACK",
            Err(_) => return written,
        };
        self.control_transaction(end).await?;
        written
    }

    async fn control_transaction(&mut self, sql: &str) -> Outcome<()> {
        match self {
            // One statement inserts all rows.
            Self::PostgreSql(_) => Ok(()),
            Self::MySql(database) => within(WRITE_TIMEOUT, database.run(sql)).await,
        }
    }

    async fn execute(
        &mut self,
        sql: impl Fn(usize) -> String,
        columns: &[Vec<Cell<'_>>],
        shifts: &[Shift],
    ) -> Outcome<()> {
        match self {
            Self::PostgreSql(database) => database.execute(&sql(0), columns).await,
            Self::MySql(database) => database.execute(sql, columns, shifts).await,
        }
    }

    /// Gives the rows of a query, one after the other, until `each` says that it wants no more. `sql` makes it for a number of rows of `columns`,
    /// which are its parameters as for [`Table::write`].
    pub(super) async fn read(
        &mut self,
        sql: impl Fn(usize) -> String,
        columns: &[Vec<Cell<'_>>],
        shifts: &Shifts,
        each: &mut (dyn FnMut(&[Cell<'_>]) -> Outcome<bool> + Send),
    ) -> Outcome<()> {
        let sql = sql(columns.first().map_or(0, Vec::len));
        match self {
            Self::PostgreSql(database) => database.read(&sql, columns, each).await,
            Self::MySql(database) => database.read(&sql, columns, shifts, each).await,
        }
    }
}
