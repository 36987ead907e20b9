//! A read-only Kinesis endpoint that generates each event when it is fetched. Emulators are too slow for the benchmark's rates.
//!
//! Sequence numbers and shard iterators are event IDs.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use weir_common::clock::Clock;

use super::PARTITIONS;
use super::events::Phase;

/// The current phase and its start. The job has read all earlier ones.
type Published = Arc<Mutex<(Phase, Instant)>>;

pub struct Stream {
    pub endpoint: String,
    published: Published,
    _runtime: Runtime,
}

impl Stream {
    pub fn start() -> anyhow::Result<Self> {
        let runtime = Runtime::new()?;
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let published = Arc::new(Mutex::new((Phase::default(), Instant::now())));
        let router = axum::Router::new()
            .fallback(respond)
            .with_state(Arc::clone(&published));
        runtime.spawn(axum::serve(listener, router).into_future());
        Ok(Self {
            endpoint,
            published,
            _runtime: runtime,
        })
    }

    pub fn publish(&self, phase: &Phase, start: Instant) {
        *self.published.lock() = (phase.clone(), start);
    }
}

async fn respond(
    State(published): State<Published>,
    headers: HeaderMap,
    body: String,
) -> Result<String, StatusCode> {
    response(&published, &headers, &body).ok_or(StatusCode::BAD_REQUEST)
}

fn response(published: &Published, headers: &HeaderMap, body: &str) -> Option<String> {
    let request: Value = serde_json::from_str(body).ok()?;
    let number = |key: &str| {
        request[key]
            .as_str()?
            .trim_start_matches("shardId-")
            .parse::<u64>()
            .ok()
    };
    let response = match headers
        .get("x-amz-target")?
        .to_str()
        .ok()?
        .split_once('.')?
        .1
    {
        "ListShards" => json!({"Shards": Vec::from_iter((0..PARTITIONS).map(shard))}),
        "DescribeStreamSummary" => {
            json!({"StreamDescriptionSummary": {"StreamStatus": "ACTIVE", "RetentionPeriodHours": 24}})
        }
        "GetShardIterator" if request["ShardIteratorType"] == "TRIM_HORIZON" => {
            json!({"ShardIterator": number("ShardId")?.to_string()})
        }
        "GetRecords" => {
            return Some(records(
                published,
                number("ShardIterator")?,
                request["Limit"].as_u64()?,
            ));
        }
        _ => return None,
    };
    Some(response.to_string())
}

fn shard(index: u32) -> Value {
    let width = u128::MAX / u128::from(PARTITIONS);
    let first = (width + 1) * u128::from(index);
    json!({
        "ShardId": format!("shardId-{index:012}"),
        "HashKeyRange": {"StartingHashKey": first.to_string(), "EndingHashKey": first.saturating_add(width).to_string()},
        "SequenceNumberRange": {"StartingSequenceNumber": "0"},
    })
}

fn records(published: &Published, mut id: u64, limit: u64) -> String {
    let (phase, start) = published.lock().clone();
    let (elapsed, arrival) = (start.elapsed(), Clock::System.now_ms() / 1000);
    let is_due = |id| phase.ids.contains(&id) && (phase.rate.is_none() || phase.due(id) <= elapsed);
    let mut records = Vec::new();
    while is_due(id) && (records.len() as u64) < limit {
        let data = BASE64_STANDARD.encode(phase.event(id).json());
        records.push(format!(
            r#"{{"SequenceNumber":"4{id:055}","ApproximateArrivalTimestamp":{arrival},"PartitionKey":"{id}","Data":"{data}"}}"#
        ));
        id += u64::from(PARTITIONS);
    }
    let (records, behind_ms) = (records.join(","), if is_due(id) { 1000 } else { 0 });
    format!(
        r#"{{"Records":[{records}],"MillisBehindLatest":{behind_ms},"NextShardIterator":"{id}"}}"#
    )
}
