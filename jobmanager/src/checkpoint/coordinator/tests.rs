use weir_common::ids::VertexId;

use super::*;

fn subtask(index: u32) -> SubtaskId {
    SubtaskId {
        vertex: VertexId(0),
        index,
    }
}

fn coordinator(tolerable_failures: u32) -> Coordinator {
    let settings = Settings {
        checkpoint_after_savepoint: true,
        interval_ms: 100,
        timeout_ms: 1000,
        min_pause_ms: 30,
        tolerable_failures,
        unaligned_after_ms: Some(5),
        rescales_unaligned: true,
        copies_of_unchanged: None,
        needs_audits: false,
    };
    Coordinator::new(settings, [subtask(0), subtask(1)].into(), 0)
}

fn ack(id: u64, index: u32) -> Event {
    Event::Acknowledged {
        id,
        subtask: subtask(index),
        operators: vec![v1::OperatorSnapshot {
            subtask: index,
            ..Default::default()
        }],
    }
}

/// One word a request, so that a course of events reads as a table.
fn shown(requests: Vec<Request>) -> String {
    let words: Vec<String> = requests
        .into_iter()
        .map(|request| match request {
            Request::Allocate => "allocate".to_owned(),
            Request::Trigger {
                id,
                kind,
                stop_sources,
                unaligned_after_ms,
                ..
            } => {
                let kind = match kind {
                    v1::SnapshotKind::Savepoint => "savepoint",
                    _ => "checkpoint",
                };
                let stop = if stop_sources { "-stop" } else { "" };
                // Savepoints, and what ends a job, wait.
                assert_eq!(
                    unaligned_after_ms.is_some(),
                    kind == "checkpoint" && !stop_sources
                );
                format!("trigger-{kind}{stop}:{id}")
            }
            Request::Audit { id, findings } => format!("audit:{id}/{}", findings.len()),
            Request::Publish { id, operators, .. } => format!("publish:{id}/{}", operators.len()),
            Request::Record(info) => format!("record:{}", info.checkpoint_id),
            Request::Unchanged(info) => format!("unchanged:{}@{}", info.checkpoint_id, info.path),
            Request::Notify { id, completed } => {
                format!("{}:{id}", if completed { "commit" } else { "drop" })
            }
            Request::Answer(ticket, result) => {
                format!(
                    "answer{}:{}",
                    ticket.0,
                    if result.is_ok() { "ok" } else { "error" }
                )
            }
            Request::Settled(path) => format!("settled:{path}"),
            Request::NotMoved(_) => "not moved".to_owned(),
            Request::FailOver(..) => "failover".to_owned(),
        })
        .collect();
    words.join(" ")
}

fn run(coordinator: &mut Coordinator, table: Vec<(i64, Event, &str)>) {
    for (line, (now_ms, event, expected)) in table.into_iter().enumerate() {
        let text = format!("{event:?}");
        let got = shown(coordinator.step(now_ms, event));
        assert_eq!(got, expected, "line {line}: {text} at {now_ms}");
    }
}

fn published(id: u64) -> Event {
    Event::Published {
        id,
        result: Ok(format!("chk-{id}")),
    }
}

fn recorded(id: u64) -> Event {
    Event::Recorded { id, result: Ok(()) }
}

fn committed(id: u64) -> Event {
    Event::Committed { id, result: Ok(()) }
}

#[test]
fn an_overloaded_leader_delays_only_periodic_checkpoints() {
    let declined = |id| Event::Declined {
        id,
        subtask: None,
        reason: String::new(),
    };
    run(
        &mut coordinator(0),
        vec![
            (100, Event::Tick, "allocate"),
            (100, Event::MinInterval(500), ""),
            (100, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (110, declined(1), "drop:1"),
            (599, Event::Tick, ""),
            (600, Event::Tick, "allocate"),
            (600, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
            (610, declined(2), "drop:2"),
            (620, Event::Wanted(Purpose::Final), "allocate"),
        ],
    );
}

#[test]
fn a_checkpoint_goes_its_way_and_the_next_one_waits_for_interval_and_pause() {
    run(
        &mut coordinator(0),
        vec![
            (99, Event::Tick, ""),
            (100, Event::Tick, "allocate"),
            (101, Event::Allocated(Ok(7)), "trigger-checkpoint:7"),
            (102, ack(7, 0), ""),
            (102, ack(7, 0), ""),
            (102, ack(6, 1), ""),
            (103, ack(7, 1), "publish:7/2"),
            (104, Event::Tick, ""),
            (105, published(7), "record:7"),
            (106, recorded(7), "commit:7"),
            (190, committed(7), ""),
            (205, Event::Tick, ""),
            (219, Event::Tick, ""),
            (220, Event::Tick, "allocate"),
        ],
    );
}

#[test]
fn what_is_late_for_a_dropped_one_changes_nothing() {
    let mut coordinator = coordinator(0);
    run(
        &mut coordinator,
        vec![
            (100, Event::Tick, "allocate"),
            (100, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (101, ack(1, 0), ""),
            (1100, Event::Tick, "drop:1"),
            (1101, ack(1, 1), ""),
            (1101, published(1), ""),
            (1101, recorded(1), ""),
            (1130, Event::Tick, "allocate"),
            (1130, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
            (
                1131,
                Event::Declined {
                    id: 1,
                    subtask: None,
                    reason: String::new(),
                },
                "",
            ),
            (1132, ack(2, 0), ""),
            (1132, ack(2, 1), "publish:2/2"),
            (
                1133,
                Event::Published {
                    id: 2,
                    result: Err("full".to_owned()),
                },
                "drop:2",
            ),
        ],
    );
    assert_eq!(
        (coordinator.failed, coordinator.last_failure.as_str()),
        (2, "full")
    );
}

#[test]
fn too_many_failures_in_a_row_fail_the_attempt() {
    let mut coordinator = coordinator(2);
    let decline = |id| Event::Declined {
        id,
        subtask: None,
        reason: "no".to_owned(),
    };
    run(
        &mut coordinator,
        vec![
            (100, Event::Tick, "allocate"),
            (100, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (101, decline(1), "drop:1"),
            (200, Event::Tick, "allocate"),
            (200, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
            (201, decline(2), "drop:2 failover"),
        ],
    );
}

#[test]
fn a_savepoint_follows_the_checkpoint_under_way_and_is_answered_after_the_next() {
    let savepoint = Purpose::Savepoint {
        ticket: Ticket(4),
        base: "s".to_owned(),
    };
    run(
        &mut coordinator(0),
        vec![
            (100, Event::Tick, "allocate"),
            (100, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (101, Event::Wanted(savepoint), ""),
            (101, ack(1, 0), ""),
            (101, ack(1, 1), "publish:1/2"),
            (102, published(1), "record:1"),
            (102, recorded(1), "commit:1"),
            (103, committed(1), "allocate"),
            (103, Event::Allocated(Ok(2)), "trigger-savepoint:2"),
            (104, ack(2, 0), ""),
            (104, ack(2, 1), "publish:2/2"),
            (105, published(2), "record:2"),
            (105, recorded(2), "commit:2"),
            (106, committed(2), "allocate"),
            (106, Event::Allocated(Ok(3)), "trigger-checkpoint:3"),
            (107, ack(3, 0), ""),
            (107, ack(3, 1), "publish:3/2"),
            (108, published(3), "record:3"),
            (108, recorded(3), "commit:3 answer4:ok"),
            (109, committed(3), ""),
        ],
    );
}

fn declined(id: u64) -> Event {
    Event::Declined {
        id,
        subtask: None,
        reason: "disk full".to_owned(),
    }
}

fn savepoint() -> Event {
    Event::Wanted(Purpose::Savepoint {
        ticket: Ticket(4),
        base: "s".to_owned(),
    })
}

/// Takes savepoint 1 up to its commit.
fn record_savepoint(coordinator: &mut Coordinator) {
    run(
        coordinator,
        vec![
            (1, savepoint(), "allocate"),
            (1, Event::Allocated(Ok(1)), "trigger-savepoint:1"),
            (2, ack(1, 0), ""),
            (2, ack(1, 1), "publish:1/2"),
            (3, published(1), "record:1"),
            (3, recorded(1), "commit:1"),
        ],
    );
}

#[test]
fn without_a_checkpoint_directory_a_savepoint_is_answered_after_its_commit() {
    let mut coordinator = coordinator(0);
    coordinator.settings.checkpoint_after_savepoint = false;
    record_savepoint(&mut coordinator);
    run(&mut coordinator, vec![(4, committed(1), "answer4:ok")]);
}

#[test]
fn a_savepoint_that_stays_the_restore_point_is_reported_and_soon_replaced() {
    let mut coordinator = coordinator(0);
    coordinator.settings.interval_ms = 600_000;
    record_savepoint(&mut coordinator);
    run(
        &mut coordinator,
        vec![
            (4, committed(1), "allocate"),
            (4, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
        ],
    );
    let abandoned = coordinator.clone().abandon("lost task manager");
    assert!(abandoned[0].1.contains("do not move"), "{abandoned:?}");
    run(
        &mut coordinator,
        vec![
            (5, declined(2), "drop:2 answer4:error"),
            (4 + URGENT_INTERVAL_MS, Event::Tick, "allocate"),
        ],
    );
}

#[test]
fn a_required_checkpoint_is_retried_before_a_long_interval_has_passed() {
    let mut coordinator = coordinator(0);
    coordinator.settings.interval_ms = 600_000;
    coordinator.require_checkpoint();
    run(
        &mut coordinator,
        vec![
            (0, Event::Tick, "allocate"),
            (0, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (1, declined(1), "drop:1"),
            (4999, Event::Tick, ""),
            (5000, Event::Tick, "allocate"),
            (5000, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
            (5001, ack(2, 0), ""),
            (5001, ack(2, 1), "publish:2/2"),
            (5002, published(2), "record:2"),
            (5002, recorded(2), "commit:2"),
            (5003, committed(2), ""),
            (604_999, Event::Tick, ""),
            (605_000, Event::Tick, "allocate"),
        ],
    );
}

#[test]
fn failed_checkpoints_of_every_purpose_count_and_savepoints_do_not() {
    run(
        &mut coordinator(2),
        vec![
            (1, savepoint(), "allocate"),
            (1, Event::Allocated(Ok(1)), "trigger-savepoint:1"),
            (2, declined(1), "drop:1 answer4:error"),
            (100, Event::Tick, "allocate"),
            (100, Event::Allocated(Ok(2)), "trigger-checkpoint:2"),
            (101, declined(2), "drop:2"),
            (102, Event::Wanted(Purpose::Relocate), "allocate"),
            (102, Event::Allocated(Ok(3)), "trigger-checkpoint:3"),
            (103, declined(3), "drop:3 not moved failover"),
        ],
    );
}

#[test]
fn a_failed_commit_fails_the_attempt_and_the_savepoint_command() {
    let mut coordinator = coordinator(0);
    record_savepoint(&mut coordinator);
    let failed = Event::Committed {
        id: 1,
        result: Err("broker".to_owned()),
    };
    run(
        &mut coordinator,
        vec![(4, failed, "answer4:error failover")],
    );
}

#[test]
fn the_last_snapshot_settles_the_job_only_when_it_is_committed() {
    let mut coordinator = coordinator(0);
    coordinator.stop_periodic();
    let stop = Purpose::Stop {
        drain: false,
        base: "s".to_owned(),
    };
    run(
        &mut coordinator,
        vec![
            (500, Event::Wanted(stop), "allocate"),
            (500, Event::Allocated(Ok(3)), "trigger-savepoint-stop:3"),
            (501, ack(3, 1), ""),
            (501, ack(3, 0), "publish:3/2"),
            (502, published(3), "record:3"),
            (503, recorded(3), "commit:3"),
            (504, committed(3), "settled:chk-3"),
            (9999, Event::Tick, ""),
        ],
    );
}

#[test]
fn a_final_checkpoint_is_tried_again_and_then_fails_the_attempt() {
    let mut coordinator = coordinator(0);
    coordinator.stop_periodic();
    let failed = |id| Event::Declined {
        id,
        subtask: None,
        reason: "disk full".to_owned(),
    };
    run(
        &mut coordinator,
        vec![
            (0, Event::Wanted(Purpose::Final), "allocate"),
            (0, Event::Allocated(Ok(1)), "trigger-checkpoint-stop:1"),
            (1, failed(1), "drop:1 allocate"),
            (1, Event::Allocated(Ok(2)), "trigger-checkpoint-stop:2"),
            (2, failed(2), "drop:2 allocate"),
            (2, Event::Allocated(Ok(3)), "trigger-checkpoint-stop:3"),
            (3, failed(3), "drop:3 failover"),
        ],
    );
}

#[test]
fn the_end_of_an_attempt_gives_up_what_was_wanted() {
    let mut coordinator = coordinator(0);
    for ticket in [1, 2] {
        coordinator.step(
            0,
            Event::Wanted(Purpose::Savepoint {
                ticket: Ticket(ticket),
                base: "s".to_owned(),
            }),
        );
    }
    let error = "the savepoint was aborted: cancelled";
    let expected = [1, 2].map(|ticket| (Ticket(ticket), error.to_owned()));
    assert_eq!(coordinator.abandon("cancelled"), expected);
}

#[test]
fn an_adaptive_job_takes_no_checkpoint_that_it_could_not_go_on_from() {
    let mut graph = weir_job::testing::two_vertices(2);
    graph.checkpoint = Some(v1::CheckpointConfig {
        unaligned: true,
        ..Default::default()
    });
    let overtakes = |graph: &v1::JobGraph| Settings::of(graph).unaligned_after_ms.is_some();
    assert!(overtakes(&graph));
    graph.edges[0].set_partitioning(v1::Partitioning::Forward);
    assert!(overtakes(&graph));
    graph.adaptive = Some(v1::AdaptiveScheduler::default());
    for append_only in [true, false] {
        graph.edges[0].append_only = append_only;
        assert_eq!(overtakes(&graph), append_only);
    }
    graph.edges[0].set_partitioning(v1::Partitioning::Hash);
    assert!(overtakes(&graph));
}

#[test]
fn no_periodic_one_follows_a_slow_checkpoint_to_rescale_from() {
    let mut coordinator = coordinator(0);
    coordinator.settings.min_pause_ms = 0;
    run(
        &mut coordinator,
        vec![
            (10, Event::Wanted(Purpose::Rescale), "allocate"),
            (11, Event::Allocated(Ok(1)), "trigger-checkpoint:1"),
            (200, ack(1, 0), ""),
            (200, ack(1, 1), "publish:1/2"),
            (201, published(1), "record:1"),
            (202, recorded(1), "commit:1"),
            (203, committed(1), "settled:chk-1"),
            (900, Event::Tick, ""),
        ],
    );
}

/// A job of one subtask that retains two checkpoints.
struct Idle {
    coordinator: Coordinator,
    now_ms: i64,
    id: u64,
}

impl Idle {
    fn new() -> Self {
        let settings = Settings {
            copies_of_unchanged: Some(2),
            checkpoint_after_savepoint: false,
            ..coordinator(0).settings
        };
        Self {
            coordinator: Coordinator::new(settings, [subtask(0)].into(), 0),
            now_ms: 0,
            id: 0,
        }
    }

    /// Completes a snapshot of this state, and returns what has followed its acknowledgement.
    fn take(&mut self, cause: Event, state: &str) -> String {
        (self.now_ms, self.id) = (self.now_ms + 1000, self.id + 1);
        let (now_ms, id) = (self.now_ms, self.id);
        let mut step = |event| shown(self.coordinator.step(now_ms, event));
        assert_eq!(step(cause), "allocate");
        step(Event::Allocated(Ok(id)));
        let operator = v1::OperatorSnapshot {
            state_schema: state.to_owned(),
            keyed: Some(v1::KeyedState {
                uploaded_bytes: id,
                ..Default::default()
            }),
            ..Default::default()
        };
        let outcome = step(Event::Acknowledged {
            id,
            subtask: subtask(0),
            operators: vec![operator],
        });
        let result = Ok(format!("chk-{id}"));
        step(Event::Published { id, result });
        let recorded = step(Event::Recorded { id, result: Ok(()) });
        assert_eq!(recorded, format!("commit:{id}"));
        step(Event::Committed { id, result: Ok(()) });
        outcome
    }

    fn periodic(&mut self, states: &str) -> String {
        let outcomes = states.split(' ').map(|state| self.take(Event::Tick, state));
        Vec::from_iter(outcomes).join(" ")
    }
}

#[test]
fn an_unchanged_state_is_stored_until_all_retained_checkpoints_have_it() {
    let mut job = Idle::new();
    assert_eq!(
        job.periodic("a a a a b a a a"),
        "publish:1/1 publish:2/1 unchanged:3@chk-2 unchanged:4@chk-2 \
         publish:5/1 publish:6/1 publish:7/1 unchanged:8@chk-7"
    );
    job.now_ms += 3_600_000;
    assert_eq!(job.periodic("a a"), "publish:9/1 unchanged:10@chk-9");
}

#[test]
fn a_requested_checkpoint_is_stored() {
    let mut job = Idle::new();
    job.periodic("a a");
    job.coordinator.hasten();
    assert_eq!(job.periodic("a a"), "publish:3/1 unchanged:4@chk-3");
    assert_eq!(
        job.take(Event::Wanted(Purpose::Periodic), "a"),
        "publish:5/1"
    );
}

#[test]
fn only_periodic_checkpoints_are_skipped_and_none_after_a_savepoint() {
    let mut job = Idle::new();
    job.periodic("a a");
    let savepoint = Event::Wanted(Purpose::Savepoint {
        ticket: Ticket(1),
        base: "savepoint".to_owned(),
    });
    assert_eq!(job.take(savepoint, "a"), "publish:3/1");
    assert_eq!(
        job.periodic("a a a"),
        "publish:4/1 publish:5/1 unchanged:6@chk-5"
    );
    assert_eq!(
        job.take(Event::Wanted(Purpose::Rescale), "a"),
        "publish:7/1"
    );
}

#[test]
fn an_audit_stores_nothing_and_passes_its_findings_to_the_next() {
    let own = || Event::RowsHeld(v1::AuditDemand::OwnRows);
    let shared = || Event::RowsHeld(v1::AuditDemand::SharedRows);
    let finding = Event::Acknowledged {
        id: 1,
        subtask: subtask(1),
        operators: vec![v1::OperatorSnapshot {
            states: vec![v1::OperatorState {
                items: vec!["finding".into()],
                ..Default::default()
            }],
            ..Default::default()
        }],
    };
    let mut coordinator = coordinator(1);
    coordinator.stop_periodic();
    run(
        &mut coordinator,
        vec![
            (0, own(), ""),
            (0, shared(), "allocate"),
            (0, Event::Allocated(Ok(1)), "audit:1/0"),
            (1, shared(), ""),
            (2, ack(1, 0), ""),
            (3, finding, ""),
            (1002, shared(), ""),
            (1003, shared(), "allocate"),
            (1003, Event::Allocated(Ok(2)), "audit:2/1"),
            // It is no failed checkpoint, and the pause grows with its duration.
            (3003, Event::Tick, "drop:2"),
            (11_002, shared(), ""),
        ],
    );
    coordinator.settings.needs_audits = true;
    run(
        &mut coordinator,
        vec![
            (11_003, own(), "allocate"),
            (11_003, Event::Allocated(Ok(3)), "audit:3/1"),
        ],
    );
    assert_eq!(coordinator.failed, 0);
}

#[test]
fn the_checkpoint_ahead_of_a_stop_decides_no_held_rows() {
    for is_stopping in [false, true] {
        let mut coordinator = coordinator(0);
        coordinator.step(0, Event::Wanted(Purpose::Periodic));
        if is_stopping {
            let stop = Purpose::Stop {
                base: String::new(),
                drain: false,
            };
            coordinator.step(0, Event::Wanted(stop));
        }
        let requests = coordinator.step(1, Event::Allocated(Ok(1)));
        assert!(
            matches!(requests[..], [Request::Trigger { defers_errors, .. }] if defers_errors == is_stopping),
            "{requests:?}"
        );
    }
}
