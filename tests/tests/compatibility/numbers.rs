//! A job that reads the numbers below 15 before its savepoint, and those below 30 after it.
//! Ten numbers make one day of event time.

use std::path::Path;

use crate::compatibility::release::{copy, write, write_lines};
use crate::compatibility::site::{ALREADY_READ, Site, parallel, resumed};

pub const BEFORE: u64 = 15;
pub const COUNT: u64 = 30;

fn source(options: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 8640000, 3),
           WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = 'input', 'format' = 'csv'{options});"
    )
}

/// Runs statements that read the table `numbers`, and stores their savepoint.
pub fn record(site: &Site, statements: &str, fixture: &Path) {
    write_lines(&site.path("input/1.csv"), 0..BEFORE);
    let source = source(", 'source.monitor-interval' = '1 h'");
    let job = site.submit(&parallel(2, &(source + statements)));
    site.wait_until_read(&job, "numbers", BEFORE);
    copy(&site.stop(&job), &fixture.join("savepoint"));
}

/// Continues from the site's savepoint to the end of the input.
pub fn resume(site: &Site, statements: &str) {
    write(&site.path("input/1.csv"), ALREADY_READ);
    write_lines(&site.path("input/2.csv"), BEFORE..COUNT);
    site.sql(&resumed(3, &(source("") + statements))).fine();
}
