//! `/metrics` for Prometheus and `/healthz` and `/readyz` for probes.

mod exposition;
mod health;
mod merge;
mod registry;
mod summary;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Context;
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use metrics::{Key, Label};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, UnixListener};
use weir_provisioner::process::ProcessBackend;

pub use health::Readiness;
use registry::Registry;

const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);
const PARENT_TIMEOUT: Duration = Duration::from_secs(5);

type WorkerPages = Box<dyn Fn() -> Vec<Arc<str>> + Send + Sync>;

/// Like the recorder, this belongs to the whole process.
static WORKER_PAGES: OnceLock<WorkerPages> = OnceLock::new();

/// Adds the series of a task manager's worker processes to those of this process.
pub fn include_workers(pages: impl Fn() -> Vec<Arc<str>> + Send + Sync + 'static) {
    WORKER_PAGES.get_or_init(|| Box::new(pages));
}

/// The metrics of this process.
#[derive(Clone)]
pub struct Metrics(Arc<Registry>);

impl Metrics {
    /// Installs the recorder. Metrics that were registered earlier are not recorded.
    pub fn install() -> anyhow::Result<Self> {
        let registry = Arc::new(Registry::default());
        metrics::set_global_recorder(Arc::clone(&registry))
            .map_err(|_| anyhow::anyhow!("a metrics recorder is already installed"))?;
        let expiring = Arc::clone(&registry);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(EXPIRY_INTERVAL).await;
                expiring.expire(Instant::now());
            }
        });
        Ok(Self(registry))
    }

    fn page(&self) -> String {
        let own = exposition::render(self.0.snapshot(), Instant::now());
        match WORKER_PAGES.get().map(|pages| pages()).unwrap_or_default() {
            workers if workers.is_empty() => own,
            workers => merge::merge_distinct(&own, &workers),
        }
    }

    /// The page of a worker. The `job` label keeps all its series apart from its task manager's.
    pub fn worker_page(&self, job: &str) -> String {
        let labelled = |key: Key| match key.labels().any(|label| label.key() == "job") {
            true => key,
            false => key.with_extra_labels(vec![Label::new("job", job.to_owned())]),
        };
        let series = self.0.snapshot().into_iter();
        let series = series.map(|(key, value)| (labelled(key), value));
        exposition::render(series.collect(), Instant::now())
    }

    /// The endpoints. `/metrics` includes the series of `children`.
    pub fn routes(self, readiness: Readiness, children: Option<ProcessBackend>) -> Router {
        let scrape = move || async move {
            let page = match children {
                Some(children) => {
                    let pages = children.metrics().await;
                    merge::merge(&self.page(), &pages)
                }
                None => self.page(),
            };
            ([(CONTENT_TYPE, TEXT_FORMAT)], page)
        };
        Router::new()
            .route("/metrics", get(scrape))
            .merge(health::routes(readiness))
    }

    /// Writes the page to each connection from the job manager that started this process.
    pub fn serve_to_parent(self, listener: UnixListener) {
        tokio::spawn(async move {
            loop {
                let Ok((mut stream, _)) = listener.accept().await else {
                    tokio::time::sleep(EXPIRY_INTERVAL).await;
                    continue;
                };
                let page = self.page();
                // The parent leaves out a page that it does not get.
                let _ =
                    tokio::time::timeout(PARENT_TIMEOUT, stream.write_all(page.as_bytes())).await;
            }
        });
    }
}

/// Installs the recorder and serves it on `address` until the process ends.
pub async fn serve(address: SocketAddr, readiness: Readiness) -> anyhow::Result<()> {
    let listener = listen(address).await?;
    spawn_server(listener, Metrics::install()?.routes(readiness, None));
    Ok(())
}

/// Serves the result of [`Metrics::routes`] on `address` until the process ends.
pub async fn serve_routes(address: SocketAddr, routes: Router) -> anyhow::Result<()> {
    spawn_server(listen(address).await?, routes);
    Ok(())
}

async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = weir_proto::transport::listen(address)
        .await
        .with_context(|| format!("metrics_address: cannot listen on {address}"))?;
    let address = listener.local_addr().unwrap_or(address);
    tracing::info!(%address, "serving metrics");
    Ok(listener)
}

fn spawn_server(listener: TcpListener, router: Router) {
    tokio::spawn(async move {
        if let Err(error) = axum::serve(listener, router).await {
            tracing::error!(%error, "the HTTP server failed");
        }
    });
}
