//! Whether a job's operator can go on from what a snapshot has of it, and how the entries are carried over. The same rules refuse a
//! snapshot before anything runs and rewrite it when it is restored.

use std::collections::BTreeMap;
use std::iter::{chain, zip};

use arrow::datatypes::{DataType, Field, Fields};
use itertools::Itertools;
use weir_dataflow::StateTable;
use weir_proto::v1::{self, StateEncoding};

use crate::migrate::{Migration, TableMigration, TableRewrite, ValuePart};
use crate::parts::{Piece, Table};
use crate::stored_row::{RowRewrite, StreamColumn};
use crate::tables::row_store::tells_waiting_rows;
use crate::tables::{JoinFormat, PACKED_ROW, join};
use crate::types::{casts, shares_bytes, sql_type, widens};

/// Why a snapshot can't be restored: names the operator and the column.
pub type Refusal = String;

/// The key of the field metadata by which a stored column also fills a new one.
pub fn copy_key(new_column: &str) -> String {
    format!("weir.copied-to.{new_column}")
}

/// Works out how state described by `old` becomes state described by `new`.
///
/// Columns may be dropped, and widened where the stored bytes have room: an integer to a larger one, FLOAT to DOUBLE, a DECIMAL of the
/// same scale to more digits. Whole rows may also get columns, which are NULL in old rows, and higher precisions. An aggregation may
/// get accumulators, which start empty. Columns correspond by name; the edit analysis renames those of `old` by their definitions.
///
/// # Errors
/// If that can't be done without loss.
pub fn check_operator(
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
) -> Result<Migration, Refusal> {
    let refuse = |what: String| {
        let name = &new.operator_name;
        Err(format!(
            "operator '{name}' (uid {}): {what}",
            new.operator_uid
        ))
    };
    if old.kind != new.kind {
        return refuse(format!(
            "incompatible state: the operator type is {} in the state and {} in the job",
            old.kind, new.kind
        ));
    }
    // The state of Iceberg's jar is in operators of its own, which are judged separately.
    let replaces_jar = new.kind == "sink"
        && new.detail == "iceberg"
        && old.detail.strip_suffix(crate::describe::JAR_SUFFIX) == Some("iceberg");
    if old.detail != new.detail && !replaces_jar {
        return refuse(format!(
            "incompatible state: the state has [{}], the job needs [{}]",
            old.detail, new.detail
        ));
    }
    if old.tables == new.tables {
        return Ok(Migration::default());
    }
    let migration = tables(&old.tables, &new.tables, is_aggregation(new)).or_else(refuse)?;
    if new.kind == "match-recognize" && !migration.is_identity() {
        return refuse(
            "its input columns changed, and partial matches cannot be migrated".to_owned(),
        );
    }
    Ok(match tells_waiting_rows(new) {
        true => migration.telling_waiting_rows(),
        false => migration,
    })
}

/// What is different about the columns of a state that can be carried over, in words. The functions say how to show an old and a
/// new name.
pub fn changes(
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
    [shown_before, shown]: [&dyn Fn(&str) -> String; 2],
) -> String {
    let tables = |description: &v1::OperatorDescription| {
        let tables = description.tables.iter();
        tables.flat_map(Table::new).collect_vec()
    };
    let start = if is_aggregation(new) {
        "covers only new rows"
    } else {
        "NULL in old rows"
    };
    let dropping = |name: &str| format!("'{}' is dropped", shown_before(name));
    let (old, new) = (tables(old), tables(new));
    let is_left = |table: &Table| new.iter().any(|other| other.name == table.name);
    let (old, dropped): (Vec<Table>, Vec<Table>) = old.into_iter().partition(is_left);
    let columns = |tables: &[Table]| {
        let fields = tables.iter().flat_map(|table| table.schema.fields());
        let named = fields.filter(|field| !is_internal(field.name()));
        named
            .map(|field| (field.name().clone(), sql_type(field)))
            .collect::<BTreeMap<String, String>>()
    };
    let dropped = dropped.iter().filter(|table| !is_internal(&table.name));
    let mut changes: Vec<String> = dropped.map(|table| dropping(&table.name)).collect();
    let (old, new) = (columns(&old), columns(&new));
    for (name, was) in &old {
        match new.get(name) {
            None => changes.push(dropping(name)),
            Some(is) if is != was => {
                changes.push(format!("'{}' was {was} and is {is}", shown(name)))
            }
            Some(_) => {}
        }
    }
    let added = new.keys().filter(|name| !old.contains_key(*name));
    changes.extend(added.map(|name| format!("'{}' is new, and {start}", shown(name))));
    match changes.is_empty() {
        true => "its entries are written in another form".to_owned(),
        false => changes.join(", "),
    }
}

/// Values for the engine alone have names that no column has, and so does the accumulator of a subquery's failures.
fn is_internal(name: &str) -> bool {
    name.starts_with('$') || name.contains("($failure)")
}

fn is_aggregation(operator: &v1::OperatorDescription) -> bool {
    operator.kind.ends_with("-aggregate")
}

fn tables(
    old: &[v1::StateTable],
    new: &[v1::StateTable],
    may_add: bool,
) -> Result<Migration, Refusal> {
    let parse = |tables: &[v1::StateTable]| {
        let tables = tables.iter().map(Table::new).collect::<Result<Vec<_>, _>>();
        tables.map_err(|error| error.to_string())
    };
    let (old, new) = (parse(old)?, parse(new)?);
    let known = |name: &str| old.iter().any(|table| table.name == name);
    if let Some(added) = new.iter().find(|table| !may_add && !known(&table.name)) {
        return Err(format!(
            "'{}' is new and cannot be computed from the state",
            added.name
        ));
    }
    let mut migrations = Vec::with_capacity(old.len());
    for table in old {
        let change = match new.iter().find(|other| other.name == table.name) {
            None => None,
            Some(to) => {
                let inside = |refusal| format!("in '{}': {refusal}", table.name);
                let converted = stored_as(&table, to).map(|to| Table::new(&to));
                let converted = converted.transpose().map_err(|error| error.to_string())?;
                Some(rewrite(&table, converted.as_ref().unwrap_or(to), may_add).map_err(inside)?)
            }
        };
        migrations.push(TableMigration {
            from: table,
            change,
        });
    }
    Ok(Migration::of(migrations))
}

/// The rows of the join input `new` as they would be stored in the table `old`, if only one of the two is by primary key. A migration stays in
/// that table, and the operator converts it when it opens.
fn stored_as(old: &Table, new: &Table) -> Option<v1::StateTable> {
    let suffix = |table: &Table| table.key.get(1).map(|piece| piece.encoding);
    let by_primary_key = match (suffix(old)?, suffix(new)?) {
        (StateEncoding::PrimaryKey, StateEncoding::RowKey) => true,
        (StateEncoding::RowKey, StateEncoding::PrimaryKey) => false,
        _ => return None,
    };
    let fields = |encoding| {
        let piece = chain(&new.key, &new.value).find(|piece| piece.encoding == encoding)?;
        Some(fields_of(new, piece))
    };
    let mut numbers = new
        .value
        .iter()
        .filter(|piece| piece.encoding == StateEncoding::Varint);
    let format = JoinFormat {
        counted: true,
        by_primary_key,
        tracks_matches: numbers.any(|piece| {
            new.schema
                .field(piece.first)
                .name()
                .starts_with(join::MATCHES)
        }),
        time_index: None,
    };
    let key = fields(StateEncoding::SizedRowKey)?;
    let row = fields(StateEncoding::RowKey)?;
    let table = StateTable(old.number);
    Some(join::entries(&new.name, table, format, key, row))
}

fn rewrite(old: &Table, new: &Table, may_add: bool) -> Result<TableRewrite, Refusal> {
    let encodings = |table: &Table| table.key.iter().map(|piece| piece.encoding).collect_vec();
    if old.key_columns.len() != new.key_columns.len() {
        return Err(format!(
            "the key of '{}' changed ({}, now {})",
            old.name,
            keys(old),
            keys(new)
        ));
    }
    if old.number != new.number || encodings(old) != encodings(new) {
        return Err("the entries have another layout, because a type changed or the input became updating or append-only".to_owned());
    }
    let key_columns = key_columns(old, new)?;
    let moves = !is_identity(&key_columns, old.key_columns.len());
    let (mut key, mut hashed) = (Vec::with_capacity(new.key.len()), None);
    for (at, (from, to)) in old.key.iter().zip(&new.key).enumerate() {
        let (from_fields, to_fields) = (fields_of(old, from), fields_of(new, to));
        let columns = match to.encoding {
            StateEncoding::RowKey | StateEncoding::SizedRowKey if hashed.is_none() => {
                hashed = Some(at);
                key_columns.clone()
            }
            // The rows of an updating join input are counted under their own bytes.
            StateEncoding::RowKey => row_columns(&from_fields, &to_fields, false)?,
            _ => {
                zip(&from_fields, &to_fields).try_for_each(|(from, to)| fits_bytes(from, to))?;
                key.push(None);
                continue;
            }
        };
        let rewrite =
            RowRewrite::new(from_fields, to_fields, columns).map_err(|error| error.to_string())?;
        key.push(Some(rewrite).filter(|rewrite| !rewrite.is_identity()));
    }
    if moves && hashed.is_none() {
        return Err(format!(
            "the key changed ({}, now {}), and rows that wait for the watermark cannot move to other key groups",
            keys(old),
            keys(new)
        ));
    }
    let value = new
        .value
        .iter()
        .map(|piece| value_part(piece, old, new, may_add));
    Ok(TableRewrite {
        to: new.clone(),
        key,
        hashed,
        moves,
        value: value.collect::<Result<_, _>>()?,
    })
}

fn is_identity(columns: &[StreamColumn], old_columns: usize) -> bool {
    columns
        .iter()
        .cloned()
        .eq((0..old_columns).map(StreamColumn::Of))
}

/// Where each column of the new key comes from.
fn key_columns(old: &Table, new: &Table) -> Result<Vec<StreamColumn>, Refusal> {
    let [old, new] = [old, new].map(|table| {
        let columns = table.key_columns.iter();
        columns.map(|at| table.schema.field(*at)).collect_vec()
    });
    let by_name = new
        .iter()
        .map(|to| old.iter().position(|from| from.name() == to.name()));
    let places = by_name
        .collect::<Option<Vec<_>>>()
        .unwrap_or_else(|| (0..old.len()).collect());
    let column = |(at, to): (usize, &Field)| match (old[at].data_type(), to.data_type()) {
        (from, to) if from == to => Ok(StreamColumn::Of(at)),
        (from, to) if widens(from, to) => Ok(StreamColumn::Cast(at)),
        _ => Err(format!(
            "key column '{}' changed from {} to {}, which cannot be migrated",
            to.name(),
            sql_type(old[at]),
            sql_type(to)
        )),
    };
    places.into_iter().zip(new).map(column).collect()
}

fn value_part(
    piece: &Piece,
    old: &Table,
    new: &Table,
    may_add: bool,
) -> Result<ValuePart, Refusal> {
    let source = find_source(piece, old, new);
    let place = match (source, empty_accumulator(piece.encoding)) {
        (Some(place), _) => place,
        (None, Some(bytes)) if may_add => return Ok(ValuePart::Constant(bytes)),
        (None, _) => {
            let name = match piece.columns {
                0 => "its layout",
                _ => new.schema.field(piece.first).name().as_str(),
            };
            return Err(format!(
                "'{name}' is new and cannot be computed from the state"
            ));
        }
    };
    let (from, to) = (fields_of(old, &old.value[place]), fields_of(new, piece));
    Ok(match piece.encoding {
        StateEncoding::ArrowStream => {
            let columns = row_columns(&from, &to, false)?;
            if is_identity(&columns, from.len()) {
                ValuePart::Copy(place)
            } else {
                ValuePart::Stream { place, columns }
            }
        }
        StateEncoding::RowKey => {
            let columns = row_columns(&from, &to, new.name.contains(PACKED_ROW))?;
            let rewrite = RowRewrite::new(from, to, columns).map_err(|error| error.to_string())?;
            if rewrite.is_identity() {
                ValuePart::Copy(place)
            } else {
                ValuePart::Row { place, rewrite }
            }
        }
        _ => {
            check_source(&old.value[place], piece, old, new)?;
            ValuePart::Copy(place)
        }
    })
}

/// The bytes of an accumulator that has seen no row.
fn empty_accumulator(encoding: StateEncoding) -> Option<&'static [u8]> {
    match encoding {
        StateEncoding::Varint
        | StateEncoding::OptionalVarint
        | StateEncoding::OptionalFloat64
        | StateEncoding::OptionalInt128
        | StateEncoding::OptionalBytes => Some(&[0]),
        StateEncoding::Float64 => Some(&[0; 8]),
        StateEncoding::DecimalSum => Some(&[0; 16]),
        _ => None,
    }
}

fn keys(table: &Table) -> String {
    let named = |column: &usize| {
        let field = table.schema.field(*column);
        format!("{} {}", field.name(), sql_type(field))
    };
    table.key_columns.iter().map(named).join(", ")
}

/// Which piece of the old value becomes this one.
fn find_source(piece: &Piece, old: &Table, new: &Table) -> Option<usize> {
    let mut candidates = old.value.iter().enumerate();
    let found = match piece.columns {
        // Versions and the like.
        0 => candidates.find(|(_, other)| {
            other.encoding == piece.encoding && other.constant == piece.constant
        }),
        _ if is_whole_row(piece) => candidates.find(|(_, other)| other.encoding == piece.encoding),
        _ => {
            let name = new.schema.field(piece.first).name();
            candidates.find(|(_, other)| {
                other.columns > 0 && old.schema.field(other.first).name() == name
            })
        }
    };
    found.map(|(place, _)| place)
}

fn check_source(from: &Piece, piece: &Piece, old: &Table, new: &Table) -> Result<(), Refusal> {
    for at in 0..piece.columns.max(from.columns) {
        let of = |table: &Table, piece: &Piece| {
            let inside = at < piece.columns;
            inside.then(|| table.schema.field(piece.first + at).clone())
        };
        match (of(old, from), of(new, piece)) {
            (Some(from), Some(to)) if from.name() == to.name() => fits_bytes(&from, &to)?,
            (from, to) => {
                let name =
                    |field: Option<Field>| field.map_or("nothing".to_owned(), |f| f.name().clone());
                return Err(format!(
                    "the value sets of '{}' changed ({}, now {})",
                    new.name,
                    name(from),
                    name(to)
                ));
            }
        }
    }
    if from.encoding != piece.encoding {
        let (from, to) = (old.schema.field(from.first), new.schema.field(piece.first));
        return Err(changed(from, to));
    }
    Ok(())
}

/// Its columns go by their names, whatever their places are.
fn is_whole_row(piece: &Piece) -> bool {
    matches!(
        piece.encoding,
        StateEncoding::ArrowStream | StateEncoding::RowKey
    )
}

fn fields_of(table: &Table, piece: &Piece) -> Vec<Field> {
    let columns = piece.first..piece.first + piece.columns;
    columns.map(|at| table.schema.field(at).clone()).collect()
}

/// `is_packed`: a ROW stands for columns of the query, which correspond by name as well.
fn row_columns(
    old: &[Field],
    new: &[Field],
    is_packed: bool,
) -> Result<Vec<StreamColumn>, Refusal> {
    let column = |to: &Field| {
        let copy = copy_key(to.name());
        let Some(at) = old
            .iter()
            .position(|from| from.name() == to.name() || from.metadata().contains_key(&copy))
        else {
            let refusal = || {
                format!(
                    "new column '{}' is {}, but the stored rows have no value for it; declare it nullable",
                    to.name(),
                    sql_type(to)
                )
            };
            return to
                .is_nullable()
                .then_some(StreamColumn::Null)
                .ok_or_else(refusal);
        };
        let listed =
            |fields: &Fields| Vec::from_iter(fields.iter().map(|field| field.as_ref().clone()));
        match (old[at].data_type(), to.data_type()) {
            (from, to) if from == to => Ok(StreamColumn::Of(at)),
            (DataType::Struct(from), DataType::Struct(to)) if is_packed => {
                let fields = row_columns(&listed(from), &listed(to), false)?;
                Ok(StreamColumn::Row { at, fields })
            }
            (from, to) if casts(from, to) => Ok(StreamColumn::Cast(at)),
            _ => Err(changed(&old[at], to)),
        }
    };
    new.iter().map(column).collect()
}

fn changed(from: &Field, to: &Field) -> Refusal {
    format!(
        "state column '{}' changed from {} to {}, which cannot be migrated",
        to.name(),
        without_generated_names(&sql_type(from)),
        without_generated_names(&sql_type(to))
    )
}

/// The fields of `ROW(a, b)` have names that the user never wrote.
fn without_generated_names(sql_type: &str) -> String {
    let mut parts = sql_type.split("`EXPR$");
    let start = parts.next().into_iter();
    let rest = parts.map(|part| part.split_once("` ").map_or(part, |(_, rest)| rest));
    start.chain(rest).collect()
}

fn fits_bytes(from: &Field, to: &Field) -> Result<(), Refusal> {
    let fits = shares_bytes(from.data_type(), to.data_type());
    fits.then_some(()).ok_or_else(|| changed(from, to))
}
