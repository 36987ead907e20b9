//! Objects of S3 that are stored now and show later: multipart uploads, completed when somebody says so, perhaps another process. Until
//! then S3 lists no such object. <https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html>

use std::fmt::Display;
use std::str::FromStr;

use object_store::aws::AwsAuthorizer;
use object_store::client::{HttpRequest, HttpRequestBody};
use object_store::multipart::{MultipartStore, PartId};
use quick_xml::de::from_reader;
use serde::Deserialize;

use super::files::Begun;
use super::*;

/// Parts of one object that are on their way at a time.
const PARALLEL_PARTS: usize = 4;
/// Of the wait for another one who is publishing the same object.
const PUBLISH_ATTEMPTS: u32 = 6;
const LIST_ATTEMPTS: u32 = 8;

/// An object that is stored whole and does not show yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Staged {
    /// Its path when it shows.
    pub path: String,
    /// S3's id of the upload.
    pub upload: String,
    /// S3's ids of the parts, in order.
    pub parts: Vec<String>,
}

/// An upload that nobody has completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfinished {
    /// Path of the object that it would become.
    pub path: String,
    /// S3's id of the upload.
    pub upload: String,
}

/// S3's answer to ListMultipartUploads.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    #[serde(default)]
    is_truncated: bool,
    #[serde(default)]
    next_key_marker: String,
    #[serde(default)]
    next_upload_id_marker: String,
    #[serde(default, rename = "Upload")]
    uploads: Vec<ListedUpload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedUpload {
    key: String,
    upload_id: String,
}

impl Store {
    /// Stores a file of this machine so that it can be shown at once by [`Self::publish`]. On S3 only: a local folder has renames.
    pub async fn stage(&self, path: &str, from: &Path) -> Result<Staged> {
        let begun = self.begin(path).await?;
        let parts = self.stage_parts(path, from, &begun).await?;
        Ok(Staged {
            path: path.to_owned(),
            upload: begun.keep(),
            parts,
        })
    }

    async fn stage_parts(&self, path: &str, from: &Path, begun: &Begun) -> Result<Vec<String>> {
        let (bucket, key, upload) = (&begun.bucket.objects, &begun.key, &begun.id);
        let unreadable = |error| SnapshotError::io("read", &from.display().to_string(), error);
        let file = tokio::fs::File::open(from).await.map_err(unreadable)?;
        // An empty file has one empty part; no other part is.
        let parts = stream::try_unfold(Some((file, 0)), |state| async move {
            let Some((mut file, index)) = state else {
                return Ok(None);
            };
            let part = read_part(&mut file).await.map_err(unreadable)?;
            if part.is_empty() && index > 0 {
                return Ok(None);
            }
            let next = (part.len() == PART_BYTES).then_some((file, index + 1));
            Ok(Some(((index, part), next)))
        });
        let sent = parts.map_ok(|(index, part)| async move {
            let put = bucket.put_part(key, upload, index, PutPayload::from_bytes(part));
            let part = self.call("write", path, put).await?;
            Ok(part.content_id)
        });
        sent.try_buffered(PARALLEL_PARTS).try_collect().await
    }

    /// Shows a staged object under its path. Success also if it was published before, or is by another one just now.
    ///
    /// # Errors
    /// [`SnapshotError::NotFound`] if neither the upload nor the object is there.
    pub async fn publish(&self, staged: &Staged) -> Result<()> {
        let (bucket, key) = (self.bucket(&staged.path)?, self.key(&staged.path)?);
        let parts = staged.parts.iter();
        let parts: Vec<PartId> = parts
            .map(|id| PartId {
                content_id: id.clone(),
            })
            .collect();
        let mut attempt = 1;
        loop {
            let complete = bucket
                .objects
                .complete_multipart(&key, &staged.upload, parts.clone());
            match self.call("publish", &staged.path, complete).await {
                Ok(_) => return Ok(()),
                Err(error) if self.exists(&staged.path).await? => {
                    tracing::debug!(%error, "the upload was already completed");
                    return Ok(());
                }
                Err(error @ SnapshotError::NotFound { .. }) if attempt == PUBLISH_ATTEMPTS => {
                    return Err(error);
                }
                Err(SnapshotError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
            tokio::time::sleep(Backoff::CALLS.delay_jittered(attempt)).await;
            attempt += 1;
        }
    }

    /// Gives a staged object up; success also if there is none.
    pub async fn abort_staged(&self, path: &str, upload: &String) -> Result<()> {
        let (bucket, key) = (self.bucket(path)?, self.key(path)?);
        let abort = bucket.objects.abort_multipart(&key, upload);
        match self.call("abort", path, abort).await {
            Err(SnapshotError::NotFound { .. }) => Ok(()),
            other => other,
        }
    }

    /// All uploads below this folder that nobody has completed, those that are under way included; none of a local folder.
    pub async fn unfinished(&self) -> Result<Vec<Unfinished>> {
        let mut unfinished = Vec::new();
        let Some(bucket) = &self.bucket else {
            return Ok(unfinished);
        };
        let (mut key_marker, mut upload_marker) = (String::new(), String::new());
        loop {
            let page = self.page_of_uploads(bucket, &key_marker, &upload_marker);
            let page = limited("list multipart uploads in", &self.url, page).await??;
            for listed in page.uploads {
                // A prefix ends anywhere: what begins like this folder may be beside it.
                let key = Key::parse(&listed.key).ok();
                if let Some(path) = key.and_then(|key| self.relative(&key)) {
                    unfinished.push(Unfinished {
                        path,
                        upload: listed.upload_id,
                    });
                }
            }
            if !page.is_truncated || page.next_key_marker.is_empty() {
                return Ok(unfinished);
            }
            (key_marker, upload_marker) = (page.next_key_marker, page.next_upload_id_marker);
        }
    }

    async fn page_of_uploads(
        &self,
        bucket: &s3::Bucket,
        key_marker: &str,
        upload_marker: &str,
    ) -> Result<Listing> {
        let mut attempt = 1;
        loop {
            match list_uploads(bucket, &self.root, key_marker, upload_marker).await {
                Ok(page) => return Ok(page),
                Err(failure) if attempt == LIST_ATTEMPTS || !failure.may_pass => {
                    return Err(SnapshotError::Store {
                        action: "list multipart uploads in",
                        url: self.url.to_string(),
                        message: failure.message,
                    });
                }
                Err(_) => tokio::time::sleep(Backoff::CALLS.delay_jittered(attempt)).await,
            }
            attempt += 1;
        }
    }

    pub(super) fn bucket(&self, path: &str) -> Result<&Arc<s3::Bucket>> {
        let bucket = self.bucket.as_ref();
        bucket.ok_or_else(|| bad_url(&self.url_of(path), "multipart uploads require S3"))
    }
}

/// `object_store` has every call but this one, and what it takes to make it.
async fn list_uploads(
    bucket: &s3::Bucket,
    root: &Key,
    key_marker: &str,
    upload_marker: &str,
) -> std::result::Result<Listing, Failure> {
    let mut url: url::Url = parsed(&bucket.url)?;
    url.query_pairs_mut()
        .append_pair("key-marker", key_marker)
        .append_pair("prefix", root.as_ref())
        .append_pair("upload-id-marker", upload_marker)
        .append_pair("uploads", "");
    let mut request = HttpRequest::new(HttpRequestBody::empty());
    *request.uri_mut() = parsed(url.as_str())?;
    let credentials = bucket.objects.credentials();
    let credential = credentials.get_credential().await;
    let credential = credential.map_err(Failure::passing)?;
    AwsAuthorizer::new(&credential, "s3", &bucket.region).authorize(&mut request, None);
    let response = bucket.http.execute(request).await;
    let response = response.map_err(Failure::passing)?;
    let status = response.status();
    let body = response.into_body().bytes().await;
    let body = body.map_err(Failure::passing)?;
    if !status.is_success() {
        return Err(Failure {
            message: format!("{status}: {}", String::from_utf8_lossy(&body)),
            may_pass: status.is_server_error() || status.as_u16() == 429,
        });
    }
    from_reader(body.as_ref())
        .map_err(|error| Failure::passing(format!("invalid response: {error}")))
}

/// Of one try.
struct Failure {
    message: String,
    may_pass: bool,
}

impl Failure {
    fn passing(why: impl Display) -> Self {
        Self {
            message: why.to_string(),
            may_pass: true,
        }
    }
}

fn parsed<T: FromStr<Err: Display>>(text: &str) -> std::result::Result<T, Failure> {
    text.parse().map_err(|error: T::Err| Failure {
        message: error.to_string(),
        may_pass: false,
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::mpsc;
    use weir_common::config::Secret;

    use super::*;

    /// An S3 that never answers for a part; and the first lines of its requests.
    async fn stuck_s3() -> (Store, mpsc::Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = S3Config {
            endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
            region: Some("us-east-1".to_owned()),
            access_key_id: Some("id".to_owned()),
            secret_access_key: Some(Secret("secret".to_owned())),
            ..S3Config::default()
        };
        let (sender, requests) = mpsc::channel(8);
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                tokio::spawn(serve(connection, sender.clone()));
            }
        });
        (Store::open("s3://lake/out", &config).unwrap(), requests)
    }

    async fn serve(connection: TcpStream, requests: mpsc::Sender<String>) {
        let (from, mut to) = connection.into_split();
        let mut lines = BufReader::new(from).lines();
        let Ok(Some(request)) = lines.next_line().await else {
            return;
        };
        while let Ok(Some(header)) = lines.next_line().await
            && !header.is_empty()
        {}
        let is_part = request.starts_with("PUT ");
        requests.send(request).await.unwrap();
        if is_part {
            std::future::pending::<()>().await;
        }
        let body =
            "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>";
        let length = body.len();
        let answer = format!(
            "HTTP/1.1 200 OK\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
        );
        to.write_all(answer.as_bytes()).await.unwrap();
    }

    #[tokio::test]
    async fn an_upload_that_nobody_waits_for_any_more_is_aborted() {
        let (store, mut requests) = stuck_s3().await;
        let file = tempfile::NamedTempFile::new().unwrap();
        let stuck = async { while !requests.recv().await.unwrap().starts_with("PUT ") {} };
        tokio::select! {
            staged = store.stage("file", file.path()) => panic!("{staged:?}"),
            () = stuck => {}
        }
        let next = tokio::time::timeout(CALL_TIMEOUT, requests.recv()).await;
        let next = next.unwrap().unwrap();
        assert!(
            next.starts_with("DELETE /lake/out/file?uploadId=7"),
            "{next}"
        );
    }

    #[test]
    fn the_answer_of_s3_is_read() {
        let answer = r#"<?xml version="1.0" encoding="UTF-8"?>
            <ListMultipartUploadsResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
              <Bucket>lake</Bucket><KeyMarker/><IsTruncated>true</IsTruncated>
              <NextKeyMarker>b</NextKeyMarker><NextUploadIdMarker>2</NextUploadIdMarker>
              <Upload><Key>a &amp; b</Key><UploadId>1</UploadId><Initiated>2010-11-10T20:48:33.000Z</Initiated></Upload>
              <Upload><Key>b</Key><UploadId>2</UploadId></Upload>
            </ListMultipartUploadsResult>"#;
        let listing: Listing = from_reader(answer.as_bytes()).unwrap();
        let uploads = listing.uploads.iter();
        let uploads: Vec<_> = uploads.map(|u| (&*u.key, &*u.upload_id)).collect();
        assert_eq!(uploads, [("a & b", "1"), ("b", "2")]);
        assert!(listing.is_truncated);
        assert_eq!(listing.next_key_marker, "b");

        let none: Listing = from_reader(&b"<ListMultipartUploadsResult/>"[..]).unwrap();
        assert!(none.uploads.is_empty() && !none.is_truncated);
    }
}
