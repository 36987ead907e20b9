//! PostgreSQL, by tokio-postgres.

use std::collections::HashMap;

use futures::TryStreamExt;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Statement};
use tokio_util::task::AbortOnDropHandle;

use super::changes::Cell;
use super::database::{CONNECT_TIMEOUT, Failure, Outcome, within};
use super::postgres_connect;
use super::server::Server;
use super::table::Known;

/// A connection.
pub(super) struct PostgreSql {
    client: Client,
    _driver: AbortOnDropHandle<()>,
    statements: HashMap<String, Statement>,
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        match error.as_db_error() {
            Some(refused) => {
                let detail = refused.detail().map(|detail| format!(" ({detail})"));
                let message = format!("{}{}", refused.message(), detail.unwrap_or_default());
                Self::refused(refused.code().code(), message)
            }
            None => {
                let cause = std::error::Error::source(&error);
                let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
                Self::broken(format!("{error}{cause}"))
            }
        }
    }
}

impl PostgreSql {
    pub(super) async fn connect(server: &Server) -> Outcome<Self> {
        let (client, driver) = postgres_connect::connect(server).await?;
        let configure = async {
            let set = "SET TimeZone = 'UTC'; SET DateStyle = 'ISO'";
            client.batch_execute(set).await?;
            if let Some(path) = &server.search_path {
                let set = "SELECT set_config('search_path', $1, false)";
                client.query(set, &[path]).await?;
            }
            Ok(())
        };
        within(CONNECT_TIMEOUT, configure).await?;
        Ok(Self {
            client,
            _driver: driver,
            statements: HashMap::new(),
        })
    }

    /// The names and types of the columns of a query, which is not run.
    pub(super) async fn columns(&self, query: &str) -> Outcome<Vec<(String, String)>> {
        let statement = self.client.prepare(query).await?;
        let columns = statement.columns();
        let ids: Vec<u32> = columns.iter().map(|column| column.type_().oid()).collect();
        let names = "SELECT format_type(id, NULL)
            FROM unnest($1::oid[]) WITH ORDINALITY AS t (id, place) ORDER BY place";
        let types = self.client.query(names, &[&ids]).await?;
        let both = columns.iter().zip(types);
        both.map(|(column, row)| Ok((column.name().to_owned(), row.try_get(0)?)))
            .collect()
    }

    pub(super) async fn table(&self, name: &str) -> Outcome<Option<Known>> {
        // A domain is replaced by its base type, because a cast to it would truncate to the base type's length.
        let columns = "WITH RECURSIVE c (relation, number, name, type_id, modifier) AS (
                SELECT attrelid, attnum, attname, atttypid, atttypmod FROM pg_attribute
                WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped
                UNION ALL
                SELECT c.relation, c.number, c.name, t.typbasetype, t.typtypmod
                FROM c JOIN pg_type t ON t.oid = c.type_id WHERE t.typtype = 'd')
            SELECT c.relation::regclass::text, c.name::text, format_type(c.type_id, c.modifier)
            FROM c JOIN pg_type t ON t.oid = c.type_id WHERE t.typtype <> 'd' ORDER BY c.number";
        let rows = self.client.query(columns, &[&name]).await?;
        let Some(first) = rows.first() else {
            return Ok(None);
        };
        let columns = rows
            .iter()
            .map(|row| Ok((row.try_get(1)?, row.try_get(2)?)));
        let columns = columns.collect::<Outcome<_>>()?;
        Ok(Some(Known::table(first.try_get(0)?, columns)))
    }

    async fn prepare(&mut self, sql: &str) -> Outcome<Statement> {
        if let Some(statement) = self.statements.get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        self.statements.insert(sql.to_owned(), statement.clone());
        Ok(statement)
    }

    /// Runs a statement that takes an array of texts a column.
    pub(super) async fn execute(&mut self, sql: &str, columns: &[Vec<Cell<'_>>]) -> Outcome<()> {
        let statement = self.prepare(sql).await?;
        self.client.execute(&statement, &arrays(columns)).await?;
        Ok(())
    }

    /// Gives the rows of a query, one after the other, until `each` says that it wants no more.
    pub(super) async fn read(
        &mut self,
        sql: &str,
        columns: &[Vec<Cell<'_>>],
        each: &mut (dyn FnMut(&[Cell<'_>]) -> Outcome<bool> + Send),
    ) -> Outcome<()> {
        let statement = self.prepare(sql).await?;
        let rows = self.client.query_raw(&statement, arrays(columns)).await?;
        let mut rows = std::pin::pin!(rows);
        while let Some(row) = rows.try_next().await? {
            let cells = (0..row.len()).map(|at| row.try_get(at));
            let cells = cells.collect::<Result<Vec<Cell<'_>>, _>>()?;
            if !each(&cells)? {
                break;
            }
        }
        Ok(())
    }
}

fn arrays<'a>(columns: &'a [Vec<Cell<'_>>]) -> Vec<&'a (dyn ToSql + Sync)> {
    let columns = columns.iter();
    columns
        .map(|column| column as &(dyn ToSql + Sync))
        .collect()
}
