//! An object store with latency, outages, lost responses and late writes. A request takes effect even if its sender has crashed.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use rand::{random_bool, random_range};
use tokio::sync::oneshot;
use weir_snapshot::{Created, Listed, Result, SimulatedS3, SnapshotError};

use crate::site::Host;
use crate::world::{pause, world};

#[derive(Default)]
pub struct Bucket {
    pub objects: BTreeMap<String, Object>,
    pub unreachable_from: Vec<Host>,
    /// The probability that a request is slow, and that its response is lost.
    pub flakiness: f64,
    requests: Vec<Request>,
    now: Duration,
    has_deleted: bool,
}

pub struct Object {
    pub content: Bytes,
    modified_ms: i64,
}

struct Request {
    due: Duration,
    effect: Box<dyn FnOnce(&mut Bucket) + Send>,
}

impl Bucket {
    /// Serves the requests that have arrived, and returns whether one has deleted an object.
    pub fn advance(&mut self, now: Duration) -> bool {
        self.now = now;
        for request in Vec::from_iter(self.requests.extract_if(.., |request| request.due <= now)) {
            (request.effect)(self);
        }
        std::mem::take(&mut self.has_deleted)
    }

    pub fn insert(&mut self, url: String, content: Bytes) {
        self.objects.insert(
            url,
            Object {
                content,
                modified_ms: self.now.as_millis() as i64,
            },
        );
    }
}

fn send<T: Send + 'static>(
    action: &'static str,
    url: String,
    effect: impl FnOnce(&mut Bucket, String) -> Result<T> + Send + 'static,
) -> BoxFuture<'static, Result<T>> {
    Box::pin(async move {
        let failure = SnapshotError::Store {
            action,
            url: url.clone(),
            message: "simulated fault".to_owned(),
        };
        if Host::current().is_some_and(|host| world().bucket.unreachable_from.contains(&host)) {
            pause(10..5000).await;
            return Err(failure);
        }
        if ["write", "delete"].contains(&action) {
            tracing::info!("s3: {action} {url}");
        }
        let (reply, response) = oneshot::channel();
        let flakiness = world().bucket.flakiness;
        let latency_ms = random_range(0..if random_bool(flakiness) { 8000 } else { 40 });
        let due = world().bucket.now + Duration::from_millis(latency_ms);
        world().bucket.requests.push(Request {
            due,
            effect: Box::new(move |bucket| drop(reply.send(effect(bucket, url)))),
        });
        if random_bool(flakiness) {
            pause(10..1000).await;
            return Err(failure);
        }
        let result = response.await.unwrap_or(Err(failure));
        if random_bool(flakiness) {
            pause(0..4000).await;
        }
        result
    })
}

pub struct Client;

impl SimulatedS3 for Client {
    fn put(&self, url: String, content: Bytes) -> BoxFuture<'_, Result<()>> {
        send("write", url, |bucket, url| {
            bucket.insert(url, content);
            Ok(())
        })
    }

    fn create_new(&self, url: String, content: Bytes) -> BoxFuture<'_, Result<Created>> {
        send("write", url, |bucket, url| {
            if bucket.objects.contains_key(&url) {
                return Ok(Created::AlreadyExists);
            }
            bucket.insert(url, content);
            // After a lost response, the retry finds the caller's own object.
            Ok(if random_bool(bucket.flakiness) {
                Created::AlreadyExists
            } else {
                Created::Created
            })
        })
    }

    fn get(&self, url: String) -> BoxFuture<'_, Result<Bytes>> {
        send("read", url, |bucket, url| {
            bucket
                .objects
                .get(&url)
                .map(|object| object.content.clone())
                .ok_or(SnapshotError::NotFound { url })
        })
    }

    fn list(&self, prefix: String) -> BoxFuture<'_, Result<Vec<Listed>>> {
        send("list", prefix, |bucket, prefix| {
            let listed = |(url, object): (&String, &Object)| {
                Some(Listed {
                    path: url.strip_prefix(&prefix)?.to_owned(),
                    size_bytes: object.content.len() as u64,
                    modified_ms: object.modified_ms,
                })
            };
            Ok(bucket
                .objects
                .range(prefix.clone()..)
                .map_while(listed)
                .collect())
        })
    }

    fn delete(&self, url: String) -> BoxFuture<'_, Result<()>> {
        send("delete", url, |bucket, url| {
            bucket.has_deleted |= bucket.objects.remove(&url).is_some();
            Ok(())
        })
    }
}
