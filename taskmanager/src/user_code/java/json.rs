//! Messages as Java reads and writes them: protobuf's JSON mapping, with the field names of the `.proto` files.

use std::sync::LazyLock;

use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::Value;
use weir_common::secrets::redact;
use weir_connectors_api::JobAccess;
use weir_dataflow::{Error, Result};
use weir_proto::v1::{self, java_answer};

use crate::user_code::function::Language;

/// `name` is the message's type, such as `JavaCall`. Fields with default values are included.
///
/// # Errors
/// If the message is not of that type.
pub fn to_json(message: &impl Message, name: &str) -> Result<Value> {
    let dynamic = DynamicMessage::decode(descriptor(name)?, message.encode_to_vec().as_slice());
    let dynamic = dynamic.map_err(|error| Error::Internal(error.to_string()))?;
    let options = SerializeOptions::new()
        .use_proto_field_name(true)
        .skip_default_fields(false);
    let json = dynamic.serialize_with_options(serde_json::value::Serializer, &options);
    json.map_err(|error| Error::Internal(error.to_string()))
}

/// The table with its secrets resolved, so the result must be neither stored nor logged. Blocks.
///
/// # Errors
/// If the job may not use one of its secrets or paths.
pub fn table_json(table: &v1::JarTable, access: &JobAccess) -> Result<Value> {
    let resolved = v1::JarTable {
        options: access.resolve_for_jar(table)?,
        ..table.clone()
    };
    let mut json = to_json(&resolved, "JarTable")?;
    // Java refuses those that the connector would store.
    json["secret_options"] = table
        .options
        .iter()
        .filter(|(_, value)| weir_common::secrets::has_reference(value))
        .map(|(key, _)| key.as_str())
        .collect();
    Ok(json)
}

/// Its messages have no secrets.
pub fn parse_answer(json: &[u8]) -> Result<v1::JavaAnswer> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let dynamic = DynamicMessage::deserialize(descriptor("JavaAnswer")?, &mut reader)
        .map_err(invalid_answer)?;
    let mut answer: v1::JavaAnswer = dynamic.transcode_to().map_err(invalid_answer)?;
    match &mut answer.result {
        Some(java_answer::Result::Mistake(text) | java_answer::Result::NeedsFlink(text)) => {
            *text = redact(text).into_owned()
        }
        Some(java_answer::Result::Databases(databases)) => {
            for connection in &mut databases.connections {
                connection.error = redact(&connection.error).into_owned();
            }
        }
        Some(_) => {}
        None => return Err(invalid_answer("it has no result")),
    }
    Ok(answer)
}

pub fn invalid_answer(reason: impl std::fmt::Display) -> Error {
    Language::Java.restartable(format!("the JVM sent an invalid answer: {reason}"))
}

fn descriptor(name: &str) -> Result<MessageDescriptor> {
    static POOL: LazyLock<Option<DescriptorPool>> =
        LazyLock::new(|| DescriptorPool::decode(weir_proto::DESCRIPTORS).ok());
    let found = POOL
        .as_ref()
        .and_then(|pool| pool.get_message_by_name(&format!("weir.v1.{name}")));
    found.ok_or_else(|| Error::Internal(format!("there is no message {name}")))
}

#[cfg(test)]
mod tests {
    use weir_common::config::Config;

    use super::*;

    #[test]
    fn a_secret_reaches_java_and_does_not_come_back() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("db"), "jar-table-password").unwrap();
        let mut config = Config::default();
        config.secrets.directories.push(directory.path().to_owned());
        let table = v1::JarTable {
            options: [("password".to_owned(), "${secret:db}".to_owned())].into(),
            ..Default::default()
        };
        let json = table_json(&table, &JobAccess::new(&config)).unwrap();
        assert_eq!(json["options"]["password"], "jar-table-password");
        assert_eq!(json["secret_options"][0], "password");
        assert_eq!(json["is_sink"].as_bool(), Some(false));
        let answer =
            parse_answer(br#"{"flink_version": "1.20", "mistake": "wrong: jar-table-password"}"#)
                .unwrap();
        assert_eq!(
            answer.result,
            Some(java_answer::Result::Mistake(
                "wrong: ${secret:db}".to_owned()
            ))
        );
    }

    #[test]
    fn an_answer_needs_a_result() {
        for json in ["", "{}", r#"{"signature": 1}"#] {
            assert!(parse_answer(json.as_bytes()).is_err(), "{json}");
        }
    }
}
