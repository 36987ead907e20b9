//! Message types that come from a schema registry, where each record can have another one.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use weir_dataflow::{Error, Result};

use super::ProtobufOptions;
use super::embed::parse_source;
use super::mapping::TIMESTAMP;
use crate::{Decoder, conform};

const MAIN_FILE: &str = "registered schema.proto";
/// Bounds the type of a message whose parts use each other many times.
const COLUMNS_MAX: usize = 10_000;
const DEPTH_MAX: usize = 32;

/// What schemas may import without a reference, besides the well-known types.
const BUILT_IN: [(&str, &str); 4] = [
    (
        "confluent/meta.proto",
        r#"syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
        message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"#,
    ),
    (
        "confluent/type/decimal.proto",
        r#"syntax = "proto3"; package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"#,
    ),
    (
        "google/type/date.proto",
        r#"syntax = "proto3"; package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"#,
    ),
    (
        "google/type/timeofday.proto",
        r#"syntax = "proto3"; package google.type; message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }"#,
    ),
];

struct Files(HashMap<String, String>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> std::result::Result<File, protox::Error> {
        let text = self
            .0
            .get(name)
            .ok_or_else(|| protox::Error::file_not_found(name))?;
        // Some clients register a descriptor in Base64, and some registries hand it out unchanged.
        let Ok(bytes) = STANDARD.decode(text) else {
            return parse_source(name, text);
        };
        let mut descriptor = File::decode_file_descriptor_proto(bytes.as_slice())
            .map_err(protox::Error::new)?
            .file_descriptor_proto()
            .clone();
        descriptor.name = Some(name.to_owned());
        Ok(File::from_file_descriptor_proto(descriptor))
    }
}

/// `references` are by the names under which they are imported.
pub(crate) fn compile(text: &str, references: &[(String, String)]) -> Result<FileDescriptor> {
    let built_in = BUILT_IN.map(|(name, text)| (name.to_owned(), text.to_owned()));
    let main = (MAIN_FILE.to_owned(), text.to_owned());
    let mut resolver = ChainFileResolver::new();
    resolver.add(GoogleFileResolver::new());
    resolver.add(Files(
        built_in
            .into_iter()
            .chain(references.iter().cloned())
            .chain([main])
            .collect(),
    ));
    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    // Only the debug form has the line and column.
    let pool = compiler
        .open_file(MAIN_FILE)
        .map_err(|error| Error::Data(format!("{error:?}")))?
        .descriptor_pool();
    pool.get_file_by_name(MAIN_FILE)
        .ok_or_else(|| Error::Internal("the compiled schema is missing".to_owned()))
}

/// Takes the path to a record's message type from its start: a count and the indexes, or only 0 for the first type.
pub(crate) fn take_indexes(body: &mut &[u8]) -> Option<Vec<u32>> {
    let mut number = || {
        let zigzag = prost::encoding::decode_varint(body)
            .ok()
            .filter(|zigzag| zigzag % 2 == 0)?;
        u32::try_from(zigzag / 2).ok()
    };
    match number()? {
        0 => Some(vec![0]),
        count => (0..count).map(|_| number()).collect(),
    }
}

pub(crate) fn message_at(file: &FileDescriptor, indexes: &[u32]) -> Option<MessageDescriptor> {
    let (first, nested) = indexes.split_first()?;
    // Confluent's clients count the entry types of maps too.
    nested
        .iter()
        .try_fold(file.messages().nth(*first as usize)?, |parent, index| {
            parent.child_messages().nth(*index as usize)
        })
}

/// The message type with this name, or else the first one, and the indexes that precede its records.
pub(crate) fn message_named(
    file: &FileDescriptor,
    name: Option<&str>,
) -> Result<(MessageDescriptor, Vec<u8>)> {
    let mut pending = Vec::from_iter(
        file.messages()
            .zip(0u64..)
            .map(|(message, index)| (message, vec![index])),
    );
    pending.reverse();
    while let Some((message, indexes)) = pending.pop() {
        if name.is_none_or(|name| name == message.full_name() || name == message.name()) {
            let mut prefix = Vec::new();
            let numbers = if indexes == [0] {
                indexes
            } else {
                [vec![indexes.len() as u64], indexes].concat()
            };
            numbers
                .into_iter()
                .for_each(|number| prost::encoding::encode_varint(2 * number, &mut prefix));
            return Ok((message, prefix));
        }
        let children = message.child_messages().zip(0..);
        pending.splice(
            ..0,
            children.map(|(child, index)| (child, [indexes.as_slice(), &[index]].concat())),
        );
    }
    Err(Error::Config(format!(
        "the Protobuf schema has no message '{}'; give its own name, or its full name with the package",
        name.unwrap_or_default()
    )))
}

/// Decodes the columns that the message type has, which may be fewer and narrower than those of `read`.
pub(crate) fn partial_decoder(
    options: &ProtobufOptions,
    read: &SchemaRef,
) -> Result<Box<dyn Decoder>> {
    options.decoder(&Arc::new(Schema::new(present_fields(
        &options.message,
        read.fields(),
    ))))
}

fn present_fields(message: &MessageDescriptor, columns: &Fields) -> Fields {
    let fields = Vec::from_iter(message.fields());
    let names = Vec::from_iter(fields.iter().map(FieldDescriptor::name));
    let present = |column: &FieldRef| match conform::find(&names, column.name(), columns) {
        Ok(found) => {
            let field = &fields[found?];
            Some(narrowed(&field.kind(), column).with_name(field.name()))
        }
        // The decoder refuses the name, and lists the candidates.
        Err(_) => Some(Field::clone(column)),
    };
    columns.iter().filter_map(present).collect()
}

/// A field's type may have been widened since the record was written.
fn narrowed(kind: &Kind, column: &Field) -> Field {
    let data_type = match (kind, column.data_type()) {
        (_, DataType::List(element)) => DataType::List(Arc::new(narrowed(kind, element))),
        (Kind::Message(_), DataType::Map(entries, is_sorted)) => {
            DataType::Map(Arc::new(narrowed_entries(kind, entries)), *is_sorted)
        }
        (Kind::Message(message), DataType::Struct(columns)) => {
            DataType::Struct(present_fields(message, columns))
        }
        (Kind::Int32 | Kind::Sint32 | Kind::Sfixed32, DataType::Int64) => {
            return Field::new(column.name(), DataType::Int32, column.is_nullable());
        }
        (_, other) => other.clone(),
    };
    column.clone().with_data_type(data_type)
}

fn narrowed_entries(kind: &Kind, entries: &Field) -> Field {
    let (Kind::Message(entry), DataType::Struct(parts)) = (kind, entries.data_type()) else {
        return entries.clone();
    };
    let parts = entry
        .fields()
        .zip(parts)
        .map(|(field, part)| narrowed(&field.kind(), part));
    entries
        .clone()
        .with_data_type(DataType::Struct(parts.collect()))
}

/// The row type that reads a message.
pub(crate) fn written_type(message: &MessageDescriptor) -> DataType {
    Expansion {
        ancestors: Vec::new(),
        columns: 0,
    }
    .message(message)
}

struct Expansion {
    ancestors: Vec<String>,
    columns: usize,
}

impl Expansion {
    fn message(&mut self, message: &MessageDescriptor) -> DataType {
        let name = message.full_name().to_owned();
        if name == TIMESTAMP {
            return DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
        }
        let is_too_large = self.columns > COLUMNS_MAX || self.ancestors.len() > DEPTH_MAX;
        // It then stays serialized.
        if is_too_large || self.ancestors.contains(&name) || message.fields().len() == 0 {
            return DataType::Binary;
        }
        self.ancestors.push(name);
        let fields = message.fields().map(|field| self.field(&field)).collect();
        self.ancestors.pop();
        DataType::Struct(fields)
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        self.columns += 1;
        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let key = self
                    .field(&entry.map_entry_key_field())
                    .with_nullable(false);
                return Field::new_map(
                    field.name(),
                    "entries",
                    key,
                    self.field(&entry.map_entry_value_field()),
                    false,
                    true,
                );
            }
            Kind::Message(message) => self.message(&message),
            Kind::Bool => DataType::Boolean,
            Kind::Float => DataType::Float32,
            Kind::Double => DataType::Float64,
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => DataType::Int32,
            Kind::Uint32 | Kind::Fixed32 | Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
                DataType::Int64
            }
            Kind::Uint64 | Kind::Fixed64 => DataType::Decimal128(20, 0),
            Kind::String | Kind::Enum(_) => DataType::Utf8,
            Kind::Bytes => DataType::Binary,
        };
        Field::new(
            field.name(),
            if field.is_list() {
                DataType::new_list(value, true)
            } else {
                value
            },
            true,
        )
    }
}
