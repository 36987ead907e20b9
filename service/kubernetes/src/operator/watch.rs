//! Turns changes of resources into reconciliations.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt, TryStreamExt};
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{self, Action};
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::{PredicateConfig, WatchStreamExt, applier, watcher};
use kube::{Api, ResourceExt};
use tokio::time::timeout;

use super::context::{BUSY_INTERVAL, Context, Managed};
use crate::Error;
use crate::error::has_code;
use crate::resources::REDEPLOY_ANNOTATION;

const CONCURRENCY: u16 = 8;
/// A deployment may start a pod, and then has 15 minutes to install libraries and run user code.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(1200);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Only metadata is watched. A reconciliation reads the current resource, so it never acts on a
/// cached spec, and one unreadable resource does not stop the watch.
fn metadata<K: Managed>(context: &Context) -> Api<PartialObjectMeta<K>> {
    Api::namespaced(context.client.clone(), &context.namespace)
}

pub(super) async fn check<K: Managed>(context: &Context) -> Result<(), Error> {
    let (api, parameters) = (metadata::<K>(context), ListParams::default().limit(1));
    let listed = timeout(CHECK_TIMEOUT, api.list(&parameters)).await;
    let name = format!("{}.{}", K::plural(&()), K::group(&()));
    match listed.map_err(|_| Error::Timeout(CHECK_TIMEOUT))? {
        Ok(_) => Ok(()),
        Err(error) if has_code(&error, 404) => Err(Error::NoDefinition(name)),
        Err(error) => Err(Error::during(format!("list {name}"))(error)),
    }
}

/// Calls `reconcile` with the name of each resource that has changed or is due. Never returns.
pub(super) async fn run<K, F>(context: Arc<Context>, reconcile: fn(Arc<Context>, String) -> F)
where
    K: Managed,
    F: Future<Output = Result<Action, Error>> + Send + 'static,
{
    let (store, writer) = reflector::store::<PartialObjectMeta<K>>();
    let changes = watcher(metadata::<K>(&context), watcher::Config::default())
        .default_backoff()
        .reflect(writer)
        .applied_objects()
        .predicate_filter(inputs::<K>, PredicateConfig::default())
        .map_ok(|object| ObjectRef::from_obj(&object));
    let bounded = move |object: Arc<PartialObjectMeta<K>>, context: Arc<Context>| {
        let pass = timeout(RECONCILE_TIMEOUT, reconcile(context, object.name_any()));
        pass.map(|result| result.unwrap_or(Err(Error::Timeout(RECONCILE_TIMEOUT))))
            .boxed()
    };
    let config = controller::Config::default().concurrency(CONCURRENCY);
    let results = applier(bounded, retry::<K>, context, store, changes, config);
    let mut results = std::pin::pin!(results);
    while let Some(result) = results.next().await {
        if let Err(controller::Error::QueueError(error)) = result {
            tracing::warn!(kind = %K::kind(&()), %error, "failed to watch resources");
        }
    }
}

/// Leaves out the status, so that writing it does not cause another reconciliation.
fn inputs<K: Managed>(object: &PartialObjectMeta<K>) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    let redeploy = object.annotations().get(REDEPLOY_ANNOTATION);
    let is_deleted = object.metadata.deletion_timestamp.is_some();
    (object.metadata.generation, redeploy, is_deleted).hash(&mut hasher);
    Some(hasher.finish())
}

fn retry<K: Managed>(_: Arc<PartialObjectMeta<K>>, error: &Error, context: Arc<Context>) -> Action {
    if error.is_conflict() {
        return Action::requeue(BUSY_INTERVAL);
    }
    tracing::warn!(%error, "reconciliation failed");
    Action::requeue(context.poll_interval)
}
