//! Frames on the socket between a task manager and a worker (`languages/python/src/weir/worker/channel.py`,
//! and the Java package `weir.host.function`).
//!
//! A frame is a tag byte, a little-endian `u64` length and the payload. A batch is an Arrow IPC stream.

use std::io;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Raise it with any incompatible change for Python. The Java host is part of the binary.
pub const VERSION: u32 = 1;

/// To the worker: the calls, as JSON for Python and as a `weir.jvm.FunctionSetup` for Java.
pub const SETUP: u8 = b'S';
/// To the worker: the code of the next call that has no import path.
pub const PICKLE: u8 = b'P';
/// To the worker: arguments. From the worker: their results, or the last part of them.
pub const BATCH: u8 = b'B';
/// From the worker: a part of a table function's results.
pub const PART: u8 = b'M';
/// From the worker: the functions are loaded and open.
pub const READY: u8 = b'R';
/// From the worker: it has completed rows of the current batch.
pub const PROGRESS: u8 = b'T';
/// From the worker: the text of a failure that a restart may fix.
pub const ERROR: u8 = b'E';
/// From the worker: the text of a failure that a restart cannot fix.
pub const FATAL: u8 = b'F';

const MAX_BYTES: u64 = 2 << 30;
const PREALLOCATED_BYTES: u64 = 16 << 20;

pub async fn write(to: &mut (impl AsyncWrite + Unpin), tag: u8, payload: &[u8]) -> io::Result<()> {
    to.write_u8(tag).await?;
    to.write_u64_le(payload.len() as u64).await?;
    to.write_all(payload).await?;
    to.flush().await
}

/// An oversized frame is `InvalidData`.
pub async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let tag = from.read_u8().await?;
    let length = from.read_u64_le().await?;
    if length > MAX_BYTES {
        let reason = "the results of one batch exceed 2 GiB";
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    let mut payload = Vec::with_capacity(length.min(PREALLOCATED_BYTES) as usize);
    from.take(length).read_to_end(&mut payload).await?;
    match payload.len() as u64 == length {
        true => Ok((tag, payload)),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

pub fn encode(batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    let mut writer = StreamWriter::try_new(Vec::new(), batch.schema_ref())?;
    writer.write(batch)?;
    writer.into_inner()
}

pub fn decode(payload: &[u8]) -> Result<RecordBatch, ArrowError> {
    let batch = StreamReader::try_new(payload, None)?.next();
    batch.unwrap_or_else(|| Err(ArrowError::IpcError("the stream has no batch".to_owned())))
}
