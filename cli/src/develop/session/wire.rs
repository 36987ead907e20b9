//! Messages on the session's socket: two big-endian 64-bit lengths, a JSON header and a binary payload.

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::watch;

const REQUEST_BYTES_MAX: u64 = 1 << 30;

pub struct Request {
    pub header: Value,
    pub payload: Vec<u8>,
}

impl Request {
    pub fn text(&self, key: &str) -> anyhow::Result<&str> {
        let text = self.header[key].as_str();
        text.with_context(|| format!("invalid request: '{key}' is missing"))
    }
}

/// The client has closed the connection, or the session is ending.
#[derive(Debug)]
pub struct Cancelled;

impl std::fmt::Display for Cancelled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the request was cancelled")
    }
}

impl std::error::Error for Cancelled {}

/// The client's end of a request.
pub struct Peer {
    pub replies: Replies,
    pub departure: Departure,
}

impl Peer {
    pub async fn send(&mut self, header: &Value, payload: &[u8]) -> anyhow::Result<()> {
        self.departure
            .guard(self.replies.send(header, payload))
            .await
    }
}

pub struct Replies(OwnedWriteHalf);

impl Replies {
    /// Waits while the client does not read, which is the backpressure on a query.
    pub async fn send(&mut self, header: &Value, payload: &[u8]) -> anyhow::Result<()> {
        let header = header.to_string();
        let lengths = [header.len(), payload.len()].map(|bytes| (bytes as u64).to_be_bytes());
        let head = [lengths.as_flattened(), header.as_bytes()].concat();
        for part in [&head[..], payload] {
            self.0.write_all(part).await.map_err(|_| Cancelled)?;
        }
        Ok(())
    }
}

pub struct Departure {
    reader: OwnedReadHalf,
    exiting: watch::Receiver<bool>,
}

impl Departure {
    /// Runs `work`, or drops it and fails with [`Cancelled`].
    pub async fn guard<T>(
        &mut self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        tokio::select! {
            biased;
            // Nothing follows the request, so a read ends only with the connection.
            _ = self.reader.read_u8() => Err(Cancelled.into()),
            _ = self.exiting.wait_for(|exiting| *exiting) => Err(Cancelled.into()),
            result = work => result,
        }
    }
}

pub async fn accept(
    connection: UnixStream,
    exiting: watch::Receiver<bool>,
) -> anyhow::Result<(Request, Peer)> {
    let (mut reader, writer) = connection.into_split();
    let (header_bytes, payload_bytes) = (reader.read_u64().await?, reader.read_u64().await?);
    let request = Request {
        header: serde_json::from_slice(&read_part(&mut reader, header_bytes).await?)?,
        payload: read_part(&mut reader, payload_bytes).await?,
    };
    let peer = Peer {
        replies: Replies(writer),
        departure: Departure { reader, exiting },
    };
    Ok((request, peer))
}

async fn read_part(reader: &mut OwnedReadHalf, bytes: u64) -> anyhow::Result<Vec<u8>> {
    ensure!(bytes <= REQUEST_BYTES_MAX, "the request is too large");
    let mut part = vec![0; usize::try_from(bytes)?];
    reader.read_exact(&mut part).await?;
    Ok(part)
}
