//! Control messages between Rust and Java.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use weir_dataflow::{Error, Result};

/// A JSON header and binary payloads. By convention, the header's `type` field names the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub header: Vec<u8>,
    pub payloads: Vec<Bytes>,
}

/// Content that Java has left out of its payloads, so that it need not fit on the heap.
#[derive(Deserialize)]
struct Omitted {
    /// In the order of their offsets.
    #[serde(default)]
    splices: Vec<Splice>,
}

/// A file whose content belongs at an offset of a payload.
#[derive(Deserialize)]
struct Splice {
    payload: usize,
    offset: usize,
    file: PathBuf,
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

    /// Inserts the files that the header's `splices` field lists.
    pub(crate) fn spliced(mut self) -> Result<Self> {
        let omitted: Omitted = self.parse()?;
        for splice in omitted.splices.iter().rev() {
            let payload = self.payloads.get_mut(splice.payload);
            let Some(payload) = payload.filter(|it| splice.offset <= it.len()) else {
                return Err(Error::Internal("invalid splice from the JVM".to_owned()));
            };
            let after = payload.split_off(splice.offset);
            let mut joined = payload.to_vec();
            let failed = |error| Error::io(format!("cannot read {}", splice.file.display()), error);
            File::open(&splice.file)
                .and_then(|mut file| file.read_to_end(&mut joined))
                .map_err(failed)?;
            joined.reserve_exact(after.len());
            joined.extend_from_slice(&after);
            *payload = Bytes::from(joined);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn files_are_inserted_at_their_offsets() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/README.md");
        let content = std::fs::read_to_string(file).unwrap();
        let spliced = |offsets: &[usize]| {
            let splice = |offset: &usize| json!({"payload": 1, "offset": offset, "file": file});
            let splices: Vec<_> = offsets.iter().map(splice).collect();
            let payloads = vec![Bytes::from("x"), Bytes::from("abc")];
            let frame = Frame::new(&json!({"splices": splices}), payloads);
            frame.unwrap().spliced()
        };
        let payloads = spliced(&[1, 3]).unwrap().payloads;
        assert_eq!(payloads[0], "x");
        assert_eq!(payloads[1], format!("a{content}bc{content}"));
        assert!(spliced(&[4]).is_err());
    }
}
