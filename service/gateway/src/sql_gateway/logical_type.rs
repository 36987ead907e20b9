//! Flink's JSON form of a `LogicalType`.

use serde_json::{Value, json};
use weir_proto::v1;
use weir_proto::v1::sql_type::Kind;

/// Flink's `ColumnInfo`.
pub fn column(column: &v1::SqlColumn) -> Value {
    json!({"name": column.name, "logicalType": type_of(column), "comment": null})
}

fn type_of(column: &v1::SqlColumn) -> Value {
    let Some(of) = column.r#type.as_ref() else {
        return json!({"type": "NULL"});
    };
    let child = |at: usize| of.children.get(at).map(type_of);
    let field = |it: &v1::SqlColumn| json!({"name": it.name, "fieldType": type_of(it)});
    let mut value = match of.kind() {
        Kind::Null | Kind::Unspecified => return json!({"type": "NULL"}),
        Kind::Char | Kind::Varchar | Kind::Binary | Kind::Varbinary => {
            json!({"length": of.precision})
        }
        Kind::Decimal => json!({"precision": of.precision, "scale": of.scale}),
        Kind::Time | Kind::Timestamp | Kind::TimestampLtz => json!({"precision": of.precision}),
        // Weir's intervals have no resolution, so these are Flink's widest.
        Kind::IntervalYearMonth => json!({"precision": 4, "resolution": "YEAR_TO_MONTH"}),
        Kind::IntervalDayTime => {
            json!({"precision": 6, "fractionalPrecision": 3, "resolution": "DAY_TO_SECOND"})
        }
        Kind::Array | Kind::Multiset => json!({"elementType": child(0)}),
        Kind::Map => json!({"keyType": child(0), "valueType": child(1)}),
        Kind::Row => json!({"fields": of.children.iter().map(field).collect::<Vec<_>>()}),
        _ => json!({}),
    };
    value["type"] = root(of.kind()).into();
    value["nullable"] = of.nullable.into();
    value
}

/// Flink's `LogicalTypeRoot`.
fn root(kind: Kind) -> &'static str {
    match kind {
        Kind::Int => "INTEGER",
        Kind::Time => "TIME_WITHOUT_TIME_ZONE",
        Kind::Timestamp => "TIMESTAMP_WITHOUT_TIME_ZONE",
        Kind::TimestampLtz => "TIMESTAMP_WITH_LOCAL_TIME_ZONE",
        same => same.as_str_name().trim_start_matches("KIND_"),
    }
}
