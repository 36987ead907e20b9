//! An application that 0.3.0 has deployed on change events with a primary key, which that release did not normalize.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::json;
use weir_tests::rows::fold_debezium;

use crate::compatibility::release::{files, fixtures, name, read, write, write_lines};
use crate::compatibility::site::{NOT_NORMALIZED, STORAGE, Site};

/// A backfill requires the modification time that a file had when it was first read.
fn feed(site: &Site, file: u64, events: &[&str]) {
    let unfinished = site.path("input/.unfinished");
    write_lines(&unfinished, events);
    let modified = UNIX_EPOCH + Duration::from_secs(1_700_000_000 + file);
    std::fs::File::open(&unfinished)
        .unwrap()
        .set_modified(modified)
        .unwrap();
    std::fs::rename(unfinished, site.path(&format!("input/{file}.json"))).unwrap();
}

#[track_caller]
fn wait_for(site: &Site, count: u32, total: u32) {
    let expected = [json!({"n": count, "total": total})];
    site.wait(&format!("the totals are {expected:?}"), || {
        (fold_debezium(&site.output()).ok()? == expected).then_some(())
    });
}

#[test]
fn it_keeps_its_plan_and_its_next_deployment_offers_a_backfill() {
    for fixture in fixtures("application_features/not_normalized") {
        let mut site = Site::new();
        site.load(&fixture);
        // A lease that is recent by this machine's clock would be watched for renewals first.
        for lease in files(&site.path("storage"))
            .iter()
            .filter(|file| name(file) == "lease")
        {
            std::fs::remove_file(lease).unwrap();
        }
        let recorded = [
            r#"{"op":"c","after":{"id":1,"amount":5}}"#,
            r#"{"op":"c","after":{"id":2,"amount":7}}"#,
        ];
        feed(&site, 1, &recorded);
        site.start("127.0.0.1", STORAGE);
        feed(
            &site,
            2,
            &[r#"{"op":"u","before":{"id":1,"amount":5},"after":{"id":1,"amount":6}}"#],
        );
        wait_for(&site, 2, 13);

        let edited = read(&site.path("app.json")).replace("INSERT", "/* edited */ INSERT");
        write(&site.path("app.json"), edited);
        site.run(&["app", "deploy", "app.json"])
            .refuses(&["--backfill", NOT_NORMALIZED]);
        site.call(&["app", "deploy", "app.json", "--backfill"]);
        let bare_key_and_repetition = [
            r#"{"op":"d","before":{"id":2}}"#,
            r#"{"op":"r","after":{"id":1,"amount":6}}"#,
        ];
        feed(&site, 3, &bare_key_and_repetition);
        wait_for(&site, 1, 6);
    }
}
