//! What becomes of a record that a service refuses for good: the job fails, or the record is counted and left out, or it is also written
//! into a file.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::json;
use weir_common::key_group::hash_key;
use weir_connectors_api::{OptionReader, SinkContext};
use weir_dataflow::{Error, Result};
use weir_snapshot::{S3Access, Store};

const POLICY: &str = "sink.refused-records";
const FOLDER: &str = "sink.dead-letter-path";
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A table's policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OnRefusal {
    /// Into the dead-letter table of the job. Without one, the job fails.
    Unset,
    Fail,
    Skip,
    /// Into files in this folder, as URL.
    DeadLetter(String),
}

impl OnRefusal {
    pub(crate) fn read(reader: &OptionReader<'_>) -> Result<Self> {
        let policy = reader.choice(POLICY, &["fail", "skip", "dead-letter"])?;
        match (policy, reader.text(FOLDER)) {
            (Some("dead-letter"), _) => Ok(Self::DeadLetter(reader.required(FOLDER)?.to_owned())),
            (_, Some(_)) => {
                Err(reader.refusal(&format!("'{FOLDER}' requires '{POLICY}' = 'dead-letter'")))
            }
            (Some("skip"), None) => Ok(Self::Skip),
            (Some(_), None) => Ok(Self::Fail),
            (None, None) => Ok(Self::Unset),
        }
    }

    pub(crate) fn fails(&self, diverts_errors: bool) -> bool {
        match self {
            Self::Unset => !diverts_errors,
            Self::Fail => true,
            Self::Skip | Self::DeadLetter(_) => false,
        }
    }
}

/// A record with what the service said of it.
pub(crate) struct Refused {
    /// For a file.
    pub(crate) record: serde_json::Value,
    /// For the reporter.
    pub(crate) rows: Vec<Bytes>,
    pub(crate) reason: String,
}

/// The bytes of a record in a dead letter: `data` if they are text, otherwise `data-base64`.
pub fn letter_of_bytes(data: &[u8]) -> serde_json::Value {
    match std::str::from_utf8(data) {
        Ok(text) => json!({ "data": text }),
        Err(_) => json!({ "data-base64": STANDARD.encode(data) }),
    }
}

/// Writes files of refused records, one record a line.
pub(crate) struct DeadLetters {
    store: Store,
    table: String,
    /// Unique to the job, attempt, subtask and sink.
    prefix: String,
    files: u64,
}

impl DeadLetters {
    /// # Errors
    /// If the folder is no URL of an object store.
    pub(crate) fn open(folder: &str, table: &str, context: &SinkContext) -> Result<Self> {
        let (info, s3) = (&context.info, &context.s3);
        let store = Store::open_with(folder, s3, &S3Access::default())
            .map_err(|error| Error::Config(format!("option '{FOLDER}': {error}")))?;
        let (attempt, sink) = (info.attempt.0, hash_key(info.uid.as_bytes()));
        Ok(Self {
            store,
            table: table.to_owned(),
            prefix: format!("{}-{attempt}-{}-{sink:016x}", info.job, info.subtask),
            files: 0,
        })
    }

    /// One more file. When it returns, the records are durable.
    pub(crate) async fn write(&mut self, system: &'static str, refused: &[Refused]) -> Result<()> {
        let mut lines = Vec::new();
        for Refused { record, reason, .. } in refused {
            let line = json!({"table": self.table, "reason": reason, "record": record});
            lines.extend_from_slice(line.to_string().as_bytes());
            lines.push(b'\n');
        }
        let path = format!("{}-{}.json", self.prefix, self.files);
        self.files += 1;
        let put = self.store.put(&path, Bytes::from(lines));
        let why = match tokio::time::timeout(WRITE_TIMEOUT, put).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {WRITE_TIMEOUT:?}"),
        };
        let message = format!("cannot write {}: {why}", self.store.url_of(&path));
        Err(Error::external(system, message))
    }
}
