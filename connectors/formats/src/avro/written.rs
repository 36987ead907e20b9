//! A writer's schema as an Arrow type, for schema inference.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, TimeUnit, UnionMode};
use weir_dataflow::{Error, Result};

use super::types::{Id, Logical, Scalar, Type, Types};

const MAX_DEPTH: usize = 32;
/// Records that are used several times multiply at each level.
const MAX_TYPES: usize = 20_000;

/// A record within itself, and whatever exceeds the limits, becomes a struct without fields.
pub(crate) fn written_type(schema: &str) -> Result<DataType> {
    let types = Types::parse(schema).map_err(Error::Data)?;
    let mut expansion = Expansion {
        types: &types,
        ancestors: Vec::new(),
        count: 0,
    };
    Ok(expansion.expand(types.root()))
}

struct Expansion<'a> {
    types: &'a Types,
    ancestors: Vec<Id>,
    count: usize,
}

impl Expansion<'_> {
    fn field(&mut self, name: &str, id: Id) -> Field {
        Field::new(name, self.expand(id), true)
    }

    fn expand(&mut self, id: Id) -> DataType {
        self.count += 1;
        if self.ancestors.contains(&id)
            || self.ancestors.len() > MAX_DEPTH
            || self.count > MAX_TYPES
        {
            return DataType::Struct(Fields::empty());
        }
        self.ancestors.push(id);
        let types = self.types;
        let expanded = match &types[id] {
            Type::Scalar(_, Some(logical)) => logical_type(*logical),
            Type::Scalar(scalar, None) => scalar_type(*scalar),
            Type::Enum { .. } => DataType::Utf8,
            Type::Array(items) => DataType::new_list(self.expand(*items), true),
            Type::Map(values) => {
                let pair = vec![
                    Field::new("key", DataType::Utf8, false),
                    self.field("value", *values),
                ];
                DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), false)
            }
            Type::Union(branches) => {
                let fields = branches
                    .iter()
                    .map(|branch| Arc::new(self.field("", *branch)));
                DataType::Union((0..=i8::MAX).zip(fields).collect(), UnionMode::Dense)
            }
            Type::Record(members) => {
                let fields = members
                    .iter()
                    .map(|member| self.field(&member.name, member.of));
                DataType::Struct(fields.collect())
            }
        };
        self.ancestors.pop();
        expanded
    }
}

fn scalar_type(scalar: Scalar) -> DataType {
    match scalar {
        Scalar::Null => DataType::Null,
        Scalar::Boolean => DataType::Boolean,
        Scalar::Int => DataType::Int32,
        Scalar::Long => DataType::Int64,
        Scalar::Float => DataType::Float32,
        Scalar::Double => DataType::Float64,
        Scalar::Bytes | Scalar::Fixed(_) => DataType::Binary,
        Scalar::String => DataType::Utf8,
    }
}

fn logical_type(logical: Logical) -> DataType {
    match logical {
        Logical::Date => DataType::Date32,
        Logical::Time(TimeUnit::Millisecond) => DataType::Time32(TimeUnit::Millisecond),
        Logical::Time(unit) => DataType::Time64(unit),
        Logical::Timestamp(unit) => DataType::Timestamp(unit, Some("UTC".into())),
        Logical::LocalTimestamp(unit) => DataType::Timestamp(unit, None),
        Logical::Decimal(precision, scale) => DataType::Decimal256(precision, scale),
    }
}
