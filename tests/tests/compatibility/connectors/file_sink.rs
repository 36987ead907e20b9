//! Committables of the filesystem sink: pending local files, partition commits and S3 uploads.

use std::path::Path;

use weir_snapshot::manifest;
use weir_tests::services::Service;

use super::assert_numbers;
use crate::compatibility::release::{data, entries, name, write, write_lines};
use crate::compatibility::site::{OUTPUT, Site};
use crate::compatibility::{bucket, numbers};

fn partitioned() -> String {
    format!(
        "CREATE TABLE days (n BIGINT, dt STRING) PARTITIONED BY (dt)
         WITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'csv',
           'sink.partition-commit.policy.kind' = 'success-file',
           'sink.partition-commit.trigger' = 'partition-time',
           'sink.partition-commit.delay' = '1 d');
         INSERT INTO days SELECT n, DATE_FORMAT(ts, 'yyyy-MM-dd') FROM numbers;"
    )
}

pub fn record_local(fixture: &Path) {
    let site = Site::with_cluster();
    numbers::record(&site, &partitioned(), fixture);
    site.save_uncommitted(&["output"], fixture);
}

pub fn resume_local(fixture: &Path) {
    let site = Site::new();
    site.load(fixture);
    assert_eq!(site.output(), [""; 0]);
    numbers::resume(&site, &partitioned());
    assert_numbers(&site.output(), 0..numbers::COUNT);
    for day in 1..=3 {
        let marker = site.path(&format!("output/dt=1970-01-0{day}/_SUCCESS"));
        assert!(marker.exists(), "{} is missing", marker.display());
    }
}

const S3_SINK: &str = "
    CREATE TABLE objects (n BIGINT, object STRING METADATA FROM 'file.name' VIRTUAL)
    WITH ('connector' = 'filesystem', 'path' = 's3://weir/compatibility', 'format' = 'csv');";

fn s3_site(s3: &Service) -> Site {
    let mut site = Site::new();
    let configuration = format!(
        "s3: {{endpoint: '{}', region: us-east-1, access_key_id: weirtest, \
           secret_access_key: weirtest123}}",
        s3.endpoint()
    );
    site.start("127.0.0.1", &configuration);
    site
}

fn s3_insert() -> String {
    format!("{S3_SINK} INSERT INTO objects SELECT n FROM numbers;")
}

fn s3_rows(site: &Site) -> Vec<serde_json::Value> {
    let said = site.sql(&format!("{S3_SINK} SELECT * FROM objects;"));
    weir_tests::resume::parsed_text(said.fine())
}

pub fn record_s3(fixture: &Path) {
    let s3 = Service::s3("compatibility").unwrap();
    let site = s3_site(&s3);
    numbers::record(&site, &s3_insert(), fixture);
    let rows = s3_rows(&site);
    let object = rows[0]["object"].as_str().unwrap();
    assert!(rows.iter().all(|row| row["object"] == object));
    let numbers = rows.iter().map(|row| &row["n"]);
    write_lines(&fixture.join("objects").join(object), numbers);
}

/// An upload lives in the server and cannot be stored, so this resumes after its commit. The sink
/// must decode the upload and find that its object exists.
pub fn resume_s3(fixture: &Path) {
    let s3 = Service::s3("compatibility").unwrap();
    let site = s3_site(&s3);
    site.load(fixture);
    bucket::upload(&s3, &fixture.join("objects"), "compatibility");
    resume_and_check_objects(&site);
}

#[track_caller]
fn resume_and_check_objects(site: &Site) {
    numbers::resume(site, &s3_insert());
    let rows = s3_rows(site);
    let numbers: Vec<String> = rows.iter().map(|row| row["n"].to_string()).collect();
    assert_numbers(&numbers, 0..numbers::COUNT);
}

/// The test begins the upload again. The server chooses its ID, which replaces the recorded one in a copy of the savepoint.
#[test]
fn a_pending_upload_is_completed() {
    let s3 = Service::s3("compatibility").unwrap();
    let site = s3_site(&s3);
    site.load(&data().join("release-0.1.0/connectors/s3_sink"));
    let [object] = entries(&site.path("objects")).try_into().unwrap();
    let key = format!("compatibility/{}", name(&object));
    // The stored ETag is that of the rows in the order in which they were written.
    write_lines(&object, 0..numbers::BEFORE);
    let id = bucket::begin_upload(&s3, &key, &object);

    let path = site.path("savepoint/_metadata");
    let mut stored = manifest::decode(&std::fs::read(&path).unwrap()).unwrap();
    let lists = stored
        .operators
        .iter_mut()
        .flat_map(|part| &mut part.states);
    let committables = lists.filter(|list| list.name == "committables");
    let item = committables
        .flat_map(|list| &mut list.items)
        .next()
        .unwrap();
    let (version, json) = item.split_at(item.iter().position(|byte| *byte == b'{').unwrap());
    let mut committable: serde_json::Value = serde_json::from_slice(json).unwrap();
    committable["upload"]["id"] = id.into();
    *item = [version, committable.to_string().as_bytes()]
        .concat()
        .into();
    write(&path, manifest::encode(&stored));

    resume_and_check_objects(&site);
}
