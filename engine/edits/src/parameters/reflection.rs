//! Finds the parameters among the fields of a message. A field that nobody has declared becomes one too.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage as _, Value,
};
use weir_common::impact::{Impact, Rule};
use weir_dataflow::{Error, Result};
use weir_proto::v1;

use super::fields::{field_impact, is_opened};
use super::values::{Parameters, is_recorded};

const PACKAGE: &str = "weir.v1.";

pub(super) fn descriptor(message: &str) -> Result<MessageDescriptor> {
    static POOL: LazyLock<Option<DescriptorPool>> =
        LazyLock::new(|| DescriptorPool::decode(weir_proto::DESCRIPTORS).ok());
    POOL.as_ref()
        .and_then(|pool| pool.get_message_by_name(&format!("{PACKAGE}{message}")))
        .ok_or_else(|| Error::Internal(format!("the message {message} has no descriptor")))
}

pub(super) fn short_name(message: &MessageDescriptor) -> &str {
    message.full_name().trim_start_matches(PACKAGE)
}

fn reflected(name: &str, message: &impl Message) -> Result<DynamicMessage> {
    let mut root = DynamicMessage::new(descriptor(name)?);
    root.transcode_from(message)
        .map_err(|error| Error::Config(format!("the job graph is nested too deeply: {error}")))?;
    Ok(root)
}

/// Lists the names and values of the fields that say what an operator computes from a row.
pub(crate) fn computation(kind: &v1::operator::Kind) -> Result<Vec<String>> {
    let operator = v1::Operator {
        kind: Some(kind.clone()),
        ..Default::default()
    };
    let mut found = Vec::new();
    add_computation(&reflected("Operator", &operator)?, &mut found);
    Ok(found)
}

fn add_computation(message: &DynamicMessage, found: &mut Vec<String>) {
    const OF_TABLES: [&str; 4] = ["options", "table_schema", "watermark", "jar"];
    let descriptor = message.descriptor();
    for (field, value) in message.fields() {
        let impact = field_impact(short_name(&descriptor), field.name()).unwrap_or(Impact::UNKNOWN);
        let is_about_time = matches!(impact.rule(), Some(Rule::Retention | Rule::Watermark));
        if !is_opened(impact) || is_about_time || OF_TABLES.contains(&field.name()) {
            continue;
        }
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            found.push(field.full_name().to_owned());
            match item {
                Value::Message(inner) => add_computation(inner, found),
                _ => found.push(text(item)),
            }
        }
    }
}

/// `name` is the message's type.
pub(super) fn record_fields(
    name: &str,
    message: &impl Message,
    recorded: &mut Parameters,
) -> Result<()> {
    let root = reflected(name, message)?;
    let mut pending = vec![(&root, 0)];
    while let Some((message, position)) = pending.pop() {
        let descriptor = message.descriptor();
        let owner = short_name(&descriptor);
        for (field, value) in message.fields() {
            let impact = field_impact(owner, field.name()).unwrap_or(Impact::UNKNOWN);
            let items = value.as_list().unwrap_or(std::slice::from_ref(value));
            for (at, item) in items.iter().enumerate() {
                match item {
                    Value::Message(inner) if is_opened(impact) => pending.push((inner, at)),
                    _ if is_recorded(impact) => {
                        // The messages of a list leave out different fields.
                        let name = format!("{owner}.{}", field.name());
                        recorded.add(name, impact, (position, text(item)));
                    }
                    _ => {}
                }
            }
        }
    }
    Ok(())
}

/// The same for equal values, whatever the order of a map's entries is.
fn text(value: &Value) -> String {
    match value {
        Value::Message(message) => format!("{:?}", message.encode_to_vec()),
        Value::Map(entries) => {
            let entries = entries.iter().map(|(key, value)| (key, text(value)));
            format!("{:?}", BTreeMap::from_iter(entries))
        }
        _ => format!("{value:?}"),
    }
}
