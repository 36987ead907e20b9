//! Infers a table with the network, credentials, secrets and paths that a job has here.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tonic::Status;
use weir_common::config::Config;
use weir_common::secrets::redact;
use weir_proto::v1;

use crate::runtime::resources::Resources;
use crate::runtime::worker::fit_in_status;

const TIMEOUT: Duration = Duration::from_secs(60);
/// A thread keeps its permit after a timeout, because it cannot be stopped.
static THREADS: Semaphore = Semaphore::const_new(2);

pub async fn infer(
    resources: &Resources,
    config: Arc<Config>,
    request: v1::InferTableRequest,
) -> Result<v1::InferTableResponse, Status> {
    let Some(inference) = resources.options.inference else {
        return Err(Status::failed_precondition(
            "this task manager cannot infer tables",
        ));
    };
    let sampling = async move {
        let permit = THREADS.acquire().await;
        let thread = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            inference(&config, request)
        });
        thread.await
    };
    let joined = tokio::time::timeout(TIMEOUT, sampling).await.map_err(|_| {
        Status::failed_precondition(format!(
            "the source was not sampled within {} s; name fewer files, or use `weir infer`",
            TIMEOUT.as_secs()
        ))
    })?;
    let mut inferred = joined
        .map_err(|error| Status::internal(error.to_string()))?
        .map_err(|error| Status::invalid_argument(fit_in_status(&redact(&error.to_string()))))?;
    inferred.error = redact(&inferred.error).into_owned();
    Ok(inferred)
}
