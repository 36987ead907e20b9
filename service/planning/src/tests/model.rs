//! Random sequences of edits, rollbacks, backfills, skips, failed commits and recoveries, against a model of the sinks.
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
pub use job::routes;
use job::{Route, Row};
pub use world::{Change, World};

const SEEDS: u64 = 12;
const STEPS: usize = 14;

/// What the user has been told, or has accepted.
#[derive(Default)]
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
}

impl Sequence {
    async fn step(&mut self) {
        let world = &mut self.world;
        match world.random.random_range(0..20) {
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
            _ => self.verify().await,
        }
        self.check_no_repetition();
    }

    fn next_design(&mut self) -> Design {
        let random = &mut self.world.random;
        if random.random_ratio(1, 3) {
            return self.designs[random.random_range(0..self.designs.len())].clone();
        }
        self.designs.last().unwrap().edited(random)
    }

    async fn change(&mut self, change: Change, backfill: bool) {
        let before = self.world.established_routes().await;
        let mut answer = self.world.request(&change, backfill, false).await;
        if answer.is_err() && self.world.random.random_ratio(1, 8) {
            answer = self.world.request(&change, backfill, true).await;
            self.promises.is_void |= answer.is_ok();
        }
        let Ok(answer) = answer else { return };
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
        }
    }

    async fn skip(&mut self) {
        let world = &mut self.world;
        if let Some(record) = world.record().state().skipped_records.first().cloned() {
            world.send(Command::Repair(Repair::UndoSkip(record))).await;
            return;
        }
        let stream = STREAMS[world.random.random_range(0..STREAMS.len())];
        let row = Row {
            stream,
            value: world.tables.length + 8,
        };
        for sink in design::SINKS {
            self.promises.optional.entry(sink).or_default().insert(row);
        }
        let record = v1::SkippedRecord {
            position: Some(v1::RecordPosition {
                split: stream.to_string(),
                offset: row.value.to_string(),
                ..Default::default()
            }),
            ..Default::default()
        };
        world.send(Command::Repair(Repair::Skip(record))).await;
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
