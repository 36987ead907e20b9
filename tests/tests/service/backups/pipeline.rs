//! An exactly-once application from files to files, its continuous input and its oracle.
//!
//! Each input row yields one output row with a running count per key, so lost state shows as well
//! as a lost or repeated row.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::TIMEOUT;

const KEYS: u64 = 5;
const ROWS_PER_FILE: u64 = 20;
const FILE_INTERVAL: Duration = Duration::from_millis(200);

/// A label that fails on some rows of every file.
pub const FAULTY: &str = "CAST(CAST(IF(MOD(id, 20) = 19, 'bad row', '1') AS INT) AS STRING)";

pub struct Pipeline {
    dir: tempfile::TempDir,
    sent: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    feeder: Option<JoinHandle<()>>,
}

impl Pipeline {
    pub fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        for name in ["input", "output"] {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        let (sent, stop) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let feeder = std::thread::spawn({
            let (dir, sent, stop) = (dir.path().to_owned(), Arc::clone(&sent), Arc::clone(&stop));
            move || feed(&dir, &sent, &stop)
        });
        Self {
            dir,
            sent,
            stop,
            feeder: Some(feeder),
        }
    }

    pub fn output(&self) -> PathBuf {
        self.dir.path().join("output")
    }

    /// `label` is an SQL expression.
    pub fn script(&self, label: &str) -> String {
        let dir = self.dir.path().display();
        format!(
            "CREATE TABLE input (id BIGINT, k BIGINT, ts AS PROCTIME()) WITH (
               'connector' = 'filesystem', 'path' = '{dir}/input', 'format' = 'csv',
               'source.monitor-interval' = '100 ms');
             CREATE TABLE output (id BIGINT, seen BIGINT, label STRING) WITH (
               'connector' = 'filesystem', 'path' = '{dir}/output', 'format' = 'csv');
             INSERT INTO output
             SELECT id, COUNT(*) OVER (PARTITION BY k ORDER BY ts
               ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW), {label}
             FROM input;"
        )
    }

    /// The committed rows as (id, count, label), ordered by id.
    pub fn rows(&self) -> Vec<(u64, u64, String)> {
        let row = |line: &String| {
            let cells: Vec<&str> = line.split(',').collect();
            let number = |index: usize| cells[index].parse().unwrap();
            (number(0), number(1), cells[2].to_owned())
        };
        let mut rows: Vec<_> = read_lines(&self.output())
            .unwrap()
            .iter()
            .map(row)
            .collect();
        rows.sort();
        rows
    }

    /// Waits until a row that arrives from now on is committed with this label.
    pub fn wait_for_output(&self, label: &str) {
        let first = self.sent.load(Ordering::SeqCst);
        eventually(&format!("'{label}' commits new rows"), TIMEOUT, || {
            let mut rows = self.rows().into_iter();
            rows.find(|row| row.0 >= first && row.2 == label)
        })
        .unwrap();
    }

    /// Ends the input, waits for its last row, and checks all output.
    pub fn assert_exact(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        self.feeder.take().unwrap().join().unwrap();
        let sent = self.sent.load(Ordering::SeqCst);
        let complete = eventually("all rows are committed", TIMEOUT, || {
            (self.rows().len() as u64 >= sent).then_some(())
        });
        let rows = self.rows();
        let ids: Vec<u64> = rows.iter().map(|row| row.0).collect();
        assert_eq!(ids, Vec::from_iter(0..sent), "{complete:?}");
        for key in 0..KEYS {
            let of_key = rows.iter().filter(|row| row.0 % KEYS == key);
            let mut counts: Vec<u64> = of_key.map(|row| row.1).collect();
            counts.sort_unstable();
            assert_eq!(counts, Vec::from_iter(1..=sent / KEYS), "key {key}");
        }
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(feeder) = self.feeder.take() {
            feeder.join().ok();
        }
    }
}

fn feed(dir: &Path, sent: &AtomicU64, stop: &AtomicBool) {
    while !stop.load(Ordering::SeqCst) {
        let first = sent.fetch_add(ROWS_PER_FILE, Ordering::SeqCst);
        let ids = first..first + ROWS_PER_FILE;
        let lines: Vec<String> = ids.map(|id| format!("{id},{}\n", id % KEYS)).collect();
        let (staged, name) = (dir.join("staged"), format!("input/{first:09}.csv"));
        std::fs::write(&staged, lines.concat()).unwrap();
        std::fs::rename(staged, dir.join(name)).unwrap();
        std::thread::sleep(FILE_INTERVAL);
    }
}
