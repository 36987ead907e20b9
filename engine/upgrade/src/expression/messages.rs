//! The wire format of expressions in job graph version 1. Never change these field numbers.
//!
//! Version 1 stored DataFusion 55's `PhysicalExprNode`. These messages declare the fields that the
//! planner used. The `datafusion-proto` crate cannot replace them: it does not keep its format
//! compatible between releases.

use std::collections::HashMap;

use prost::{Message, Oneof};

#[derive(Message)]
pub(super) struct Node {
    #[prost(oneof = "NodeKind", tags = "1, 2, 3, 5, 6, 7, 8, 9, 11, 12, 16")]
    pub kind: Option<NodeKind>,
}

#[derive(Oneof)]
pub(super) enum NodeKind {
    #[prost(message, tag = "1")]
    Column(Column),
    #[prost(message, tag = "2")]
    Literal(Literal),
    #[prost(message, tag = "3")]
    Binary(Binary),
    #[prost(message, tag = "5")]
    IsNull(Unary),
    #[prost(message, tag = "6")]
    IsNotNull(Unary),
    #[prost(message, tag = "7")]
    Not(Unary),
    #[prost(message, tag = "8")]
    Case(Case),
    #[prost(message, tag = "9")]
    Cast(Cast),
    #[prost(message, tag = "11")]
    Negate(Unary),
    #[prost(message, tag = "12")]
    InList(InList),
    #[prost(message, tag = "16")]
    Call(Call),
}

#[derive(Message)]
pub(super) struct Column {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint32, tag = "2")]
    pub index: u32,
}

#[derive(Message)]
pub(super) struct Unary {
    #[prost(message, optional, boxed, tag = "1")]
    pub operand: Option<Box<Node>>,
}

#[derive(Message)]
pub(super) struct Binary {
    #[prost(string, tag = "3")]
    pub operator: String,
    #[prost(message, repeated, tag = "4")]
    pub operands: Vec<Node>,
}

#[derive(Message)]
pub(super) struct Case {
    #[prost(message, optional, boxed, tag = "1")]
    pub value: Option<Box<Node>>,
    #[prost(message, repeated, tag = "2")]
    pub branches: Vec<Branch>,
    #[prost(message, optional, boxed, tag = "3")]
    pub otherwise: Option<Box<Node>>,
}

#[derive(Message)]
pub(super) struct Branch {
    #[prost(message, required, tag = "1")]
    pub when: Node,
    #[prost(message, required, tag = "2")]
    pub then: Node,
}

#[derive(Message)]
pub(super) struct Cast {
    #[prost(message, optional, boxed, tag = "1")]
    pub operand: Option<Box<Node>>,
    #[prost(message, required, tag = "2")]
    pub target: Type,
}

#[derive(Message)]
pub(super) struct InList {
    #[prost(message, optional, boxed, tag = "1")]
    pub value: Option<Box<Node>>,
    #[prost(message, repeated, tag = "2")]
    pub list: Vec<Node>,
    #[prost(bool, tag = "3")]
    pub negated: bool,
}

#[derive(Message)]
pub(super) struct Call {
    #[prost(string, tag = "1")]
    pub function: String,
    #[prost(message, repeated, tag = "2")]
    pub arguments: Vec<Node>,
    #[prost(message, required, tag = "4")]
    pub result: Type,
    #[prost(bool, tag = "5")]
    pub nullable: bool,
}

#[derive(Message)]
pub(super) struct Literal {
    #[prost(
        oneof = "Value",
        tags = "1, 2, 4, 5, 6, 7, 12, 13, 14, 15, 17, 20, 24, 26, 28, 32, 33, 36, 41"
    )]
    pub value: Option<Value>,
}

#[derive(Oneof)]
pub(super) enum Value {
    #[prost(bool, tag = "1")]
    Boolean(bool),
    #[prost(string, tag = "2")]
    Text(String),
    #[prost(int32, tag = "4")]
    Int8(i32),
    #[prost(int32, tag = "5")]
    Int16(i32),
    #[prost(int32, tag = "6")]
    Int32(i32),
    #[prost(int64, tag = "7")]
    Int64(i64),
    #[prost(float, tag = "12")]
    Float32(f32),
    #[prost(double, tag = "13")]
    Float64(f64),
    #[prost(int32, tag = "14")]
    Date(i32),
    #[prost(message, tag = "15")]
    Time(Time),
    #[prost(message, tag = "17")]
    List(Nested),
    #[prost(message, tag = "20")]
    Decimal(Decimal),
    #[prost(int32, tag = "24")]
    Months(i32),
    #[prost(message, tag = "26")]
    Timestamp(Timestamp),
    #[prost(bytes, tag = "28")]
    Binary(Vec<u8>),
    #[prost(message, tag = "32")]
    Row(Nested),
    #[prost(message, tag = "33")]
    Null(Type),
    #[prost(int64, tag = "36")]
    Milliseconds(i64),
    #[prost(message, tag = "41")]
    Map(Nested),
}

#[derive(Message)]
pub(super) struct Time {
    #[prost(int32, optional, tag = "2")]
    pub milliseconds: Option<i32>,
}

#[derive(Message)]
pub(super) struct Decimal {
    /// Big-endian.
    #[prost(bytes, tag = "1")]
    pub unscaled: Vec<u8>,
    #[prost(int64, tag = "2")]
    pub precision: i64,
    #[prost(int64, tag = "3")]
    pub scale: i64,
}

/// Exactly one of the numbers is present.
#[derive(Message)]
pub(super) struct Timestamp {
    #[prost(int64, optional, tag = "1")]
    pub microseconds: Option<i64>,
    #[prost(int64, optional, tag = "2")]
    pub nanoseconds: Option<i64>,
    #[prost(int64, optional, tag = "3")]
    pub seconds: Option<i64>,
    #[prost(int64, optional, tag = "4")]
    pub milliseconds: Option<i64>,
    #[prost(string, tag = "5")]
    pub zone: String,
}

/// An Arrow IPC record batch with one column and one row.
#[derive(Message)]
pub(super) struct Nested {
    #[prost(bytes, tag = "1")]
    pub header: Vec<u8>,
    #[prost(bytes, tag = "2")]
    pub body: Vec<u8>,
    #[prost(message, required, tag = "3")]
    pub schema: FieldList,
}

#[derive(Message)]
pub(super) struct Type {
    #[prost(
        oneof = "TypeKind",
        tags = "1, 2, 4, 6, 8, 10, 12, 13, 14, 15, 17, 19, 20, 21, 23, 24, 25, 28, 33"
    )]
    pub kind: Option<TypeKind>,
}

/// Time units are 0 (seconds) to 3 (nanoseconds). Interval unit 0 is months.
#[derive(Oneof)]
pub(super) enum TypeKind {
    #[prost(message, tag = "1")]
    Null(()),
    #[prost(message, tag = "2")]
    Boolean(()),
    #[prost(message, tag = "4")]
    Int8(()),
    #[prost(message, tag = "6")]
    Int16(()),
    #[prost(message, tag = "8")]
    Int32(()),
    #[prost(message, tag = "10")]
    Int64(()),
    #[prost(message, tag = "12")]
    Float32(()),
    #[prost(message, tag = "13")]
    Float64(()),
    #[prost(message, tag = "14")]
    Text(()),
    #[prost(message, tag = "15")]
    Binary(()),
    #[prost(message, tag = "17")]
    Date(()),
    #[prost(int32, tag = "19")]
    Duration(i32),
    #[prost(message, tag = "20")]
    Timestamp(TimestampType),
    #[prost(int32, tag = "21")]
    Time(i32),
    #[prost(int32, tag = "23")]
    Interval(i32),
    #[prost(message, tag = "24")]
    Decimal(DecimalType),
    #[prost(message, tag = "25")]
    List(FieldList),
    #[prost(message, tag = "28")]
    Row(FieldList),
    #[prost(message, tag = "33")]
    Map(MapType),
}

#[derive(Message)]
pub(super) struct TimestampType {
    #[prost(int32, tag = "1")]
    pub unit: i32,
    #[prost(string, tag = "2")]
    pub zone: String,
}

#[derive(Message)]
pub(super) struct DecimalType {
    #[prost(uint32, tag = "3")]
    pub precision: u32,
    #[prost(int32, tag = "4")]
    pub scale: i32,
}

#[derive(Message)]
pub(super) struct MapType {
    /// Exactly one.
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Field>,
    #[prost(bool, tag = "2")]
    pub sorted: bool,
}

/// The fields of a schema or a row, or the element of a list.
#[derive(Message)]
pub(super) struct FieldList {
    #[prost(message, repeated, tag = "1")]
    pub fields: Vec<Field>,
}

#[derive(Message)]
pub(super) struct Field {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "2")]
    pub data_type: Type,
    #[prost(bool, tag = "3")]
    pub nullable: bool,
    #[prost(map = "string, string", tag = "5")]
    pub metadata: HashMap<String, String>,
}
