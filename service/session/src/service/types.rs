//! The planner's types as messages.

use std::collections::BTreeMap;

use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::sql_type::Kind;
use weir_proto::v1::{self, SqlStatementKind};
use weir_sql::{Piece, Properties, Statement};

/// Flink's length of STRING and BYTES.
const LENGTH_MAX: u32 = i32::MAX.unsigned_abs();

pub fn position((line, column): (u64, u64)) -> v1::SqlPosition {
    v1::SqlPosition {
        line: u32::try_from(line).unwrap_or(u32::MAX),
        column: u32::try_from(column).unwrap_or(u32::MAX),
    }
}

pub fn statement(piece: Piece) -> v1::SqlStatement {
    v1::SqlStatement {
        text: piece.text,
        start: Some(position(piece.start)),
        end: Some(position(piece.end)),
    }
}

pub fn properties(groups: &BTreeMap<String, v1::PropertyGroup>) -> Properties {
    let values = groups
        .iter()
        .map(|(name, it)| (name.clone(), it.values.clone()));
    values.collect()
}

pub fn statement_kind(statement: &Statement) -> SqlStatementKind {
    match statement {
        Statement::Query(_) => SqlStatementKind::Query,
        Statement::Insert(_) | Statement::StatementSet(_) => SqlStatementKind::Insert,
        Statement::CreateTable(create) if create.query.is_some() => SqlStatementKind::Insert,
        Statement::Show(_)
        | Statement::Describe(_)
        | Statement::DescribeCatalog(..)
        | Statement::Explain(_)
        | Statement::ShowSettings
        | Statement::Jobs(_) => SqlStatementKind::Information,
        _ => SqlStatementKind::Command,
    }
}

pub fn column(name: &str, field: &LogicalField) -> v1::SqlColumn {
    use LogicalType as T;
    let (precision, scale) = match field.logical_type {
        T::Decimal(precision, scale) => (precision.into(), scale.unsigned_abs().into()),
        T::Char(n) | T::VarChar(n) | T::Binary(n) | T::VarBinary(n) => (n.min(LENGTH_MAX), 0),
        T::Time(digits) | T::Timestamp(digits) | T::TimestampLtz(digits) => (digits.into(), 0),
        _ => (0, 0),
    };
    let children = match &field.logical_type {
        T::Array(element) | T::Multiset(element) => vec![column("element", element)],
        T::Map(key, value) => vec![column("key", key), column("value", value)],
        T::Row(fields) => fields.iter().map(|(name, it)| column(name, it)).collect(),
        _ => Vec::new(),
    };
    v1::SqlColumn {
        name: name.to_owned(),
        r#type: Some(v1::SqlType {
            kind: kind(&field.logical_type).into(),
            nullable: field.nullable,
            text: field.logical_type.to_string(),
            precision,
            scale,
            children,
        }),
    }
}

fn kind(of: &LogicalType) -> Kind {
    use LogicalType as T;
    match of {
        T::Boolean => Kind::Boolean,
        T::TinyInt => Kind::Tinyint,
        T::SmallInt => Kind::Smallint,
        T::Int => Kind::Int,
        T::BigInt => Kind::Bigint,
        T::Float => Kind::Float,
        T::Double => Kind::Double,
        T::Decimal(..) => Kind::Decimal,
        T::Char(_) => Kind::Char,
        T::VarChar(_) => Kind::Varchar,
        T::Binary(_) => Kind::Binary,
        T::VarBinary(_) => Kind::Varbinary,
        T::Date => Kind::Date,
        T::Time(_) => Kind::Time,
        T::Timestamp(_) => Kind::Timestamp,
        T::TimestampLtz(_) => Kind::TimestampLtz,
        T::IntervalYearMonth => Kind::IntervalYearMonth,
        T::IntervalDayTime => Kind::IntervalDayTime,
        T::Array(_) => Kind::Array,
        T::Map(..) => Kind::Map,
        T::Multiset(_) => Kind::Multiset,
        T::Row(_) => Kind::Row,
        T::Variant => Kind::Variant,
        T::Uuid => Kind::Uuid,
        T::Null => Kind::Null,
    }
}
