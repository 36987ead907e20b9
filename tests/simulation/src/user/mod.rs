//! A user, who owns one application at a time. Any request may fail or have an unknown outcome.

mod progress;
mod requests;
pub mod restart;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use rand::{random_bool, random_range};
use weir_proto::v1;
use weir_proto::v1::application_snapshot::{Status, Trigger};
use weir_proto::v1::restore::Kind;

use crate::ledger::Choice;
use crate::snapshots;
use crate::world::{Receipt, any, eventually, pause, world};
use requests::{Application, Deployment};

pub struct User {
    application: Application,
    /// Created by this user and not deleted.
    snapshots: BTreeMap<String, Receipt>,
    /// Absent unless it was acknowledged.
    creation: Option<Receipt>,
    /// The last successful deployment, unless a later request may have ended its job.
    start: Option<Receipt>,
    /// The application before this one, if its deletion was accepted.
    predecessor: Option<(Application, Receipt)>,
}

impl User {
    pub fn new(name: &str) -> Self {
        Self {
            application: Application::new(name),
            snapshots: BTreeMap::new(),
            creation: None,
            start: None,
            predecessor: None,
        }
    }

    pub async fn begin(&mut self) -> Result<()> {
        eventually("the application is created", async || {
            self.application
                .deploy(Deployment {
                    creates: true,
                    ..Default::default()
                })
                .await
        })
        .await?;
        self.creation = Some(Receipt::of(async { Ok(()) }).await?);
        self.start = self.creation;
        self.until_output().await?;
        if random_bool(0.01) {
            self.check_failed_update_keeps_snapshots().await?;
        }
        Ok(())
    }

    pub async fn work(&mut self) -> Result<()> {
        let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(20);
        while tokio::time::Instant::now() < deadline {
            pause(0..if random_bool(0.5) { 300 } else { 4000 }).await;
            if let Err(error) = self.act().await {
                tracing::info!("user: {} failed: {error:#}", self.application.name);
            }
        }
        Ok(())
    }

    /// For state that must continue the output exactly.
    pub async fn start_from(&self, path: &str) -> Result<()> {
        let restore = v1::Restore {
            kind: Kind::Savepoint.into(),
            source: path.to_owned(),
            ..Default::default()
        };
        let application = &self.application;
        application
            .succeeds(application.start(restore).await?)
            .await
    }

    /// Does not wait for the snapshot.
    pub async fn request_snapshot(&self, name: &str) -> Result<()> {
        self.application.snapshot(name).await.map(drop)
    }

    async fn act(&mut self) -> Result<()> {
        if self.creation.is_none() {
            return self.replace().await;
        }
        match random_range(0..21) {
            0..3 => {
                let update = async {
                    self.application
                        .succeeds(self.application.deploy(Deployment::default()).await?)
                        .await
                };
                self.start = Some(Receipt::of(update).await?);
            }
            3 => drop(self.application.rescale(random_range(1..=3)).await?),
            4..6 => {
                let name = format!("s{:08x}", rand::random::<u32>());
                let receipt = Receipt::of(async {
                    self.application
                        .succeeds(self.application.snapshot(&name).await?)
                        .await
                })
                .await?;
                self.snapshots.insert(name, receipt);
            }
            6 => {
                let snapshot = any(&self.application.snapshots().await?).unwrap_or_default();
                self.snapshots.remove(&snapshot.name);
                self.give_up_if_replaced(&snapshot.path);
                self.application.delete_snapshot(snapshot.name).await?;
            }
            7 => self.replace().await?,
            _ => {
                self.start = None;
                self.disturb().await?;
            }
        }
        Ok(())
    }

    /// Requests after which the application need not be running.
    async fn disturb(&self) -> Result<()> {
        let application = &self.application;
        let operation = match random_range(0..15) {
            0..3 => {
                application
                    .deploy(Deployment {
                        is_faulty: random_bool(0.6),
                        ..Default::default()
                    })
                    .await?
            }
            3..5 => application.stop(random_bool(0.5)).await?,
            5..7 => application.start(v1::Restore::default()).await?,
            7..10 => application.roll_back().await?,
            10..12 => return self.deploy_from_other_state().await,
            12 => return self.withdraw_staged_restore().await,
            _ => return self.start_from_path().await,
        };
        if random_bool(0.5) {
            application.succeeds(operation).await?;
        }
        Ok(())
    }

    async fn start_from_path(&self) -> Result<()> {
        let (application, name) = (&self.application, &self.application.name);
        application.succeeds(application.stop(true).await?).await?;
        let (own, head) = (
            format!("/{name}-"),
            world().ledger.heads().remove_entry(name),
        );
        let start = application
            .start(self.choose_path(|path| path.contains(&own)))
            .await?;
        world().ledger.replaced.extend(head);
        pause(0..3000).await;
        world().ledger.replaced.remove(name);
        application.succeeds(start).await
    }

    async fn deploy_from_other_state(&self) -> Result<()> {
        let snapshot = any(&self.application.snapshots().await?)
            .filter(|snapshot| snapshot.status() == Status::Ready);
        let choice = world().ledger.choices.len();
        let restore = match snapshot {
            Some(snapshot) => self.choose(Kind::Snapshot, snapshot.name, &snapshot.path),
            None => self.choose(Kind::None, String::new(), ""),
        };
        let update = self
            .application
            .deploy(Deployment {
                restore,
                is_faulty: random_bool(0.5),
                ..Default::default()
            })
            .await?;
        if random_bool(0.6)
            && self
                .application
                .follow(update)
                .await?
                .is_some_and(|update| update.rolled_back)
        {
            withdraw(choice);
        }
        Ok(())
    }

    fn give_up_if_replaced(&self, path: &str) {
        let world = &mut *world();
        if world
            .ledger
            .choices
            .iter()
            .any(|choice| choice.application == self.application.name && choice.used_by.is_empty())
        {
            world.ledger.given_up.extend(
                snapshots::intact(&world.bucket)
                    .remove(path)
                    .unwrap_or_default(),
            );
        }
    }

    /// Tells the oracle that this start may repeat output.
    fn choose(&self, kind: Kind, source: String, path: &str) -> v1::Restore {
        let world = &mut *world();
        let transactions = snapshots::intact(&world.bucket)
            .remove(path)
            .unwrap_or_default();
        let state = transactions
            .into_iter()
            .map(|id| (world.ledger.table_of(id).pipeline, id))
            .collect();
        world.ledger.choices.push(Choice {
            application: self.application.name.clone(),
            state,
            used_by: BTreeSet::new(),
            edition: world.editions + 1,
            is_withdrawn: false,
        });
        v1::Restore {
            kind: kind.into(),
            source,
            allow_non_restored_state: true,
            ..Default::default()
        }
    }

    /// Only committed snapshots count: a manifest alone does not complete a checkpoint.
    fn choose_path(&self, is_wanted: impl Fn(&str) -> bool) -> v1::Restore {
        let mut paths = Vec::from_iter(snapshots::intact(&world().bucket).into_keys());
        paths.retain(|path| {
            is_wanted(path)
                && world()
                    .bucket
                    .objects
                    .contains_key(&format!("{path}/_committed"))
        });
        any(&paths).map_or_else(Default::default, |path| {
            self.choose(Kind::Savepoint, path.clone(), &path)
        })
    }

    /// A rollback also takes back the deployment's choice of state, if the application has state of its own.
    async fn withdraw_staged_restore(&self) -> Result<()> {
        let application = &self.application;
        application.succeeds(application.stop(false).await?).await?;
        let choice = world().ledger.choices.len();
        let restore = self.choose(Kind::None, String::new(), "");
        application
            .succeeds(
                application
                    .deploy(Deployment {
                        restore,
                        no_start: true,
                        ..Default::default()
                    })
                    .await?,
            )
            .await?;
        application.succeeds(application.roll_back().await?).await?;
        if world().ledger.heads().contains_key(&application.name) {
            withdraw(choice);
        }
        application.start(v1::Restore::default()).await.map(drop)
    }

    /// Creates a successor from a snapshot of the application, and deletes the application.
    async fn replace(&mut self) -> Result<()> {
        let old = std::mem::replace(self, Self::new(&format!("{}x", self.application.name)));
        let (own, choice) = (
            format!("/{}-", old.application.name),
            world().ledger.choices.len(),
        );
        let restore = self.choose_path(|path| path.contains(&own) && path.contains("/snapshots/"));
        world().ledger.require(choice);
        self.creation = Receipt::of(self.application.deploy(Deployment {
            creates: true,
            restore,
            no_start: random_bool(0.5),
            ..Default::default()
        }))
        .await
        .ok();
        world().ledger.deleted.insert(old.application.name.clone());
        let deletion = Receipt::of(old.application.delete(random_bool(0.3))).await;
        self.predecessor = Some((old.application, deletion?));
        Ok(())
    }

    /// Faulty versions keep one scheduled snapshot.
    async fn check_failed_update_keeps_snapshots(&self) -> Result<()> {
        let application = &self.application;
        let has_two = async || {
            let snapshots = application.snapshots().await?;
            let count = snapshots
                .iter()
                .filter(|snapshot| {
                    snapshot.trigger() == Trigger::Schedule && snapshot.status() == Status::Ready
                })
                .count();
            ensure!(
                count >= 2,
                "state is lost: '{}' has {count} scheduled snapshots",
                application.name
            );
            Ok(())
        };
        eventually("the schedule has taken two snapshots", has_two).await?;
        let update = application
            .deploy(Deployment {
                is_faulty: true,
                ..Default::default()
            })
            .await?;
        ensure!(
            application.succeeds(update).await.is_err(),
            "a faulty version was accepted"
        );
        has_two().await
    }
}

fn withdraw(choice: usize) {
    let world = &mut *world();
    world.ledger.choices[choice].is_withdrawn = world.losses.is_empty();
}
