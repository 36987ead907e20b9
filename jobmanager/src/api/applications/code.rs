//! Obtains an application's script from the request or from S3.

use std::time::Duration;

use bytes::Bytes;
use tonic::Status;
use weir_common::config::S3Config;
use weir_common::limits::SQL_SCRIPT_BYTES;
use weir_common::text;
use weir_snapshot::{SnapshotError, Store};

const S3_SCHEMES: [&str; 3] = ["s3://", "s3a://", "s3p://"];
/// Shorter than the time for which clients wait for a deployment.
const READ_TIMEOUT: Duration = Duration::from_secs(15);
/// Jar files are zip archives too.
const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";

/// The script in `content`, or else at `url`, as UTF-8 with LF line ends.
pub async fn read(s3: &S3Config, url: &str, content: Vec<u8>) -> Result<String, Status> {
    let bytes = match content.is_empty() {
        true => download(s3, url).await?,
        false => content.into(),
    };
    if bytes.starts_with(ZIP_SIGNATURE) {
        return Err(invalid(
            "the file is a jar or zip archive; only SQL scripts are supported as application code",
        ));
    }
    check_size(bytes.len() as u64)?;
    text::decode(&bytes).map_err(invalid)
}

async fn download(s3: &S3Config, url: &str) -> Result<Bytes, Status> {
    let Some(path) = S3_SCHEMES.iter().find_map(|it| url.strip_prefix(it)) else {
        return Err(invalid(
            "the script is empty; a client must send its content unless it is at an s3:// URL",
        ));
    };
    let parts = path.rsplit_once('/').filter(|(_, file)| !file.is_empty());
    let Some((directory, file)) = parts else {
        return Err(invalid(format!(
            "'{url}' names no object; expected s3://BUCKET/KEY"
        )));
    };
    let read = async {
        let store = Store::open(&format!("s3://{directory}"), s3).map_err(unreadable)?;
        let object = store.head(file).await.map_err(unreadable)?;
        let object = object.ok_or_else(|| invalid(format!("{url} does not exist")))?;
        check_size(object.size_bytes)?;
        store.get(file).await.map_err(unreadable)
    };
    let read = tokio::time::timeout(READ_TIMEOUT, read).await;
    read.unwrap_or_else(|_| {
        Err(Status::unavailable(format!(
            "code: cannot read {url}: timed out after {} s",
            READ_TIMEOUT.as_secs()
        )))
    })
}

fn check_size(bytes: u64) -> Result<(), Status> {
    match bytes <= SQL_SCRIPT_BYTES as u64 {
        true => Ok(()),
        false => Err(invalid(format!(
            "the script is too large: {bytes} bytes, and the limit is {SQL_SCRIPT_BYTES}"
        ))),
    }
}

fn unreadable(error: SnapshotError) -> Status {
    match error {
        SnapshotError::Store { .. } | SnapshotError::Timeout { .. } => {
            Status::unavailable(format!("code: {error}"))
        }
        _ => invalid(error),
    }
}

fn invalid(reason: impl std::fmt::Display) -> Status {
    Status::invalid_argument(format!("code: {reason}"))
}
