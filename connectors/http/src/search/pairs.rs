//! The pairs of a column's type and a field's type that the sink writes, and the field that it adds for each column type.

use serde_json::{Value, json};
use weir_connectors_formats::parse::TimestampStandard;
use weir_dataflow::types::LogicalType;

use super::dates::Dates;
use super::numbers::Number;

/// A `double` holds every decimal number with so many digits.
const DOUBLE_DIGITS: u8 = 15;
/// A `long` holds every whole number with so many digits.
const LONG_DIGITS: u8 = 18;

/// The policy of an object for fields that its mapping lacks.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Dynamic {
    Add,
    AddByTemplate,
    Ignore,
    Reject,
}

/// How a field indexes its values.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Kind {
    Boolean,
    Number(Number),
    /// A `double` has a `keyword` sub-field, which keeps the digits that it lacks.
    DoubleWithDigits,
    /// The field affects only scores.
    Score,
    Text,
    /// The server parses a string, such as an IP address.
    Parsed,
    Binary,
    Dates(Dates),
    Object(Dynamic),
    /// Each member of the object is a bound of this kind.
    Range(Box<Kind>),
    /// The field takes any object, and indexes its values as text.
    Flat,
    /// The server interprets a string, an object or an array, such as a point.
    Structured,
    /// The value is only in `_source`.
    Unindexed,
    Unlisted,
}

impl Kind {
    /// Reads a field's mapping. An object inherits the `dynamic` of its parent.
    pub(super) fn read(type_name: &str, mapping: &Value, inherited: Dynamic) -> Self {
        let mut sub_fields = mapping["fields"].as_object().into_iter().flatten();
        let has_keyword = sub_fields.any(|(_, field)| field["type"] == "keyword");
        match type_name {
            "boolean" => Self::Boolean,
            "byte" => Self::Number(Number::signed(8)),
            "short" => Self::Number(Number::signed(16)),
            "integer" => Self::Number(Number::signed(32)),
            "long" => Self::Number(Number::signed(64)),
            "unsigned_long" => Self::Number(Number::Whole {
                min: 0,
                max: u64::MAX,
            }),
            "double" if has_keyword => Self::DoubleWithDigits,
            "double" => Self::Number(Number::Double),
            "float" | "knn_vector" | "dense_vector" => Self::Number(Number::Single),
            "half_float" => Self::Number(Number::Half),
            "scaled_float" => mapping["scaling_factor"]
                .as_f64()
                .map_or(Self::Unlisted, |factor| {
                    Self::Number(Number::Scaled(factor))
                }),
            "rank_feature" => Self::Score,
            "keyword" | "text" | "wildcard" | "constant_keyword" | "match_only_text"
            | "search_as_you_type" => Self::Text,
            "ip"
            | "version"
            | "token_count"
            | "semantic"
            | "semantic_text"
            | "icu_collation_keyword" => Self::Parsed,
            "binary" => Self::Binary,
            "date" => Self::Dates(Dates::new(mapping["format"].as_str(), has_keyword)),
            "date_nanos" => Self::Dates(Dates::new(mapping["format"].as_str(), true)),
            "object" | "nested" if is_false(&mapping["enabled"]) => Self::Unindexed,
            "object" | "nested" => Self::Object(dynamic(&mapping["dynamic"], inherited)),
            "integer_range" | "long_range" | "float_range" | "double_range" | "date_range" => {
                let bound = type_name.trim_end_matches("_range");
                Self::Range(Box::new(Self::read(bound, mapping, inherited)))
            }
            "flat_object" | "flattened" => Self::Flat,
            "geo_point" | "geo_shape" | "xy_point" | "xy_shape" | "point" | "shape"
            | "ip_range" | "completion" | "join" | "percolator" | "rank_features"
            | "sparse_vector" | "histogram" => Self::Structured,
            _ => Self::Unlisted,
        }
    }
}

fn is_false(setting: &Value) -> bool {
    *setting == false || *setting == "false"
}

fn dynamic(setting: &Value, inherited: Dynamic) -> Dynamic {
    match setting.as_str() {
        _ if setting.is_null() => inherited,
        _ if is_false(setting) => Dynamic::Ignore,
        Some("runtime") => Dynamic::Ignore,
        Some("strict") => Dynamic::Reject,
        Some("strict_allow_templates" | "false_allow_templates") => Dynamic::AddByTemplate,
        _ => Dynamic::Add,
    }
}

/// The check or change that each value of a pair needs before it is sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Conversion<'a> {
    None,
    /// Each element or member has a conversion of its own.
    Parts,
    /// The field must hold the number, which may be in a string.
    Number(Number),
    /// An ingest pipeline would drop the zeros at the end of the number, so it is sent as a string.
    Quote,
    /// An ingest pipeline would round the number to a `double`, so it is sent as a string if that changes it.
    QuoteLong,
    Time(&'a Dates),
    Epoch(&'a Dates),
    TimeText(&'a Dates),
    BooleanText,
}

/// How rows get into an index.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Ingest {
    Direct,
    /// The mapping describes the output of a pipeline, which expects timestamps in the table's standard.
    Pipeline(TimestampStandard),
}

impl Ingest {
    /// Whether the column is a text that a pipeline can parse into anything, so that the sink can neither add nor check its field.
    pub(super) fn may_parse(self, column: &LogicalType) -> bool {
        match column {
            LogicalType::Char(_) | LogicalType::VarChar(_) => self != Self::Direct,
            LogicalType::Timestamp(_) | LogicalType::TimestampLtz(_) => {
                self == Self::Pipeline(TimestampStandard::Sql)
            }
            _ => false,
        }
    }
}

/// Returns `None` for a pair that is refused.
pub(super) fn conversion<'a>(
    column: &LogicalType,
    field: &'a Kind,
    ingest: Ingest,
) -> Option<Conversion<'a>> {
    let listed = listed(column, field, ingest);
    if ingest == Ingest::Direct {
        return listed;
    }
    Some(match listed {
        _ if ingest.may_parse(column) => Conversion::None,
        Some(Conversion::Time(dates)) if !dates.prefers_iso() => Conversion::None,
        Some(conversion) => conversion,
        None => Conversion::None,
    })
}

fn listed<'a>(column: &LogicalType, field: &'a Kind, ingest: Ingest) -> Option<Conversion<'a>> {
    use LogicalType::{
        Array, BigInt, Binary, Boolean, Char, Date, Decimal, Double, Float, Int, IntervalDayTime,
        IntervalYearMonth, Map, Multiset, Null, Row, SmallInt, Timestamp, TimestampLtz, TinyInt,
        VarBinary, VarChar, Variant,
    };
    let has_pipeline = ingest != Ingest::Direct;
    let is_small = matches!(column, TinyInt | SmallInt | Int | IntervalYearMonth);
    let is_whole = is_small || matches!(column, BigInt | IntervalDayTime | Decimal(_, 0));
    let is_number = is_whole || matches!(column, Decimal(..) | Float | Double);
    let is_string = matches!(column, Char(_) | VarChar(_));
    let is_object = matches!(column, Row(_) | Map(..) | Multiset(_) | Variant);
    let is_long_fraction = matches!(column, Decimal(precision, 1..) if *precision > DOUBLE_DIGITS);
    let exceeds_long = matches!(column, Decimal(precision, _) if *precision > LONG_DIGITS);
    let is_within_double = is_small
        || matches!(column, Float | Double)
        || matches!(column, Decimal(precision, _) if *precision <= DOUBLE_DIGITS);
    Some(match (column, field) {
        (Null, _) => Conversion::None,
        (Array(_), Kind::Structured) => Conversion::None,
        (_, Kind::Structured) if is_string || is_object => Conversion::None,
        (Array(element), _) => match conversion(&element.logical_type, field, ingest)? {
            Conversion::None => Conversion::None,
            _ => Conversion::Parts,
        },
        (_, Kind::Flat | Kind::Unindexed) if is_object && has_pipeline => Conversion::Parts,
        (_, Kind::Flat | Kind::Unindexed) if is_object => Conversion::None,
        (_, Kind::Object(_) | Kind::Range(_)) if is_object => Conversion::Parts,
        (Variant, Kind::Unlisted) => return None,
        (Variant, _) => Conversion::Parts,
        _ if is_object => return None,

        (Decimal(_, 1..), Kind::Text) if has_pipeline => Conversion::Quote,
        (_, Kind::DoubleWithDigits | Kind::Unindexed) if is_long_fraction && has_pipeline => {
            Conversion::QuoteLong
        }
        (_, Kind::Text | Kind::Unindexed) => Conversion::None,

        (Boolean, Kind::Boolean) => Conversion::None,
        (_, Kind::Boolean) if is_string => Conversion::BooleanText,
        (Binary(_) | VarBinary(_), Kind::Binary) => Conversion::None,
        (_, Kind::Parsed | Kind::Binary) if is_string => Conversion::None,

        // The server checks the range too. The sink's check says what to do about the `long` that it may have added itself.
        (_, Kind::Number(Number::Whole { .. })) if is_whole && !exceeds_long => Conversion::None,
        (_, Kind::Number(Number::Double)) if is_within_double => Conversion::None,
        (Float, Kind::Number(Number::Single)) => Conversion::None,
        (_, Kind::Number(number)) if is_number || is_string => Conversion::Number(*number),
        (_, Kind::DoubleWithDigits) if is_number || is_string => Conversion::None,
        (_, Kind::Score) if is_number => Conversion::None,

        (Date, Kind::Dates(dates)) if dates.takes_days() => Conversion::None,
        (Date | Timestamp(_) | TimestampLtz(_), Kind::Dates(dates)) if dates.takes_times() => {
            Conversion::Time(dates)
        }
        (Int | BigInt, Kind::Dates(dates)) if dates.takes_day_numbers => Conversion::None,
        (Int | BigInt, Kind::Dates(dates)) if dates.takes_epochs() => Conversion::Epoch(dates),
        (_, Kind::Dates(dates)) if is_string => Conversion::TimeText(dates),
        _ => return None,
    })
}

/// The field that the sink adds for a column, unless a dynamic template matches.
pub(super) struct NewField {
    /// A dynamic template has this `match_mapping_type` for the column.
    pub json_type: &'static str,
    pub mapping: Value,
}

impl NewField {
    pub(super) fn object() -> Self {
        Self::of_type("object", "object")
    }

    fn of_type(json_type: &'static str, type_name: &str) -> Self {
        let mapping = json!({"type": type_name});
        Self { json_type, mapping }
    }

    /// The sub-field is that of the server's own dynamic mapping.
    fn with_keyword(mut self) -> Self {
        self.mapping["fields"] = json!({"keyword": {"type": "keyword", "ignore_above": 256}});
        self
    }

    /// Returns the sub-fields if the field needs them to keep all digits.
    pub(super) fn digits(&self) -> Option<&Value> {
        let sub_fields = self.mapping.get("fields");
        sub_fields.filter(|_| self.json_type != "string")
    }

    /// Returns `None` if the type does not determine the field.
    pub(super) fn of(column: &LogicalType) -> Option<Self> {
        Some(match column {
            LogicalType::Null | LogicalType::Variant => return None,
            LogicalType::Array(element) => return Self::of(&element.logical_type),
            LogicalType::Row(_) | LogicalType::Map(..) | LogicalType::Multiset(_) => Self::object(),
            LogicalType::Boolean => Self::of_type("boolean", "boolean"),
            // No numeric field holds every DECIMAL(19, 0). A `double` would take them all, but mistake one large ID for another.
            LogicalType::TinyInt
            | LogicalType::SmallInt
            | LogicalType::Int
            | LogicalType::BigInt
            | LogicalType::Decimal(_, 0)
            | LogicalType::IntervalYearMonth
            | LogicalType::IntervalDayTime => Self::of_type("long", "long"),
            LogicalType::Float => Self::of_type("double", "float"),
            LogicalType::Double | LogicalType::Decimal(..=DOUBLE_DIGITS, _) => {
                Self::of_type("double", "double")
            }
            LogicalType::Decimal(..) => Self::of_type("double", "double").with_keyword(),
            LogicalType::Char(_)
            | LogicalType::VarChar(_)
            | LogicalType::Time(_)
            | LogicalType::Uuid => Self::of_type("string", "text").with_keyword(),
            LogicalType::Binary(_) | LogicalType::VarBinary(_) => Self::of_type("string", "binary"),
            LogicalType::Date | LogicalType::Timestamp(..=3) | LogicalType::TimestampLtz(..=3) => {
                Self::of_type("date", "date")
            }
            // A `date_nanos` takes only the years from 1970 to 2262.
            LogicalType::Timestamp(_) | LogicalType::TimestampLtz(_) => {
                Self::of_type("date", "date").with_keyword()
            }
        })
    }
}
