//! Control messages between Rust and Java.

use std::path::Path;

use bytes::Bytes;
use prost::Message;
use weir_dataflow::{Error, Result};

/// A message of the package `weir.jvm`. Payloads travel beside it, so that Java need not copy them.
/// The default is the reply to a message that needs none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame {
    pub message: Vec<u8>,
    pub payloads: Vec<Bytes>,
}

/// A path as a field of a message.
pub fn path_text(path: impl AsRef<Path>) -> String {
    path.as_ref().to_string_lossy().into_owned()
}

impl Frame {
    pub fn new(message: &impl Message) -> Self {
        Self {
            message: message.encode_to_vec(),
            payloads: Vec::new(),
        }
    }

    pub fn parse<T: Message + Default>(&self) -> Result<T> {
        T::decode(&*self.message)
            .map_err(|error| Error::Internal(format!("invalid message from the JVM: {error}")))
    }
}
