//! Requests to transaction coordinators that librdkafka cannot make: listing and describing
//! transactions, and committing or aborting one whose producer is gone.

mod connection;
mod request;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    DescribeTransactionsRequest, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest,
    ListTransactionsRequest, MetadataRequest, ProducerId, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use weir_connectors_api::Established;
use weir_connectors_api::retry::Retry;
use weir_dataflow::{Error, Result};

use self::connection::Connection;
use self::request::Request;
use super::external;
use super::properties::ClientSettings;

/// Covers the failover of a coordinator.
const RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(60));

/// Why a request failed.
#[derive(Debug)]
pub enum Failure {
    Transient(String),
    Permanent(Error),
}

type Attempt<T> = Result<T, Failure>;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Permanent(error)
    }
}

/// The state of the latest transaction of a transactional ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Open,
    /// The commit is decided, and the brokers will complete it.
    Committed,
    Aborted,
    /// A producer has initialized the ID and has not written since.
    Unused,
}

/// What a coordinator knows about a transactional ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub producer_id: i64,
    pub epoch: i16,
    pub state: State,
    /// When the latest transaction began, by the coordinator's clock. Ending it keeps the value.
    pub start_ms: i64,
    pub timeout_ms: i32,
    /// The topics that an open transaction writes to.
    pub topics: Vec<String>,
}

/// A blocking client of a cluster's transaction coordinators. Clones share their connections.
#[derive(Clone)]
pub struct Coordinators {
    settings: ClientSettings,
    /// Every broker that was reached, by address, with its connection unless that is in use or broken.
    brokers: Arc<Mutex<BTreeMap<String, Option<Connection>>>>,
    established: Established,
    stop: Arc<AtomicBool>,
}

impl Coordinators {
    pub fn new(settings: ClientSettings, established: Established) -> Self {
        Self {
            settings,
            brokers: Arc::default(),
            established,
            stop: Arc::default(),
        }
    }

    /// A clone that does not retry once `stop` is set.
    pub fn until(&self, stop: Arc<AtomicBool>) -> Self {
        Self {
            stop,
            ..self.clone()
        }
    }

    /// `None` if the brokers do not know the ID, or have expired it.
    pub fn describe(&self, id: &str) -> Result<Option<Description>> {
        self.retry("describe transaction", id, || self.try_describe(id))
    }

    /// Commits the open transaction of `id` if `is_wanted` accepts its description. Returns
    /// the description of the ID afterwards.
    pub fn commit_if(
        &self,
        id: &str,
        is_wanted: impl Fn(&Description) -> bool,
    ) -> Result<Option<Description>> {
        // Each attempt describes again, because the transaction may have ended in the meantime.
        self.retry("commit transaction", id, || {
            let open = match self.try_describe(id)? {
                Some(open) if open.state == State::Open && is_wanted(&open) => open,
                other => return Ok(other),
            };
            let request = EndTxnRequest::default()
                .with_transactional_id(transactional_id(id))
                .with_producer_id(ProducerId(open.producer_id))
                .with_producer_epoch(open.epoch)
                .with_committed(true);
            check(id, self.call_coordinator(id, &request)?.error_code)?;
            let state = State::Committed;
            Ok(Some(Description { state, ..open }))
        })
    }

    /// Aborts the open transaction of `id`, if there is one, and fences its producer.
    ///
    /// For an open transaction, `InitProducerId` starts the abort and asks the caller to retry.
    /// That retry is left out, because it would erase the state and the start time of the ID.
    pub fn abort(&self, id: &str) -> Result<()> {
        self.retry("abort transaction", id, || {
            let open =
                || Ok::<_, Failure>(self.try_describe(id)?.filter(|it| it.state == State::Open));
            let Some(transaction) = open()? else {
                return Ok(());
            };
            let request = InitProducerIdRequest::default()
                .with_transactional_id(Some(transactional_id(id)))
                .with_transaction_timeout_ms(transaction.timeout_ms)
                .with_producer_id(ProducerId(-1))
                .with_producer_epoch(-1);
            match check(id, self.call_coordinator(id, &request)?.error_code) {
                Err(Failure::Transient(_)) if open()?.is_none() => Ok(()),
                result => result,
            }
        })
    }

    /// The IDs of all open transactions that the client may describe.
    pub fn list_open(&self) -> Result<BTreeSet<String>> {
        let open = ListTransactionsRequest::default()
            .with_state_filters(vec![StrBytes::from_static_str("Ongoing")]);
        let cluster = self.settings.brokers.join(",");
        self.retry("list the transactions at", &cluster, || {
            let mut ids = BTreeSet::new();
            for (_, address) in self.cluster()? {
                let response = self.call(&address, &open)?;
                check(&cluster, response.error_code)?;
                let found = response.transaction_states.iter();
                ids.extend(found.map(|it| it.transactional_id.to_string()));
            }
            Ok(ids)
        })
    }

    /// The ID and the address of each broker.
    fn cluster(&self) -> Attempt<impl Iterator<Item = (i32, String)> + use<>> {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let brokers = self.call_any(&request)?.brokers.into_iter();
        Ok(brokers.map(|broker| (broker.node_id.0, format!("{}:{}", broker.host, broker.port))))
    }

    fn try_describe(&self, id: &str) -> Attempt<Option<Description>> {
        let request = DescribeTransactionsRequest::default()
            .with_transactional_ids(vec![transactional_id(id)]);
        let found = self.call_coordinator(id, &request)?.transaction_states;
        let Some(found) = found.into_iter().next() else {
            return Err(Failure::Transient("the response is empty".to_owned()));
        };
        if found.error_code == ResponseError::TransactionalIdNotFound.code() {
            return Ok(None);
        }
        check(id, found.error_code)?;
        Ok(Some(Description {
            producer_id: found.producer_id.0,
            epoch: found.producer_epoch,
            state: match &*found.transaction_state {
                "Ongoing" => State::Open,
                "PrepareCommit" | "CompleteCommit" => State::Committed,
                "PrepareEpochFence" | "PrepareAbort" | "CompleteAbort" => State::Aborted,
                _ => State::Unused,
            },
            start_ms: found.transaction_start_time_ms,
            timeout_ms: found.transaction_timeout_ms,
            topics: found.topics.iter().map(|it| it.topic.to_string()).collect(),
        }))
    }

    fn retry<T>(&self, action: &str, name: &str, attempt: impl FnMut() -> Attempt<T>) -> Result<T> {
        let is_transient = |failure: &Failure| {
            matches!(failure, Failure::Transient(_)) && !self.stop.load(Ordering::Acquire)
        };
        let result = RETRY.run_blocking(attempt, is_transient);
        result.map_err(|failure| match failure {
            Failure::Transient(reason) => {
                external(format!("failed to {action} '{name}': {reason}"))
            }
            Failure::Permanent(error) => self.established.classify("kafka", error),
        })
    }

    fn call_coordinator<Q: Request>(&self, id: &str, request: &Q) -> Attempt<Q::Response> {
        const TRANSACTION: i8 = 1;
        let find = FindCoordinatorRequest::default()
            .with_key(StrBytes::from_string(id.to_owned()))
            .with_key_type(TRANSACTION);
        let found = self.call_any(&find)?;
        check(id, found.error_code)?;
        self.call(&format!("{}:{}", found.host, found.port), request)
    }

    /// Prefers open connections. Brokers that were reached earlier stand in for dead bootstrap servers.
    fn call_any<Q: Request>(&self, request: &Q) -> Attempt<Q::Response> {
        let mut addresses = self.settings.brokers.clone();
        {
            let brokers = self.brokers.lock();
            let others = brokers
                .keys()
                .filter(|it| !self.settings.brokers.contains(it));
            addresses.extend(others.cloned());
            addresses.sort_by_key(|it| !matches!(brokers.get(it), Some(Some(_))));
        }
        let mut result = Err(Failure::Transient("no broker is configured".to_owned()));
        for address in addresses {
            result = self.call(&address, request);
            if !matches!(result, Err(Failure::Transient(_))) {
                break;
            }
        }
        result
    }

    /// A connection is dropped after any failure, and opened again by the next call.
    fn call<Q: Request>(&self, address: &str, request: &Q) -> Attempt<Q::Response> {
        let idle = self.brokers.lock().get_mut(address).and_then(Option::take);
        let mut connection = idle.map_or_else(|| Connection::open(address, &self.settings), Ok)?;
        connection.renew(&self.settings)?;
        let response = connection.call(request)?;
        let mut brokers = self.brokers.lock();
        brokers.insert(address.to_owned(), Some(connection));
        Ok(response)
    }
}

/// Errors that say that the transaction has ended are transient: the next attempt finds out how.
fn check(name: &str, code: i16) -> Attempt<()> {
    use ResponseError as E;
    match ResponseError::try_from_code(code) {
        None => Ok(()),
        Some(E::TransactionalIdAuthorizationFailed) => {
            Err(Failure::Permanent(Error::Config(format!(
                "kafka: not authorized to use transactional ID '{name}'; allow Describe and Write on \
             the IDs that start with 'sink.transactional-id-prefix'"
            ))))
        }
        Some(
            error @ (E::ConcurrentTransactions
            | E::InvalidProducerEpoch
            | E::InvalidProducerIdMapping
            | E::InvalidTxnState
            | E::ProducerFenced),
        ) => Err(Failure::Transient(error.to_string())),
        Some(error) if error.is_retriable() => Err(Failure::Transient(error.to_string())),
        Some(error) => Err(Failure::Permanent(external(format!(
            "the transaction coordinator rejected a request for '{name}': {error}"
        )))),
    }
}

fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}
