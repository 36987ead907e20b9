//! Control messages between Rust and Java.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use weir_dataflow::{Error, Result};

/// A JSON header and binary payloads. By convention, the header's `type` field names the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub header: Vec<u8>,
    pub payloads: Vec<Bytes>,
}

impl Frame {
    pub fn new(header: &impl Serialize, payloads: Vec<Bytes>) -> Result<Self> {
        let header = serde_json::to_vec(header)
            .map_err(|error| Error::Internal(format!("cannot encode a JVM message: {error}")))?;
        Ok(Self { header, payloads })
    }

    /// The reply to a message that needs none.
    pub fn empty() -> Self {
        Self {
            header: b"{}".to_vec(),
            payloads: Vec::new(),
        }
    }

    pub fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_slice(&self.header)
            .map_err(|error| Error::Internal(format!("invalid message from the JVM: {error}")))
    }
}
