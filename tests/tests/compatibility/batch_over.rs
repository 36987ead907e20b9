//! A savepoint of a batch job from before OVER had its own batch operator. The state decides how the script is planned.

use crate::compatibility::release::{fixtures, read, write};
use crate::compatibility::site::{Site, resumed};

/// A site with the savepoint, and its job with a faster source.
fn job(site: &Site) -> String {
    site.load(&fixtures("batch_over")[0]);
    let job = read(&site.path("job.sql"));
    job.replace("'rows-per-second' = '10'", "'rows-per-second' = '10000'")
}

#[track_caller]
fn assert_output(site: &Site) {
    let mut expected = Vec::new();
    for n in 1..=200 {
        let by_time: i64 = (1..=n).sum();
        let by_number: i64 = (1..=n).rev().step_by(2).sum();
        expected.push(format!("{n},{by_time},{by_number}"));
        expected.push(format!("-{n},0,{by_number}"));
    }
    let mut written = site.output();
    written.sort();
    expected.sort();
    assert_eq!(written, expected);
}

#[test]
fn the_script_resumes_with_all_state_even_if_that_may_be_dropped() {
    let site = Site::new();
    let may_drop = "SET 'execution.state-recovery.ignore-unclaimed-state' = 'true';";
    site.sql(&resumed(2, &format!("{may_drop}{}", job(&site))))
        .fine();
    assert_output(&site);
}

#[test]
fn a_job_manager_plans_the_script_in_the_same_way() {
    let site = Site::with_cluster();
    write(&site.path("resumed.sql"), resumed(2, &job(&site)));
    site.call(&["job", "run", "resumed.sql", "--wait"]);
    let prediction = site.call(&["job", "plan", "resumed.sql", "--diff", "savepoint"]);
    assert!(!prediction.contains("drop"), "{prediction}");
    assert_output(&site);
}
