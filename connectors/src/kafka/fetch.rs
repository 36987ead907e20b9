//! One round of reading: each broker is asked for records of all partitions that are read from it at once, then all answers are taken.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{ApiKey, FetchRequest, FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use weir_dataflow::Result;

use super::cluster::Cluster;
use super::connection::is_connection_error;
use super::properties::FetchSettings;
use super::record_set::Aborted;
use super::split::Split;

/// Names topics, and is known to all brokers since 2.3.
const VERSION: i16 = 11;
/// More is not asked for at once, whatever the options say. An answer may be larger by one batch.
const BYTES_MAX: i32 = 256 << 20;
/// Answers of several leaders are taken in turn: one that has nothing must not hold up the others for long.
const WAIT_OF_SEVERAL: Duration = Duration::from_millis(10);

/// What is wanted of a partition.
#[derive(Debug, Clone, Copy)]
pub struct Position<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
}

/// A position as its broker is asked for it.
#[derive(Debug, Clone, Copy)]
struct Asked<'a> {
    /// Among all positions of the round.
    place: usize,
    position: Position<'a>,
    leader_epoch: i32,
}

/// When a partition is tried again; the others are read meanwhile.
#[derive(Debug, Clone, Copy)]
pub struct Retry {
    /// In a row.
    pub failures: u32,
    pub at: Instant,
}

/// What came of it.
pub enum Outcome {
    Records {
        set: Bytes,
        aborted: Aborted,
        /// Behind the last record that can be read.
        end: i64,
    },
    Failed(ResponseError),
}

/// What is read next, with the numbers of the splits. Brokers fill an answer in the order of the request, and give a batch that is larger than
/// allowed only to the first partition that has records: that none waits for ever, each may be the first.
pub fn positions<'a>(
    splits: &'a [Split],
    retries: &HashMap<usize, Retry>,
    now: Instant,
) -> (Vec<usize>, Vec<Position<'a>>) {
    let waits = |number: &usize| retries.get(number).is_some_and(|retry| retry.at > now);
    let open = splits.iter().enumerate();
    let mut open: Vec<_> = open
        .filter(|(number, split)| !split.is_finished() && !waits(number))
        .collect();
    let first = rand::random::<u32>() as usize % open.len().max(1);
    open.rotate_left(first);
    let positions = open.into_iter().map(|(number, split)| {
        let position = Position {
            topic: &split.topic,
            partition: split.partition,
            offset: split.next_offset,
        };
        (number, position)
    });
    positions.unzip()
}

/// Outcomes by the place of their position; none for those whose leader wants no request now. `wait`: how long a leader may wait for records.
///
/// # Errors
/// If a broker does not let the client in, or answers what is no answer. Others are outcomes: the next round may do better.
pub fn round(
    cluster: &mut Cluster,
    settings: &FetchSettings,
    wait: Duration,
    positions: &[Position<'_>],
) -> Result<Vec<(usize, Outcome)>> {
    let mut outcomes = Vec::with_capacity(positions.len());
    let mut by_broker: BTreeMap<i32, Vec<Asked<'_>>> = BTreeMap::new();
    for (place, &position) in positions.iter().enumerate() {
        match cluster.source(position.topic, position.partition) {
            Some((broker, _)) if cluster.is_resting(broker) => {}
            Some((broker, leader_epoch)) => by_broker.entry(broker).or_default().push(Asked {
                place,
                position,
                leader_epoch,
            }),
            None => outcomes.push((place, Outcome::Failed(ResponseError::LeaderNotAvailable))),
        }
    }
    let wait = match by_broker.len() {
        0 | 1 => wait,
        _ => wait.min(WAIT_OF_SEVERAL),
    };
    let mut sent = Vec::new();
    for (broker, asked) in by_broker {
        let request = request(settings, wait, &asked);
        let since = Instant::now();
        let connection = cluster.connection(broker);
        match connection.and_then(|it| it.send(ApiKey::Fetch, &request, VERSION)) {
            Ok(()) => sent.push((broker, asked)),
            Err(error) => {
                cluster.avoid(broker, since.elapsed());
                if !is_connection_error(&error) {
                    return Err(error);
                }
                outcomes.extend(asked.iter().map(|it| cut(it.place)));
            }
        }
    }
    for (broker, asked) in sent {
        let since = Instant::now();
        let connection = cluster.connection(broker);
        let answer = connection.and_then(|it| it.receive::<FetchResponse>(ApiKey::Fetch, VERSION));
        match answer {
            Ok(answer) => {
                cluster.rest(broker, answer.throttle_time_ms);
                outcomes.extend(take(cluster, settings, broker, &asked, answer));
            }
            Err(error) => {
                cluster.avoid(broker, since.elapsed());
                if !is_connection_error(&error) {
                    return Err(error);
                }
                tracing::debug!(%error, "kafka: fetch failed; retrying");
                outcomes.extend(asked.iter().map(|it| cut(it.place)));
            }
        }
    }
    Ok(outcomes)
}

fn cut(place: usize) -> (usize, Outcome) {
    (place, Outcome::Failed(ResponseError::NetworkException))
}

/// Partitions stand in the order of their positions, which counts: an answer is filled in this order until it is full.
fn request(settings: &FetchSettings, wait: Duration, asked: &[Asked<'_>]) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for Asked {
        position,
        leader_epoch,
        ..
    } in asked
    {
        let partition = FetchPartition::default()
            .with_partition(position.partition)
            .with_current_leader_epoch(*leader_epoch)
            .with_fetch_offset(position.offset)
            .with_partition_max_bytes(settings.max_partition_bytes);
        match topics.last_mut() {
            Some(last) if *last.topic.0 == *position.topic => last.partitions.push(partition),
            _ => topics.push(
                FetchTopic::default()
                    .with_topic(TopicName(StrBytes::from_string(position.topic.to_owned())))
                    .with_partitions(vec![partition]),
            ),
        }
    }
    FetchRequest::default()
        .with_max_wait_ms(i32::try_from(wait.as_millis()).unwrap_or(i32::MAX))
        .with_min_bytes(settings.min_bytes)
        .with_max_bytes(settings.max_bytes.min(BYTES_MAX))
        .with_isolation_level(i8::from(settings.only_committed))
        .with_rack_id(StrBytes::from_string(settings.rack.clone()))
        .with_topics(topics)
}

/// What a broker says of what it was asked for.
fn take(
    cluster: &mut Cluster,
    settings: &FetchSettings,
    broker: i32,
    asked: &[Asked<'_>],
    answer: FetchResponse,
) -> Vec<(usize, Outcome)> {
    let named = asked
        .iter()
        .map(|it| ((it.position.topic, it.position.partition), it.place));
    let named: HashMap<(&str, i32), usize> = named.collect();
    let mut open: BTreeSet<usize> = asked.iter().map(|it| it.place).collect();
    let mut outcomes = Vec::with_capacity(asked.len());
    for topic in answer.responses {
        for partition in topic.partitions {
            let name = (&*topic.topic.0, partition.partition_index);
            let place = named.get(&name).copied();
            if let Some(place) = place.filter(|place| open.remove(place)) {
                let outcome = outcome(cluster, settings, broker, name, partition);
                outcomes.push((place, outcome));
            }
        }
    }
    // The broker may refuse the request as a whole.
    outcomes.extend(open.into_iter().map(cut));
    outcomes
}

fn outcome(
    cluster: &mut Cluster,
    settings: &FetchSettings,
    broker: i32,
    (topic, number): (&str, i32),
    partition: PartitionData,
) -> Outcome {
    match ResponseError::try_from_code(partition.error_code) {
        // Only the leader knows which records there are: the next round asks it.
        Some(ResponseError::OffsetOutOfRange) if cluster.leader(topic, number) != Some(broker) => {
            return Outcome::Failed(ResponseError::ReplicaNotAvailable);
        }
        Some(error) => return Outcome::Failed(error),
        None => {}
    }
    // Then there are no records in the answer, however many there are.
    if let replica @ 0.. = partition.preferred_read_replica.0 {
        cluster.read_from(topic, number, replica);
    }
    Outcome::Records {
        set: partition.records.unwrap_or_default(),
        aborted: Aborted::new(partition.aborted_transactions.as_deref()),
        end: match settings.only_committed {
            true => partition.last_stable_offset,
            false => partition.high_watermark,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kafka_protocol::messages::fetch_response::FetchableTopicResponse;
    use kafka_protocol::messages::metadata_response::{
        MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;
    use crate::kafka::properties::ClientSettings;

    fn settings() -> FetchSettings {
        FetchSettings {
            max_wait: Duration::ZERO,
            min_bytes: 1,
            max_bytes: 1,
            max_partition_bytes: 1,
            only_committed: true,
            rack: "r".to_owned(),
        }
    }

    fn cluster() -> Cluster {
        Cluster::new("a:1", ClientSettings::default(), Arc::default())
    }

    fn name(topic: &'static str) -> TopicName {
        TopicName(StrBytes::from_static_str(topic))
    }

    fn asked(place: usize, topic: &str, partition: i32) -> Asked<'_> {
        Asked {
            place,
            position: Position {
                topic,
                partition,
                offset: 5,
            },
            leader_epoch: 7,
        }
    }

    /// Two partitions that broker 1 leads.
    fn led() -> (Cluster, [Asked<'static>; 2]) {
        let partitions = [0, 1].map(|partition| {
            MetadataResponsePartition::default()
                .with_partition_index(partition)
                .with_leader_id(1.into())
                .with_leader_epoch(7)
        });
        let topic = MetadataResponseTopic::default()
            .with_name(Some(name("t")))
            .with_partitions(partitions.to_vec());
        let mut cluster = cluster();
        cluster.take(&topic).unwrap();
        (cluster, [asked(0, "t", 0), asked(1, "t", 1)])
    }

    fn answer(partition: PartitionData) -> FetchResponse {
        let topic = FetchableTopicResponse::default()
            .with_topic(name("t"))
            .with_partitions(vec![partition]);
        FetchResponse::default().with_responses(vec![topic])
    }

    #[test]
    fn a_nearer_replica_is_read_until_it_has_not_what_the_leader_has() {
        let (mut cluster, asked) = led();
        let sent_on = PartitionData::default().with_preferred_read_replica(3.into());
        let taken = take(&mut cluster, &settings(), 1, &asked, answer(sent_on));
        assert!(matches!(
            taken.as_slice(),
            [
                (0, Outcome::Records { .. }),
                (1, Outcome::Failed(ResponseError::NetworkException))
            ]
        ));
        assert_eq!(cluster.source("t", 0), Some((3, 7)));
        assert_eq!(cluster.source("t", 1), Some((1, 7)));
        let behind =
            PartitionData::default().with_error_code(ResponseError::OffsetOutOfRange.code());
        let mut ask = |broker| {
            let answer = answer(behind.clone());
            let taken = take(&mut cluster, &settings(), broker, &asked[..1], answer);
            match taken.into_iter().next() {
                Some((0, Outcome::Failed(error))) => error,
                _ => panic!("no failure"),
            }
        };
        assert_eq!(ask(3), ResponseError::ReplicaNotAvailable);
        assert_eq!(ask(1), ResponseError::OffsetOutOfRange);
    }

    #[test]
    fn a_broker_that_leads_no_more_notices_it() {
        let request = request(&settings(), Duration::ZERO, &[asked(1, "t", 1)]);
        assert_eq!(request.topics[0].partitions[0].current_leader_epoch, 7);
        assert_eq!(&*request.rack_id, "r");
    }

    #[test]
    fn partitions_are_asked_for_in_the_order_that_is_given() {
        let all = [("b", 1), ("a", 0), ("a", 2), ("b", 0)];
        let all = all.map(|(topic, partition)| asked(0, topic, partition));
        let request = request(&settings(), Duration::ZERO, &all);
        let asked: Vec<(String, Vec<i32>)> = request
            .topics
            .iter()
            .map(|topic| {
                let partitions = topic.partitions.iter().map(|it| it.partition);
                (topic.topic.0.to_string(), partitions.collect())
            })
            .collect();
        let expected = [("b", vec![1]), ("a", vec![0, 2]), ("b", vec![0])];
        assert_eq!(
            asked,
            expected.map(|(topic, partitions)| (topic.to_owned(), partitions))
        );
    }

    #[test]
    fn a_partition_that_fails_holds_up_no_other() {
        let split = |partition, next_offset| Split {
            topic: "t".into(),
            partition,
            next_offset,
            stop_offset: 10,
        };
        let splits = [split(0, 10), split(1, 0), split(2, 0), split(3, 0)];
        let now = Instant::now();
        let retry = |at| Retry { failures: 1, at };
        let retries = HashMap::from([(1, retry(now + Duration::from_secs(1))), (2, retry(now))]);
        let mut first = [0; 4];
        for _ in 0..100 {
            let (mut numbers, found) = positions(&splits, &retries, now);
            first[numbers[0]] += 1;
            let partitions = found.iter().map(|it| it.partition as usize);
            assert_eq!(partitions.collect::<Vec<_>>(), numbers);
            numbers.sort_unstable();
            assert_eq!(numbers, [2, 3]);
        }
        assert!(first[2] > 0 && first[3] > 0, "{first:?}");
    }
}
