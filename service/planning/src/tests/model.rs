//! Random sequences of edits, rollbacks, backfills, skips, drains, restores, recreations, failed versions, failed commits and
//! recoveries, against a model of the sinks.
//!
//! Planning, the reconciler and the matching of state are the real ones. Jobs and their tables are simulated.

mod connector;
mod design;
mod job;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use weir_application::reconcile::{Command, RecordExt as _};
use weir_common::testing::random_seeds;
use weir_proto::v1;
use weir_proto::v1::repair::Kind as Repair;

use crate::ledger::check_deletion;
pub use design::Design;
use design::STREAMS;
pub use design::TOTALS;
use job::Route;
pub use job::{Row, routes};
pub use world::{Change, World};

const SEEDS: u64 = 12;
const STEPS: usize = 18;

/// What the user has been told, or has accepted.
#[derive(Clone, Default)]
struct Promises {
    /// A flag has accepted missing or repeated rows.
    is_void: bool,
    /// A verdict has said that these begin now.
    partial: BTreeSet<Route>,
    /// By sink: the records that have been skipped at some time.
    optional: BTreeMap<&'static str, BTreeSet<Row>>,
}

struct Sequence {
    world: World,
    designs: Vec<Design>,
    promises: Promises,
    /// Each with its path, and what held for it.
    savepoints: Vec<(Design, String, Promises)>,
}

impl Sequence {
    async fn step(&mut self) {
        let world = &mut self.world;
        match world.random.random_range(0..27) {
            0..8 => {
                let design = self.next_design();
                let backfill = self.world.random.random_ratio(1, 4);
                self.change(Change::Deploy(design), backfill).await;
            }
            8..11 => {
                let backfill = world.random.random_ratio(1, 4);
                self.change(Change::Rollback, backfill).await;
            }
            11 => {
                let current = self.designs.last().unwrap().clone();
                self.change(Change::Deploy(current), true).await;
            }
            12 | 13 => self.skip().await,
            14 | 15 => {
                world.stop_before_commit().await;
                self.check_deletion().await;
            }
            16 => {
                world.send(Command::Stop { force: false }).await;
            }
            17 => {
                let may_run = world.random.random();
                world.recover(may_run);
                world.settle().await;
            }
            18..26 => {
                // These have their own ways to lose output.
                world.has_faults = false;
                self.interrupt().await;
                self.world.has_faults = true;
            }
            _ => self.verify().await,
        }
        self.check_no_repetition();
    }

    /// Leaves a running application with other state, or with output that its state does not have.
    async fn interrupt(&mut self) {
        let Some(graph) = self.world.catch_up().await else {
            return;
        };
        match self.world.random.random_range(0..6) {
            0 => self.drain().await,
            1 | 2 => {
                let design = self.next_design();
                self.world.fails_next_job = true;
                self.change(Change::Deploy(design), false).await;
                self.world.fails_next_job = false;
            }
            3 if !self.savepoints.is_empty() => self.restore().await,
            choice => {
                let mut designs = self.designs.iter().rev();
                let Some(design) = designs.find(|it| it.is_planned_as(&graph)).cloned() else {
                    return;
                };
                let path = self.world.stop_with_savepoint().await;
                if choice == 5 {
                    // It would know nothing of what was read after an earlier savepoint.
                    self.savepoints.clear();
                    self.world.delete();
                    let creation = Change::Restore(design, path);
                    self.world.request(&creation, false, false).await.unwrap();
                    self.world.settle().await;
                } else {
                    self.savepoints.push((design, path, self.promises.clone()));
                }
                self.verify().await;
            }
        }
    }

    async fn drain(&mut self) {
        self.world.send(Command::Drain).await;
        let change = Change::Deploy(self.next_design());
        let refused = self.world.request(&change, false, false).await;
        assert!(refused.is_err(), "{}", self.world.story());
        self.world.is_drained = true;
        let verdict = self.change(change, false).await;
        let says_so = verdict.is_none_or(|verdict| verdict.summary.contains("drain"));
        assert!(says_so, "{}", self.world.story());
        self.verify().await;
        self.world.is_drained = false;
    }

    async fn restore(&mut self) {
        let index = self.world.random.random_range(0..self.savepoints.len());
        let (design, path, earlier) = self.savepoints[index].clone();
        let change = Change::Restore(design, path);
        self.world.request(&change, false, false).await.unwrap();
        self.world.tables.repeatable_below = u64::MAX;
        self.world.settle().await;
        self.world.tables.repeatable_below = self.world.tables.length;
        self.promises.partial.extend(earlier.partial);
        for (sink, rows) in earlier.optional {
            self.promises.optional.entry(sink).or_default().extend(rows);
        }
    }

    /// Whatever the user has accepted before, an exact backfill leaves the keys of the query and no others.
    async fn check_keys(&mut self) {
        let Some(graph) = self.world.catch_up().await else {
            return;
        };
        let own = routes(&graph).into_iter().filter(|it| it.sink == TOTALS);
        let expected = Vec::from_iter(own.map(|route| route.stream));
        let found = Vec::from_iter(self.world.tables.totals().into_keys());
        assert!(
            expected.is_empty() || found == expected,
            "{found:?} instead of {expected:?}{}",
            self.world.story()
        );
    }

    fn next_design(&mut self) -> Design {
        let random = &mut self.world.random;
        if random.random_ratio(1, 3) {
            return self.designs[random.random_range(0..self.designs.len())].clone();
        }
        self.designs.last().unwrap().edited(random)
    }

    async fn change(&mut self, change: Change, backfill: bool) -> Option<v1::EditVerdict> {
        let before = self.world.established_routes().await;
        let mut answer = self.world.request(&change, backfill, false).await;
        if answer.is_err() && self.world.random.random_ratio(1, 8) {
            answer = self.world.request(&change, backfill, true).await;
            self.promises.is_void |= answer.is_ok();
        }
        let answer = answer.ok()?;
        if let Change::Deploy(design) = change {
            self.designs.push(design);
        }
        let is_exact = answer
            .verdict
            .as_ref()
            .is_none_or(|verdict| verdict.kind() == v1::edit_verdict::Kind::Exact);
        for route in routes(&answer.plan).difference(&before) {
            if !is_exact {
                self.promises.partial.insert(route.clone());
            }
        }
        let backfills = self.world.tables.backfills;
        self.world.settle().await;
        if is_exact && self.world.tables.backfills > backfills {
            let rebuilt = routes(&answer.plan);
            self.promises
                .partial
                .retain(|route| route.sink != TOTALS || !rebuilt.contains(route));
            let skipped = self.world.skipped();
            let is_rebuilt = |row: &Row| {
                rebuilt
                    .iter()
                    .any(|route| route.sink == TOTALS && route.stream == row.stream)
            };
            self.promises
                .optional
                .entry(TOTALS)
                .or_default()
                .retain(|row| skipped.contains(row) || !is_rebuilt(row));
            self.check_keys().await;
        }
        answer.verdict
    }

    async fn skip(&mut self) {
        let world = &mut self.world;
        if let Some(record) = world.record().state().skipped_records.first().cloned() {
            world.send(Command::Repair(Repair::UndoSkip(record))).await;
            return;
        }
        // The sources have passed it, or not yet.
        let row = Row {
            stream: STREAMS[world.random.random_range(0..STREAMS.len())],
            value: [world.tables.length + 8, 0][world.random.random_range(0..2)],
        };
        for sink in design::SINKS {
            self.promises.optional.entry(sink).or_default().insert(row);
        }
        world.skip(row).await;
    }

    async fn check_deletion(&self) {
        let (world, request) = (&self.world, v1::DeleteApplicationRequest::default());
        let is_accepted = check_deletion(world.context(), world.record(), &request)
            .await
            .is_ok();
        assert!(
            !is_accepted || self.promises.is_void || world.tables.uncommitted().is_empty(),
            "a deletion would lose output{}",
            world.story()
        );
    }

    fn check_no_repetition(&self) {
        let repeated = self.world.tables.repeated();
        assert!(
            self.promises.is_void || repeated.is_empty(),
            "repeated: {repeated:?}{}",
            self.world.story()
        );
    }

    /// Lets the application read all of its input.
    async fn verify(&mut self) {
        let Some(graph) = self.world.catch_up().await else {
            return;
        };
        let (tables, story) = (&self.world.tables, self.world.story());
        if self.promises.is_void {
            return;
        }
        assert!(
            tables.uncommitted().is_empty(),
            "never committed: {:?}{story}",
            tables.uncommitted()
        );
        for route in routes(&graph).difference(&self.promises.partial) {
            let optional = self
                .promises
                .optional
                .get(route.sink)
                .cloned()
                .unwrap_or_default();
            let missing = tables.missing(route, &optional);
            assert_eq!(missing, 0, "{route:?} lacks rows{story}");
        }
    }
}

#[tokio::test]
async fn no_row_is_missing_or_repeated_unless_the_user_has_accepted_that() {
    let (mut resumptions, mut backfills) = (0, 0);
    for seed in random_seeds(SEEDS) {
        let mut world = World::new(seed);
        let design = Design::random(&mut world.random);
        world.deploy(&design).await;
        world.has_faults = true;
        let mut sequence = Sequence {
            world,
            designs: vec![design],
            promises: Promises::default(),
            savepoints: Vec::new(),
        };
        for _ in 0..STEPS {
            sequence.step().await;
        }
        sequence.verify().await;
        sequence.check_no_repetition();
        resumptions += sequence.world.resumptions;
        backfills += sequence.world.tables.backfills;
    }
    assert!(
        resumptions + backfills > 0,
        "no sequence has used the ledger"
    );
}
