//! Requests to the bulk API, and what its response says of each action.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use bytes::Bytes;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use serde_json::Value;
use weir_connectors_batching::results::{of_records, rejection};
use weir_connectors_batching::{Destination, Entry, Sent, letter_of_bytes};
use weir_connectors_support::aws::{Class, Failure, Signer};
use weir_dataflow::Error;

use super::action::Action;
use super::options::Options;
use crate::client::{Answer, Client, MAX_ANSWER};
use crate::codes::Meaning;
use crate::endpoint::Endpoint;

const CREDENTIALS: &str =
    "check 'username' and 'password', or the 'aws.' options, and the permissions on the index";
const ADDRESS: &str =
    "check that 'hosts' and 'connection.path-prefix' lead to the cluster's REST API";

/// The types of errors that a document causes. Status 400 also stands for a closed index, a missing pipeline or too many shards.
const BAD_DOCUMENT: &[&str] = &[
    "document_parsing_exception",
    "json_parse_exception",
    "mapper_exception",
    "mapper_parsing_exception",
    "strict_dynamic_mapping_exception",
    "x_content_parse_exception",
];
/// Only its reason tells whether a document has caused an `illegal_argument_exception`.
const BAD_ARGUMENT: &[&str] = &[
    "immense term",
    "mapper [",
    "merge a non object mapping",
    "has been exceeded",
];

pub(super) struct Cluster {
    options: Options,
    endpoint: Endpoint,
    signer: Option<Signer>,
    /// The hosts take turns, so that a retry does not depend on the one that has failed.
    turn: AtomicUsize,
}

impl Cluster {
    pub(super) async fn connect(mut options: Options) -> Result<Self, Error> {
        let client = &mut options.client;
        client.default_header(CONTENT_TYPE, "application/x-ndjson");
        let signer = match &options.aws {
            Some((aws, service)) => Some(Signer::new(aws.load().await?, service)),
            None => None,
        };
        Ok(Self {
            endpoint: Endpoint::new(Client::new(&options.client, "")?),
            options,
            signer,
            turn: AtomicUsize::default(),
        })
    }

    /// Passes if a host answers and knows the user, who may be allowed only to write.
    pub(super) async fn check(&self) -> Result<(), Error> {
        let mut checked = Ok(());
        for _ in &self.options.hosts {
            checked = match self.request(Method::GET, "", Vec::new()).await {
                Ok(answer) if answer.status == 401 => {
                    Err(self.endpoint.judge(&answer, None, CREDENTIALS))
                }
                Ok(_) => return Ok(()),
                Err(failure) => Err(failure),
            };
        }
        checked.map_err(|failure| {
            failure.into_error("opensearch", &format!("cannot access {}", self.name()))
        })
    }

    async fn request(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Answer, Failure> {
        let hosts = &self.options.hosts;
        let host = &hosts[self.turn.fetch_add(1, Ordering::Relaxed) % hosts.len()];
        let url = format!("{host}/{path}");
        let signature = match &self.signer {
            Some(signer) => {
                let headers = &self.options.client.headers;
                signer.sign(method.as_str(), &url, headers, &body).await?
            }
            None => HeaderMap::new(),
        };
        let request = self.endpoint.client.requests.request(method, url);
        let request = request.headers(signature).body(body);
        self.endpoint.send(request).await
    }
}

fn is_bad_document(error: &Value) -> bool {
    let [kind, reason] = ["type", "reason"].map(|key| error[key].as_str().unwrap_or_default());
    // A template can fail when an action creates its index.
    (BAD_DOCUMENT.contains(&kind) && !reason.starts_with("Failed to parse mapping"))
        || (kind == "illegal_argument_exception"
            && BAD_ARGUMENT.iter().any(|words| reason.contains(words)))
}

/// `None` if the action has had its effect.
pub(super) fn failure_of(item: &Value, client: &Client) -> Option<Failure> {
    let mut verbs = ["create", "update", "delete"].iter();
    let result = verbs.find_map(|verb| item.get(verb));
    let result = result.unwrap_or(&Value::Null);
    let (status, error) = (result["status"].as_u64().unwrap_or(500), &result["error"]);
    if (200..300).contains(&status) || (status == 404 && item.get("delete").is_some()) {
        return None;
    }
    let said = |error: &Value| client.said(error["reason"].as_str().unwrap_or_default().as_bytes());
    let kind = error["type"].as_str().unwrap_or("an action has failed");
    let message = format!("{kind}{}{}", said(error), said(&error["caused_by"]));
    Some(match status {
        429 => Failure::without_code(Class::Throttled, message),
        _ if is_bad_document(error) => rejection(&message),
        408 | 409 | 500.. => Failure::without_code(Class::Transient, message),
        _ => Failure::without_code(Class::Fatal, message),
    })
}

impl Destination for Cluster {
    type Content = Action;

    async fn send(&self, batch: &[Entry<Action>]) -> Sent {
        let body = Vec::from_iter(batch.iter().map(|entry| &*entry.content.lines)).concat();
        let answer = self.request(Method::POST, "_bulk", body).await?;
        let response: Value = serde_json::from_slice(&answer.content).unwrap_or_default();
        let (meaning, remedy) = match (answer.status.as_u16(), response["items"].as_array()) {
            (200, Some(items)) => {
                let failures = items
                    .iter()
                    .map(|item| failure_of(item, &self.endpoint.client));
                return of_records(batch.len(), 0, failures.collect());
            }
            (200, None) if answer.content.len() > MAX_ANSWER => (
                None,
                "the response is too large; lower 'sink.bulk-flush.max-actions'",
            ),
            (400, _) if is_bad_document(&response["error"]) => (Some(Meaning::Rejected), ""),
            (413, _) => (Some(Meaning::Rejected), ""),
            (408 | 429 | 500.., _) => (Some(Meaning::Again), ""),
            (401 | 403, _) => (None, CREDENTIALS),
            _ => (None, ADDRESS),
        };
        Err(self.endpoint.judge(&answer, meaning, remedy))
    }

    fn name(&self) -> String {
        let hosts = self.options.hosts.join(";");
        format!("index '{}' at {hosts}", self.options.index)
    }

    fn paused_until(&self) -> Option<Instant> {
        *self.endpoint.paused_until.lock()
    }

    fn encoded_rows(&self, content: &Action) -> Vec<Bytes> {
        vec![Bytes::copy_from_slice(&content.lines[content.row.clone()])]
    }

    fn dead_letter(&self, content: &Action) -> Value {
        letter_of_bytes(&content.lines[content.row.clone()])
    }
}
