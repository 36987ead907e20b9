//! Recognizes savepoints and checkpoints that Flink wrote. Only the Java host reads their state.

use futures::TryStreamExt as _;
use weir_common::config::S3Config;

use crate::{Result, SnapshotError, Store, locate, paths};

/// The first bytes of Flink's `_metadata`.
pub const MAGIC: [u8; 4] = [0x49, 0x60, 0x67, 0x2d];
/// The magic number, the format version (u32) and the checkpoint ID (i64), all big-endian.
const HEADER_BYTES: usize = 16;
/// More than the serialized `CheckpointProperties`.
const PROPERTIES_BYTES: u64 = 2048;

/// The checkpoint ID of the snapshot at `path`. `None` if there is none or Flink did not write it.
pub async fn checkpoint_id(path: &str, s3: &S3Config) -> Result<Option<u64>> {
    let store = Store::open(locate::directory(path), s3)?;
    let mut pieces = match store.read_from(paths::METADATA, 0).await {
        Err(SnapshotError::NotFound { .. }) => return Ok(None),
        pieces => pieces?,
    };
    let mut header = Vec::new();
    while header.len() < HEADER_BYTES
        && let Some(piece) = pieces.try_next().await?
    {
        header.extend(piece.iter().take(HEADER_BYTES - header.len()));
    }
    if !header.starts_with(&MAGIC) {
        return Ok(None);
    }
    let id = header.get(8..).and_then(|bytes| bytes.try_into().ok());
    let id = id.and_then(|bytes| u64::try_from(i64::from_be_bytes(bytes)).ok());
    id.map(Some).ok_or_else(|| SnapshotError::Damaged {
        url: store.url_of(paths::METADATA),
        reason: "it has no valid checkpoint ID".to_owned(),
    })
}

/// Fails for a checkpoint or a native savepoint, whose properties are the end of `_metadata` since Flink 1.16.
pub async fn check_canonical(directory: &Store) -> Result<()> {
    let size_bytes = directory
        .head(paths::METADATA)
        .await?
        .map_or(0, |file| file.size_bytes);
    let pieces = directory.read_from(paths::METADATA, size_bytes.saturating_sub(PROPERTIES_BYTES));
    let end = pieces.await?.try_collect::<Vec<_>>().await?.concat();
    let has = |text: &[u8]| end.windows(text.len()).any(|window| window == text);
    if has(b"runtime.checkpoint.CheckpointType")
        || (has(b"SavepointFormatType") && has(b"\x06NATIVE"))
    {
        return Err(SnapshotError::Damaged {
            url: directory.url().to_owned(),
            reason: "it is not a canonical savepoint; take one with `flink stop --type canonical`"
                .to_owned(),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn id_of(metadata: Option<&[u8]>) -> Result<Option<u64>> {
        let directory = tempfile::tempdir().unwrap();
        if let Some(metadata) = metadata {
            std::fs::write(directory.path().join(paths::METADATA), metadata).unwrap();
        }
        checkpoint_id(&directory.path().to_string_lossy(), &S3Config::default()).await
    }

    #[tokio::test]
    async fn only_flinks_metadata_has_an_id() {
        let flink = [&MAGIC[..], &[0, 0, 0, 4], &77_i64.to_be_bytes(), b"state"].concat();
        assert_eq!(id_of(Some(&flink)).await.unwrap(), Some(77));
        assert!(id_of(Some(&flink[..12])).await.unwrap_err().is_damage());
        assert_eq!(id_of(Some(b"WEIRSNAP and the rest")).await.unwrap(), None);
        assert_eq!(id_of(None).await.unwrap(), None);
    }
}
