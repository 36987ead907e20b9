//! Random JSON records for the tables of a script. Each version decodes them by its own declarations.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::UInt32Array;
use arrow::datatypes::{Schema, SchemaRef};
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use weir_connectors_api::{OptionReader, Options};
use weir_connectors_formats::Format;
use weir_dataflow::lookup::LookupFuture;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Batch, LookupRows, LookupTable, Result};
use weir_proto::v1;
use weir_sql::statement::CreateTable;

use super::super::value::{Row, rows};
use super::corpus::Samples;
use super::script::{CHANGES, EVENTS, Script, TWIN, fields, sibling};
use super::syntax::list;
use super::types::{Family, limits};

/// The number of each table's records in the parts of the input. An edit happens between two parts.
const PARTS: [usize; 3] = [7, 3, 3];

/// After the others: deletes all rows of updating tables.
pub const DELETIONS: usize = PARTS.len();

fn ordinary_values(family: Family) -> &'static [&'static str] {
    match family {
        Family::Number => &["1", "2", "3", "0", "4", "5"],
        Family::Text => &[r#""a""#, r#""b""#, r#""c""#, r#""d""#],
        Family::Time => &[
            r#""2024-01-01 00:00:01""#,
            r#""2024-01-01 00:00:12.5""#,
            r#""2024-01-01 00:00:01Z""#,
            r#""2024-01-01 00:00:12.5Z""#,
            r#""2024-01-01""#,
            r#""2024-01-02""#,
            r#""00:00:01""#,
            r#""12:30:00""#,
        ],
        Family::Truth => &["true", "false"],
        Family::Other => &["1", r#""AQI=""#, r#""AA==""#, r#"{"a": 1}"#],
    }
}

fn edge_values(family: Family) -> &'static [&'static str] {
    match family {
        Family::Number => &[
            "-1",
            "-5",
            "0.1",
            "0.5",
            "1.7",
            "-2.675",
            "127",
            "250",
            "32768",
            "99999.999",
            "16777217",
            "2147483647",
            "-2147483648",
            "2147483648",
            "9007199254740993",
            "1e20",
        ],
        Family::Text => &[
            r#""""#,
            r#"" ""#,
            r#""a ""#,
            r#""A""#,
            r#""é""#,
            r#""12""#,
            r#""1.5""#,
            r#""longer than ten""#,
        ],
        Family::Time => &[
            r#""1969-12-31 23:59:59.9995""#,
            r#""2024-02-29 23:59:59.999999""#,
            r#""2024-01-01 00:00:01.123456789""#,
            r#""2024-03-31 01:00:00.000001Z""#,
            r#""2024-01-01 00:00:01.123456789Z""#,
            r#""1969-12-31""#,
            r#""23:59:59.999""#,
        ],
        Family::Truth | Family::Other => &[],
    }
}

#[derive(Debug, Clone)]
pub struct Record {
    /// Of its table.
    pub path: String,
    pub part: usize,
    /// The records of one row share it, and can be left out together.
    pub life: usize,
    pub text: String,
}

fn change_event(before: Option<&str>, after: Option<&str>) -> String {
    let operation = match (before, after) {
        (None, _) => 'c',
        (_, None) => 'd',
        _ => 'u',
    };
    let [before, after] = [before, after].map(|row| row.unwrap_or("null"));
    format!(r#"{{"before": {before}, "after": {after}, "op": "{operation}"}}"#)
}

fn decode_as(
    options: &Options,
    read: &SchemaRef,
    table: &SchemaRef,
    records: &[&[u8]],
) -> Result<Batch> {
    let format = Format::required(&OptionReader::new("filesystem", options), "")?;
    let decoded = format.decoder(read, table)?.decode(records);
    let decoded = decoded.map_err(|error| error.at(&options["path"], "a record"))?;
    match decoded.kinds {
        Some(kinds) => Batch::with_kinds(decoded.columns, kinds),
        None => Ok(Batch::inserts(decoded.columns)),
    }
}

/// The rows that a source reads of the records. Those of other tables are left out.
pub fn decode<'a>(
    source: &v1::Source,
    records: impl IntoIterator<Item = &'a Record>,
) -> Result<Option<Batch>> {
    let own = records
        .into_iter()
        .filter(|record| record.path == source.options["path"]);
    let own = Vec::from_iter(own.map(|record| record.text.as_bytes()));
    if own.is_empty() {
        return Ok(None);
    }
    let (read, table) = (
        decode_schema(&source.read_schema)?,
        decode_schema(&source.table_schema)?,
    );
    let batch = decode_as(&source.options, &read, &table, &own)?;
    Ok((batch.num_rows() > 0).then_some(batch))
}

/// A lookup table that has all its rows from the start.
pub struct Lookup {
    rows: Batch,
    keys: Vec<Row>,
}

impl Lookup {
    pub fn open(join: &v1::LookupJoin, records: &[Record]) -> Result<Arc<dyn LookupTable>> {
        let table = join.table.as_ref().unwrap();
        let none = Batch::inserts(arrow::array::RecordBatch::new_empty(decode_schema(
            &table.read_schema,
        )?));
        let all = decode(table, records)?.unwrap_or(none);
        let key = |(_, row): (_, Row)| {
            join.table_keys
                .iter()
                .map(|at| row[*at as usize].clone())
                .collect()
        };
        Ok(Arc::new(Self {
            keys: rows(&all).into_iter().map(key).collect(),
            rows: all,
        }))
    }
}

impl LookupTable for Lookup {
    fn lookup(&self, keys: arrow::array::RecordBatch) -> LookupFuture {
        let (mut askers, mut found) = (Vec::new(), Vec::new());
        for (asker, (_, key)) in (0..).zip(rows(&Batch::inserts(keys))) {
            for (place, _) in (0..).zip(&self.keys).filter(|(_, own)| **own == key) {
                askers.push(asker);
                found.push(place);
            }
        }
        let found = self.rows.take(&UInt32Array::from(found));
        Box::pin(std::future::ready(found.map(|found| LookupRows {
            keys: askers,
            rows: found.data().clone(),
        })))
    }

    fn max_keys(&self) -> usize {
        1024
    }
}

/// The values of one column or field that its table can decode.
struct Pool {
    ordinary: Vec<String>,
    edges: Vec<String>,
}

struct Generator<'a> {
    samples: &'a Samples,
    /// In one order for all columns, so that they meet in joins.
    edges: BTreeMap<Family, Vec<&'static str>>,
    share_of_edges: f64,
    /// Whether the edges begin with the limits of each column's type, which many queries fail on.
    has_limits: bool,
    /// Of the table whose rows are being made.
    options: Options,
    pools: BTreeMap<String, Pool>,
    random: &'a mut SmallRng,
}

impl Generator<'_> {
    /// The first `count` values that the column reads as different ones.
    fn decodable<'v>(
        &self,
        field: &LogicalField,
        values: impl IntoIterator<Item = &'v str>,
        count: usize,
    ) -> Vec<String> {
        let schema = Arc::new(Schema::new(vec![field.to_field("v")]));
        let mut seen = Vec::new();
        let is_new = |value: &&str| {
            let mut record = format!(r#"{{"v": {value}}}"#);
            if self.options["format"] == CHANGES {
                record = change_event(None, Some(&record));
            }
            let decoded = decode_as(&self.options, &schema, &schema, &[record.as_bytes()]);
            let row = decoded.ok().and_then(|batch| rows(&batch).pop());
            row.filter(|row| !seen.contains(row))
                .map(|row| seen.push(row))
                .is_some()
        };
        values
            .into_iter()
            .filter(is_new)
            .take(count)
            .map(str::to_owned)
            .collect()
    }

    /// A key has more values, and none twice.
    fn scalar(&mut self, name: &str, field: &LogicalField, is_key: bool) -> String {
        let label = format!("{name} {field} {is_key}");
        if !self.pools.contains_key(&label) {
            let family = Family::of(&field.logical_type);
            let sampled = self
                .samples
                .get(name)
                .into_iter()
                .flatten()
                .map(String::as_str);
            let ordinary = sampled
                .take(6)
                .chain(ordinary_values(family).iter().copied());
            let edges = self.edges.get(&family).into_iter().flatten().copied();
            let pool = if is_key {
                let edges = edges.take(if self.share_of_edges > 0.0 { 3 } else { 0 });
                Pool {
                    ordinary: self.decodable(field, edges.chain(ordinary), 7),
                    edges: Vec::new(),
                }
            } else {
                let limits = limits(&field.logical_type).filter(|_| self.has_limits);
                let limits = limits.iter().flatten().map(String::as_str);
                Pool {
                    ordinary: self.decodable(field, ordinary, 3),
                    edges: self.decodable(field, limits.chain(edges), 3),
                }
            };
            self.pools.insert(label.clone(), pool);
        }
        let pool = &self.pools[&label];
        let edge = pool
            .edges
            .choose(self.random)
            .filter(|_| self.random.random_bool(self.share_of_edges));
        edge.or(pool.ordinary.choose(self.random))
            .map_or("null".to_owned(), String::clone)
    }

    fn value(&mut self, name: &str, field: &LogicalField) -> String {
        let length = self.random.random_range(0..4);
        match &field.logical_type {
            _ if field.nullable && self.random.random_bool(0.1) => "null".to_owned(),
            LogicalType::Row(fields) => {
                let members = fields
                    .iter()
                    .map(|(name, field)| self.members(name, |own| own.value(name, field)));
                format!("{{{}}}", list(members))
            }
            LogicalType::Array(element) => {
                format!("[{}]", list((0..length).map(|_| self.value(name, element))))
            }
            LogicalType::Map(_, value) => {
                let entries =
                    (0..length).map(|key| format!(r#""{key}": {}"#, self.value(name, value)));
                format!("{{{}}}", list(entries))
            }
            LogicalType::Multiset(_) => format!(r#"{{"{length}": 2}}"#),
            _ => self.scalar(name, field, false),
        }
    }

    fn members(&mut self, name: &str, mut value: impl FnMut(&mut Self) -> String) -> String {
        format!(
            r#""{name}": {}, "{name}{TWIN}": {}"#,
            value(self),
            value(self)
        )
    }

    /// Event times grow, so no row is late.
    fn time(&self, field: &LogicalField, second: usize) -> String {
        let (minute, second) = (second / 60, second % 60);
        let times = [".250125", "", ".250125Z", "Z"]
            .map(|end| format!(r#""2024-01-01 00:{minute:02}:{second:02}{end}""#));
        // A lenient table would read a malformed time as NULL.
        let field = LogicalField {
            nullable: false,
            ..field.clone()
        };
        self.decodable(&field, times.iter().map(String::as_str), 1)
            .pop()
            .unwrap_or("null".to_owned())
    }

    /// Returns the key and the row.
    fn row(&mut self, table: &CreateTable, second: usize) -> (String, String) {
        let (mut key, mut members) = (String::new(), Vec::new());
        for (column, field) in fields(table) {
            let name = &column.value;
            let is_time = table
                .watermark
                .as_ref()
                .is_some_and(|watermark| watermark.column.value == *name);
            let fixed = if is_time {
                Some(self.time(field, second))
            } else if table.primary_key.iter().any(|part| part.value == *name) {
                let field = LogicalField {
                    nullable: false,
                    ..field.clone()
                };
                let part = self.scalar(name, &field, true);
                key += &part;
                Some(part)
            } else {
                None
            };
            members.push(self.members(name, |own| {
                fixed.clone().unwrap_or_else(|| own.value(name, field))
            }));
        }
        (key, format!("{{{}}}", list(members)))
    }

    /// Adds the records of a table, each with its place in the input.
    fn add_table(&mut self, table: &CreateTable, records: &mut Vec<(usize, Record)>) {
        self.options = table.options.iter().cloned().collect();
        let is_updating = self.options["format"] == CHANGES;
        let mut live: Vec<(usize, String, String)> = Vec::new();
        let path = self.options["path"].clone();
        let record = |part, life, text| Record {
            path: path.clone(),
            part,
            life,
            text,
        };
        let parts = (0..)
            .zip(PARTS)
            .flat_map(|(part, count)| std::iter::repeat_n(part, count));
        let mut second = 0;
        for part in parts {
            second += self.random.random_range(1..5);
            let (key, row) = self.row(table, second);
            let old = if table.primary_key.is_empty() {
                let place = self.random.random_range(0..live.len().max(1));
                (place < live.len() && self.random.random_bool(0.15 * (part + 1) as f64))
                    .then_some(place)
            } else {
                live.iter().position(|(_, own, _)| *own == key)
            };
            let (life, text) = match old {
                // The versions of a temporal table share their key.
                Some(_) if !is_updating && !key.is_empty() && table.watermark.is_none() => continue,
                Some(place) if is_updating => {
                    let (life, _, old) = live.swap_remove(place);
                    let new = self.random.random_bool(0.6).then_some(row);
                    let text = change_event(Some(&old), new.as_deref());
                    live.extend(new.map(|row| (life, key, row)));
                    (life, text)
                }
                _ => {
                    let text = if is_updating {
                        change_event(None, Some(&row))
                    } else {
                        row.clone()
                    };
                    live.push((records.len(), key, row));
                    (records.len(), text)
                }
            };
            records.push((second, record(part, life, text)));
        }
        for (life, _, row) in live.into_iter().filter(|_| is_updating) {
            second += self.random.random_range(1..5);
            records.push((
                second,
                record(DELETIONS, life, change_event(Some(&row), None)),
            ));
        }
    }
}

/// Records for the tables of the script, which decodes them without an error, and for their siblings.
pub fn random_records(
    script: &Script,
    samples: &Samples,
    share_of_edges: f64,
    random: &mut SmallRng,
) -> Vec<Record> {
    let edges = [Family::Number, Family::Text, Family::Time].map(|family| {
        let mut values = edge_values(family).to_vec();
        values.shuffle(random);
        (family, values)
    });
    let mut generator = Generator {
        samples,
        edges: edges.into(),
        share_of_edges,
        has_limits: random.random_bool(0.6),
        options: Options::new(),
        pools: BTreeMap::new(),
        random,
    };
    let siblings = script
        .tables
        .iter()
        .flat_map(|table| [EVENTS, CHANGES].map(|format| sibling(table, format)));
    let siblings =
        siblings.filter(|sibling| script.tables.iter().all(|table| table.name != sibling.name));
    let mut records = Vec::new();
    for table in script.tables.iter().cloned().chain(siblings) {
        generator.add_table(&table, &mut records);
    }
    records.sort_by_key(|(second, record)| (record.part, *second));
    records.into_iter().map(|(_, record)| record).collect()
}
