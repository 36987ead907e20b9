//! CPU time, memory and S3 requests per application.

use std::time::Instant;

use crate::process::{Process, Usage};
use crate::s3::S3Server;
use crate::table::markdown;

use super::cluster::Cluster;

/// S3 Standard in us-east-1. Deletions are free.
const DOLLARS_PER_WRITE: f64 = 0.005 / 1000.0;
const DOLLARS_PER_READ: f64 = 0.0004 / 1000.0;
const MINUTES_PER_MONTH: f64 = 30.0 * 24.0 * 60.0;

#[derive(Debug, Default, PartialEq, Eq)]
struct Requests {
    writes: u32,
    listings: u32,
    reads: u32,
    deletions: u32,
}

impl Requests {
    /// A line of the server's log has the method in its fifth field, and ends with the query.
    fn count(log: &str) -> Self {
        let mut requests = Self::default();
        for line in log.lines() {
            let query = line.rsplit('|').next().unwrap_or_default();
            *match line.split('|').map(str::trim).nth(5) {
                Some("GET") if query.contains("list-type") => &mut requests.listings,
                Some("GET" | "HEAD") => &mut requests.reads,
                Some("POST") if query.contains("delete") => &mut requests.deletions,
                Some("DELETE") => &mut requests.deletions,
                Some("PUT" | "POST") => &mut requests.writes,
                _ => continue,
            } += 1;
        }
        requests
    }
}

/// A measurement in progress.
pub struct Meter<'a> {
    roles: [Vec<Usage>; 2],
    s3: &'a S3Server,
    started: Instant,
    cpu_seconds: [f64; 2],
    log_bytes: usize,
}

impl<'a> Meter<'a> {
    pub fn start(cluster: &Cluster<'_>, s3: &'a S3Server) -> anyhow::Result<Self> {
        let roles = [&cluster.job_managers, &cluster.task_managers]
            .map(|processes| processes.iter().map(Process::usage).collect());
        Ok(Self {
            cpu_seconds: totals(&roles, Usage::cpu_seconds)?,
            roles,
            s3,
            started: Instant::now(),
            log_bytes: usize::try_from(s3.log().metadata()?.len())?,
        })
    }

    pub fn finish(self, applications: usize) -> anyhow::Result<Cost> {
        let seconds = self.started.elapsed().as_secs_f64();
        let cpu_seconds = totals(&self.roles, Usage::cpu_seconds)?;
        let log = std::fs::read(self.s3.log())?;
        let log = String::from_utf8_lossy(log.get(self.log_bytes..).unwrap_or_default());
        let requests = Requests::count(&log);
        anyhow::ensure!(
            requests.reads > 0,
            "the S3 server's log has an unknown format"
        );
        Ok(Cost {
            applications: applications as f64,
            minutes: seconds / 60.0,
            cores: [0, 1].map(|role| (cpu_seconds[role] - self.cpu_seconds[role]) / seconds),
            memory_mb: totals(&self.roles, Usage::pss_mb)?,
            requests,
        })
    }
}

fn totals(
    roles: &[Vec<Usage>; 2],
    read: fn(&Usage) -> anyhow::Result<f64>,
) -> anyhow::Result<[f64; 2]> {
    let total = |role: &[Usage]| role.iter().map(read).sum::<anyhow::Result<f64>>();
    Ok([total(&roles[0])?, total(&roles[1])?])
}

/// Totals of all applications. The pairs are those of the job managers and of the task managers.
pub struct Cost {
    applications: f64,
    minutes: f64,
    cores: [f64; 2],
    memory_mb: [f64; 2],
    requests: Requests,
}

impl Cost {
    pub fn table(phases: &[(&str, Self)]) -> String {
        let header = [
            "Application",
            "Job managers (% of a core)",
            "Task managers (% of a core)",
            "Job managers (MB)",
            "Task managers (MB)",
            "Writes / listings / reads / deletions per minute",
            "S3 requests ($ per month)",
        ];
        let rows = Vec::from_iter(phases.iter().map(|(name, cost)| cost.row(name)));
        markdown(&header, 1, &rows)
    }

    fn row(&self, name: &str) -> Vec<String> {
        let Requests {
            writes,
            listings,
            reads,
            deletions,
        } = self.requests;
        let rate = |count: u32| f64::from(count) / self.applications / self.minutes;
        let dollars = rate(writes + listings) * DOLLARS_PER_WRITE + rate(reads) * DOLLARS_PER_READ;
        let rates = [writes, listings, reads, deletions].map(|count| format!("{:.1}", rate(count)));
        let mut row = vec![name.to_owned()];
        row.extend(
            self.cores
                .map(|cores| format!("{:.2}", 100.0 * cores / self.applications)),
        );
        row.extend(
            self.memory_mb
                .map(|memory| format!("{:.1}", memory / self.applications)),
        );
        row.extend([
            rates.join(" / "),
            format!("{:.2}", dollars * MINUTES_PER_MONTH),
        ]);
        row
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_their_price() {
        let line = |(method, query)| {
            format!("10:00:00 | vgw | 200 | 1ms | 127.0.0.1 | {method} | /bench/a | - | {query}\n")
        };
        let log = [
            ("GET", "list-type=2"),
            ("GET", ""),
            ("HEAD", ""),
            ("PUT", ""),
            ("POST", "delete"),
            ("DELETE", ""),
        ];
        let expected = Requests {
            writes: 1,
            listings: 1,
            reads: 2,
            deletions: 2,
        };
        assert_eq!(Requests::count(&log.map(line).concat()), expected);
    }
}
