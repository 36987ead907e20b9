//! Compares how two versions of a table make columns of their records: the places and types of the fields. Options are parameters.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{DataType, FieldRef, Schema};
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_dataflow::precision::has_spare_digits;
use weir_dataflow::types::{LogicalType, METADATA_KEY};
use weir_layout::types::sql_type;
use weir_proto::v1;

use crate::definition::{Cause, Doubt, Retyping};
use crate::meaning::decode;

/// Why the same records may give other rows.
pub(crate) struct Decoding {
    /// Why other records may be read now.
    pub records: Option<Doubt>,
    /// One for each column that the new table reads.
    pub columns: Vec<Option<Doubt>>,
}

/// By the names that lead to a field, its position from 1 on. Only formats without field names have entries.
type Positions = BTreeMap<Vec<String>, usize>;

/// `is_before_0_4`: such a release has planned `old`. Those read a DECIMAL that did not fit as NULL, as Flink's connectors do.
pub(crate) fn compare(
    (old, is_before_0_4): (&v1::Source, bool),
    new: &v1::Source,
    connectors: ConnectorRegistry,
) -> Result<Decoding> {
    let (was, is) = (Record::of(old, connectors)?, Record::of(new, connectors)?);
    let is_lenient = is_lenient(old);
    let (before, read) = (decode(&old.read_schema)?, decode(&new.read_schema)?);
    let table = &new.table;
    let column = |field: &FieldRef| {
        let (name, key) = (field.name(), field.metadata().get(METADATA_KEY));
        let earlier = before.fields().iter().find(|old| {
            old.metadata().get(METADATA_KEY) == key && (key.is_some() || old.name() == name)
        })?;
        let [from, to] = [earlier, field].map(|field| LogicalType::from_field(field));
        let (from, to) = (from?, to?);
        let had_nulls = is_lenient
            || ((is_before_0_4 || old.jar.is_some()) && from.to_string().contains("DECIMAL"));
        let is_cut_otherwise = old.cuts_times != new.cuts_times
            && has_spare_digits(earlier)
            && has_spare_digits(field);
        // A source reads only the fields of a ROW that the query uses.
        let clause = match Retyping::of_common_fields(&from, &to) {
            Retyping::Narrower | Retyping::Other => Some(format!("was {from} and is now {to}")),
            Retyping::Wider if had_nulls => Some("was read as NULL where it did not fit".into()),
            _ if is_cut_otherwise && new.cuts_times => {
                Some("kept fractional seconds beyond its precision, which are now cut".into())
            }
            _ if is_cut_otherwise => {
                Some("was cut to its precision, and now keeps further fractional seconds".into())
            }
            _ => (was.keys.contains(name) != is.keys.contains(name))
                .then(|| "has moved between the key and the value of a record".into()),
        };
        let retyped = clause.map(|it| Doubt::new(Cause::Values, format!("{table}.{name} {it}")));
        is.moved(&was, table, name).or(retyped)
    };
    let records = (is_lenient && required(&before) != required(&read)).then(|| {
        let reason = "skips other records, because it reads other NOT NULL values";
        Doubt::new(Cause::Values, format!("table '{table}' {reason}"))
    });
    let columns = read.fields().iter().map(column).collect();
    Ok(Decoding { records, columns })
}

/// Whether it skips a record, or reads NULL, instead of failing.
pub(crate) fn is_lenient(source: &v1::Source) -> bool {
    source.options.iter().any(|(key, value)| {
        key.ends_with("ignore-parse-errors") && value.trim().eq_ignore_ascii_case("true")
    })
}

/// The columns that are or contain NOT NULL values, and the types of the latter.
pub(crate) fn required(read: &Schema) -> BTreeSet<(&String, bool, Option<String>)> {
    let columns = read.fields().iter().map(|field| {
        let nested = Some(sql_type(field)).filter(|text| text.contains("NOT NULL"));
        (field.name(), field.is_nullable(), nested)
    });
    columns
        .filter(|(_, is_nullable, nested)| !is_nullable || nested.is_some())
        .collect()
}

/// Where a table's columns are in its records.
struct Record {
    /// Those that are read from the key.
    keys: Vec<String>,
    positions: Positions,
}

impl Record {
    fn of(source: &v1::Source, connectors: ConnectorRegistry) -> Result<Self> {
        let option = |key: &str| source.options.get(key).map(|value| value.trim());
        let table = decode(&source.table_schema)?;
        let mut values = table.fields().to_vec();
        let included = option("value.fields-include").unwrap_or_default();
        let keys: Vec<FieldRef> = match option("key.fields") {
            _ if !included.eq_ignore_ascii_case("EXCEPT_KEY") => Vec::new(),
            Some(names) => (names.split(';'))
                .filter_map(|name| Some(table.fields().find(name.trim())?.1.clone()))
                .collect(),
            None => (source.primary_key.iter())
                .filter_map(|at| values.get(*at as usize).cloned())
                .collect(),
        };
        values.retain(|field| !keys.contains(field));
        let value_format = option("format").or(option("value.format"));
        let mut positions = Positions::new();
        for (format, fields) in [(option("key.format"), &keys), (value_format, &values)] {
            if format.is_some_and(|name| connectors.reads_by_position(&source.connector, name)) {
                add_positions(&[], fields, &mut positions);
            }
        }
        let keys = keys.iter().map(|field| field.name().clone()).collect();
        Ok(Self { keys, positions })
    }

    /// Whether a column, or a field in it, has another position than in `old`.
    fn moved(&self, old: &Self, table: &str, column: &str) -> Option<Doubt> {
        let all = old.positions.iter();
        let all = all.filter_map(|(path, was)| Some((path, was, self.positions.get(path)?)));
        let mut own = all.clone().filter(|(path, ..)| path[0] == column);
        let (path, was, is) = own.find(|(_, was, is)| was != is)?;
        let any_moved = |way: Ordering| all.clone().any(|(_, was, is)| is.cmp(was) == way);
        // A field that the producer has added or removed shifts the others one way.
        let cause = if any_moved(Ordering::Less) && any_moved(Ordering::Greater) {
            Cause::Redefinition
        } else {
            Cause::Values
        };
        let path = path.join(".");
        let reason = format!("{table}.{path} was field {was} and is now field {is}");
        Some(Doubt::new(cause, reason))
    }
}

fn add_positions(parent: &[String], fields: &[FieldRef], positions: &mut Positions) {
    for (position, field) in (1..).zip(fields) {
        let path = [parent, std::slice::from_ref(field.name())].concat();
        let children = match field.data_type() {
            DataType::Struct(fields) => &fields[..],
            DataType::List(item) | DataType::Map(item, _) => std::slice::from_ref(item),
            _ => &[],
        };
        add_positions(&path, children, positions);
        positions.insert(path, position);
    }
}
