//! One run: users and faults side by side, then the check of progress.

use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::future::try_join_all;
use nix::sys::resource::{Resource, setrlimit};
use rand::rngs::StdRng;
use rand::{SeedableRng as _, random_bool, random_range};
use weir_common::clock::Clock;

use crate::site::Site;
use crate::user::{User, restart};
use crate::world::{Power, eventually, pause, world};
use crate::{backups, batch, bucket, disasters, faults, import, network, quiet, snapshots};

const TICK: Duration = Duration::from_millis(10);
const TIME_LIMIT: Duration = Duration::from_secs(3600);
/// Ends a loop in which simulated time stands still.
const CPU_SECONDS: u64 = 300;

pub fn run(seed: u64) -> Result<()> {
    setrlimit(Resource::RLIMIT_CPU, CPU_SECONDS, CPU_SECONDS)?;
    // Tokio would swallow the panic of a task.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        std::process::exit(101);
    }));
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    // Fixes the origin, which all hosts share, at zero.
    Clock::System.steady_ms();
    crate::log::init();
    weir_proto::transport::simulate(network::dial);
    weir_snapshot::Store::simulate(&bucket::Client);
    // A new thread has new keys for its hash maps.
    let thread = std::thread::Builder::new()
        .stack_size(64 << 20)
        .spawn(move || simulate(seed))?;
    thread
        .join()
        .map_err(|_| anyhow!("the simulation panicked"))?
}

fn simulate(seed: u64) -> Result<()> {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(seed)
        .enable_random_order()
        .tick_duration(TICK)
        .simulation_duration(TIME_LIMIT)
        .max_message_latency(Duration::from_millis(random_range(10..60)))
        .tcp_capacity(1 << 16)
        .build();
    simulation.client("user", async move {
        scenario(seed)
            .await
            .map_err(|error| format!("{error:#}").into())
    });
    let mut known = Vec::new();
    loop {
        let has_ended = simulation.step().map_err(|error| anyhow!("{error}"))?;
        let (switches, latencies) = {
            let world = &mut *world();
            if world.bucket.advance(simulation.elapsed()) {
                snapshots::check_latest_state(&world.bucket, &world.ledger)?;
            }
            world.ledger.verdict()?;
            (
                std::mem::take(&mut world.switches),
                std::mem::take(&mut world.latencies),
            )
        };
        if has_ended {
            return Ok(());
        }
        for (host, power) in switches {
            match power {
                Power::Off => simulation.crash(host.name()),
                Power::On if known.contains(&host) => simulation.bounce(host.name()),
                Power::On => {
                    known.push(host);
                    simulation.host(host.name(), move || async move { Ok(host.run().await?) });
                }
            }
        }
        for (one, other, latency) in latencies {
            if known.contains(&one) && known.contains(&other) {
                simulation.set_link_latency(one.name(), other.name(), latency);
            }
        }
    }
}

async fn scenario(seed: u64) -> Result<()> {
    match seed % 50 {
        20 => backups::damaged().await,
        21 => backups::outdated().await,
        22 => match seed / 50 % 4 {
            0 => backups::damaged_during_savepoint().await,
            1 => batch::lose_leader_during_commit().await,
            2 => backups::only_a_neighbor().await,
            _ => import::interrupted().await,
        },
        23 if seed % 100 == 23 => quiet::on_slow_links().await,
        23 => restart::lose_cluster_during_start().await,
        _ => random_faults().await,
    }
}

async fn random_faults() -> Result<()> {
    Site {
        number: 1,
        size: if random_bool(0.5) { 3 } else { 1 },
    }
    .open()
    .await;
    let mut users: Vec<User> = ["a", "b"]
        .into_iter()
        .take(random_range(1..=2))
        .map(User::new)
        .collect();
    try_join_all(users.iter_mut().map(User::begin)).await?;
    tokio::try_join!(
        try_join_all(users.iter_mut().map(User::work)),
        faults::inject(),
        disasters::inject()
    )?;
    tracing::info!("faults have ended");
    if world().site.number > 1 {
        // The old cluster may have backed up a new application after the takeover.
        pause(5000..10_000).await;
        eventually("the rest is recovered", disasters::recover).await?;
    }
    if random_bool(0.02) {
        // The last sweeps wait for late writes.
        tokio::time::sleep(Duration::from_secs(130)).await;
    }
    try_join_all(users.iter().map(User::check_progress))
        .await
        .map(drop)
}
