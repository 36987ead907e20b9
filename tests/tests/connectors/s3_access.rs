//! How S3 is reached: credentials, bucket regions, URL schemes and unusual keys.

use std::path::Path;
use std::process::Command;

use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::process::weir;
use weir_tests::resume::parsed_text;
use weir_tests::said::said;
use weir_tests::services::Service;

/// The objects of every bucket of [`Regional`].
const OBJECTS: [(&str, &str); 4] = [
    ("in//a.json", r#"{"n":1}"#),
    ("in/plain.json", r#"{"n":2}"#),
    ("in/x/", ""),
    ("in/x//b.json", r#"{"n":3}"#),
];

/// A read-only S3 in which each bucket is named after its region. No emulator has regions or keys with empty segments.
struct Regional {
    endpoint: String,
    _runtime: tokio::runtime::Runtime,
}

impl Regional {
    fn start() -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(respond);
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self {
            endpoint,
            _runtime: runtime,
        }
    }
}

async fn respond(uri: Uri, headers: HeaderMap) -> Response {
    let path = &uri.path()[1..];
    let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
    let signature = headers
        .get("authorization")
        .map(|value| value.to_str().unwrap());
    let is_allowed = match signature {
        Some(signature) => signature.contains(&format!("/{bucket}/s3/")),
        None => bucket == "public",
    };
    if !is_allowed {
        return (
            StatusCode::MOVED_PERMANENTLY,
            [("x-amz-bucket-region", bucket)],
        )
            .into_response();
    }
    if key.is_empty() {
        return listing(&uri).into_response();
    }
    match OBJECTS.iter().find(|(name, _)| *name == key) {
        Some((_, content)) => content.into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn listing(uri: &Uri) -> String {
    let url = reqwest::Url::parse(&format!("http://localhost{uri}")).unwrap();
    let parameter = |name: &str| {
        url.query_pairs()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value)
    };
    let prefix = parameter("prefix").unwrap_or_default();
    let entry = |(key, content): &(&str, &str)| {
        Some(match key.strip_prefix(&*prefix)?.split_once('/') {
            Some((folder, _)) if parameter("delimiter").is_some() => {
                format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
            }
            _ => format!(
                "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                content.len()
            ),
        })
    };
    let mut entries: Vec<String> = OBJECTS.iter().filter_map(entry).collect();
    entries.dedup();
    format!("<ListBucketResult>{}</ListBucketResult>", entries.concat())
}

fn table(name: &str, url: &str) -> String {
    format!(
        "CREATE TABLE {name} (n INT) WITH ('connector' = 'filesystem', 'path' = '{url}', 'format' = 'json');"
    )
}

/// `weir sql` with an S3 endpoint and the harness's dummy keys.
fn with_endpoint(endpoint: &str) -> Command {
    let mut command = weir();
    command.env("WEIR_S3__ENDPOINT", endpoint);
    command.args(["sql", "--quiet", "--format", "json", "-e"]);
    command
}

fn without_keys(endpoint: &str) -> Command {
    let mut command = with_endpoint(endpoint);
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_SECRET_ACCESS_KEY");
    command
}

fn numbers(command: &mut Command, script: &str) -> Vec<i64> {
    let rows = parsed_text(said(command.arg(script)).fine());
    let mut numbers: Vec<i64> = rows.iter().map(|row| row["n"].as_i64().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

/// Writes a row with checkpoints in the bucket, and reads it in another process.
fn assert_round_trip(url: &str, command: impl Fn() -> Command) {
    let table = table("t", url);
    let checkpoints = format!("SET 'execution.checkpointing.dir' = '{url}-checkpoints';");
    said(command().arg(format!("{checkpoints} {table} INSERT INTO t VALUES (7);"))).fine();
    assert_eq!(
        numbers(&mut command(), &format!("{table} SELECT * FROM t;")),
        [7]
    );
}

#[test]
fn one_query_reads_buckets_in_several_regions() {
    let s3 = Regional::start();
    let script = table("a", "s3://eu-west-1/in/plain.json")
        + &table("b", "s3p://ap-south-1/in/plain.json")
        + "SELECT * FROM a UNION ALL SELECT * FROM b;";
    assert_eq!(numbers(&mut with_endpoint(&s3.endpoint), &script), [2, 2]);
}

#[test]
#[ignore = "long: make test-full"]
fn keys_with_empty_segments_are_read() {
    let s3 = Regional::start();
    let script = table("t", "s3://us-east-1/in") + "SELECT * FROM t;";
    assert_eq!(
        numbers(&mut with_endpoint(&s3.endpoint), &script),
        [1, 2, 3]
    );
}

#[test]
fn a_public_bucket_is_read_without_credentials() {
    let s3 = Regional::start();
    let script = table("t", "s3://public/in/plain.json") + "SELECT * FROM t;";
    let mut command = without_keys(&s3.endpoint);
    assert_eq!(
        numbers(command.env("AWS_SKIP_SIGNATURE", "true"), &script),
        [2]
    );
}

#[test]
#[ignore = "long: make test-full"]
fn credentials_come_from_a_profile_or_its_process() {
    let s3 = Service::s3("profiles").unwrap();
    let home = tempfile::tempdir().unwrap();
    let file = |name: &str, content: &str| {
        let path = home.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    };
    let keys = json!({"Version": 1, "AccessKeyId": "weirtest", "SecretAccessKey": "weirtest123"});
    let keys = file("keys.json", &keys.to_string());
    let config = file(
        "config",
        &format!(
            "[profile process]\ncredential_process = cat {}\n",
            keys.display()
        ),
    );
    let credentials = file(
        "credentials",
        "[stored]\naws_access_key_id = weirtest\naws_secret_access_key = weirtest123\n\
         [wrong]\naws_access_key_id = weirtest\naws_secret_access_key = hunter2\n",
    );
    let with_profile = |profile: &str| {
        let mut command = without_keys(&s3.endpoint());
        let files: [(&str, &Path); 2] = [
            ("AWS_CONFIG_FILE", &config),
            ("AWS_SHARED_CREDENTIALS_FILE", &credentials),
        ];
        command.envs(files).env("AWS_PROFILE", profile);
        command
    };
    for profile in ["stored", "process"] {
        assert_round_trip(&format!("s3p://weir/{profile}"), || with_profile(profile));
    }
    let refused =
        said(with_profile("wrong").arg(table("t", "s3://weir/stored") + "SELECT * FROM t;"));
    refused.refuses(&[
        "s3://weir/stored",
        "region us-east-1",
        "the profile 'wrong'",
    ]);
    assert!(!refused.err.contains("hunter2"), "{refused:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn missing_credentials_are_reported_without_asking_a_disabled_metadata_service() {
    let s3 = Regional::start();
    let metadata = Scripted::start(|_| Reply::status(403)).unwrap();
    let mut command = without_keys(&s3.endpoint);
    command
        .env("AWS_METADATA_ENDPOINT", &metadata.endpoint)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata.endpoint);
    let refused = said(command.arg(table("t", "s3://us-east-1/in") + "SELECT * FROM t;"));
    refused.refuses(&[
        "s3://us-east-1/in",
        "cannot load AWS credentials",
        "'s3.access_key_id'",
    ]);
    assert_eq!(metadata.calls(""), 0);
}

#[test]
#[ignore = "long: make test-full"]
fn the_environment_variables_of_the_first_release_still_apply() {
    let s3 = Service::s3("environment").unwrap();
    let keys = json!({
        "Code": "Success", "AccessKeyId": "weirtest", "SecretAccessKey": "weirtest123", "Token": "",
        "Expiration": "2100-01-01T00:00:00Z",
    });
    let metadata = Scripted::start(move |call| match call.path.ends_with("/role") {
        true => Reply::ok(keys.clone()),
        false => Reply::metadata("role"),
    })
    .unwrap();
    assert_round_trip("s3://weir/out", || {
        let mut command = without_keys("");
        command
            .env_remove("WEIR_S3__ENDPOINT")
            .env("AWS_ENDPOINT", s3.endpoint())
            .env("AWS_METADATA_ENDPOINT", &metadata.endpoint)
            .env("AWS_CHECKSUM_ALGORITHM", "sha256");
        command
    });
}

#[test]
fn a_test_without_an_endpoint_stays_on_loopback() {
    let script = table("t", "s3://weir/in") + "SELECT * FROM t;";
    said(weir().args(["sql", "-e", &script])).refuses(&["endpoint http://127.0.0.1:"]);
}
