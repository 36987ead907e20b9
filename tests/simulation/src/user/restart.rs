//! A start without state whose cluster is lost before the job runs.

use anyhow::{Context as _, Result, ensure};
use weir_proto::v1::restore::Kind;

use super::User;
use super::requests::Deployment;
use crate::disasters;
use crate::site::{Site, switch};
use crate::world::{Power, eventually, pause, world};

const SITE: Site = Site { number: 1, size: 1 };

/// The recovery must not return to the state that the user has discarded.
pub async fn lose_cluster_during_start() -> Result<()> {
    SITE.open().await;
    let mut user = User::new("a");
    user.begin().await?;
    let application = &user.application;
    application.succeeds(application.stop(true).await?).await?;
    let discarded = *world().ledger.heads().get("a").context("no output")?;

    let mut task_managers = SITE.hosts();
    task_managers.retain(|host| !SITE.job_managers().contains(host));
    switch(&task_managers, Power::Off).await;
    let deployment = Deployment {
        restore: user.choose(Kind::None, String::new(), ""),
        ..Default::default()
    };
    application.deploy(deployment).await?;
    pause(3000..5000).await;
    disasters::erase(&SITE.hosts()).await;
    eventually("the application is recovered", disasters::recover).await?;

    user.until_output().await?;
    let ledger = &world().ledger;
    let head = *ledger.heads().get("a").context("no output")?;
    ensure!(
        !ledger.continues(head, discarded),
        "the application continues from discarded state"
    );
    Ok(())
}
