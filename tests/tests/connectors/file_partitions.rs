//! Partitioned tables: what is read, how many files are written, and the table's own access to S3.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use tokio::sync::watch;
use weir_tests::process::weir;
use weir_tests::said::{Said, said};

const ROLE: &str = "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ROLEKEY</AccessKeyId>\
    <SecretAccessKey>secret</SecretAccessKey><SessionToken>token</SessionToken>\
    <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>";
/// No part is accepted until this many uploads have sent one.
const OVERLAPPING_UPLOADS: usize = 8;

/// A bucket `lake` whose policy covers only the keys below its top-level folders, and an STS. It records the requests.
struct Lake {
    objects: Vec<(String, String)>,
    /// Method, key and credential scope.
    requests: Mutex<Vec<(Method, String, String)>>,
    parts: watch::Sender<usize>,
}

struct Server {
    lake: Arc<Lake>,
    endpoint: String,
    _runtime: tokio::runtime::Runtime,
}

impl Server {
    fn start(objects: Vec<(String, String)>) -> Self {
        let lake = Arc::new(Lake {
            objects,
            requests: Mutex::default(),
            parts: watch::Sender::new(0),
        });
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(respond);
        let router = router.with_state(Arc::clone(&lake));
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self {
            lake,
            endpoint,
            _runtime: runtime,
        }
    }

    fn sql(&self, script: &str) -> Said {
        self.lake.requests.lock().clear();
        let mut command = weir();
        command.env("WEIR_S3__ENDPOINT", &self.endpoint);
        said(command.args(["sql", "--quiet", "--format", "csv", "-e", script]))
    }

    /// The keys of the last command's requests with this method.
    fn keys(&self, method: &Method) -> Vec<String> {
        let requests = self.lake.requests.lock();
        let matching = requests
            .iter()
            .filter(|it| it.0 == method && !it.1.is_empty());
        matching.map(|it| it.1.clone()).collect()
    }
}

async fn respond(
    State(lake): State<Arc<Lake>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    _body: axum::body::Bytes,
) -> Response {
    let Some(key) = uri.path().strip_prefix("/lake") else {
        return ROLE.into_response();
    };
    let key = key.trim_start_matches('/');
    let key = key.replace("%3D", "=").replace("%25", "%");
    let signature = headers["authorization"].to_str().unwrap().to_owned();
    let request = (method.clone(), key.clone(), signature);
    lake.requests.lock().push(request);
    let url = reqwest::Url::parse(&format!("http://localhost{uri}")).unwrap();
    let parameter = |name: &str| url.query_pairs().find(|it| it.0 == name).map(|it| it.1);
    let xml = |name: &str, content: &str| format!("<{name}>{content}</{name}>").into_response();
    match (method.as_str(), key.is_empty(), parameter("uploads")) {
        ("GET", true, Some(_)) => xml("ListMultipartUploadsResult", ""),
        ("GET", true, None) => {
            let prefix = parameter("prefix").unwrap_or_default();
            let found = lake.objects.iter().filter(|it| it.0.starts_with(&*prefix));
            let entries = found.map(|(key, content)| {
                let size = content.len();
                format!("<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
            });
            xml("ListBucketResult", &entries.collect::<String>())
        }
        _ if !key.contains('/') => StatusCode::FORBIDDEN.into_response(),
        ("POST", _, Some(_)) => xml("InitiateMultipartUploadResult", "<UploadId>1</UploadId>"),
        ("POST", _, None) => xml("CompleteMultipartUploadResult", "<ETag>1</ETag>"),
        ("PUT", ..) => {
            lake.parts.send_modify(|parts| *parts += 1);
            let mut parts = lake.parts.subscribe();
            let overlap = parts.wait_for(|parts| *parts >= OVERLAPPING_UPLOADS);
            let overlap = tokio::time::timeout(Duration::from_secs(15), overlap).await;
            match overlap.is_ok() {
                true => [("etag", "1")].into_response(),
                false => StatusCode::FORBIDDEN.into_response(),
            }
        }
        _ => match lake.objects.iter().find(|it| it.0 == key) {
            Some((_, content)) => content.clone().into_response(),
            None => StatusCode::NOT_FOUND.into_response(),
        },
    }
}

fn table(columns: &str, path: &str, more: &str) -> String {
    format!(
        "CREATE TABLE t {columns} WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv'{more});"
    )
}

/// The sorted rows, without the header.
fn rows(said: &Said) -> Vec<&str> {
    let mut rows: Vec<&str> = said.fine().lines().skip(1).collect();
    rows.sort_unstable();
    rows
}

#[test]
#[ignore = "long: make test-full"]
fn prefixes_with_narrow_rights_only_markers_or_java_timestamps_are_read() {
    let objects = [("in/d=2026-01-01T10%3A00/a", "1"), ("empty/_SUCCESS", "")];
    let s3 = Server::start(objects.map(|it| (it.0.into(), it.1.into())).into());
    let select = |path: &str| {
        let table = table("(id INT, d TIMESTAMP(0)) PARTITIONED BY (d)", path, "");
        s3.sql(&format!("{table} SELECT id, CAST(d AS STRING) FROM t;"))
    };
    for path in ["s3://lake/in/", "s3://lake/in"] {
        assert_eq!(rows(&select(path)), ["1,2026-01-01 10:00:00"]);
    }
    assert!(rows(&select("s3://lake/empty/")).is_empty());
    select("s3://lake/none").refuses(&["no such directory: s3://lake/none"]);
}

#[test]
#[ignore = "long: make test-full"]
fn only_the_partitions_that_a_filter_can_match_are_read() {
    let object = |d: u32| (format!("in/d={d}/f{d}"), format!("{d}\n{}\n", d + 100));
    let mut objects: Vec<_> = (0..20).map(object).collect();
    objects.push(("in/d=__DEFAULT_PARTITION__/f".into(), "50\n".into()));
    let s3 = Server::start(objects);
    let columns =
        "(id INT, d INT, twice AS d * 2, name STRING METADATA FROM 'file.name') PARTITIONED BY (d)";
    let table = table(columns, "s3://lake/in", "");
    for (query, expected, files) in [
        ("t WHERE d = 7", &["107", "7"][..], 1),
        ("t WHERE d BETWEEN 3 AND 4 AND id > 100", &["103", "104"], 2),
        (
            "t WHERE (twice = 4 AND id = 2) OR d IS NULL",
            &["2", "50"],
            2,
        ),
        ("t WHERE name = 'f5'", &["105", "5"], 1),
        ("t WHERE d NOT IN (1, 2) AND id < 4", &["0", "3"], 18),
        ("t WHERE d = 1 OR id = 2", &["1", "101", "2"], 21),
        ("t WHERE d = 99", &[], 0),
        (
            "t WHERE d = 1 UNION ALL SELECT id FROM t WHERE d = 2 AND id = 2",
            &["1", "101", "2"],
            2,
        ),
    ] {
        let said = s3.sql(&format!("{table} SELECT id FROM {query};"));
        assert_eq!(rows(&said), expected, "{query}");
        assert_eq!(s3.keys(&Method::GET).len(), files, "{query}");
    }
}

/// The filter rejects the only row that moves the watermark past the first window.
#[test]
fn a_monitored_table_takes_its_watermark_from_all_partitions() {
    let objects = [
        ("in/d=1/a", "2026-01-01 00:00:01"),
        ("in/d=2/a", "2026-01-01 01:00:00"),
    ];
    let s3 = Server::start(objects.map(|it| (it.0.into(), it.1.into())).into());
    let columns = "(ts TIMESTAMP(3), d INT, WATERMARK FOR ts AS ts) PARTITIONED BY (d)";
    let table = table(
        columns,
        "s3://lake/in",
        ", 'source.monitor-interval' = '1 s'",
    );
    let said = s3.sql(&format!(
        "{table} SELECT COUNT(*) FROM t WHERE d = 1 GROUP BY TUMBLE(ts, INTERVAL '1' MINUTE) LIMIT 1;"
    ));
    assert_eq!(rows(&said), ["1"]);
}

#[test]
fn a_filter_sees_the_time_of_a_partition_in_its_precision() {
    let objects = [("in/d=2026-01-01T10%3A00%3A00.5/a", "1")];
    let s3 = Server::start(objects.map(|it| (it.0.into(), it.1.into())).into());
    let table = table(
        "(id INT, d TIMESTAMP(0)) PARTITIONED BY (d)",
        "s3://lake/in",
        "",
    );
    let said = s3.sql(&format!(
        "{table} SELECT id FROM t WHERE d = TIMESTAMP '2026-01-01 10:00:00';"
    ));
    assert_eq!(rows(&said), ["1"]);
}

#[test]
fn many_partitions_get_one_object_each_and_are_uploaded_in_parallel() {
    let s3 = Server::start(Vec::new());
    let columns = "(id INT, d INT) PARTITIONED BY (d)";
    let table = table(columns, "s3://lake/out", ", 'auto-compaction' = 'true'");
    s3.sql(&format!(
        "{table} CREATE TABLE n (id INT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
           'fields.id.start' = '1', 'fields.id.end' = '100000', 'rows-per-second' = '1000000');
         INSERT INTO t SELECT id, MOD(id, 100) FROM n;"
    ))
    .fine();
    assert_eq!(s3.keys(&Method::PUT).len(), 100);
}

#[test]
#[ignore = "long: make test-full"]
fn a_table_has_its_own_endpoint_region_and_role() {
    let objects = |row: &str| vec![("in/a".to_owned(), row.to_owned())];
    let (cluster, own) = (Server::start(objects("1")), Server::start(objects("2")));
    let options = format!(
        ", 'aws.endpoint' = '{0}', 'aws.region' = 'eu-north-1', 'aws.credentials.provider' = 'ASSUME_ROLE',
         'aws.credentials.role.arn' = 'arn:aws:iam::1:role/r', 'aws.credentials.role.stsEndpoint' = '{0}'",
        own.endpoint
    );
    let said = cluster.sql(&(table("(id INT)", "s3://lake/in", &options) + "SELECT * FROM t;"));
    assert_eq!(rows(&said), ["2"]);
    assert!(cluster.lake.requests.lock().is_empty());
    for (_, _, signature) in own.lake.requests.lock().iter() {
        let is_own = signature.contains("=ROLEKEY/") && signature.contains("/eu-north-1/s3/");
        assert!(is_own, "{signature}");
    }
    let secret = ", 'aws.credentials.basic.accesskeyid' = 'a', 'aws.credentials.basic.secretkey' = 'hunter2'";
    let shown = cluster.sql(&(table("(id INT)", "s3://lake/in", secret) + "SHOW CREATE TABLE t;"));
    assert!(shown.fine().contains("secretkey") && !shown.out.contains("hunter2"));
}
