//! Accepts and serves HTTP/1.1 connections, up to a limit.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use weir_common::config::GatewayConfig;
use weir_proto::transport::{Connection, Peer};

use crate::body::Waiting;
use crate::dispatch::Dispatcher;

/// Bounds the request line and the headers.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// At the limit, a connection that has waited this long for its client makes room for a new one.
const EVICT_AFTER: Duration = Duration::from_secs(1);
const EVICT_INTERVAL: Duration = Duration::from_millis(250);
/// The time that a client has to read a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(300);
const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

pub struct Connections {
    dispatcher: Dispatcher,
    read_timeout: Duration,
    idle_timeout: Duration,
    slots: Arc<Semaphore>,
    is_full: Notify,
    stop: CancellationToken,
}

impl Connections {
    pub fn new(dispatcher: Dispatcher, config: &GatewayConfig, stop: CancellationToken) -> Self {
        Self {
            dispatcher,
            read_timeout: Duration::from_millis(config.read_timeout_ms),
            idle_timeout: Duration::from_millis(config.idle_timeout_ms.max(config.read_timeout_ms)),
            slots: Arc::new(Semaphore::new(config.max_connections as usize)),
            is_full: Notify::new(),
            stop,
        }
    }

    /// Serves until it is stopped, and then gives the requests in progress a moment to finish.
    pub async fn run(self, mut incoming: BoxStream<'static, io::Result<Box<dyn Connection>>>) {
        let (this, mut tasks) = (Arc::new(self), JoinSet::new());
        loop {
            let Some(Some(socket)) = this.stop.run_until_cancelled(incoming.next()).await else {
                break;
            };
            let Some(slot) = this.stop.run_until_cancelled(this.slot()).await else {
                break;
            };
            while tasks.try_join_next().is_some() {}
            if let Ok(socket) = socket {
                tasks.spawn(Arc::clone(&this).serve(socket, slot));
            }
        }
        drop(incoming);
        let finished = async { while tasks.join_next().await.is_some() {} };
        // Dropping the tasks ends the rest.
        let _ = tokio::time::timeout(SHUTDOWN_GRACE, finished).await;
    }

    async fn slot(&self) -> OwnedSemaphorePermit {
        loop {
            let slot = Arc::clone(&self.slots).acquire_owned();
            match tokio::time::timeout(EVICT_INTERVAL, slot).await {
                Ok(Ok(slot)) => return slot,
                _ => self.is_full.notify_waiters(),
            }
        }
    }

    fn respond(
        self: Arc<Self>,
        request: http::Request<Incoming>,
        peer: Peer,
        waiting: Waiting,
    ) -> BoxFuture<'static, Result<Response, Infallible>> {
        Box::pin(async move {
            waiting.end();
            let request = request.map(Body::new);
            let response = self.dispatcher.handle(request, peer, waiting.clone()).await;
            waiting.begin();
            Ok(response)
        })
    }

    async fn serve(self: Arc<Self>, socket: Box<dyn Connection>, _slot: OwnedSemaphorePermit) {
        let peer = socket.peer();
        let waiting = Waiting::default();
        waiting.begin();
        let (this, shared) = (Arc::clone(&self), waiting.clone());
        let has_request = Arc::new(AtomicBool::new(false));
        let on_request = Arc::clone(&has_request);
        let service = hyper::service::service_fn(move |request| {
            on_request.store(true, Ordering::Relaxed);
            Arc::clone(&this).respond(request, peer.clone(), shared.clone())
        });
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            // hyper counts from the end of the previous response.
            .header_read_timeout(self.idle_timeout)
            .max_buf_size(HEADER_BYTES_MAX);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(socket), service));
        let mut is_closing = false;
        loop {
            tokio::select! {
                biased;
                ended = connection.as_mut() => {
                    if let Err(error) = ended {
                        tracing::debug!(%error, "an HTTP connection failed");
                    }
                    return;
                }
                () = self.stop.cancelled(), if !is_closing => {
                    is_closing = true;
                    connection.as_mut().graceful_shutdown();
                }
                () = self.is_full.notified() => if waiting.has_lasted(EVICT_AFTER) {
                    return;
                },
                () = tokio::time::sleep(self.read_timeout) => {
                    if !has_request.load(Ordering::Relaxed)
                        || waiting.has_lasted(WRITE_TIMEOUT + self.idle_timeout)
                    {
                        return;
                    }
                }
            }
        }
    }
}
