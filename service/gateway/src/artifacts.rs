//! Uploads of code. `UploadArtifact` is a stream, which a browser cannot send.

use std::io::SeekFrom;

use axum::Json;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use http::Method;
use http::request::Parts;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tonic::Status;
use weir_proto::v1;
use weir_proto::v1::upload_artifact_request::Part;

use crate::body::Reader;
use crate::{Caller, Refusal, RefusalKind, connect};

pub const PATH: &str = "/api/artifacts";
const CHUNK_BYTES: u64 = 1 << 20;

impl Caller {
    /// If reading fails, the stream ends early, and the job manager refuses it for its size.
    async fn send(
        &self,
        artifact: &v1::Artifact,
        content: impl AsyncRead + Unpin + Send + 'static,
    ) -> Result<(), Status> {
        // A stream cannot be repeated, so another call waits for a leader first.
        self.client
            .jobs()
            .get_cluster(v1::GetClusterRequest {})
            .await?;
        let chunks = stream::unfold(content, |mut content| async move {
            let mut chunk = Vec::new();
            let mut limited = (&mut content).take(CHUNK_BYTES);
            let length = limited.read_to_end(&mut chunk).await.ok()?;
            (length > 0).then_some((message(Part::Chunk(chunk)), content))
        });
        let first = stream::iter([message(Part::Artifact(artifact.clone()))]);
        let messages = first.chain(chunks).boxed();
        let mut client = self.client.programs();
        client.upload_artifact(Messages(messages)).await.map(drop)
    }
}

/// A named type for the stream, without which the compiler cannot prove that the call is `Send`.
struct Messages(stream::BoxStream<'static, v1::UploadArtifactRequest>);

impl futures::Stream for Messages {
    type Item = v1::UploadArtifactRequest;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

fn message(part: Part) -> v1::UploadArtifactRequest {
    v1::UploadArtifactRequest { part: Some(part) }
}

/// Serves `POST /api/artifacts?name=FILE`. The body goes to a temporary file, because its hash has to be sent first.
pub async fn receive(
    caller: &Caller,
    request: &Parts,
    body: &mut Reader,
) -> Result<Response, Refusal> {
    if request.method != Method::POST {
        let message = format!("{PATH} accepts only POST");
        return Err(Refusal::new(RefusalKind::WrongMethod, message));
    }
    if crate::origin::media_type(request) != "application/octet-stream" {
        let message = "send the file as the body, with the content type application/octet-stream";
        return Err(Refusal::new(RefusalKind::WrongContentType, message));
    }
    let query = request.uri.query().unwrap_or_default();
    let name = url::form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == "name");
    let name = name.map(|(_, name)| name.into_owned());
    let name = name.ok_or_else(|| Refusal::malformed("add the file's name: ?name=FILE.jar"))?;
    let (artifact, file) = spool(name, body).await?;
    Ok(match caller.send(&artifact, file).await {
        Ok(()) => Json(json!({
            "name": artifact.name,
            "sha256": artifact.sha256,
            "sizeBytes": artifact.size_bytes.to_string(),
        }))
        .into_response(),
        Err(status) => connect::failure(&status),
    })
}

async fn spool(name: String, body: &mut Reader) -> Result<(v1::Artifact, File), Refusal> {
    let no_space = |error: std::io::Error| {
        let message = format!("cannot write the upload to the temporary directory: {error}");
        Refusal::new(RefusalKind::Overloaded, message)
    };
    let mut file = File::from_std(tempfile::tempfile().map_err(no_space)?);
    let (mut hash, mut size_bytes) = (Sha256::new(), 0);
    while let Some(chunk) = body.next().await? {
        hash.update(&chunk);
        size_bytes += chunk.len() as u64;
        file.write_all(&chunk).await.map_err(no_space)?;
    }
    file.flush().await.map_err(no_space)?;
    file.seek(SeekFrom::Start(0)).await.map_err(no_space)?;
    let artifact = v1::Artifact {
        name,
        sha256: hex::encode(hash.finalize()),
        size_bytes,
        content: Vec::new(),
    };
    Ok((artifact, file))
}
