use weir_common::key_group::hash_key;
use weir_common::limits::{BATCH_ROWS, CHANNEL_ELEMENTS};

use super::*;

/// A subtask's output.
struct Stage {
    pending: Option<usize>,
    queue: VecDeque<usize>,
    limit: QueueLimit,
}

/// A source with a backlog, exchanges, and a sink that works on one batch at a time.
#[derive(Default)]
struct Job {
    source: BatchLimit,
    stages: Vec<Stage>,
    seed: i64,
    now_ms: i64,
    busy_until_ms: i64,
    in_flight: usize,
}

#[derive(Debug, Default)]
struct Run {
    written: usize,
    most_in_flight: usize,
}

impl Job {
    /// Pipelines of several depths, each with several seeds.
    fn all() -> impl Iterator<Item = Self> {
        let stage = |_| Stage {
            pending: None,
            queue: VecDeque::new(),
            limit: QueueLimit::new(MIN_ROWS),
        };
        (0..12).map(move |seed| Self {
            stages: (0..=seed % 3).map(stage).collect(),
            seed,
            ..Self::default()
        })
    }

    /// The sink needs `cost_ms` for a batch of so many rows, and up to a fifth more.
    fn run(&mut self, seconds: i64, cost_ms: fn(usize) -> usize) -> Run {
        let mut run = Run::default();
        for _ in 0..seconds * 100 {
            self.now_ms += 10;
            self.move_batches();
            run.most_in_flight = run.most_in_flight.max(self.in_flight);
            if self.now_ms >= self.busy_until_ms
                && let Some(rows) = self.stages.last_mut().unwrap().queue.pop_front()
            {
                let percent = 100 + hash_key(&(self.now_ms * 100 + self.seed).to_le_bytes()) % 20;
                self.busy_until_ms = self.now_ms + cost_ms(rows) as i64 * percent as i64 / 100;
                self.in_flight -= rows;
                run.written += rows;
            }
        }
        run
    }

    fn move_batches(&mut self) {
        if self.stages[0].pending.is_none() {
            let rows = self.source.next_rows(self.now_ms).min(BATCH_ROWS);
            self.source.emitted(rows);
            self.in_flight += rows;
            self.stages[0].pending = Some(rows);
        }
        for index in 0..self.stages.len() {
            if self.stages[index].pending.is_none() {
                self.stages[index].pending = self.stages[index - 1].queue.pop_front();
            }
            let stage = &mut self.stages[index];
            stage.limit.observe(stage.queue.len(), self.now_ms);
            let has_room = stage.queue.len() < CHANNEL_ELEMENTS;
            if let Some(rows) = stage
                .pending
                .take_if(|rows| has_room && stage.limit.admits(*rows))
            {
                stage.limit.push(rows);
                stage.queue.push_back(rows);
            }
        }
    }

    #[track_caller]
    fn assert_bounded_at_100_rows_per_second(&mut self) {
        let run = self.run(120, |rows| rows * 10);
        assert!(
            run.most_in_flight <= 200 * self.stages.len(),
            "seed {}: {run:?}",
            self.seed
        );
        assert!(run.written >= 10_000, "seed {}: {run:?}", self.seed);
    }
}

#[test]
fn a_slow_sink_is_kept_busy_with_seconds_of_work_from_the_start() {
    for mut job in Job::all() {
        job.assert_bounded_at_100_rows_per_second();
    }
}

#[test]
fn a_fast_sink_gets_full_batches_within_a_hundred_round_trips() {
    for mut job in Job::all() {
        job.run(1, |_| 0);
        assert_eq!(job.run(1, |_| 0).written, 100 * BATCH_ROWS);
    }
}

#[test]
fn a_cost_per_batch_does_not_keep_batches_small() {
    for cost_ms in [|_| 200, |_| 700, |_| 3000] {
        for mut job in Job::all() {
            job.run(600, cost_ms);
            assert!(
                job.source.rows >= BATCH_ROWS,
                "seed {}: {:?}",
                job.seed,
                job.source
            );
        }
    }
}

#[test]
fn the_bound_returns_after_a_fast_phase_and_after_an_outage() {
    for mut job in Job::all() {
        job.run(2, |_| 0);
        job.run(3000, |rows| rows * 10);
        job.assert_bounded_at_100_rows_per_second();
        job.run(300, |_| 30_000);
        job.run(60, |rows| rows * 10);
        job.assert_bounded_at_100_rows_per_second();
    }
}

#[test]
fn an_empty_queue_admits_one_item_of_any_size() {
    let mut limit = QueueLimit::new(10);
    assert!(limit.admits(1000));
    limit.push(1000);
    assert!(!limit.admits(1) && !limit.is_exceeded());
    limit.push(1000);
    assert!(limit.is_exceeded());
    limit.observe(1, 0);
    assert!(!limit.is_exceeded());
}

#[test]
fn a_cached_batch_does_not_keep_the_batches_of_a_slow_lookup_small() {
    let (mut limit, mut now_ms) = (BatchLimit::default(), 0);
    for batch in 0..200 {
        let rows = limit.next_rows(now_ms);
        limit.emitted(rows);
        now_ms += if batch == 50 { 0 } else { 450 + rows as i64 };
    }
    assert!((400..600).contains(&limit.rows), "{limit:?}");
}

#[test]
fn concurrent_requests_are_used_from_the_first_batch_on() {
    for mut job in Job::all() {
        job.source = BatchLimit::in_rounds(100);
        let run = job.run(12, |rows| rows.div_ceil(100) * 1000);
        assert!(run.written >= 1000, "seed {}: {run:?}", job.seed);
    }
}

#[test]
fn a_query_with_many_keys_is_filled_within_twenty_round_trips() {
    for mut job in Job::all() {
        job.source = BatchLimit::in_rounds(100);
        job.run(20, |rows| rows.div_ceil(2048) * 1000);
        assert!(
            job.source.rows >= 2048,
            "seed {}: {:?}",
            job.seed,
            job.source
        );
    }
}
