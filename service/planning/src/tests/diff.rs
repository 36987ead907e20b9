//! What a diff says without rows, and what it asks a task manager to read.

use weir_proto::v1;

use super::service::Service;
use super::{COUNT, DOUBLED, FILTERED, edited, refusal, request};

fn compared(query: &str) -> v1::DeployApplicationRequest {
    edited(request(query), |request| {
        (request.dry_run, request.diff) = (true, Some(v1::DiffOptions::default()))
    })
}

async fn diff(service: &Service, query: &str) -> v1::ApplicationDiff {
    service
        .check(compared(query))
        .await
        .unwrap()
        .response
        .diff
        .unwrap()
}

#[tokio::test]
async fn both_versions_get_one_read_of_a_table() {
    let service = Service::running(COUNT).await;
    let found = diff(&service, FILTERED).await;
    assert!(
        found.code.contains(&format!(
            "-         INSERT INTO o {COUNT};\n+         INSERT INTO o {FILTERED};"
        )),
        "{}",
        found.code
    );
    assert!(found.refusal.contains("--backfill"), "{found:?}");
    let samples = service.comparisons.lock().pop().unwrap().samples;
    let [sample] = &samples[..] else {
        panic!("{samples:?}")
    };
    assert_eq!(
        (sample.previous_readers.len(), sample.new_readers.len()),
        (1, 1)
    );
    let schema =
        weir_dataflow::schema::decode_schema(&sample.source.as_ref().unwrap().read_schema).unwrap();
    assert_eq!(schema.fields().len(), 2);
}

#[tokio::test]
async fn it_says_why_rows_cannot_be_compared() {
    let service = Service::running(COUNT).await;
    let reason = diff(&service, "SELECT a, UNIX_TIMESTAMP() FROM t")
        .await
        .not_compared;
    assert!(
        reason.contains("UNIX_TIMESTAMP() returns other values in each run"),
        "{reason}"
    );
    assert_eq!(
        diff(&Service::default(), COUNT).await.not_compared,
        "the application has no planned version"
    );
    assert!(service.comparisons.lock().is_empty());
}

#[tokio::test]
async fn it_is_a_bounded_dry_run() {
    let service = Service::running(COUNT).await;
    let real = edited(compared(DOUBLED), |request| request.dry_run = false);
    assert!(
        refusal(service.check(real).await)
            .message
            .contains("requires dry_run")
    );
    let large = edited(compared(DOUBLED), |request| {
        request.diff.get_or_insert_default().records = 100_001
    });
    assert!(
        refusal(service.check(large).await)
            .message
            .contains("at most 100000 records")
    );
}
