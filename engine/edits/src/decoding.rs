//! Compares how two versions of a table make columns of their records. The name of a column alone does not say what it holds.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{DataType, Field, Schema};
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_dataflow::types::{LogicalType, METADATA_KEY};
use weir_layout::types::sql_type;
use weir_proto::v1;

use crate::definition::{Cause, Doubt, Retyping};
use crate::meaning::decode;

type Entries = BTreeMap<String, String>;

const POSITION: &str = "position of ";
const SELECTION: &str = "selected records";

/// The format options that change decoded values: the name, the default, and a part of the SQL types that it affects.
/// A change of another option affects all columns.
const VALUE_OPTIONS: &[(&str, Option<&str>, &str)] = &[
    ("array-element-delimiter", Some(";"), "<"),
    ("charset", Some("UTF-8"), ""),
    ("disable-quote-character", Some("false"), ""),
    ("endianness", Some("big-endian"), ""),
    ("escape-character", None, ""),
    ("field-delimiter", Some(","), ""),
    ("lossless", Some("false"), ""),
    ("message-class-name", None, ""),
    ("null-literal", None, ""),
    ("quote-character", Some("\""), ""),
    ("read-default-values", Some("false"), ""),
    ("timestamp-format.standard", Some("SQL"), "TIMESTAMP"),
    ("timestamp_mapping.legacy", Some("true"), "TIMESTAMP"),
    ("utc-timezone", Some("true"), "TIMESTAMP"),
];

/// The format options that skip records, with their defaults.
const RECORD_OPTIONS: &[(&str, Option<&str>)] = &[
    ("allow-comments", Some("false")),
    ("database.include", None),
    ("ignore-first-line", Some("false")),
    ("table.include", None),
];

/// The format of a record's key or value.
struct Format<'a> {
    source: &'a v1::Source,
    prefix: &'static str,
    name: &'a str,
}

impl<'a> Format<'a> {
    fn find(source: &'a v1::Source, prefix: &'static str) -> Option<Self> {
        let name = source.options.get(&format!("{prefix}format"))?.trim();
        Some(Self {
            source,
            prefix,
            name,
        })
    }

    /// The name of one of its options, without the prefixes.
    fn own_name<'k>(&self, key: &'k str) -> Option<&'k str> {
        key.strip_prefix(self.prefix)?
            .strip_prefix(self.name)?
            .strip_prefix('.')
    }

    /// `None` if the option has its default.
    fn option(&self, name: &str, default: Option<&str>) -> Option<String> {
        let value = self
            .source
            .options
            .get(&format!("{}{}.{name}", self.prefix, self.name))?;
        let is_default = default.is_some_and(|default| value.eq_ignore_ascii_case(default));
        (!is_default).then(|| format!("'{name}' = '{value}'"))
    }

    /// `fields` are in the order of the record.
    fn record(&self, fields: &[&Field], connectors: ConnectorRegistry, entries: &mut Entries) {
        let is_positional = connectors.reads_by_position(&self.source.connector, self.name);
        for (at, field) in fields.iter().enumerate() {
            let type_name = sql_type(field);
            let options = VALUE_OPTIONS
                .iter()
                .filter(|(.., affected)| type_name.contains(affected));
            let mut parts = vec![self.name.to_owned()];
            parts.extend((self.prefix == "key.").then(|| "record key".to_owned()));
            parts.extend(options.filter_map(|(name, default, _)| self.option(name, *default)));
            entries.insert(format_key(field.name()), parts.join(", "));
            if is_positional {
                record_positions(position_key(field.name()), at, field, entries);
            }
        }
    }
}

fn format_key(column: &str) -> String {
    format!("format of `{column}`")
}

fn position_key(column: &str) -> String {
    format!("{POSITION}`{column}`")
}

fn record_positions(key: String, at: usize, field: &Field, entries: &mut Entries) {
    let children = match field.data_type() {
        DataType::Struct(fields) => &fields[..],
        DataType::List(item) | DataType::Map(item, _) => std::slice::from_ref(item),
        _ => &[],
    };
    for (at, child) in children.iter().enumerate() {
        record_positions(format!("{key}.`{}`", child.name()), at, child, entries);
    }
    entries.insert(key, (at + 1).to_string());
}

/// The format of the values, and that of the keys if columns are read from them.
fn formats(source: &v1::Source) -> (Option<Format<'_>>, Option<Format<'_>>) {
    let included = source.options.get("value.fields-include");
    let reads_keys =
        included.is_some_and(|included| included.trim().eq_ignore_ascii_case("EXCEPT_KEY"));
    let value = Format::find(source, "").or_else(|| Format::find(source, "value."));
    (value, Format::find(source, "key.").filter(|_| reads_keys))
}

/// Whether the [`entries`] have this option, and so tell which columns a change of it affects.
pub(crate) fn covers(source: &v1::Source, key: &str) -> bool {
    let (value, record_key) = formats(source);
    let selects_records = value
        .as_ref()
        .and_then(|format| format.own_name(key))
        .is_some_and(|name| RECORD_OPTIONS.iter().any(|(known, _)| *known == name));
    // The entries do not tell it from the default. It only lets a job continue.
    let drops_fractions = key.ends_with(".lossless")
        && (source.options.get(key)).is_some_and(|value| value.eq_ignore_ascii_case("false"));
    if drops_fractions {
        return false;
    }
    selects_records
        || value.iter().chain(&record_key).any(|format| {
            key.strip_prefix(format.prefix) == Some("format")
                || format
                    .own_name(key)
                    .is_some_and(|name| VALUE_OPTIONS.iter().any(|(known, ..)| *known == name))
        })
}

/// The format and the position of each column, and what selects records.
fn entries(source: &v1::Source, connectors: ConnectorRegistry) -> Entries {
    let mut entries = Entries::new();
    let ((Some(value), record_key), Ok(table)) = (formats(source), decode(&source.table_schema))
    else {
        return entries;
    };
    let mut fields: Vec<&Field> = table.fields().iter().map(AsRef::as_ref).collect();
    if let Some(format) = record_key {
        let keys: Vec<&Field> = match source.options.get("key.fields") {
            Some(names) => names
                .split(';')
                .filter_map(|name| table.field_with_name(name.trim()).ok())
                .collect(),
            None => source
                .primary_key
                .iter()
                .filter_map(|at| fields.get(*at as usize).copied())
                .collect(),
        };
        format.record(&keys, connectors, &mut entries);
        fields.retain(|field| !keys.contains(field));
    }
    value.record(&fields, connectors, &mut entries);
    let selection = RECORD_OPTIONS
        .iter()
        .filter_map(|(name, default)| value.option(name, *default));
    entries.insert(SELECTION.to_owned(), Vec::from_iter(selection).join(", "));
    entries
}

/// Why the same records may give other rows.
pub(crate) struct Decoding {
    /// Why other records may be read now.
    pub records: Option<Doubt>,
    /// One for each column that the new table reads.
    pub columns: Vec<Column>,
}

#[derive(Default)]
pub(crate) struct Column {
    /// Its type has changed in another way than by more digits before the point.
    pub is_refined: bool,
    pub doubt: Option<Doubt>,
}

/// `is_earlier`: an earlier release has planned `old`. Those read a DECIMAL that did not fit as NULL, as Flink's connectors do.
pub(crate) fn compare(
    (old, is_earlier): (&v1::Source, bool),
    new: &v1::Source,
    connectors: ConnectorRegistry,
) -> Result<Decoding> {
    let [was, is] = [old, new].map(|source| entries(source, connectors));
    let comparison = Comparison::new(&new.table, &was, &is);
    let is_lenient = old.options.iter().any(|(key, value)| {
        key.ends_with("ignore-parse-errors") && value.trim().eq_ignore_ascii_case("true")
    });
    let (before, read) = (decode(&old.read_schema)?, decode(&new.read_schema)?);
    let column = |field: &Field| {
        let (name, is) = (field.name(), LogicalType::from_field(field)?);
        let key = field.metadata().get(METADATA_KEY);
        let was = before.fields().iter().find(|old| {
            old.metadata().get(METADATA_KEY) == key && (key.is_some() || old.name() == name)
        })?;
        // A source reads only the fields of a ROW that the query uses.
        let retyping = Retyping::of_common_fields(&LogicalType::from_field(was)?, &is);
        let had_nulls =
            is_lenient || ((is_earlier || old.jar.is_some()) && sql_type(was).contains("DECIMAL"));
        let nulls = (retyping == Retyping::Wider && had_nulls).then(|| {
            let table = &new.table;
            let reason = format!("{table}.{name} was read as NULL where it did not fit its type");
            Doubt::new(Cause::Values, reason)
        });
        Some(Column {
            is_refined: retyping > Retyping::Wider,
            doubt: comparison.column(name).or(nulls),
        })
    };
    let skipped = (is_lenient && required(&before) != required(&read)).then(|| {
        let table = &new.table;
        let reason =
            format!("table '{table}' skips other records, because it reads other NOT NULL values");
        Doubt::new(Cause::Values, reason)
    });
    let fields = read.fields().iter();
    Ok(Decoding {
        records: comparison.records().or(skipped),
        columns: Vec::from_iter(fields.map(|field| column(field).unwrap_or_default())),
    })
}

/// The columns that are or contain NOT NULL values, and the types of the latter.
pub(crate) fn required(read: &Schema) -> BTreeSet<(&String, bool, String)> {
    let columns = read.fields().iter().map(|field| {
        let nested = Some(sql_type(field)).filter(|text| text.contains("NOT NULL"));
        (
            field.name(),
            field.is_nullable(),
            nested.unwrap_or_default(),
        )
    });
    columns
        .filter(|(_, is_nullable, nested)| !is_nullable || !nested.is_empty())
        .collect()
}

/// The entries of a table in a snapshot and in the job.
struct Comparison<'a> {
    table: &'a str,
    old: &'a Entries,
    new: &'a Entries,
    /// The keys of the fields that have another position, with the old and the new one.
    moved: Vec<(&'a str, usize, usize)>,
}

impl<'a> Comparison<'a> {
    fn new(table: &'a str, old: &'a Entries, new: &'a Entries) -> Self {
        let positions = old.iter().filter(|(key, _)| key.starts_with(POSITION));
        let moved = positions
            .filter_map(|(key, was)| {
                Some((
                    key.as_str(),
                    was.parse::<usize>().ok()?,
                    new.get(key)?.parse::<usize>().ok()?,
                ))
            })
            .filter(|(_, was, is)| was != is)
            .collect();
        Self {
            table,
            old,
            new,
            moved,
        }
    }

    fn changed(&self, key: &str) -> Option<(&'a String, &'a String)> {
        self.old
            .get(key)
            .zip(self.new.get(key))
            .filter(|(was, is)| was != is)
    }

    fn records(&self) -> Option<Doubt> {
        let ((was, is), table) = (self.changed(SELECTION)?, self.table);
        let reason =
            format!("the format of table '{table}' selected records by [{was}] and now by [{is}]");
        Some(Doubt::new(Cause::Values, reason))
    }

    fn column(&self, name: &str) -> Option<Doubt> {
        let (table, own) = (self.table, position_key(name));
        if let Some((key, was, is)) = self.moved.iter().find(|(key, ..)| key.starts_with(&own)) {
            let path = key.trim_start_matches(POSITION).replace('`', "");
            let any_moved =
                |way: Ordering| self.moved.iter().any(|(_, was, is)| is.cmp(was) == way);
            // A field that the producer has added or removed shifts the others one way.
            let cause = if any_moved(Ordering::Less) && any_moved(Ordering::Greater) {
                Cause::Redefinition
            } else {
                Cause::Values
            };
            let reason = format!("{table}.{path} was field {was} and is now field {is}");
            return Some(Doubt::new(cause, reason));
        }
        let (was, is) = self.changed(&format_key(name))?;
        let reason = format!("{table}.{name} was decoded as [{was}] and is now decoded as [{is}]");
        Some(Doubt::new(Cause::Values, reason))
    }
}
