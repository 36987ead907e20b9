use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{Cluster, Fixture, calls, integers, timed_input, timed_rows, window};

/// Runs `SUM(v)` by key in tumbling windows of 10 s, with and without enough memory.
fn run(firing: v1::WindowFiring, test: impl Fn(&mut Cluster)) {
    let spec = v1::WindowAggregate {
        window: Some(window(v1::WindowKind::Tumble, 10_000, 0)),
        key_columns: vec![0],
        aggregates: calls(&["SUM 2"]),
        firing: Some(v1::WindowFiring {
            emit_update_before: true,
            ..firing
        }),
        ..Default::default()
    };
    let fixture = Fixture::new(Kind::WindowAggregate(spec), &[timed_input()], integers(2));
    let has_delay = firing.early_delay_ms.is_some_and(|delay| delay > 0);
    for memory_bytes in [usize::MAX, 1]
        .into_iter()
        .take(if has_delay { 1 } else { 2 })
    {
        test(&mut fixture.with_memory(memory_bytes).cluster(&[0], 1));
    }
}

/// Pushes a row of key 1 and returns the output.
fn push(cluster: &mut Cluster, second: i64, value: i64) -> Vec<String> {
    cluster.push(&timed_rows(&[(1, second * 1000, value)]));
    cluster.rows()
}

#[test]
fn late_rows_update_a_window_until_the_allowed_lateness_has_passed() {
    let firing = v1::WindowFiring {
        allowed_lateness_ms: 5000,
        ..Default::default()
    };
    run(firing, |cluster| {
        assert!(push(cluster, 1, 1).is_empty());
        cluster.restart(2);
        cluster.watermark(9999);
        assert_eq!(cluster.rows(), ["+I 1 1"]);
        cluster.restart(1);
        cluster.watermark(14_998);
        assert_eq!(push(cluster, 2, 2), ["-U 1 1", "+U 1 3"]);
        cluster.watermark(14_999);
        assert!(push(cluster, 3, 4).is_empty());
        cluster.restart(1);
        // Only the progress of each key group is left.
        assert_eq!(cluster.subtasks[0].state_entries(), 128);
    });
}

#[test]
fn early_firing_without_a_delay_updates_at_once() {
    let firing = v1::WindowFiring {
        early_delay_ms: Some(0),
        ..Default::default()
    };
    run(firing, |cluster| {
        assert_eq!(push(cluster, 1, 1), ["+I 1 1"]);
        cluster.restart(3);
        assert_eq!(push(cluster, 2, 2), ["-U 1 1", "+U 1 3"]);
        cluster.watermark(9999);
        assert!(push(cluster, 3, 4).is_empty());
    });
}

#[test]
fn an_audit_fires_delayed_rows_that_are_not_due() {
    let firing = v1::WindowFiring {
        early_delay_ms: Some(3_600_000),
        ..Default::default()
    };
    run(firing, |cluster| {
        assert!(push(cluster, 1, 1).is_empty());
        cluster.subtasks[0].flush().unwrap();
        assert_eq!(cluster.rows(), ["+I 1 1"]);
    });
}

#[test]
fn delayed_rows_fire_by_the_clock_at_a_snapshot_and_at_the_end_of_the_window() {
    let firing = v1::WindowFiring {
        early_delay_ms: Some(1000),
        ..Default::default()
    };
    run(firing, |cluster| {
        cluster.subtasks[0].tick(0).unwrap();
        assert!(push(cluster, 1, 1).is_empty());
        assert!(push(cluster, 2, 2).is_empty());
        cluster.subtasks[0].tick(999).unwrap();
        assert!(cluster.rows().is_empty());
        cluster.subtasks[0].tick(1000).unwrap();
        assert_eq!(cluster.rows(), ["+I 1 3"]);
        assert!(push(cluster, 3, 4).is_empty());
        cluster.subtasks[0].snapshot().unwrap();
        assert_eq!(cluster.rows(), ["-U 1 3", "+U 1 7"]);
        assert!(push(cluster, 4, 8).is_empty());
        cluster.watermark(9999);
        assert_eq!(cluster.rows(), ["-U 1 7", "+U 1 15"]);
    });
}

#[test]
fn a_removed_window_stays_closed_when_the_lateness_is_raised() {
    let firing = v1::WindowFiring {
        allowed_lateness_ms: 1000,
        ..Default::default()
    };
    run(firing, |cluster| {
        push(cluster, 1, 30);
        push(cluster, 11, 5);
        cluster.watermark(20_000);
        assert_eq!(cluster.rows(), ["+I 1 30", "+I 1 5"]);
        if let Kind::WindowAggregate(spec) = &mut cluster.fixture.kind {
            spec.firing.get_or_insert_default().allowed_lateness_ms = 60_000;
        }
        for (parallelism, total) in [(2, 5), (1, 6)] {
            cluster.restart(parallelism);
            cluster.watermark(30_000);
            assert!(push(cluster, 2, 1).is_empty());
            assert_eq!(
                push(cluster, 12, 1),
                [format!("-U 1 {total}"), format!("+U 1 {}", total + 1)]
            );
        }
    });
}
