//! A program with its input and output.

use std::path::PathBuf;
use std::time::Duration;

use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::services::SharedKafka;
use weir_tests::{hosted, kafka};

pub const ACCOUNTS: u64 = 20;
const BATCH: u64 = 100;
const PARTITIONS: i32 = 2;
const WAIT: Duration = Duration::from_secs(240);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    /// `LifeCycle.java`
    Java,
    /// `timers.py`
    Python,
}

pub struct Program {
    pub language: Language,
    pub line: &'static str,
    pub code: PathBuf,
    /// A version's tag follows them.
    pub arguments: Vec<String>,
}

struct Topics {
    kafka: SharedKafka,
    input: String,
    output: String,
}

pub struct Workload {
    line: &'static str,
    directory: tempfile::TempDir,
    /// Only the jar uses Kafka.
    topics: Option<Topics>,
    fed: u64,
    repeated: u64,
}

impl Workload {
    pub fn create(language: Language, line: &'static str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("in")).unwrap();
        let topics = (language == Language::Java).then(|| {
            let kafka = SharedKafka::connect().unwrap();
            let [input, output] = ["input", "output"]
                .map(|kind| format!("life-cycle-{kind}-{:x}", rand::random::<u64>()));
            for topic in [&input, &output] {
                kafka::create_topic(&kafka.address(), topic, PARTITIONS).unwrap();
            }
            Topics {
                kafka,
                input,
                output,
            }
        });
        Self {
            line,
            directory,
            topics,
            fed: 0,
            repeated: 0,
        }
    }

    pub fn program(&self) -> Program {
        let line = self.line;
        let path = |name| self.directory.path().join(name).display().to_string();
        let Some(Topics {
            kafka,
            input,
            output,
        }) = &self.topics
        else {
            crate::hosted::python::install(line);
            return Program {
                language: Language::Python,
                line,
                code: hosted::repository().join("tests/programs/life-cycle/timers.py"),
                arguments: vec![path("in"), path("out")],
            };
        };
        Program {
            language: Language::Java,
            line,
            code: hosted::jar("tests/programs/kafka-totals", line),
            arguments: vec![kafka.address(), input.clone(), output.clone(), path("out")],
        }
    }

    /// An account stays in one partition, so its payments keep their order.
    pub fn feed(&mut self) {
        let amounts = self.fed..self.fed + BATCH;
        let records = amounts.map(|amount| format!("a{},{amount}", amount % ACCOUNTS));
        if let Some(Topics { kafka, input, .. }) = &self.topics {
            kafka::produce(&kafka.address(), input, PARTITIONS, records).unwrap();
        } else {
            let staged = self.directory.path().join("staged");
            std::fs::write(&staged, Vec::from_iter(records).join("\n")).unwrap();
            std::fs::rename(
                staged,
                self.directory.path().join(format!("in/{}", self.fed)),
            )
            .unwrap();
        }
        self.fed += BATCH;
    }

    pub fn expect_last_batch_again(&mut self) {
        self.repeated += BATCH;
    }

    /// Waits until each sink has committed a row for each payment.
    pub fn wait_for_output(&self, mut problem: impl FnMut() -> Option<String>) {
        let (expected, mut found) = (self.fed + self.repeated, Vec::new());
        let count =
            |rows: &Vec<String>| rows.iter().filter(|row| row.starts_with("row_")).count() as u64;
        let complete = eventually("the rows are committed", WAIT, || {
            if let Some(problem) = problem() {
                panic!("{problem}");
            }
            found = self.committed()?.iter().map(count).collect();
            found.iter().all(|count| *count >= expected).then_some(())
        });
        assert!(
            complete.is_ok(),
            "{found:?} of {expected} rows are committed"
        );
    }

    fn committed(&self) -> Option<Vec<Vec<String>>> {
        let mut sinks = vec![read_lines(&self.directory.path().join("out")).ok()?];
        if let Some(Topics { kafka, output, .. }) = &self.topics {
            let timeout = Duration::from_secs(5);
            sinks.push(kafka::read_committed(&kafka.address(), output, PARTITIONS, timeout).ok()?);
        }
        Some(sinks)
    }

    /// The sorted rows of each sink. The subtasks' shares of the union state are added up.
    pub fn output(&self) -> Vec<Vec<String>> {
        let mut sinks = eventually("the output is readable", WAIT, || self.committed()).unwrap();
        for rows in &mut sinks {
            let shares = rows.extract_if(.., |row| row.starts_with("count_"));
            let count: u64 = shares
                .map(|row| row["count_".len()..].parse::<u64>().unwrap())
                .sum();
            rows.push(format!("count_{count}"));
            rows.sort();
        }
        sinks
    }
}
