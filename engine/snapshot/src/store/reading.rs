//! An object that is read in pieces. If a response breaks off or stalls, the rest is requested again.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use weir_common::retry::Retry;

use crate::Result;
use crate::limit::{REQUEST_TIMEOUT, within};

/// Responses in a row that may break off before their first byte.
const EMPTY_ANSWERS: u32 = 3;

/// An object from some byte on.
pub(crate) struct Answer {
    /// Where the next piece begins.
    pub next: u64,
    /// Where the object ends.
    pub end: u64,
    /// Changes when the object is replaced.
    pub version: Option<String>,
    pub pieces: BoxStream<'static, Result<Bytes>>,
}

/// All pieces, of as many answers as it takes: `again` gives the one from a byte on.
pub(super) fn resumed<A, F>(
    url: String,
    first: Answer,
    again: A,
) -> BoxStream<'static, Result<Bytes>>
where
    A: Fn(u64) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Answer>> + Send + 'static,
{
    stream::try_unfold((url, first, again), |(url, mut answer, again)| async move {
        let mut failures = 0;
        loop {
            let error = match within(REQUEST_TIMEOUT, "read", &url, answer.pieces.next()).await {
                Ok(None) => return Ok(None),
                Ok(Some(Ok(piece))) => {
                    answer.next += piece.len() as u64;
                    return Ok(Some((piece, (url, answer, again))));
                }
                Ok(Some(Err(error))) | Err(error) => error,
            };
            if answer.next >= answer.end {
                return Ok(None);
            }
            failures += 1;
            if failures > EMPTY_ANSWERS {
                return Err(error);
            }
            tracing::debug!("{error}; resuming the read at byte {}", answer.next);
            tokio::time::sleep(Retry::CALLS.delay(failures)).await;
            answer = again(answer.next).await?;
        }
    })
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
        pieces.push(Err(crate::SnapshotError::Timeout {
            action: "read",
            url: "s3://b/k".to_owned(),
            seconds: 30,
        }));
        Answer {
            next: from,
            end: OBJECT.len() as u64,
            version: None,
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
