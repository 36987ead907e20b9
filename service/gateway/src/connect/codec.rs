//! Converts between the bodies of Connect and encoded Protobuf messages.

use bytes::Bytes;
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use tonic::Status;

/// A parser's message may quote a value of any size.
const ERROR_CHARS_MAX: usize = 500;

#[derive(Clone, Copy)]
pub enum Codec {
    Json,
    /// A response's field `arrow` follows the line of JSON as it is, because Base64 would slow down large results.
    JsonWithArrow,
    Binary,
}

impl Codec {
    pub fn of(media_type: &str) -> Option<Self> {
        let mut all = [Self::Json, Self::JsonWithArrow, Self::Binary].into_iter();
        all.find(|codec| codec.content_type() == media_type)
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::JsonWithArrow => "application/x-weir-json-arrow",
            Self::Binary => "application/proto",
        }
    }

    /// Also validates a binary message, which tonic would report as an internal error.
    pub async fn decode(self, input: MessageDescriptor, body: Bytes) -> Result<Bytes, Status> {
        blocking(move || {
            let decoded = match self {
                Self::Json | Self::JsonWithArrow => from_json(input.clone(), &body),
                Self::Binary => match DynamicMessage::decode(input.clone(), body.clone()) {
                    Ok(_) => Ok(body),
                    Err(error) => Err(error.to_string()),
                },
            };
            decoded.map_err(|problem| {
                let problem: String = problem.chars().take(ERROR_CHARS_MAX).collect();
                Status::invalid_argument(format!("invalid {}: {problem}", input.name()))
            })
        })
        .await
    }

    pub async fn encode(self, output: MessageDescriptor, message: Bytes) -> Result<Bytes, Status> {
        if let Self::Binary = self {
            return Ok(message);
        }
        blocking(move || {
            let mut message = DynamicMessage::decode(output, message).map_err(internal)?;
            let arrow = match self {
                Self::JsonWithArrow => message.take_field_by_name("arrow"),
                _ => None,
            };
            let json = serde_json::to_vec(&message).map_err(internal)?;
            Ok(match arrow {
                Some(Value::Bytes(arrow)) => [&json[..], b"\n", &arrow[..]].concat().into(),
                _ => json.into(),
            })
        })
        .await
    }
}

fn from_json(input: MessageDescriptor, body: &[u8]) -> Result<Bytes, String> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(&mut json, &mut track);
    let message = DynamicMessage::deserialize(input, tracked);
    let message = message.map_err(|error| match track.path().to_string().as_str() {
        "." => error.to_string(),
        path => format!("{path}: {error}"),
    })?;
    json.end().map_err(|error| error.to_string())?;
    Ok(message.encode_to_vec().into())
}

fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("cannot convert the message: {error}"))
}

/// Messages may have many megabytes.
async fn blocking(
    convert: impl FnOnce() -> Result<Bytes, Status> + Send + 'static,
) -> Result<Bytes, Status> {
    let converted = tokio::task::spawn_blocking(convert).await;
    converted.map_err(internal)?
}
