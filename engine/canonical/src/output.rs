//! Writes a file of the savepoint from a thread that may block.

use bytes::Bytes;
use futures::stream;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use weir_snapshot::Store;

use crate::metadata::Stream;
use crate::{ExportError, Result};

/// Dropping it without [`Output::finish`] leaves no file.
pub(crate) struct Output {
    runtime: Handle,
    name: String,
    size_bytes: u64,
    /// `None` marks the end.
    pieces: mpsc::Sender<Option<Bytes>>,
    upload: JoinHandle<Result<()>>,
}

impl Output {
    pub fn create(runtime: &Handle, target: &Store, name: String) -> Self {
        let (pieces, mut receiver) = mpsc::channel::<Option<Bytes>>(1);
        let content = stream::poll_fn(move |context| {
            receiver.poll_recv(context).map(|piece| match piece {
                Some(piece) => piece.map(Ok),
                None => Some(Err(ExportError::Cancelled)),
            })
        });
        let (target, path) = (target.clone(), name.clone());
        Self {
            upload: runtime.spawn(async move { target.put_stream(&path, content).await }),
            runtime: runtime.clone(),
            name,
            size_bytes: 0,
            pieces,
        }
    }

    pub fn write(&mut self, piece: Bytes) -> Result<()> {
        self.size_bytes += piece.len() as u64;
        if self.pieces.blocking_send(Some(piece)).is_ok() {
            return Ok(());
        }
        self.outcome().and(Err(ExportError::Cancelled))
    }

    pub fn finish(mut self) -> Result<Stream> {
        // An upload that has ended reports its own error.
        let _ = self.pieces.blocking_send(None);
        self.outcome()?;
        Ok(Stream::File {
            name: self.name,
            size_bytes: self.size_bytes,
        })
    }

    fn outcome(&mut self) -> Result<()> {
        let joined = self.runtime.block_on(&mut self.upload);
        joined.map_err(|_| ExportError::Cancelled)?
    }
}
