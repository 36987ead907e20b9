//! An exactly-once application from Kafka to Kafka, its continuous input and its oracle.
//!
//! Every payment yields one row with its account's running balance, so lost state shows as well
//! as a lost or repeated row. Each row also carries the label of the version that wrote it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, read_committed};
use weir_tests::service::TIMEOUT;
use weir_tests::services::SharedKafka;

const PARTITIONS: i32 = 2;
/// A multiple of the partitions, so that an account's payments stay in order.
const ACCOUNTS: u64 = 10;
const PAYMENT_INTERVAL: Duration = Duration::from_millis(5);

fn amount(id: u64) -> u64 {
    id * 37 % 101
}

/// `label` and `key` are SQL expressions.
pub fn script(label: &str, key: &str) -> String {
    format!(
        "CREATE TABLE payments (id BIGINT, account BIGINT, amount BIGINT, ts AS PROCTIME()) WITH (
           'connector' = 'kafka', 'topic' = '${{input.topic}}', 'format' = 'csv',
           'properties.bootstrap.servers' = '${{kafka.brokers}}',
           'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE balances (id BIGINT, balance BIGINT, label STRING) WITH (
           'connector' = 'kafka', 'topic' = '${{output.topic}}', 'format' = 'csv',
           'properties.bootstrap.servers' = '${{kafka.brokers}}',
           'sink.delivery-guarantee' = 'exactly-once',
           'sink.transactional-id-prefix' = '${{output.topic}}');
         INSERT INTO balances
         SELECT id, SUM(amount) OVER (PARTITION BY {key} ORDER BY ts
           ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW), {label}
         FROM payments;"
    )
}

struct Row {
    id: u64,
    balance: u64,
    label: String,
}

pub struct Ledger {
    kafka: SharedKafka,
    input: String,
    output: String,
    sent: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    feeder: Option<JoinHandle<()>>,
}

impl Ledger {
    /// Creates the topics and starts to write payments.
    pub fn start() -> Self {
        let kafka = SharedKafka::connect().unwrap();
        let name = format!("ledger-{}", rand::random::<u32>());
        let [input, output] = ["in", "out"].map(|end| format!("{name}-{end}"));
        create_topic(&kafka.address(), &input, PARTITIONS).unwrap();
        create_topic(&kafka.address(), &output, 1).unwrap();
        let (sent, stop) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let feeder = std::thread::spawn({
            let (brokers, topic) = (kafka.address(), input.clone());
            let (sent, stop) = (Arc::clone(&sent), Arc::clone(&stop));
            move || feed(&brokers, &topic, &sent, &stop)
        });
        Self {
            kafka,
            input,
            output,
            sent,
            stop,
            feeder: Some(feeder),
        }
    }

    /// The fields of the application file, apart from the name and the code.
    pub fn fields(&self, parallelism: u32) -> String {
        format!(
            "parallelism: {parallelism}\ncheckpoints: {{interval: 250ms}}\nproperties:\n  \
             kafka: {{brokers: '{}'}}\n  input: {{topic: {}}}\n  output: {{topic: {}}}",
            self.kafka.address(),
            self.input,
            self.output
        )
    }

    fn committed(&self) -> Vec<Row> {
        let lines = read_committed(&self.kafka.address(), &self.output, 1, TIMEOUT).unwrap();
        let row = |line: &String| {
            let cells: Vec<&str> = line.split(',').collect();
            Row {
                id: cells[0].parse().unwrap(),
                balance: cells[1].parse().unwrap(),
                label: cells[2].to_owned(),
            }
        };
        lines.iter().map(row).collect()
    }

    /// Waits until every account has a committed row with this label for a payment from now on.
    pub fn wait_for_output(&self, label: &str) {
        let first = self.sent.load(Ordering::SeqCst);
        let description = format!("'{label}' commits payments from {first} on");
        eventually(&description, TIMEOUT, || {
            let mut rows = self.committed();
            rows.retain(|row| row.id >= first && row.label == label);
            let has_row = |account| rows.iter().any(|row| row.id % ACCOUNTS == account);
            (0..ACCOUNTS).all(has_row).then_some(())
        })
        .unwrap();
    }

    /// Ends the input and waits for the row of each account's last payment.
    pub fn finish(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        self.feeder.take().unwrap().join().unwrap();
        let sent = self.sent.load(Ordering::SeqCst);
        eventually("the last payments are committed", TIMEOUT, || {
            let rows = self.committed();
            let has_row = |id| rows.iter().any(|row| row.id == id);
            (sent - ACCOUNTS..sent).all(has_row).then_some(())
        })
        .unwrap();
    }

    /// Checks that each payment has exactly one row, with the right balance, and that each
    /// account's rows were written by the versions in `labels`, in this order.
    pub fn assert_exact(&self, labels: &[&str]) {
        let mut rows = self.committed();
        rows.sort_by_key(|row| row.id);
        let mut accounts: BTreeMap<u64, (u64, Vec<&str>)> = BTreeMap::new();
        for (id, row) in (0..).zip(&rows) {
            assert_eq!(row.id, id, "a row is lost or repeated");
            let (balance, written_by) = accounts.entry(id % ACCOUNTS).or_default();
            *balance += amount(id);
            assert_eq!(row.balance, *balance, "the balance after payment {id}");
            written_by.push(&row.label);
        }
        assert_eq!(rows.len() as u64, self.sent.load(Ordering::SeqCst));
        for (_, mut written_by) in accounts.into_values() {
            written_by.dedup();
            assert_eq!(written_by, labels);
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
    }
}

fn feed(brokers: &str, topic: &str, sent: &AtomicU64, stop: &AtomicBool) {
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("enable.idempotence", "true")
        .set("linger.ms", "50")
        .create()
        .unwrap();
    while !stop.load(Ordering::SeqCst) {
        let id = sent.fetch_add(1, Ordering::SeqCst);
        let line = format!("{id},{},{}", id % ACCOUNTS, amount(id));
        let partition = (id % PARTITIONS as u64) as i32;
        let record = BaseRecord::<(), str>::to(topic).partition(partition);
        producer.send(record.payload(&line)).unwrap();
        producer.poll(Duration::ZERO);
        std::thread::sleep(PAYMENT_INTERVAL);
    }
    producer.flush(TIMEOUT).unwrap();
}
