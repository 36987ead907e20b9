//! The change events of Debezium, Canal and Maxwell, as data.

use arrow::datatypes::{DataType, Field};

use super::metadata::Conversion::{
    IntMap, Millis, MillisEntry, Seconds, Text, TextArray, TextEntry, TextMap,
};
use super::metadata::Metadata;

/// The field in which Kafka Connect describes the payload.
pub(super) const CONNECT_SCHEMA: &str = "schema";

/// What an event does to the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Insert,
    Update,
    /// The deleted row is in the [`Dialect::before`] field.
    DeleteBefore,
    /// The deleted row is in the [`Dialect::after`] field.
    DeleteAfter,
    /// The event changes no rows.
    Skip,
    /// The event changes a table, and its statement says how.
    Alter,
    /// The event removes rows without naming them.
    Truncate,
}

/// The layout of one tool's change events.
#[derive(Debug)]
pub struct Dialect {
    /// The name of the JSON format.
    pub(super) name: &'static str,
    /// The field with the old row.
    pub(super) before: &'static str,
    /// The field with the new row.
    pub(super) after: &'static str,
    /// The field with one of [`Self::operations`].
    pub(super) operation: &'static str,
    /// The field with the SQL of a schema change.
    pub(super) statement: Option<&'static str>,
    pub(super) operations: &'static [(&'static str, Operation)],
    /// Whether `before` and `after` are arrays of rows.
    pub(super) has_row_arrays: bool,
    /// Whether `before` holds only the columns that changed.
    pub(super) before_is_partial: bool,
    /// Appended to the error for a missing `before` row.
    pub(super) missing_before_hint: &'static str,
    /// How to make the database send all columns of a deleted row.
    whole_rows_hint: &'static str,
    pub(super) has_schema_include: bool,
    pub(super) has_table_filter: bool,
    pub(super) metadata: &'static [Metadata],
    /// The key of the metadata that says when the database has made the change.
    pub(super) change_time_key: &'static str,
    /// The JSON text before and after a written row.
    pub(super) insert_text: [&'static str; 2],
    pub(super) delete_text: [&'static str; 2],
    /// The JSON text of an update has three parts: before the old row, before the new row, and after the new row.
    pub(super) update_text: [&'static str; 3],
}

impl Dialect {
    /// The `before`, `after` and operation fields of events whose rows have the type `row`.
    pub(super) fn envelope(&self, row: DataType) -> Vec<Field> {
        let side = self.side_type(row);
        vec![
            Field::new(self.before, side.clone(), true),
            Field::new(self.after, side, true),
            Field::new(self.operation, DataType::Utf8, true),
        ]
    }

    /// What to do about deletions that have only the key.
    pub(super) fn partial_row_advice(&self) -> String {
        format!(
            "{}, or declare the PRIMARY KEY, so that the table is normalized",
            self.whole_rows_hint
        )
    }

    /// The name of the JSON format.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether an event has one of the tool's operations. `field` finds the text of a field.
    pub fn has_operation<'e>(&self, field: impl Fn(&str) -> Option<&'e str>) -> bool {
        let name = field(self.operation);
        let mut operations = self.operations.iter();
        operations.any(|(known, _)| Some(*known) == name)
    }

    /// The type of `before` and `after`.
    pub(super) fn side_type(&self, row: DataType) -> DataType {
        match self.has_row_arrays {
            true => DataType::new_list(row, true),
            false => row,
        }
    }

    /// # Errors
    /// If the operation is missing or unknown.
    pub(super) fn parse_operation(&self, name: Option<&str>) -> Result<Operation, String> {
        let field = self.operation;
        let name = name.ok_or_else(|| format!("the event has no '{field}'"))?;
        let found = self.operations.iter().find(|(known, _)| *known == name);
        found.map(|(_, operation)| *operation).ok_or_else(|| {
            let mut names: Vec<&str> = self.operations.iter().map(|(name, _)| *name).collect();
            let last = names.pop().unwrap_or_default();
            format!(
                "the event's '{field}' is not one of {} or {last}",
                names.join(", ")
            )
        })
    }
}

/// Debezium's events.
pub static DEBEZIUM: Dialect = Dialect {
    name: "debezium-json",
    before: "before",
    after: "after",
    operation: "op",
    statement: None,
    operations: &[
        ("c", Operation::Insert),
        ("r", Operation::Insert),
        ("u", Operation::Update),
        ("d", Operation::DeleteBefore),
        ("t", Operation::Truncate),
        ("m", Operation::Skip),
    ],
    has_row_arrays: false,
    before_is_partial: false,
    missing_before_hint: "; declare the PRIMARY KEY, or in PostgreSQL set REPLICA IDENTITY FULL on the table",
    whole_rows_hint: "set REPLICA IDENTITY FULL on the table in PostgreSQL",
    has_schema_include: true,
    has_table_filter: false,
    metadata: &[
        Metadata::new("value.schema", CONNECT_SCHEMA, Text),
        Metadata::new("value.ingestion-timestamp", "ts_ms", Millis),
        Metadata::new("value.source.timestamp", "source", MillisEntry("ts_ms")),
        Metadata::new("value.source.database", "source", TextEntry("db")),
        Metadata::new("value.source.schema", "source", TextEntry("schema")),
        Metadata::new("value.source.table", "source", TextEntry("table")),
        Metadata::new("value.source.properties", "source", TextMap),
    ],
    change_time_key: "value.source.timestamp",
    insert_text: [r#"{"before":null,"after":"#, r#","op":"c"}"#],
    delete_text: [r#"{"before":"#, r#","after":null,"op":"d"}"#],
    update_text: [r#"{"before":"#, r#","after":"#, r#","op":"u"}"#],
};

/// Canal's flat messages.
pub static CANAL: Dialect = Dialect {
    name: "canal-json",
    before: "old",
    after: "data",
    operation: "type",
    statement: Some("sql"),
    operations: &[
        ("INSERT", Operation::Insert),
        ("UPDATE", Operation::Update),
        ("DELETE", Operation::DeleteAfter),
        // The initial load of services that write this format.
        ("INIT", Operation::Insert),
        ("TRUNCATE", Operation::Truncate),
        ("ERASE", Operation::Truncate),
        // Another table, with other rows, can take the name.
        ("RENAME", Operation::Truncate),
        ("XAROLLBACK", Operation::Truncate),
        ("CREATE", Operation::Skip),
        ("ALTER", Operation::Alter),
        ("CINDEX", Operation::Skip),
        ("DINDEX", Operation::Skip),
        ("QUERY", Operation::Alter),
        ("GTID", Operation::Skip),
        ("XACOMMIT", Operation::Skip),
        ("MHEARTBEAT", Operation::Skip),
        ("TIDB_WATERMARK", Operation::Skip),
    ],
    has_row_arrays: true,
    before_is_partial: true,
    missing_before_hint: "",
    whole_rows_hint: "set binlog_row_image to FULL in MySQL",
    has_schema_include: false,
    has_table_filter: true,
    metadata: &[
        Metadata::new("value.database", "database", Text),
        Metadata::new("value.table", "table", Text),
        Metadata::new("value.sql-type", "sqlType", IntMap),
        Metadata::new("value.pk-names", "pkNames", TextArray),
        Metadata::new("value.ingestion-timestamp", "ts", Millis),
        Metadata::new("value.event-timestamp", "es", Millis),
    ],
    change_time_key: "value.event-timestamp",
    insert_text: [r#"{"data":["#, r#"],"type":"INSERT"}"#],
    delete_text: [r#"{"data":["#, r#"],"type":"DELETE"}"#],
    update_text: [r#"{"old":["#, r#"],"data":["#, r#"],"type":"UPDATE"}"#],
};

/// Maxwell's events.
pub static MAXWELL: Dialect = Dialect {
    name: "maxwell-json",
    before: "old",
    after: "data",
    operation: "type",
    statement: Some("sql"),
    operations: &[
        ("insert", Operation::Insert),
        ("update", Operation::Update),
        ("delete", Operation::DeleteAfter),
        ("bootstrap-insert", Operation::Insert),
        ("table-drop", Operation::Truncate),
        ("database-drop", Operation::Truncate),
        ("bootstrap-start", Operation::Skip),
        ("bootstrap-complete", Operation::Skip),
        ("heartbeat", Operation::Skip),
        ("table-create", Operation::Skip),
        ("table-alter", Operation::Alter),
        ("database-create", Operation::Skip),
        ("database-alter", Operation::Skip),
    ],
    has_row_arrays: false,
    before_is_partial: true,
    missing_before_hint: "",
    whole_rows_hint: "set binlog_row_image to FULL in MySQL",
    has_schema_include: false,
    has_table_filter: false,
    metadata: &[
        Metadata::new("value.database", "database", Text),
        Metadata::new("value.table", "table", Text),
        Metadata::new(
            "value.primary-key-columns",
            "primary_key_columns",
            TextArray,
        ),
        Metadata::new("value.ingestion-timestamp", "ts", Seconds),
    ],
    change_time_key: "value.ingestion-timestamp",
    insert_text: [r#"{"data":"#, r#","type":"insert"}"#],
    delete_text: [r#"{"data":"#, r#","type":"delete"}"#],
    update_text: [r#"{"old":"#, r#","data":"#, r#","type":"update"}"#],
};
