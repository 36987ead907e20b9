//! An object that is read in pieces. S3's client ends an answer after a while, also when it was the reader who had to wait; then the rest is
//! asked for.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};

use super::limited;
use crate::{Result, SnapshotError};

/// An object from some byte on.
pub(super) struct Answer {
    /// Where the next piece begins.
    pub next: u64,
    /// Where the object ends.
    pub end: u64,
    pub pieces: BoxStream<'static, object_store::Result<Bytes>>,
}

/// All pieces, of as many answers as it takes: `again` gives the one from a byte on. One that brings nothing is the last.
pub(super) fn resumed<A, F>(
    url: String,
    first: Answer,
    again: A,
) -> BoxStream<'static, Result<Bytes>>
where
    A: Fn(u64) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Answer>> + Send + 'static,
{
    let state = (url, first, again, false);
    stream::try_unfold(
        state,
        |(url, mut answer, again, mut has_begun)| async move {
            loop {
                let error = match limited("read", &url, answer.pieces.next()).await {
                    Ok(None) => return Ok(None),
                    Ok(Some(Ok(piece))) => {
                        answer.next += piece.len() as u64;
                        return Ok(Some((piece, (url, answer, again, true))));
                    }
                    Ok(Some(Err(error))) => SnapshotError::store("read", &url, error),
                    Err(error) => error,
                };
                if answer.next >= answer.end {
                    return Ok(None);
                }
                if !has_begun {
                    return Err(error);
                }
                tracing::debug!("{error}; resuming the read at byte {}", answer.next);
                answer = again(answer.next).await?;
                has_begun = false;
            }
        },
    )
    .boxed()
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    const OBJECT: &[u8] = b"0123456789";

    /// Breaks off after so many bytes.
    fn answer(from: u64, bytes: usize) -> Answer {
        let rest = &OBJECT[from as usize..];
        let mut pieces: Vec<_> = rest
            .chunks(1)
            .take(bytes)
            .map(Bytes::from_static)
            .map(Ok)
            .collect();
        pieces.push(Err(object_store::Error::Generic {
            store: "S3",
            source: "operation timed out".into(),
        }));
        Answer {
            next: from,
            end: OBJECT.len() as u64,
            pieces: stream::iter(pieces).boxed(),
        }
    }

    async fn read(bytes: usize) -> Result<Vec<u8>> {
        let again = move |from| async move { Ok(answer(from, bytes)) };
        let pieces = resumed("s3://b/k".to_owned(), answer(0, bytes), again);
        Ok(pieces.try_collect::<Vec<Bytes>>().await?.concat())
    }

    #[tokio::test]
    async fn an_answer_that_breaks_off_is_followed_by_one_with_the_rest() {
        for bytes in [1, 3, 10, 11] {
            assert_eq!(read(bytes).await.unwrap(), OBJECT);
        }
        let error = read(0).await.unwrap_err().to_string();
        assert!(
            error.contains("s3://b/k") && error.contains("timed out"),
            "{error}"
        );
    }
}
