//! Lost and stale disks, each followed by its procedure in docs/operations/disaster-recovery.md.

use anyhow::{Context as _, Result, ensure};
use rand::{random_bool, random_range};
use weir_proto::v1;
use weir_proto::v1::recovered_application::Action;

use crate::faults::POWER;
use crate::site::{Host, Site, switch};
use crate::world::{Power, any, eventually, pause, world};

pub async fn inject() -> Result<()> {
    for probability in [0.6, 0.2] {
        if !random_bool(probability) {
            break;
        }
        pause(0..15_000).await;
        let site = world().site;
        match random_range(0..if site.size > 1 { 5 } else { 3 }) {
            0 => lose_all_disks(site).await,
            1 => restore_stale_disks(site).await,
            2 => replace_running_cluster(site).await,
            3 => lose_majority(site).await?,
            _ => {
                lose_one_disk(site).await?;
                continue;
            }
        }
        pause(0..3000).await;
        eventually("the applications are recovered", recover).await?;
        let losses = &mut world().losses;
        losses.extend(losses.last().cloned());
    }
    Ok(())
}

fn lose_log(what: &str) {
    tracing::info!("disaster: {what}");
    let mut world = world();
    let heads = world.ledger.heads();
    world.losses.push(heads);
    world
        .ledger
        .choices
        .iter_mut()
        .for_each(|choice| choice.is_withdrawn = false);
}

pub async fn erase(hosts: &[Host]) {
    switch(hosts, Power::Off).await;
    world().disks.retain(|host, _| !hosts.contains(host));
    switch(hosts, Power::On).await;
}

async fn until_ready(site: Site) -> Result<()> {
    eventually("all job managers are ready", async || {
        for host in site.job_managers() {
            ensure!(
                world().readiness.get(&host) == Some(&true),
                "{} is not",
                host.name()
            );
        }
        Ok(())
    })
    .await
}

async fn lose_all_disks(site: Site) {
    let _power = POWER.write().await;
    lose_log("all disks are lost");
    erase(&if random_bool(0.5) {
        site.hosts()
    } else {
        site.job_managers()
    })
    .await;
}

async fn restore_stale_disks(site: Site) {
    let images: Vec<_> = world()
        .disks
        .iter()
        .filter(|(host, _)| host.site == site)
        .map(|(host, disk)| (*host, disk.image()))
        .collect();
    tracing::info!("disaster: the disks are copied");
    pause(0..8000).await;
    let _power = POWER.write().await;
    lose_log("the copies are restored");
    switch(&site.hosts(), Power::Off).await;
    world().disks.extend(images);
    switch(&site.hosts(), Power::On).await;
}

async fn replace_running_cluster(site: Site) {
    lose_log("a new cluster takes over while the old one is alive");
    Site {
        number: site.number + 1,
        size: 1,
    }
    .open()
    .await;
}

async fn lose_one_disk(site: Site) -> Result<()> {
    until_ready(site).await?;
    tracing::info!("disaster: one disk is lost");
    let power = POWER.write().await;
    erase(any(&site.job_managers()).as_slice()).await;
    drop(power);
    until_ready(site).await
}

/// The empty majority must not found a cluster while the survivor is unreachable.
async fn lose_majority(site: Site) -> Result<()> {
    until_ready(site).await?;
    let _power = POWER.write().await;
    let mut lost = site.job_managers();
    let survivor = lost.remove(random_range(0..lost.len()));
    let has_output = !world().ledger.heads().is_empty();
    lose_log("two disks are lost");
    switch(&[survivor], Power::Off).await;
    erase(&lost).await;
    if has_output {
        pause(0..15_000).await;
    }
    ensure!(
        lost.iter()
            .all(|host| world().readiness.get(host) != Some(&true)),
        "empty job managers have replaced the cluster"
    );
    let disk = world().disks.get(&survivor).context("no disk")?.image();
    weir_jobmanager::rebuild_quorum_on(Box::new(disk.clone()), &survivor.config())?;
    world().disks.insert(survivor, disk);
    switch(&[survivor], Power::On).await;
    Ok(())
}

/// Names a cluster if the response asks for that.
pub async fn recover() -> Result<()> {
    let mut client = world().site.client()?.applications();
    let mut clusters = vec![String::new()];
    let mut next = 0;
    while let Some(from_cluster) = clusters.get(next).cloned() {
        next += 1;
        let result = client
            .recover_applications(v1::RecoverApplicationsRequest {
                from_cluster,
                ..Default::default()
            })
            .await
            .map(tonic::Response::into_inner);
        tracing::info!("recover: {result:?}");
        let named: Vec<String> = match result {
            Ok(response) => {
                ensure!(response.errors.is_empty(), "{:?}", response.errors);
                let skipped = response
                    .applications
                    .into_iter()
                    .filter(|application| application.action() == Action::Skip);
                skipped.map(|application| application.cluster).collect()
            }
            Err(status) if status.message().contains("several clusters") => status
                .message()
                .split(['(', ')'])
                .skip(1)
                .step_by(2)
                .map(str::to_owned)
                .collect(),
            Err(status) => return Err(status.into()),
        };
        for cluster in named {
            if !clusters.contains(&cluster) {
                clusters.push(cluster);
            }
        }
    }
    Ok(())
}
