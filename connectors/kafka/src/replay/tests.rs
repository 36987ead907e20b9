use weir_connectors_api::testing::info;

use super::*;

fn at(partition: i32, next_offset: i64) -> Split {
    Split {
        topic: "t".into(),
        partition,
        next_offset,
        stop_offset: i64::MAX,
        topic_id: Some("id".into()),
        ..Split::default()
    }
}

/// The application has started partition 0 at offset 10.
fn replay(start: ReplayStart, accepts_missing_input: bool) -> Replay {
    let items = Restored::default().items(&[at(0, 10)], true);
    let replay = v1::SourceReplay {
        start: start.into(),
        first_positions: Some(v1::SourcePositions { items }),
        accepts_missing_input,
        ..Default::default()
    };
    Replay::read(&replay, &info(0, 1), false).unwrap()
}

#[test]
fn a_replay_starts_where_the_application_did_or_reports_missing_input() {
    use ReplayStart::{Configured, FirstPositions, Oldest, Unknown};
    let offsets = || Start::Offsets([(0, 7)].into());
    for (start, mode, partition, oldest, expected, is_exact) in [
        (FirstPositions, Start::Group, 0, 10, 10, true),
        (FirstPositions, Start::Group, 0, 11, 11, false),
        (FirstPositions, Start::Group, 0, 99, 50, false),
        (FirstPositions, Start::Latest, 1, 0, 0, true),
        (FirstPositions, Start::Latest, 1, 3, 3, false),
        (Unknown, Start::Earliest, 0, 0, 0, true),
        (Unknown, Start::Earliest, 0, 3, 3, false),
        (Unknown, Start::Group, 0, 0, 0, false),
        (Unknown, Start::Timestamp(1), 0, 19, 20, true),
        (Unknown, Start::Timestamp(1), 0, 20, 20, false),
        (Unknown, offsets(), 0, 3, 7, true),
        (Unknown, offsets(), 1, 3, 3, false),
        (Oldest, Start::Group, 0, 3, 3, true),
        (Configured, Start::Group, 0, 3, 20, true),
    ] {
        let log = Log {
            oldest,
            configured: Some(20),
            not_before: None,
        };
        let begin = |accepts| replay(start, accepts).begin(&at(partition, 50), &mode, log);
        let found = (begin(true).unwrap().next_offset, begin(false).is_ok());
        assert_eq!(
            found,
            (expected, is_exact),
            "{start:?} {mode:?} {partition} {oldest}"
        );
    }
}

#[test]
fn a_time_moves_the_start_forward_up_to_the_limit() {
    let replay = replay(ReplayStart::FirstPositions, false);
    for (not_before, expected) in [(5, 10), (30, 30), (70, 50)] {
        let log = Log {
            not_before: Some(not_before),
            ..Log::default()
        };
        let split = replay.begin(&at(0, 50), &Start::Latest, log).unwrap();
        assert_eq!(split.next_offset, expected);
    }
}

#[test]
fn a_limit_in_another_log_is_missing_input() {
    let recreated = Split {
        topic_id: Some("other".into()),
        ..at(0, 50)
    };
    for (limit, expected) in [(recreated, 0), (at(0, 15), 15)] {
        let resume = |accepts| replay(ReplayStart::Oldest, accepts).resume(&at(0, 20), &limit);
        assert!(resume(false).unwrap_err().is_fatal());
        assert_eq!(resume(true).unwrap().next_offset, expected);
    }
}

#[test]
fn the_limit_is_not_stored() {
    let split = starting_at(50, &at(0, 50));
    assert!(split.is_at_end() && !split.is_finished());
    let items = Restored::default().items(&[split], true);
    assert_eq!(
        Restored::read(&items, &info(0, 1)).unwrap().splits,
        [at(0, 50)]
    );
}

#[test]
fn partitions_that_the_limit_had_not_begun_stay_so() {
    let mut restored = Restored::default();
    restored.leave_out(&Restored::read(&[], &info(0, 1)).unwrap());
    let next = Restored::read(&restored.items(&[], true), &info(0, 1)).unwrap();
    assert!(!next.has_appeared("t", 0));
}
