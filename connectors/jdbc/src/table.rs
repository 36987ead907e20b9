//! A table as the database has it, and the statements about it. Values go both ways as texts, which the database converts: so any column
//! type serves that the database can cast.

use arrow::datatypes::{DataType, Schema};
use weir_connectors_support::part_source::RowOrder;
use weir_dataflow::{Error, Result};
use weir_expr::Zone;

use super::cast;
use super::options::Dialect;
use super::zone::{ConnectionZone, Shift};

/// What a column's texts need beside a cast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Boolean,
    /// A number with a fraction, and PostgreSQL's name for its declared type.
    Fractional(&'static str),
    /// Base64 on the way.
    Binary,
    /// A time without a zone. The column may have one: then it is in UTC on the way.
    Local,
    /// A point in time, in UTC on the way.
    Zoned,
    /// A point in time in a MySQL DATETIME column that is in the server's own zone.
    ServerZoned,
    /// A DATE in a MySQL YEAR column: January 1.
    Year,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Column {
    /// Quoted.
    name: String,
    /// As the database calls it.
    database_type: String,
    kind: Kind,
    shift: Shift,
}

/// What the database knows of a table.
#[derive(Debug, Clone)]
pub(super) struct Known {
    /// What follows FROM.
    relation: String,
    /// Quoted; qualifies column names.
    name: String,
    /// Names as they are, and types.
    columns: Vec<(String, String)>,
}

/// Whether 'table-name' is a query in parentheses with an alias.
pub(super) fn is_subquery(table_name: &str) -> bool {
    table_name.starts_with('(')
}

impl Known {
    pub(super) fn table(name: String, columns: Vec<(String, String)>) -> Self {
        Self {
            relation: name.clone(),
            name,
            columns,
        }
    }

    pub(super) fn subquery(query: &str, columns: Vec<(String, String)>) -> Self {
        Self {
            relation: format!("({query}) AS subquery"),
            name: "subquery".to_owned(),
            columns,
        }
    }

    /// Finds a column by its exact name, or else regardless of case.
    fn column(&self, name: &str) -> Result<&(String, String)> {
        let exact = self.columns.iter().find(|(column, _)| column == name);
        let mut alike = self.columns.iter();
        let found = exact.or_else(|| alike.find(|(column, _)| column.eq_ignore_ascii_case(name)));
        found.ok_or_else(|| {
            let names = self.columns.iter().map(|(name, _)| name.as_str());
            Error::Config(format!(
                "connector 'jdbc': table {} has no column '{name}'; available columns: {}",
                self.name,
                weir_connectors_api::options::quoted(names)
            ))
        })
    }
}

/// The declared columns of a table, found in the database.
#[derive(Debug, Clone)]
pub(super) struct Table {
    dialect: Dialect,
    known: Known,
    columns: Vec<Column>,
    /// Places of the PRIMARY KEY.
    pub keys: Vec<usize>,
}

/// Refuses types that have no text which a database would read.
pub(super) fn check_types(schema: &Schema) -> Result<()> {
    for field in schema.fields() {
        let data_type = field.data_type();
        if data_type.is_nested()
            || matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
        {
            return Err(Error::Config(format!(
                "connector 'jdbc': column '{}' is of a type that is not supported yet; cast it to STRING",
                field.name()
            )));
        }
    }
    Ok(())
}

impl Dialect {
    pub(super) fn quoted(self, name: &str) -> String {
        match self {
            Self::PostgreSql => format!("\"{}\"", name.replace('"', "\"\"")),
            Self::MySql => format!("`{}`", name.replace('`', "``")),
        }
    }
}

impl Table {
    /// Finds the columns by name, exactly or but for the case of letters.
    pub(super) fn find(
        dialect: Dialect,
        known: Known,
        schema: &Schema,
        keys: Vec<usize>,
    ) -> Result<Self> {
        let columns = schema.fields().iter().map(|field| {
            let (name, database_type) = known.column(field.name())?;
            Ok(Column {
                name: dialect.quoted(name),
                database_type: database_type.clone(),
                shift: Shift::default(),
                kind: match field.data_type() {
                    DataType::Date32
                        if dialect == Dialect::MySql && database_type.starts_with("year") =>
                    {
                        Kind::Year
                    }
                    DataType::Boolean => Kind::Boolean,
                    DataType::Float32 => Kind::Fractional("real"),
                    DataType::Float64 => Kind::Fractional("double precision"),
                    DataType::Decimal128(..) => Kind::Fractional("numeric"),
                    DataType::Binary => Kind::Binary,
                    DataType::Timestamp(_, None) => Kind::Local,
                    DataType::Timestamp(_, Some(_)) => Kind::Zoned,
                    _ => Kind::Plain,
                },
            })
        });
        Ok(Self {
            dialect,
            columns: columns.collect::<Result<_>>()?,
            known,
            keys,
        })
    }

    /// Sets the zones of the MySQL columns that are a point in time in the job and a wall-clock time in the database.
    pub(super) fn set_zones(&mut self, job: Zone, connection: ConnectionZone) {
        for column in &mut self.columns {
            match (
                column.kind,
                column.database_type.split(['(', ' ']).next(),
                connection,
            ) {
                (Kind::Zoned, Some("datetime"), ConnectionZone::Local) => {
                    column.shift.database = Some(job);
                }
                (Kind::Zoned, Some("datetime"), ConnectionZone::Given(zone)) => {
                    column.shift.database = Some(zone);
                }
                (Kind::Zoned, Some("datetime"), ConnectionZone::Server) => {
                    column.kind = Kind::ServerZoned;
                }
                _ => {}
            }
        }
    }

    pub(super) fn shifts(&self) -> Vec<Shift> {
        self.columns.iter().map(|column| column.shift).collect()
    }

    pub(super) fn shifts_of(&self, columns: &[usize]) -> Vec<Shift> {
        columns.iter().map(|at| self.columns[*at].shift).collect()
    }

    fn names(&self, columns: impl Iterator<Item = usize>) -> String {
        joined(
            columns.map(|column| self.columns[column].name.clone()),
            ", ",
        )
    }

    /// Writes rows, over those with the same key if the table has one. PostgreSQL takes an array a column, MySQL `rows` times the cells
    /// of a row.
    pub(super) fn write(&self, rows: usize) -> String {
        let (name, all) = (&self.known.relation, self.names(0..self.columns.len()));
        match self.dialect {
            Dialect::PostgreSql => {
                let values = self.columns.iter().enumerate();
                let values = joined(values.map(|(at, column)| column.of_arrays(at)), ", ");
                let arrays = arrays(self.columns.len());
                let insert = format!("INSERT INTO {name} ({all}) SELECT {values} FROM {arrays}");
                match self.updates(|column| format!("{column} = EXCLUDED.{column}")) {
                    _ if self.keys.is_empty() => insert,
                    updates => {
                        let keys = self.names(self.keys.iter().copied());
                        let then = match updates.as_str() {
                            "" => "NOTHING".to_owned(),
                            updates => format!("UPDATE SET {updates}"),
                        };
                        format!("{insert} ON CONFLICT ({keys}) DO {then}")
                    }
                }
            }
            Dialect::MySql => {
                let row = self.columns.iter().map(|column| column.placeholder());
                let row = format!("({})", joined(row, ", "));
                let rows = joined(std::iter::repeat_n(row, rows), ", ");
                let insert = format!("INSERT INTO {name} ({all}) VALUES {rows}");
                let mut updates = self.updates(|column| format!("{column} = VALUES({column})"));
                if let (true, Some(key)) = (updates.is_empty(), self.keys.first()) {
                    let key = &self.columns[*key].name;
                    updates = format!("{key} = {key}");
                }
                match self.keys.is_empty() {
                    true => insert,
                    false => format!("{insert} ON DUPLICATE KEY UPDATE {updates}"),
                }
            }
        }
    }

    fn updates(&self, update: impl Fn(&str) -> String) -> String {
        let columns = self.columns.iter().enumerate();
        let others = columns.filter(|(at, _)| !self.keys.contains(at));
        joined(others.map(|(_, column)| update(&column.name)), ", ")
    }

    /// Deletes rows by their keys, which come as the rows do for [`Self::write`].
    pub(super) fn delete(&self, rows: usize) -> String {
        let name = &self.known.relation;
        let keys = self.keys.iter().map(|key| &self.columns[*key]);
        match self.dialect {
            Dialect::PostgreSql => {
                let equal = keys
                    .enumerate()
                    .map(|(at, column)| format!("t.{} = {}", column.name, column.of_arrays(at)));
                let arrays = arrays(self.keys.len());
                let equal = joined(equal, " AND ");
                format!("DELETE FROM {name} AS t USING {arrays} WHERE {equal}")
            }
            Dialect::MySql => {
                let row = format!("({})", joined(keys.map(Column::placeholder), ", "));
                let rows = joined(std::iter::repeat_n(row, rows), ", ");
                let keys = self.names(self.keys.iter().copied());
                format!("DELETE FROM {name} WHERE ({keys}) IN ({rows})")
            }
        }
    }

    /// Rows whose columns `by` equal one of some keys, behind a text that stands for the key: that is the first column of the arrays, or the first cell of
    /// each row, the key the others. The database compares, so one that takes "a" for "A" finds both.
    pub(super) fn find_by(&self, by: &[usize], keys: usize) -> String {
        let columns = self.columns.iter().map(|column| column.text(self.dialect));
        let columns: Vec<String> = columns.collect();
        let name = &self.known.relation;
        let by = by.iter().map(|column| &self.columns[*column]);
        match self.dialect {
            Dialect::PostgreSql => {
                let columns = joined(std::iter::once("u.weir_0".to_owned()).chain(columns), ", ");
                let arrays = arrays(by.len() + 1);
                let equal = (1..)
                    .zip(by)
                    .map(|(at, column)| format!("{} = {}", column.name, column.key(at)));
                let equal = joined(equal, " AND ");
                format!("SELECT {columns} FROM {name}, {arrays} WHERE {equal}")
            }
            Dialect::MySql => {
                let columns = joined(std::iter::once("?".to_owned()).chain(columns), ", ");
                let equal = by.map(|column| match column.kind {
                    // Another day of the year matches no row.
                    Kind::Year => format!("{} = ?", column.text(self.dialect)),
                    _ => format!("{} = ({})", column.name, column.placeholder()),
                });
                let one = format!(
                    "SELECT {columns} FROM {name} WHERE {}",
                    joined(equal, " AND ")
                );
                joined(std::iter::repeat_n(one, keys), " UNION ALL ")
            }
        }
    }

    /// All rows, sorted by `keys`, or else by all columns. `range`: a column, its first and last value.
    pub(super) fn read(
        &self,
        keys: &[String],
        order: RowOrder,
        range: Option<(&str, i64, i64)>,
    ) -> Result<String> {
        let quoted = |name: &str| Ok::<_, Error>(self.dialect.quoted(&self.known.column(name)?.0));
        let columns = self.columns.iter().map(|column| column.text(self.dialect));
        let columns = match self.columns.is_empty() {
            true => "NULL".to_owned(),
            false => joined(columns, ", "),
        };
        let range = match range {
            Some((column, from, to)) => {
                format!(" WHERE {} BETWEEN {from} AND {to}", quoted(column)?)
            }
            None => String::new(),
        };
        // PostgreSQL takes an unqualified name for the output column, which is text.
        let qualifier = match order {
            RowOrder::Original => String::new(),
            RowOrder::Revised => format!("{}.", self.known.name),
        };
        let key = |key: &String| Ok(format!("{qualifier}{}", quoted(key)?));
        let sorted_by: Vec<String> = match keys {
            [] => (1..=self.columns.len()).map(|at| at.to_string()).collect(),
            keys => keys.iter().map(key).collect::<Result<_>>()?,
        };
        let order = match sorted_by.is_empty() {
            true => String::new(),
            false => format!(" ORDER BY {}", sorted_by.join(", ")),
        };
        let relation = &self.known.relation;
        Ok(format!("SELECT {columns} FROM {relation}{range}{order}"))
    }
}

impl Column {
    /// A text of column `at` of the arrays, as a value.
    fn of_arrays(&self, at: usize) -> String {
        match self.kind {
            Kind::Binary => format!("decode(u.weir_{at}, 'base64')"),
            // An integer type does not parse "44.0", but converts the number as an assignment would.
            Kind::Fractional(declared) if cast::is_integer(&self.database_type) => {
                format!("u.weir_{at}::{declared}::{}", self.database_type)
            }
            _ => format!("u.weir_{at}::{}", cast::for_writing(&self.database_type)),
        }
    }

    /// As [`Self::of_arrays`], for a lookup key.
    fn key(&self, at: usize) -> String {
        match self.kind {
            Kind::Binary => self.of_arrays(at),
            // Not rounded, so that 1.5 matches no row.
            Kind::Fractional(declared) if cast::is_integer(&self.database_type) => {
                format!("u.weir_{at}::{declared}")
            }
            _ => format!("u.weir_{at}::{}", cast::for_comparing(&self.database_type)),
        }
    }

    fn placeholder(&self) -> String {
        match self.kind {
            Kind::Boolean => "? = 'true'",
            Kind::Binary => "FROM_BASE64(?)",
            Kind::Year => "YEAR(?)",
            Kind::ServerZoned => "CONVERT_TZ(?, '+00:00', @@global.time_zone)",
            Kind::Plain | Kind::Fractional(_) | Kind::Local | Kind::Zoned => "?",
        }
        .to_owned()
    }

    fn holds_words(&self) -> bool {
        ["char", "text", "enum"]
            .iter()
            .any(|name| self.database_type.contains(name))
    }

    /// The value as a text.
    fn text(&self, dialect: Dialect) -> String {
        let name = &self.name;
        match (dialect, self.kind) {
            // Both break lines.
            (Dialect::PostgreSql, Kind::Binary) => {
                format!("translate(encode({name}, 'base64'), E'\\n', '')")
            }
            (Dialect::MySql, Kind::Binary) => format!("REPLACE(TO_BASE64({name}), '\\n', '')"),
            // The connection's zone is UTC.
            (Dialect::PostgreSql, Kind::Local) => format!("{name}::timestamp::text"),
            (Dialect::PostgreSql, Kind::Zoned) => {
                format!("{name}::timestamptz::timestamp::text || 'Z'")
            }
            (Dialect::MySql, Kind::Zoned) => format!("CONCAT({name}, 'Z')"),
            (Dialect::MySql, Kind::ServerZoned) => {
                format!("CONCAT(CONVERT_TZ({name}, @@global.time_zone, '+00:00'), 'Z')")
            }
            // The driver reads the year 0 as 2000.
            (Dialect::MySql, Kind::Year) => {
                format!("CONCAT(IF({name} + 0 = 0, 2000, {name} + 0), '-01-01')")
            }
            // MySQL would take every word for FALSE.
            (Dialect::MySql, Kind::Boolean) if !self.holds_words() => {
                format!("CASE WHEN {name} THEN 'true' WHEN NOT {name} THEN 'false' END")
            }
            (Dialect::PostgreSql, _) => format!("{name}::text"),
            (Dialect::MySql, _) => format!("CAST({name} AS CHAR)"),
        }
    }
}

/// `$1`, `$2`, ... as the columns of `u`, which no other table has.
fn arrays(number: usize) -> String {
    let parameters = joined((1..=number).map(|at| format!("${at}::text[]")), ", ");
    let names = joined((0..number).map(|at| format!("weir_{at}")), ", ");
    format!("unnest({parameters}) AS u ({names})")
}

fn joined(parts: impl Iterator<Item = String>, separator: &str) -> String {
    parts.collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::datatypes::TimeUnit;
    use weir_dataflow::testing::schema;

    fn table(dialect: Dialect, keys: &[usize]) -> Table {
        let schema = schema(&[
            ("id", DataType::Int64),
            ("open", DataType::Boolean),
            ("photo", DataType::Binary),
        ]);
        let column = |name: &str, of: &str| (name.to_owned(), of.to_owned());
        let known = Known::table(
            "shop.items".to_owned(),
            vec![
                column("ID", "bigint"),
                column("open", "boolean"),
                column("photo", "bytea"),
            ],
        );
        Table::find(dialect, known, &schema, keys.to_vec()).unwrap()
    }

    #[test]
    fn rows_are_written_over_those_of_their_key() {
        assert_eq!(
            table(Dialect::PostgreSql, &[0]).write(2),
            "INSERT INTO shop.items (\"ID\", \"open\", \"photo\") \
             SELECT u.weir_0::bigint, u.weir_1::boolean, decode(u.weir_2, 'base64') \
             FROM unnest($1::text[], $2::text[], $3::text[]) AS u (weir_0, weir_1, weir_2) \
             ON CONFLICT (\"ID\") DO UPDATE SET \"open\" = EXCLUDED.\"open\", \"photo\" = EXCLUDED.\"photo\""
        );
        assert_eq!(
            table(Dialect::MySql, &[0]).write(2),
            "INSERT INTO shop.items (`ID`, `open`, `photo`) VALUES (?, ? = 'true', FROM_BASE64(?)), \
             (?, ? = 'true', FROM_BASE64(?)) ON DUPLICATE KEY UPDATE `open` = VALUES(`open`), `photo` = VALUES(`photo`)"
        );
        assert!(
            table(Dialect::MySql, &[])
                .write(1)
                .ends_with("FROM_BASE64(?))")
        );
        let all = table(Dialect::PostgreSql, &[0, 1, 2]).write(1);
        assert!(all.ends_with("DO NOTHING"), "{all}");
    }

    #[test]
    fn rows_are_deleted_by_their_key() {
        assert_eq!(
            table(Dialect::PostgreSql, &[0, 1]).delete(9),
            "DELETE FROM shop.items AS t USING unnest($1::text[], $2::text[]) AS u (weir_0, weir_1) \
             WHERE t.\"ID\" = u.weir_0::bigint AND t.\"open\" = u.weir_1::boolean"
        );
        assert_eq!(
            table(Dialect::MySql, &[0]).delete(2),
            "DELETE FROM shop.items WHERE (`ID`) IN ((?), (?))"
        );
    }

    #[test]
    fn rows_are_found_by_their_keys() {
        assert_eq!(
            table(Dialect::PostgreSql, &[]).find_by(&[0], 5),
            "SELECT u.weir_0, \"ID\"::text, \"open\"::text, translate(encode(\"photo\", 'base64'), E'\\n', '') \
             FROM shop.items, unnest($1::text[], $2::text[]) AS u (weir_0, weir_1) WHERE \"ID\" = u.weir_1::bigint"
        );
        let sql = table(Dialect::MySql, &[]).find_by(&[0, 1], 2);
        assert_eq!(sql.matches("SELECT ?, CAST(`ID` AS CHAR)").count(), 2);
        assert!(
            sql.ends_with("WHERE `ID` = (?) AND `open` = (? = 'true')"),
            "{sql}"
        );
    }

    #[test]
    fn rows_are_read_in_one_order() {
        let table = table(Dialect::MySql, &[]);
        let read = table
            .read(&["id".to_owned()], RowOrder::Revised, Some(("id", 1, 5)))
            .unwrap();
        assert!(
            read.ends_with("FROM shop.items WHERE `ID` BETWEEN 1 AND 5 ORDER BY shop.items.`ID`"),
            "{read}"
        );
        assert!(
            table
                .read(&[], RowOrder::Original, None)
                .unwrap()
                .ends_with("ORDER BY 1, 2, 3")
        );
    }

    #[test]
    fn times_are_read_from_columns_with_a_zone_and_without() {
        let time =
            |zone: Option<&str>| DataType::Timestamp(TimeUnit::Millisecond, zone.map(Into::into));
        let declared = schema(&[("a", time(None)), ("b", time(Some("UTC")))]);
        let column = |name: &str, of: &str| (name.to_owned(), of.to_owned());
        let known = Known::table(
            "t".to_owned(),
            vec![
                column("a", "timestamp with time zone"),
                column("b", "timestamp without time zone"),
            ],
        );
        let table = Table::find(Dialect::PostgreSql, known, &declared, vec![]).unwrap();
        assert_eq!(
            table
                .read(&["a".to_owned()], RowOrder::Original, None)
                .unwrap(),
            "SELECT \"a\"::timestamp::text, \"b\"::timestamptz::timestamp::text || 'Z' FROM t ORDER BY \"a\""
        );
    }

    #[test]
    fn zones_apply_between_instants_and_wall_clock_times() {
        let [job, given] = ["+01:00", "+08:00"].map(|name| Zone::parse(name).unwrap());
        for (zone, database_type, expected) in [
            (None, "timestamp(3)", None),
            (None, "datetime", None),
            (Some("UTC"), "timestamp", None),
            (Some("UTC"), "datetime(3)", Some("2026-01-01 20:00:00")),
        ] {
            let declared = schema(&[(
                "a",
                DataType::Timestamp(TimeUnit::Millisecond, zone.map(Into::into)),
            )]);
            let known = Known::table(
                "t".to_owned(),
                vec![("a".to_owned(), database_type.to_owned())],
            );
            let mut table = Table::find(Dialect::MySql, known, &declared, vec![]).unwrap();
            table.set_zones(job, ConnectionZone::Given(given));
            assert_eq!(
                table.shifts()[0].written("2026-01-01 12:00:00").as_deref(),
                expected
            );
        }
    }

    #[test]
    fn a_column_that_is_not_there_is_named() {
        let known = Known::table("t".to_owned(), vec![("a".to_owned(), "int".to_owned())]);
        let declared = schema(&[("b", DataType::Int32)]);
        let error = Table::find(Dialect::MySql, known, &declared, vec![]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "connector 'jdbc': table t has no column 'b'; available columns: 'a'"
        );
    }
}
