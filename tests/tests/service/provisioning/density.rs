//! What many small applications cost on one machine. `APPLICATIONS` overrides their number.

use std::time::{Duration, Instant};

use weir_tests::service::Service;

use super::support::IDLE;

const TARGET_BYTES: u64 = 2_000_000_000;
/// Two checkpoint intervals.
const MEASUREMENT: Duration = Duration::from_secs(20);
/// `USER_HZ`
const TICKS_PER_SECOND: f64 = 100.0;

/// The number after `key` in a file of `/proc/PID`.
fn field(pid: u32, file: &str, key: &str) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap();
    let rest = text
        .lines()
        .find_map(|line| line.strip_prefix(key))
        .unwrap();
    rest.split_whitespace().next().unwrap().parse().unwrap()
}

fn cpu_seconds(pids: &[u32]) -> f64 {
    let ticks = |pid| -> f64 {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
        fields
            .skip(11)
            .take(2)
            .map(|it| it.parse::<f64>().unwrap())
            .sum()
    };
    pids.iter().map(ticks).sum::<f64>() / TICKS_PER_SECOND
}

#[test]
#[ignore = "long: make test-full"]
fn two_hundred_small_applications_fit_in_2_gb() -> anyhow::Result<()> {
    let count: usize = std::env::var("APPLICATIONS").map_or(Ok(200), |it| it.parse())?;
    let mut service = Service::start()?;
    let names: Vec<_> = (0..count).map(|number| format!("app{number}")).collect();
    let mut deploys = Vec::new();
    for name in &names {
        let began = Instant::now();
        service.deploy(name, IDLE, "").fine();
        deploys.push(began.elapsed());
    }
    deploys.sort();
    println!(
        "deploy: median {:?}, slowest {:?}",
        deploys[count / 2],
        deploys[count - 1]
    );

    let groups = [
        ("job manager", vec![service.process().id()]),
        ("task managers", service.children()),
    ];
    let before = groups.each_ref().map(|(_, pids)| cpu_seconds(pids));
    std::thread::sleep(MEASUREMENT);
    let mut total_bytes = 0;
    for ((name, pids), before) in groups.iter().zip(before) {
        let sum = |file, key| pids.iter().map(|pid| field(*pid, file, key)).sum::<u64>();
        let bytes = sum("smaps_rollup", "Pss:") * 1024;
        let cores = (cpu_seconds(pids) - before) / MEASUREMENT.as_secs_f64();
        println!(
            "{name}: {} processes, PSS {} MB, {} threads, {cores:.2} cores",
            pids.len(),
            bytes / 1_000_000,
            sum("status", "Threads:")
        );
        total_bytes += bytes;
    }
    println!("{count} applications: PSS {} MB", total_bytes / 1_000_000);

    for name in &names {
        let job = &service.status(name)["job"];
        assert!(job["state"] == "RUNNING" && job["restarts"] == 0, "{job}");
        assert!(!job["checkpoints"].as_array().unwrap().is_empty(), "{job}");
    }
    assert!(total_bytes <= TARGET_BYTES);
    Ok(())
}
