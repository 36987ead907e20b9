//! A task manager that processes no rows. It has the real fencing rules, stores state files and commits transactions.

mod service;
mod subtask;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tonic::transport::{Channel, Server};
use tonic::{Code, Status};
use weir_client::{Leaders, leader_of};
use weir_common::ids::LeaderTerm;
use weir_proto::v1;
use weir_proto::v1::job_manager_control_client::JobManagerControlClient;
use weir_proto::v1::task_manager_control_server::TaskManagerControlServer;
use weir_taskmanager::fence::Fences;

use crate::network;
use crate::site::Host;
use crate::world::pause;
use subtask::Subtask;

const SLOTS: u32 = 8;
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const REFUSALS: u32 = 6;

type Leader = JobManagerControlClient<Channel>;

struct Node {
    id: String,
    cluster_id: String,
    address: String,
    fences: Mutex<Fences>,
    leader: Mutex<Option<Leader>>,
    subtasks: Mutex<Vec<Arc<Subtask>>>,
}

pub async fn run(host: Host) -> Result<()> {
    let cluster_id = host.config().cluster_id;
    let node = Arc::new(Node {
        id: format!("{}-{:08x}", host.name(), rand::random::<u32>()),
        address: host.address(),
        fences: Mutex::new(Fences::new(cluster_id.clone())),
        cluster_id,
        leader: Mutex::default(),
        subtasks: Mutex::default(),
    });
    let service = TaskManagerControlServer::new(service::Service(Arc::clone(&node)));
    tokio::spawn(Server::builder().serve_with_incoming(service, network::listen().await?));
    let mut leaders = Leaders::new(&host.site.addresses()).context("no job managers")?;
    loop {
        let ended = node.follow(&mut leaders).await;
        *node.leader.lock() = None;
        if let Err(error) = ended
            && leaders.advance(error.downcast_ref().and_then(leader_of))
        {
            tracing::info!("found no leader: {error}");
            pause(200..1000).await;
        }
    }
}

impl Node {
    /// Registers, and sends heartbeats until one fails or the leader wants a new registration.
    async fn follow(&self, leaders: &mut Leaders) -> Result<()> {
        let mut leader = Leader::new(weir_proto::transport::connect(leaders.current(), None)?);
        let request = v1::RegisterTaskManagerRequest {
            cluster_id: self.cluster_id.clone(),
            cluster_identity: self.fences.lock().bound_to(&self.running()),
            task_manager_id: self.id.clone(),
            address: self.address.clone(),
            slots: SLOTS,
            running: self.running(),
            max_job_graph_version: weir_proto::JOB_GRAPH_VERSION,
            ..Default::default()
        };
        let registered = timeout(CALL_TIMEOUT, leader.register_task_manager(request))
            .await??
            .into_inner();
        self.obey(
            &registered.cluster_identity,
            registered.leader_term,
            &registered.stale,
        )?;
        leaders.confirm();
        *self.leader.lock() = Some(leader.clone());
        loop {
            sleep(Duration::from_millis(registered.heartbeat_interval_ms)).await;
            let (running, leader_term) = (self.running(), self.fences.lock().term().0);
            let request = v1::HeartbeatRequest {
                cluster_id: self.cluster_id.clone(),
                cluster_identity: self.fences.lock().bound_to(&running),
                task_manager_id: self.id.clone(),
                leader_term,
                running,
                ..Default::default()
            };
            let response = timeout(CALL_TIMEOUT, leader.heartbeat(request))
                .await??
                .into_inner();
            self.obey(
                &response.cluster_identity,
                response.leader_term,
                &response.stale,
            )?;
            if response.register_again {
                return Ok(());
            }
        }
    }

    fn obey(&self, identity: &str, term: u64, stale: &[v1::RunningAttempt]) -> Result<()> {
        let mut fences = self.fences.lock();
        fences.observe_identity(identity);
        ensure!(LeaderTerm(term) >= fences.term(), "stale leader");
        fences.observe_term(LeaderTerm(term));
        for attempt in stale {
            self.end(&attempt.job_id, |subtask| {
                subtask.attempt() == attempt.attempt
            });
        }
        Ok(())
    }

    fn end(&self, job_id: &str, is_meant: impl Fn(&Subtask) -> bool) -> Vec<Arc<Subtask>> {
        let ended = Vec::from_iter(
            self.subtasks
                .lock()
                .extract_if(.., |subtask| subtask.job_id == job_id && is_meant(subtask)),
        );
        ended.iter().for_each(|subtask| subtask.cancel());
        ended
    }

    fn running(&self) -> Vec<v1::RunningAttempt> {
        let mut attempts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for subtask in self.subtasks.lock().iter() {
            attempts
                .entry((subtask.job_id.clone(), subtask.attempt()))
                .or_default()
                .push(subtask.status());
        }
        attempts
            .into_iter()
            .map(|((job_id, attempt), subtasks)| v1::RunningAttempt {
                job_id,
                attempt,
                subtasks,
                ..Default::default()
            })
            .collect()
    }

    /// Repeats a call about a subtask until a leader has answered. The subtask's end cancels it.
    async fn tell<T, F: Future<Output = Result<T, Status>>>(
        &self,
        subtask: &Subtask,
        call: impl Fn(Leader, Option<v1::Fence>, String) -> F,
    ) {
        let mut refusals = 0;
        while refusals <= REFUSALS {
            let leader = self.leader.lock().clone();
            let fence = v1::Fence {
                cluster_id: self.cluster_id.clone(),
                job_id: subtask.job_id.clone(),
                attempt: subtask.attempt(),
                leader_term: self.fences.lock().term().0,
            };
            if let Some(leader) = leader {
                match call(leader, Some(fence), self.id.clone())
                    .await
                    .map_err(|status| status.code())
                {
                    Ok(_) | Err(Code::InvalidArgument | Code::NotFound) => return,
                    Err(code) => refusals += u32::from(code == Code::FailedPrecondition),
                }
            }
            pause(100..700).await;
        }
    }
}
