//! How transactions are stored in snapshots, and what became of a stored transaction. Pure.
//!
//! | First bytes | Rest (numbers are little-endian) | Meaning |
//! | --- | --- | --- |
//! | `1` | producer ID (8), epoch (2), transactional ID | A prepared transaction. |
//! | `2` | text | The sink's ID stem, for a checkpoint without records. |
//! | `2`, `0xFF` | start time (8), transactional ID | The start time of the transaction with that ID. |
//!
//! The start time is an item of its own because release 0.1.0, which may restore the snapshot
//! during a rolling upgrade, skips items that begin with `2` and are not UTF-8.

use bytes::Bytes;
use weir_dataflow::{Error, Result};

use crate::coordinator::{Description, State};

const TRANSACTION: u8 = 1;
const SINK: u8 = 2;
const START: u8 = 0xFF;

/// A prepared transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    pub id: String,
    pub producer_id: i64,
    pub epoch: i16,
    /// `None` if release 0.1.0 wrote it, which used each ID for one transaction only.
    pub start_ms: Option<i64>,
}

/// What became of a prepared transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Open,
    Committed,
    Aborted,
    /// The brokers have no trace of it.
    Unknown,
}

impl Transaction {
    pub fn encode(&self) -> Vec<Bytes> {
        let id = self.id.as_bytes();
        let (producer_id, epoch) = (self.producer_id.to_le_bytes(), self.epoch.to_le_bytes());
        let mut items = vec![[&[TRANSACTION][..], &producer_id, &epoch, id].concat()];
        let start = self.start_ms.map(i64::to_le_bytes);
        items.extend(start.map(|start| [&[SINK, START][..], &start, id].concat()));
        items.into_iter().map(Bytes::from).collect()
    }

    /// Compares the transaction with the latest one of its ID. The module `transactions` has the argument.
    pub fn fate(&self, latest: &Description) -> Fate {
        let same_epoch = latest.epoch == self.epoch;
        let same_start = self.start_ms.is_none_or(|start| start == latest.start_ms);
        match latest.state {
            _ if latest.producer_id != self.producer_id => Fate::Unknown,
            // An abort by the coordinator bumps the epoch.
            State::Aborted if same_start => Fate::Aborted,
            State::Aborted => Fate::Committed,
            State::Open if same_epoch && same_start => Fate::Open,
            State::Open | State::Committed if same_epoch => Fate::Committed,
            _ => Fate::Unknown,
        }
    }
}

/// The item of a checkpoint without records. It tells a restored job whose snapshot it continues.
pub fn encode_sink(stem: &str) -> Bytes {
    [&[SINK], stem.as_bytes()].concat().into()
}

/// The content of a list of committables.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    pub transactions: Vec<Transaction>,
    pub stems: Vec<String>,
}

pub fn decode(items: &[Bytes]) -> Result<Decoded> {
    let mut decoded = Decoded::default();
    for item in items {
        decoded.add(item).ok_or_else(|| {
            Error::Restore("the snapshot has a corrupt Kafka committable".to_owned())
        })?;
    }
    Ok(decoded)
}

impl Decoded {
    fn add(&mut self, item: &[u8]) -> Option<()> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        match item {
            [TRANSACTION, rest @ ..] => {
                let (producer_id, rest) = rest.split_first_chunk()?;
                let (epoch, id) = rest.split_first_chunk()?;
                self.transactions.push(Transaction {
                    id: text(id)?,
                    producer_id: i64::from_le_bytes(*producer_id),
                    epoch: i16::from_le_bytes(*epoch),
                    start_ms: None,
                });
            }
            [SINK, START, rest @ ..] => {
                let (start, id) = rest.split_first_chunk()?;
                let mut latest_first = self.transactions.iter_mut().rev();
                let transaction = latest_first.find(|it| it.id.as_bytes() == id)?;
                transaction.start_ms = Some(i64::from_le_bytes(*start));
            }
            [SINK, stem @ ..] => self.stems.push(text(stem)?),
            _ => return None,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transaction(start_ms: Option<i64>) -> Transaction {
        Transaction {
            id: "p-0".into(),
            producer_id: 0x1267,
            epoch: 3,
            start_ms,
        }
    }

    /// These bytes are in snapshots and must stay readable.
    #[test]
    fn stored_layouts_are_stable() {
        let items = [
            &b"\x01\x67\x12\0\0\0\0\0\0\x03\0p-0"[..],
            b"\x02\xff\x01\x02\0\0\0\0\0\0p-0",
            b"\x02p-",
        ]
        .map(Bytes::from_static);
        let current = transaction(Some(0x201));
        assert_eq!(current.encode(), items[..2]);
        assert_eq!(encode_sink("p-"), items[2]);
        let decoded = decode(&items).unwrap();
        assert_eq!(decoded.transactions, [current]);
        assert_eq!(decoded.stems, ["p-"]);
        assert_eq!(
            decode(&items[..1]).unwrap().transactions,
            [transaction(None)]
        );
        for corrupt in [&b""[..], &[7; 20], &items[0][..10], &items[1]] {
            assert!(decode(&[Bytes::copy_from_slice(corrupt)]).is_err());
        }
    }

    #[test]
    fn only_the_stored_transaction_is_open_and_an_aborted_one_is_never_committed() {
        let latest = |state, epoch, start_ms| Description {
            producer_id: 0x1267,
            epoch,
            state,
            start_ms,
            timeout_ms: 1000,
            topics: Vec::new(),
        };
        for (start, state, epoch, latest_start, fate) in [
            (Some(5), State::Open, 3, 5, Fate::Open),
            (Some(5), State::Committed, 3, 5, Fate::Committed),
            (Some(5), State::Aborted, 4, 5, Fate::Aborted),
            (Some(5), State::Aborted, 3, 5, Fate::Aborted),
            // A later transaction of the same producer, also after the broker's clock was set back.
            (Some(5), State::Open, 3, 9, Fate::Committed),
            (Some(5), State::Open, 3, 2, Fate::Committed),
            (Some(5), State::Committed, 3, 9, Fate::Committed),
            (Some(5), State::Aborted, 4, 9, Fate::Committed),
            // Another producer has taken over the ID.
            (Some(5), State::Unused, 4, -1, Fate::Unknown),
            (Some(5), State::Open, 4, 9, Fate::Unknown),
            (Some(5), State::Committed, 4, 9, Fate::Unknown),
            (None, State::Open, 3, 9, Fate::Open),
            (None, State::Committed, 3, 9, Fate::Committed),
            (None, State::Aborted, 4, 9, Fate::Aborted),
        ] {
            let latest = latest(state, epoch, latest_start);
            assert_eq!(
                transaction(start).fate(&latest),
                fate,
                "{start:?} {latest:?}"
            );
        }
        let recreated = Description {
            producer_id: 1,
            ..latest(State::Committed, 3, 5)
        };
        assert_eq!(transaction(Some(5)).fate(&recreated), Fate::Unknown);
    }
}
