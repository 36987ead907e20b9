//! The requests of a store, against a scripted server on loopback.

use std::sync::{Arc, Mutex};

use aws_credential_types::Credentials;
use aws_credential_types::provider::SharedCredentialsProvider;
use bytes::Bytes;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use weir_common::config::{S3Config, S3Encryption, Secret};

use super::settings::Settings;
use super::{S3Access, S3Credentials, client};
use crate::store::{CALL_TIMEOUT, PART_BYTES};
use crate::{Created, FileInfo, SnapshotError, Staged, Store};

const STARTED: &str =
    "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>";
const COMPLETED: &str =
    "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>";
/// In place of a response: the connection is closed.
const LOST: &str = "";
/// In place of a response: the connection stays open.
const STUCK: &str = "stuck";

fn response(status: u16, headers: &[&str], body: &str) -> String {
    let headers: String = headers
        .iter()
        .map(|header| format!("{header}\r\n"))
        .collect();
    let length = body.len();
    format!(
        "HTTP/1.1 {status} X\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
}

fn ok(body: &str) -> String {
    response(200, &["etag: \"e\""], body)
}

fn error(status: u16, code: &str) -> String {
    response(
        status,
        &[],
        &format!("<Error><Code>{code}</Code><Message>No.</Message></Error>"),
    )
}

fn moved(status: u16, region: &str) -> String {
    response(status, &[&format!("x-amz-bucket-region: {region}")], "")
}

/// Sends its responses in order, and records the requests as text.
struct Server {
    config: S3Config,
    requests: Arc<Mutex<Vec<String>>>,
    arrived: Arc<Notify>,
}

impl Server {
    async fn start(responses: impl Into<Vec<String>>) -> Self {
        let mut responses = responses.into().into_iter();
        Self::answering(move |_| responses.next().unwrap_or_else(|| error(418, "Unexpected"))).await
    }

    async fn answering(mut answer: impl FnMut(&str) -> String + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            config: S3Config {
                endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
                region: Some("us-east-1".to_owned()),
                // Unique, so that no test gets the cached client of an earlier one on the same port.
                access_key_id: Some(format!("id{}", rand::random::<u64>())),
                secret_access_key: Some(Secret("hunter2".to_owned())),
                ..S3Config::default()
            },
            requests: Arc::default(),
            arrived: Arc::default(),
        };
        let (requests, arrived) = (Arc::clone(&server.requests), Arc::clone(&server.arrived));
        tokio::spawn(async move {
            let mut stuck = Vec::new();
            while let Ok((mut connection, _)) = listener.accept().await {
                let request = read_request(&mut connection).await;
                let response = answer(&request);
                requests.lock().unwrap().push(request);
                arrived.notify_one();
                match response {
                    text if text == STUCK => stuck.push(connection),
                    text => connection.write_all(text.as_bytes()).await.unwrap(),
                }
            }
        });
        server
    }

    fn store(&self) -> Store {
        Store::open("s3://lake/in", &self.config).unwrap()
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    async fn wait_for(&self, count: usize) {
        while self.requests().len() < count {
            tokio::time::timeout(CALL_TIMEOUT, self.arrived.notified())
                .await
                .unwrap();
        }
    }

    /// The region that each request is signed for.
    fn regions(&self) -> Vec<String> {
        let region = |request: &String| {
            let scope = request.split_once("Credential=").unwrap().1;
            scope.split('/').nth(2).unwrap().to_owned()
        };
        self.requests().iter().map(region).collect()
    }
}

async fn read_request(connection: &mut TcpStream) -> String {
    let mut reader = BufReader::new(connection);
    let mut text = String::new();
    while reader.read_line(&mut text).await.unwrap() > "\r\n".len() {}
    let length = text
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = reader.take(length.map_or(0, |length| length.parse().unwrap()));
    body.read_to_string(&mut text).await.unwrap();
    text
}

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no '{part}' in: {text}");
    }
}

fn staged(parts: &[&str]) -> Staged {
    Staged {
        path: "file".to_owned(),
        upload: "7".to_owned(),
        parts: parts.iter().map(|part| (*part).to_owned()).collect(),
    }
}

#[tokio::test]
async fn the_region_of_a_bucket_is_followed_and_remembered() {
    let in_body =
        "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>";
    for redirect in [
        moved(301, "eu-west-1"),
        moved(400, "eu-west-1"),
        response(400, &[], in_body),
    ] {
        let server = Server::start([redirect, ok("one"), ok("two")]).await;
        assert_eq!(server.store().get("a").await.unwrap(), "one");
        assert_eq!(server.store().get("b").await.unwrap(), "two");
        assert_eq!(server.regions(), ["us-east-1", "eu-west-1", "eu-west-1"]);
    }
}

#[tokio::test]
async fn the_bucket_is_asked_for_a_region_that_a_redirect_does_not_name() {
    let server = Server::start([
        error(301, "PermanentRedirect"),
        moved(403, "eu-west-1"),
        ok(""),
    ])
    .await;
    server.store().put("a", Bytes::new()).await.unwrap();
    assert!(server.requests()[1].starts_with("HEAD /lake"));
    assert_eq!(server.regions()[2], "eu-west-1");
}

#[tokio::test]
async fn circular_redirects_and_invalid_regions_are_errors() {
    let server = Server::start([moved(301, "a"), moved(301, "b"), moved(301, "a")]).await;
    let error = server.store().get("k").await.unwrap_err().to_string();
    assert_has(
        &error,
        &["s3://lake/in/k", "301", "region b", "set the region"],
    );

    let server = Server::start([moved(301, "a.b/"), moved(301, "a.b/")]).await;
    server.store().get("k").await.unwrap_err();
    assert_eq!(server.regions(), ["us-east-1", "us-east-1"]);
}

/// Presigning resolves the URL without sending anything.
#[tokio::test]
async fn the_host_is_that_of_the_regions_partition() {
    use aws_sdk_s3::presigning::PresigningConfig;
    let config = S3Config {
        region: Some("cn-north-1".to_owned()),
        access_key_id: Some("id".to_owned()),
        secret_access_key: Some(Secret("secret".to_owned())),
        ..S3Config::default()
    };
    let settings = Settings::resolve(&config, &S3Access::default(), &|_| None).unwrap();
    let client = client::connect("lake", &settings, None).await.unwrap();
    // Drops an endpoint from the environment or the profile of whoever runs the test.
    let mut config = client.config().to_builder();
    config.set_endpoint_url(None);
    let client = aws_sdk_s3::Client::from_conf(config.build());
    for (client, expected) in [
        (
            client::in_region(&client, "eu-west-1"),
            "https://s3.eu-west-1.amazonaws.com/lake/k?",
        ),
        (client, "https://s3.cn-north-1.amazonaws.com.cn/lake/k?"),
    ] {
        let get = client.get_object().bucket("lake").key("k");
        let request = get
            .presigned(PresigningConfig::expires_in(CALL_TIMEOUT).unwrap())
            .await
            .unwrap();
        assert!(request.uri().starts_with(expected), "{}", request.uri());
    }
}

#[tokio::test]
#[ignore = "long: make test-full"]
async fn throttling_outlasts_the_retries_of_other_failures() {
    let responses: [String; 12] = std::array::from_fn(|number| {
        if number < 11 {
            error(503, "SlowDown")
        } else {
            ok("")
        }
    });
    let server = Server::start(responses).await;
    server.store().put("a", Bytes::new()).await.unwrap();
    assert_eq!(server.requests().len(), 12);
}

#[tokio::test]
async fn temporary_failures_are_retried_with_the_same_plain_body() {
    let server = Server::start([
        error(400, "RequestTimeout"),
        error(503, "SlowDown"),
        LOST.to_owned(),
        response(502, &[], "<html>Bad Gateway"),
        ok(""),
    ])
    .await;
    server
        .store()
        .put("a", Bytes::from("content"))
        .await
        .unwrap();
    let requests = server.requests();
    assert_eq!(requests.len(), 5);
    for request in requests {
        assert!(request.ends_with("\r\n\r\ncontent"), "{request}");
        assert!(
            !request.contains("checksum") && !request.contains("aws-chunked"),
            "{request}"
        );
    }
}

#[tokio::test]
async fn an_error_in_a_response_with_status_200_is_retried() {
    let copied = "<CopyObjectResult><ETag>e</ETag></CopyObjectResult>";
    let failed = || error(200, "InternalError");
    let server = Server::start([
        failed(),
        ok(" \n"),
        ok(COMPLETED),
        ok(""),
        failed(),
        ok(copied),
    ])
    .await;
    server.store().publish(&staged(&["\"e\""])).await.unwrap();
    server.store().copy("a b+c", "d").await.unwrap();
    let requests = server.requests();
    assert_eq!(requests.len(), 6);
    assert!(
        requests[2].starts_with("POST /lake/in/file?uploadId=7"),
        "{}",
        requests[2]
    );
    assert_has(
        &requests[5],
        &["PUT /lake/in/d", "x-amz-copy-source: lake/in/a%20b%2Bc\r\n"],
    );
}

#[tokio::test]
async fn an_error_names_the_object_the_region_and_the_credentials() {
    let server = Server::start([
        error(403, "AccessDenied"),
        error(404, "NoSuchBucket"),
        error(404, "NoSuchKey"),
    ])
    .await;
    let denied = server.store().get("k").await.unwrap_err();
    assert!(matches!(denied, SnapshotError::Denied { .. }));
    let expected = format!(
        "cannot read s3://lake/in/k: AccessDenied: No. (region us-east-1, endpoint {}, credentials from \
         's3.access_key_id'); check that the IAM and bucket policies allow this request",
        server.config.endpoint.as_ref().unwrap()
    );
    assert_eq!(denied.to_string(), expected);
    assert!(!server.store().get("k").await.unwrap_err().is_damage());
    assert!(server.store().get("k").await.unwrap_err().is_damage());
}

#[tokio::test]
async fn a_conditional_create_checks_the_outcome_of_a_conflict() {
    let conflict = || error(409, "ConditionalRequestConflict");
    let absent = || response(404, &[], "");
    for (responses, expected) in [
        (vec![ok("")], Created::Created),
        (vec![conflict(), absent(), ok("")], Created::Created),
        (vec![conflict(), ok("")], Created::AlreadyExists),
        (
            vec![LOST.to_owned(), error(412, "PreconditionFailed"), ok("")],
            Created::AlreadyExists,
        ),
    ] {
        let count = responses.len();
        let server = Server::start(responses).await;
        let created = server.store().create_new("k", Bytes::from("x")).await;
        assert_eq!(
            (created.unwrap(), server.requests().len()),
            (expected, count)
        );
        for put in server
            .requests()
            .iter()
            .filter(|request| request.starts_with("PUT"))
        {
            assert_has(put, &["if-none-match: *"]);
        }
    }
}

#[tokio::test]
async fn a_broken_download_resumes_in_the_same_version() {
    let broken = ok("0123456789").replace("456789", "");
    let rest = response(206, &["content-range: bytes 4-9/10"], "456789");
    let server = Server::start([broken.clone(), rest, broken, ok("0123456789")]).await;
    assert_eq!(server.store().get("k").await.unwrap(), "0123456789");
    assert_has(
        &server.requests()[1],
        &["range: bytes=4-", "if-match: \"e\""],
    );
    let error = server.store().get("k").await.unwrap_err().to_string();
    assert_has(&error, &["ignored the requested byte range"]);
}

fn page(more: &str, keys: &[&str]) -> String {
    let object = |key| format!("<Contents><Key>{key}</Key><Size>1</Size></Contents>");
    let objects: String = keys.iter().map(object).collect();
    ok(&format!(
        "<ListBucketResult>{more}{objects}</ListBucketResult>"
    ))
}

#[tokio::test]
async fn unusual_keys_are_listed_and_read_literally() {
    let encoded = "<EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>\
                   <NextContinuationToken>more</NextContinuationToken>";
    let server = Server::start([
        page(
            encoded,
            &[
                "in/",
                "in//a",
                "in/d=1/",
                "in/d=1/a+b%2B%01&amp;",
                "in/x//b.json",
            ],
        ),
        page("", &["in/y+%41"]),
        ok("b"),
        page(
            "<CommonPrefixes><Prefix>in/x//</Prefix></CommonPrefixes>",
            &["in/x/", "in/x/a"],
        ),
        page("<IsTruncated>true</IsTruncated>", &["in/a"]),
    ])
    .await;
    let store = server.store();
    let listed = store.list("").await.unwrap();
    let paths: Vec<_> = listed.iter().map(|file| file.path.as_str()).collect();
    assert_eq!(paths, ["/a", "d=1/a b+\u{1}&", "x//b.json", "y+%41"]);
    assert_eq!(store.get(paths[2]).await.unwrap(), "b");
    let level = store.list_level("x/").await.unwrap();
    assert_eq!(
        (level.files.len(), level.folders),
        (1, vec!["x//".to_owned()])
    );
    assert_has(
        &store.list("").await.unwrap_err().to_string(),
        &["truncated the listing"],
    );
    assert!(matches!(
        store.get("../k").await,
        Err(SnapshotError::Url { .. })
    ));
    let requests = server.requests();
    assert_has(&requests[1], &["prefix=in%2F", "continuation-token=more"]);
    assert_has(&requests[2], &["GET /lake/in/x//b.json"]);
    assert_has(&requests[3], &["prefix=in%2Fx%2F", "delimiter=%2F"]);
}

#[tokio::test]
async fn unfinished_uploads_are_listed_in_pages() {
    let page = |more: &str, key: &str, id: u8| {
        ok(&format!(
            "<ListMultipartUploadsResult>{more}<Upload><Key>{key}</Key><UploadId>{id}</UploadId></Upload>\
             </ListMultipartUploadsResult>"
        ))
    };
    let more = "<IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>1</NextUploadIdMarker>";
    let server = Server::start([page(more, "in/a &amp; b", 1), page("", "in/c", 2)]).await;
    let uploads = server.store().unfinished().await.unwrap();
    let uploads: Vec<_> = uploads.iter().map(|u| (&*u.path, &*u.upload)).collect();
    assert_eq!(uploads, [("a & b", "1"), ("c", "2")]);
    assert_has(
        &server.requests()[1],
        &["key-marker=k", "upload-id-marker=1"],
    );
}

#[tokio::test]
async fn a_staged_part_is_stored_as_its_etag_with_an_optional_checksum() {
    let server = Server::start([ok(STARTED), ok(""), ok(COMPLETED)]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let stored = server.store().stage("file", file.path()).await.unwrap();
    assert_eq!(stored, staged(&["\"e\""]));
    let with_checksum =
        "<PartMetadata><e_tag>f</e_tag><checksum_sha256>c2hh</checksum_sha256></PartMetadata>";
    server
        .store()
        .publish(&staged(&["\"e\"", with_checksum]))
        .await
        .unwrap();
    let expected = [
        "<ETag>&quot;e&quot;</ETag>",
        "<ETag>f</ETag>",
        "<ChecksumSHA256>c2hh<",
        "<PartNumber>2<",
    ];
    assert_has(&server.requests()[2], &expected);
}

#[tokio::test]
async fn a_large_file_is_uploaded_in_parts() {
    let server = Server::start([ok(STARTED), ok(""), ok(""), ok(COMPLETED)]).await;
    let (file, content) = (
        tempfile::NamedTempFile::new().unwrap(),
        "x".repeat(PART_BYTES) + "tail",
    );
    std::fs::write(file.path(), &content).unwrap();
    let info = server.store().put_file("file", file.path()).await.unwrap();
    assert_eq!(info, FileInfo::of(content.as_bytes()));
    let requests = server.requests();
    assert!(requests[1].ends_with(&content[..PART_BYTES]));
    assert_has(&requests[2], &["partNumber=2", "\r\n\r\ntail"]);
    assert_has(
        &requests[3],
        &["POST /lake/in/file?uploadId=7", "<PartNumber>2<"],
    );
}

#[tokio::test]
async fn a_large_object_is_copied_in_parts() {
    let found = "HTTP/1.1 200 X\r\ncontent-length: 134217730\r\nconnection: close\r\n\r\n";
    let part = || ok("<CopyPartResult><ETag>p</ETag></CopyPartResult>");
    let server =
        Server::start([found.to_owned(), ok(STARTED), part(), part(), ok(COMPLETED)]).await;
    server.store().copy("large", "copy").await.unwrap();
    let requests = server.requests();
    for (number, range) in [(1, "0-134217727"), (2, "134217728-134217729")] {
        let is_part = |request: &&String| request.contains(&format!("partNumber={number}"));
        assert_has(
            requests.iter().find(is_part).unwrap(),
            &[
                "PUT /lake/in/copy?",
                "x-amz-copy-source: lake/in/large\r\n",
                &format!("x-amz-copy-source-range: bytes={range}\r\n"),
            ],
        );
    }
    assert_has(
        &requests[4],
        &["POST /lake/in/copy?uploadId=7", "<PartNumber>2<"],
    );
}

#[tokio::test]
async fn an_object_that_s3_refuses_to_copy_is_downloaded_and_uploaded() {
    let found = "HTTP/1.1 200 X\r\ncontent-length: 5\r\nconnection: close\r\n\r\n";
    let server = Server::answering(move |request| match request.split(' ').next() {
        Some("HEAD") => found.to_owned(),
        Some("GET") => ok("state"),
        Some("PUT") if request.contains("x-amz-copy-source") => error(403, "AccessDenied"),
        Some("PUT") => ok(""),
        _ if request.contains("uploadId=7") => ok(COMPLETED),
        _ => ok(STARTED),
    })
    .await;
    let target = server.store().child("target").unwrap();
    server.store().copy_to("file", &target).await.unwrap();
    let requests = server.requests();
    let part = requests
        .iter()
        .find(|request| request.contains("partNumber=1"));
    assert_has(part.unwrap(), &["PUT /lake/in/target/file?", "state"]);
}

#[tokio::test]
async fn an_upload_that_nobody_waits_for_any_more_is_aborted() {
    let server = Server::start([ok(STARTED), STUCK.to_owned(), ok("")]).await;
    let (store, file) = (server.store(), tempfile::NamedTempFile::new().unwrap());
    tokio::select! {
        staged = store.stage("file", file.path()) => panic!("{staged:?}"),
        () = server.wait_for(2) => {}
    }
    server.wait_for(3).await;
    assert_has(
        &server.requests()[2],
        &["DELETE /lake/in/file?", "uploadId=7"],
    );
}

#[tokio::test]
async fn encryption_headers_go_to_the_operations_that_take_them() {
    let key = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
    let kms = "x-amz-server-side-encryption-aws-kms-key-id: MDEy";
    let customer = "x-amz-server-side-encryption-customer-key-md5: hRasmdxgYDKV3nvbahU1MA==";
    for (algorithm, header, expected) in [
        (S3Encryption::Kms, kms, [true, true, false, false, false]),
        (
            S3Encryption::Customer,
            customer,
            [true, true, true, true, false],
        ),
    ] {
        let mut server = Server::start([ok(""), ok(STARTED), ok(""), ok(""), ok("")]).await;
        server.config.encryption_algorithm = Some(algorithm);
        server.config.encryption_key = Some(Secret(key.to_owned()));
        let (store, file) = (server.store(), tempfile::NamedTempFile::new().unwrap());
        store.put("k", Bytes::new()).await.unwrap();
        store.stage("k", file.path()).await.unwrap();
        store.get("k").await.unwrap();
        store.delete(&["k".to_owned()]).await.unwrap();
        let found: Vec<_> = server
            .requests()
            .iter()
            .map(|request| request.contains(header))
            .collect();
        assert_eq!(found, expected, "{:?}", server.requests());
    }
}

#[tokio::test]
async fn a_table_has_its_own_region_endpoint_and_credentials() {
    let process = Server::start([]).await;
    let own = Server::start([ok(""), error(403, "AccessDenied")]).await;
    let load = |_| async {
        let keys = Credentials::new("table", "secret", None, None, "test");
        Some(SharedCredentialsProvider::new(keys))
    };
    let access = S3Access {
        region: Some("eu-north-1".to_owned()),
        endpoint: own.config.endpoint.clone(),
        credentials: Some(S3Credentials::new("the table's role", load)),
        encryption: None,
    };
    let store = Store::open_with("s3://lake/in", &process.config, &access).unwrap();
    store.get("k").await.unwrap();
    let error = store
        .open_other("s3://other")
        .unwrap()
        .get("k")
        .await
        .unwrap_err();
    assert_has(
        &error.to_string(),
        &["s3://other/k", "region eu-north-1", "the table's role"],
    );
    assert_eq!(own.regions(), ["eu-north-1", "eu-north-1"]);
    assert!(
        own.requests()
            .iter()
            .all(|request| request.contains("Credential=table/"))
    );
    assert!(process.requests().is_empty());
}

#[tokio::test]
async fn a_large_object_is_downloaded_in_ranges_that_resume() {
    const CONTENT: &str = "abcdefghijklmnopqrstuvw";
    let server = Server::answering(|request| {
        let Some((_, range)) = request.split_once("range: bytes=") else {
            return ok(CONTENT).replace(CONTENT, "");
        };
        let range = range.lines().next().unwrap();
        let (first, last) = range.split_once('-').unwrap();
        let part = &CONTENT[first.parse().unwrap()..=last.parse().unwrap()];
        let header = format!("content-range: bytes {range}/{}", CONTENT.len());
        // The second range breaks off.
        response(206, &[&header, "etag: \"e\""], part).replace("fghij", "fg")
    })
    .await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let found = server.store().get_in_ranges("k", file.path(), 5).await;
    assert_eq!(found.unwrap(), FileInfo::of(CONTENT.as_bytes()));
    assert_eq!(std::fs::read_to_string(file.path()).unwrap(), CONTENT);
    let ranges = ["=0-4\r", "=5-9\r", "=7-9\r", "=20-22\r"];
    assert_has(&server.requests().concat(), &ranges);
}

#[tokio::test]
async fn replaced_key_files_sign_the_next_request() {
    let mut server = Server::start([ok(""), ok("")]).await;
    let directory = tempfile::tempdir().unwrap();
    server.config.credentials_dir = Some(directory.path().to_owned());
    let store = server.store();
    for id in ["first", "second"] {
        for (file, key) in [("access-key-id", id), ("secret-access-key", "secret")] {
            std::fs::write(directory.path().join(file), format!("{key}\n")).unwrap();
        }
        store.get("k").await.unwrap();
        let request = server.requests().pop().unwrap();
        assert_has(&request, &[&format!("Credential={id}/")]);
    }
    std::fs::write(directory.path().join("secret-access-key"), "").unwrap();
    let error = store.get("k").await.unwrap_err().to_string();
    assert_has(
        &error,
        &["secret-access-key of 's3.credentials_dir'", "empty"],
    );
}
