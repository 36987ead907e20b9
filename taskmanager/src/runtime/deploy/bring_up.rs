//! Opens a region's subtasks and connections side by side, then starts all of them. Those that take over from others start one by one.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all, try_join_all};
use tokio::time::Instant;
use tonic::Code;
use weir_common::backoff::Backoff;
use weir_common::ids::SubtaskId;
use weir_common::settings::BUFFER_TIMEOUT;
use weir_dataflow::debloat::BatchLimit;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Error, Result, SlotWaker};
use weir_proto::v1;

use super::open::{Opened, Site};
use super::wiring::{ChannelKey, OutgoingStream, Wiring, targets_of};
use crate::control::node::Node;
use crate::network::channel::LocalSender;
use crate::network::exchange::send::{self, RemoteSender, describe};
use crate::network::input::{ChannelInput, InputChannel};
use crate::network::output::{ChannelSender, EdgeOutput, Outputs};
use crate::network::partition::Partitioner;
use crate::runtime::chain::Chain;
use crate::runtime::handover::successor::{Predecessors, Successor};
use crate::runtime::region::Attempt;
use crate::runtime::slot::{SlotCommand, guarded};
use crate::runtime::subtask::{Input, Subtask};

/// How long a peer may take to deploy its side of a stream.
const PEER_TIMEOUT: Duration = Duration::from_secs(30);
/// Receive windows of a stream that carries batches.
const WINDOW_BYTES: u32 = 8 << 20;

pub type SubtaskFailure = (SubtaskId, Error);

/// Reports what fails. When the attempt is cancelled meanwhile, everything that was opened is closed and nothing is started.
pub async fn bring_up(
    node: Arc<Node>,
    attempt: Arc<Attempt>,
    site: Arc<Site>,
    wiring: Wiring,
    wakers: BTreeMap<SubtaskId, SlotWaker>,
) {
    let started = Instant::now();
    let region = Region {
        node: &node,
        attempt: &attempt,
        site: &site,
        wakers: &wakers,
    };
    let all_run = match &site.predecessors {
        Some(predecessors) => region.take_over(wiring, predecessors).await,
        None => region.restore(region.connect(wiring).boxed()).await,
    };
    match all_run {
        Ok(true) => forget_copies(&attempt, &site),
        Ok(false) => return,
        Err((subtask, error)) => return attempt.report_failed(subtask, error),
    }
    attempt.started.store(true, Ordering::Release);
    for id in attempt.members.keys() {
        attempt.report_running(*id);
    }
    tracing::info!(
        job = %attempt.key.job, attempt = attempt.key.attempt.0, subtasks = attempt.members.len(),
        took_ms = started.elapsed().as_millis() as u64, "subtasks are running"
    );
}

/// The native subtasks that are being brought up.
pub struct Region<'a> {
    pub node: &'a Arc<Node>,
    pub attempt: &'a Arc<Attempt>,
    pub site: &'a Arc<Site>,
    pub wakers: &'a BTreeMap<SubtaskId, SlotWaker>,
}

/// The ends of channels in this process that no subtask has taken yet.
pub struct Connected {
    pub senders: Senders,
    pub receivers: BTreeMap<SubtaskId, Vec<InputChannel>>,
}

/// The channels of a subtask.
struct Ends {
    id: SubtaskId,
    inputs: Vec<InputChannel>,
    outputs: Outputs,
}

impl Region<'_> {
    /// Whether all run. `connecting` gives `None` if the attempt ends first.
    pub async fn restore(
        &self,
        connecting: BoxFuture<'_, std::result::Result<Option<Connected>, SubtaskFailure>>,
    ) -> std::result::Result<bool, SubtaskFailure> {
        let opening = open_all(self.attempt, self.site, self.wakers);
        let (connected, opened) = tokio::join!(connecting, opening);
        let connected = connected.and_then(|connected| self.ends(connected));
        let mut opened = opened?;
        let connected = match connected {
            Ok(connected) if !self.attempt.cancel.is_cancelled() => connected,
            other => {
                give_up(self.attempt, opened).await;
                return other.map(|_| false);
            }
        };
        for ends in connected {
            let id = ends.id;
            if let Some(opened) = opened.remove(&id) {
                self.start(ends, opened)
                    .await
                    .map_err(|error| (id, error))?;
            }
        }
        Ok(true)
    }

    /// Whether all run. A subtask that fails says so at once: the others wait until the attempt is ended.
    async fn take_over(
        &self,
        wiring: Wiring,
        predecessors: &Predecessors,
    ) -> std::result::Result<bool, SubtaskFailure> {
        let connected = self.ends(self.connect(wiring).await?)?.into_iter();
        let subtasks = connected
            .zip(self.wakers.values())
            .map(|(ends, waker)| async move {
                let id = ends.id;
                let successor = Successor {
                    node: self.node,
                    attempt: self.attempt,
                    site: self.site,
                    predecessors,
                    id,
                    waker,
                };
                let started = async { self.start(ends, successor.take_over().await?).await }.await;
                started
                    .map_err(|error| self.attempt.report_failed(id, error))
                    .is_ok()
            });
        let started = join_all(subtasks).await;
        Ok(!started.contains(&false) && !self.attempt.cancel.is_cancelled())
    }

    /// `None` if the attempt ends first.
    async fn connect(
        &self,
        wiring: Wiring,
    ) -> std::result::Result<Option<Connected>, SubtaskFailure> {
        let streams = connect_all(self.node, self.attempt, wiring.outgoing);
        let Some(remote) = self.attempt.cancel.run_until_cancelled(streams).await else {
            return Ok(None);
        };
        Ok(Some(Connected {
            senders: Senders {
                local: wiring.local,
                remote: remote?,
            },
            receivers: wiring.receivers,
        }))
    }

    /// Of all subtasks, in their order.
    fn ends(&self, connected: Option<Connected>) -> std::result::Result<Vec<Ends>, SubtaskFailure> {
        let Some(Connected {
            mut senders,
            mut receivers,
        }) = connected
        else {
            return Ok(Vec::new());
        };
        let ends = |&id: &SubtaskId| {
            let outputs = outputs(self.site, id, &mut senders);
            Ok(Ends {
                id,
                inputs: receivers.remove(&id).unwrap_or_default(),
                outputs: outputs.map_err(|error| (id, error))?,
            })
        };
        self.wakers.keys().map(ends).collect()
    }

    /// Hands a subtask to its slot.
    async fn start(&self, mut ends: Ends, opened: Opened) -> Result<()> {
        let (attempt, id) = (self.attempt, ends.id);
        let member = attempt.members.get(&id);
        let member = member.ok_or_else(|| Error::Internal(format!("{id} is not deployed here")))?;
        let checkpoints = self.site.graph.checkpoint.as_ref();
        let has_checkpoints = checkpoints.is_some_and(|config| config.interval_ms > 0);
        // An heir's operators keep the queue of the attempt that opened them.
        let source = opened.source.as_ref().map(|(info, _)| info);
        if let Some(head) = source.or(opened.operators.front().map(|operator| &operator.info)) {
            ends.outputs.take_dead_letters_from(&head.row_problems);
        }
        let input = match opened.source {
            Some((info, source)) => Input::Source {
                info,
                source,
                idle: false,
                alignment: member.alignment.clone(),
                limit: has_checkpoints.then(Box::<BatchLimit>::default),
            },
            None => Input::Channels(Box::new(ChannelInput::new(ends.inputs, opened.in_flight))),
        };
        ends.outputs.tap = member.meter.tap();
        let chain = Chain::new(opened.operators.into(), ends.outputs);
        let (meter, clock) = (Arc::clone(&member.meter), self.site.clock.clone());
        let (key, events) = (attempt.key.clone(), attempt.events());
        let mut subtask = Box::new(Subtask::new(key, id, input, chain, meter, events, clock));
        subtask.keep_journals_in(&self.node.folder);
        let resumed = opened.position.map_or(Ok(()), |at| subtask.resume_at(at));
        // Also one that has failed: it is closed with those of its slot.
        self.node
            .command(member.slot, SlotCommand::Add(subtask))
            .await?;
        resumed
    }
}

/// Beside the start of the subtasks, which have what they need of the local copies.
pub fn forget_copies(attempt: &Attempt, site: &Arc<Site>) {
    let site = Arc::clone(site);
    attempt.tracker.spawn_blocking(move || site.forget_copies());
}

async fn give_up(attempt: &Arc<Attempt>, opened: HashMap<SubtaskId, Opened>) {
    let closing = attempt.tracker.spawn_blocking(move || {
        for mut subtask in opened.into_values() {
            // A panic while closing changes nothing any more.
            let _ = guarded(|| {
                subtask.close();
                Ok(())
            });
        }
    });
    if closing.await.is_err() {
        tracing::warn!("closing subtasks was interrupted");
    }
}

/// Opens all subtasks, each on a thread of its own. When one fails, the others are closed.
async fn open_all(
    attempt: &Arc<Attempt>,
    site: &Arc<Site>,
    wakers: &BTreeMap<SubtaskId, SlotWaker>,
) -> std::result::Result<HashMap<SubtaskId, Opened>, SubtaskFailure> {
    let started: Vec<_> = wakers
        .iter()
        .map(|(id, waker)| {
            let (site, id, waker) = (Arc::clone(site), *id, waker.clone());
            let work = move || guarded(|| site.open(id, &waker));
            (id, attempt.tracker.spawn_blocking(work))
        })
        .collect();
    let mut opened = HashMap::new();
    let mut failure = None;
    for (id, work) in started {
        let result = work.await;
        match result.unwrap_or_else(|error| Err(Error::Internal(error.to_string()))) {
            Ok(subtask) => {
                opened.insert(id, subtask);
            }
            Err(error) => {
                failure.get_or_insert((id, error));
            }
        }
    }
    match failure {
        None => Ok(opened),
        Some(failure) => {
            give_up(attempt, opened).await;
            Err(failure)
        }
    }
}

type RemoteSenders = HashMap<ChannelKey, RemoteSender>;

/// The producers' ends of all channels that begin in this process.
pub struct Senders {
    pub local: HashMap<ChannelKey, LocalSender>,
    pub remote: RemoteSenders,
}

impl Senders {
    /// The channels of one source subtask of an edge, in the order of their targets.
    pub fn take(
        &mut self,
        graph: &v1::JobGraph,
        edge: &v1::Edge,
        source: u32,
    ) -> Result<Vec<ChannelSender>> {
        let take = |target| {
            let key = (edge.id, source, target);
            let local = self.local.remove(&key).map(ChannelSender::Local);
            let remote = || Some(ChannelSender::Remote(Box::new(self.remote.remove(&key)?)));
            local
                .or_else(remote)
                .ok_or_else(|| Error::Internal(format!("channel {key:?} was not connected")))
        };
        targets_of(graph, edge, source)?.map(take).collect()
    }
}

/// Opens the streams to other task managers.
pub async fn connect_all(
    node: &Arc<Node>,
    attempt: &Arc<Attempt>,
    streams: Vec<OutgoingStream>,
) -> std::result::Result<RemoteSenders, SubtaskFailure> {
    let streams = streams.into_iter().map(|it| connect(node, attempt, it));
    Ok(try_join_all(streams).await?.into_iter().flatten().collect())
}

async fn connect(
    node: &Arc<Node>,
    attempt: &Arc<Attempt>,
    stream: OutgoingStream,
) -> std::result::Result<Vec<(ChannelKey, RemoteSender)>, SubtaskFailure> {
    let producers: Vec<SubtaskId> = stream.channels.iter().map(|(_, id, _)| *id).collect();
    let blame = producers.first().copied().unwrap_or(SubtaskId {
        vertex: weir_common::ids::VertexId(0),
        index: 0,
    });
    let failed = |message: String| {
        let message = format!(
            "cannot connect to task manager {} at {}: {message}",
            stream.to.task_manager, stream.to.address
        );
        let error = Error::External {
            system: "exchange",
            message,
        };
        (blame, error)
    };
    let endpoint = node
        .connect_peer(&stream.to.address, |endpoint| {
            endpoint
                .initial_stream_window_size(WINDOW_BYTES)
                .initial_connection_window_size(WINDOW_BYTES)
        })
        .map_err(|error| failed(error.to_string()))?;
    let targets: Vec<_> = stream
        .channels
        .iter()
        .map(|(channel, _, waker)| (*channel, waker.clone()))
        .collect();
    let deadline = Instant::now() + PEER_TIMEOUT;
    let mut failures = 0;
    let (senders, pump) = loop {
        let header = v1::ExchangeHeader {
            fence: Some(attempt.fence.clone()),
            edge: stream.edge,
            producer_task_manager_id: attempt.task_manager.clone(),
        };
        let opening = send::open(endpoint.clone(), &stream.to, header, &targets);
        match tokio::time::timeout_at(deadline, opening).await {
            Ok(Ok(open)) => break open,
            Err(_) => return Err(failed("timed out".to_owned())),
            Ok(Err(status)) => {
                let lasting = status.code() == Code::FailedPrecondition;
                if lasting || Instant::now() >= deadline {
                    return Err(failed(describe(&status)));
                }
                failures += 1;
                let pause = Backoff::CALLS.delay_jittered(failures);
                tokio::time::sleep(pause.min(Duration::from_millis(500))).await;
            }
        }
    };
    let (own, peer) = (Arc::clone(attempt), Arc::clone(node));
    attempt.spawn(async move {
        let error = pump.run().await;
        if !own.have_ended(&producers) {
            peer.fail_subtasks(&own, producers, &error).await;
        }
    });
    let keyed = stream
        .channels
        .iter()
        .zip(senders)
        .map(|((channel, _, _), sender)| ((stream.edge, channel.source, channel.target), sender));
    Ok(keyed.collect())
}

/// The outgoing edges of a subtask.
fn outputs(site: &Site, subtask: SubtaskId, senders: &mut Senders) -> Result<Outputs> {
    let graph = &site.graph;
    let mut edges = Vec::new();
    let own = graph
        .edges
        .iter()
        .filter(|e| e.source_vertex == subtask.vertex.0);
    for edge in own {
        let channels = senders.take(graph, edge, subtask.index)?;
        let schema = decode_schema(&edge.schema)?;
        let partitioner = Partitioner::new(
            edge,
            &schema,
            subtask.index,
            channels.len(),
            graph.max_parallelism,
        )?;
        let output = EdgeOutput::new(partitioner, channels);
        edges.push(if edge.dead_letters {
            output.of_dead_letters(schema)
        } else if BUFFER_TIMEOUT.get(&graph.options) == Some(Duration::ZERO) {
            output.unbuffered()
        } else {
            output
        });
    }
    Ok(Outputs::new(edges))
}
