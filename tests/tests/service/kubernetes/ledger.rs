//! An exactly-once application from files to files, with its input and its oracle.
//!
//! Each payment yields a row with its account's running balance and the label of the version that
//! wrote it, so lost state shows as well as a lost or repeated row.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::TIMEOUT;

const ACCOUNTS: usize = 10;

pub struct Ledger {
    directory: PathBuf,
    balances: [usize; ACCOUNTS],
    expected: Vec<String>,
}

/// `label` and `key` are SQL expressions.
pub fn script(label: &str, key: &str) -> String {
    format!(
        "CREATE TABLE payments (id BIGINT, account BIGINT, amount BIGINT, ts AS PROCTIME()) WITH (
           'connector' = 'filesystem', 'path' = '${{files.input}}', 'format' = 'csv',
           'source.monitor-interval' = '200 ms');
         CREATE TABLE balances (id BIGINT, balance BIGINT, label STRING) WITH (
           'connector' = 'filesystem', 'path' = '${{files.output}}', 'format' = 'csv',
           'sink.rolling-policy.rollover-interval' = '100 ms');
         INSERT INTO balances
         SELECT id, SUM(amount) OVER (PARTITION BY {key} ORDER BY ts
           ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW), {label}
         FROM payments;"
    )
}

impl Ledger {
    pub fn new(directory: &Path) -> Self {
        for name in ["input", "output"] {
            std::fs::create_dir_all(directory.join(name)).unwrap();
        }
        Self {
            directory: directory.to_owned(),
            balances: [0; ACCOUNTS],
            expected: Vec::new(),
        }
    }

    /// The spec of a WeirApplication, without its code.
    pub fn spec(&self) -> Value {
        let [input, output] = ["input", "output"].map(|name| self.directory.join(name));
        json!({
            "properties": {"files": {"input": input, "output": output}},
            "checkpoints": {"interval": "500ms"},
        })
    }

    /// Writes one payment per account, which the version with this label has to process.
    pub fn pay(&mut self, label: &str) {
        let mut lines = String::new();
        for (account, balance) in self.balances.iter_mut().enumerate() {
            let id = self.expected.len();
            let amount = id * 37 % 101;
            *balance += amount;
            lines.push_str(&format!("{id},{account},{amount}\n"));
            self.expected.push(format!("{id},{balance},{label}"));
        }
        let staged = self.directory.join("staged");
        std::fs::write(&staged, lines).unwrap();
        let name = format!("input/{}.csv", self.expected.len());
        std::fs::rename(staged, self.directory.join(name)).unwrap();
    }

    /// Waits for the rows of all payments, and checks that the output is exactly those.
    #[track_caller]
    pub fn assert_exact(&self) {
        let mut rows = eventually("all payments are committed", TIMEOUT, || {
            let rows = read_lines(&self.directory.join("output")).ok()?;
            (rows.len() >= self.expected.len()).then_some(rows)
        })
        .unwrap();
        let mut expected = self.expected.clone();
        rows.sort();
        expected.sort();
        assert_eq!(rows, expected);
    }

    #[track_caller]
    pub fn assert_processed_by(&mut self, label: &str) {
        self.pay(label);
        self.assert_exact();
    }
}
