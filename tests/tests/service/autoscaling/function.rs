//! A Lambda function with a given response time, which records what it receives.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::runtime::Runtime;

/// Stops when it is dropped.
pub struct Function {
    pub endpoint: String,
    bodies: Arc<Mutex<Vec<String>>>,
    latency: Arc<Mutex<Duration>>,
    _runtime: Runtime,
}

impl Function {
    pub fn start(latency: Duration) -> anyhow::Result<Self> {
        let bodies = Arc::<Mutex<Vec<String>>>::default();
        let received = Arc::clone(&bodies);
        let latency = Arc::new(Mutex::new(latency));
        let delay = Arc::clone(&latency);
        let invoke = move |payload: Bytes| async move {
            let due = tokio::time::Instant::now() + *delay.lock();
            let event: Value = serde_json::from_slice(&payload).unwrap_or_default();
            let records = event["Records"].as_array().into_iter().flatten();
            received
                .lock()
                .extend(records.map(|it| it["body"].as_str().unwrap().to_owned()));
            tokio::time::sleep_until(due).await;
            "null"
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let listener = runtime.block_on(tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let router = axum::Router::new().fallback(invoke);
        runtime.spawn(async move { axum::serve(listener, router).await });
        Ok(Self {
            endpoint,
            bodies,
            latency,
            _runtime: runtime,
        })
    }

    pub fn set_latency(&self, latency: Duration) {
        *self.latency.lock() = latency;
    }

    pub fn count(&self) -> usize {
        self.bodies.lock().len()
    }

    pub fn rows(&self) -> Vec<Value> {
        let bodies = self.bodies.lock();
        bodies
            .iter()
            .map(|it| serde_json::from_str(it).unwrap())
            .collect()
    }
}
