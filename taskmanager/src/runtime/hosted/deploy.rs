//! Accepts the deployment of a hosted or mixed job.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use weir_common::ids::{JobId, SubtaskId};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::{Error, Result};
use weir_proto::transport::Channel;
use weir_proto::v1;

use super::attempt::{AttemptParts, HostedAttempt};
use super::blobs::RestoredBlobs;
use super::bring_up::BringUp;
use super::mailbox::Mailbox;
use super::payload;
use super::peers::Peers;
use super::peers::link::{self, Route};
use super::reporter::Reporter;
use super::signals::Signals;
use crate::control::node::Node;
use crate::runtime::deploy::open::max_parallelism;
use crate::runtime::deploy::plan::Plan;
use crate::runtime::deploy::wiring::Places;
use crate::runtime::subtask::{AttemptKey, RegionKey};
use crate::runtime::worker::{Hosting, results};

impl Node {
    /// Returns at once. The JVM, artifacts and state are prepared in the background.
    ///
    /// # Errors
    /// If the deployment is invalid. Nothing was started then.
    pub fn deploy_hosted(
        self: &Arc<Self>,
        key: AttemptKey,
        mut plan: Plan,
        fence: v1::Fence,
        checkpoint_base: &str,
    ) -> Result<()> {
        check(&plan)?;
        let in_jvm = plan
            .graph
            .vertices
            .iter()
            .filter(|vertex| vertex.is_hosted());
        let in_jvm: BTreeSet<u32> = in_jvm.map(|vertex| vertex.id).collect();
        for edge in &mut plan.graph.edges {
            if in_jvm.contains(&edge.source_vertex) && in_jvm.contains(&edge.target_vertex) {
                edge.schema = encode_schema(&payload::SCHEMA);
            }
        }
        let (own_index, routes) = self.routes(&plan.places)?;
        let ids = plan.slots.keys().filter(|id| in_jvm.contains(&id.vertex.0));
        let signals: BTreeMap<SubtaskId, Arc<Signals>> =
            ids.map(|id| (*id, Arc::default())).collect();
        let mut native = plan.wakers.clone();
        native.retain(|id, _| !signals.contains_key(id));
        let wakers = signals.iter().map(|(id, signals)| (*id, signals.waker()));
        let wakers = wakers.chain(native.clone()).collect();
        // Coordinators can connect any two vertices, so the whole job is one region.
        let key = RegionKey {
            job: key.job,
            attempt: key.attempt,
            region: 0,
        };
        let mut prepared = self.prepare(key, &plan, wakers, checkpoint_base)?;
        if matches!(self.options.hosting, Hosting::Worker { .. }) {
            results::send_to_relay(&mut prepared.site.graph);
        }
        let (site, mut wiring) = (Arc::new(prepared.site), prepared.wiring);
        let attempt = self.new_attempt(prepared.key, prepared.members, fence, &site);
        let reporter = Arc::new(Reporter::new(Arc::clone(&attempt)));
        let links = routes.into_iter();
        let links = links.map(|route| (route.receiver, link::start(route, &reporter)));
        let mailbox = Arc::new(Mailbox::default());
        let hosted = HostedAttempt::new(AttemptParts {
            peers: Peers::new(own_index, links.collect(), Arc::clone(&mailbox)),
            reporter,
            mailbox,
            restored: RestoredBlobs(Arc::clone(&site)),
            has_coordinators: plan.places.slots.first() == Some(&own_index),
            options: self.options.hosted.clone(),
        });
        self.hosted.add(&attempt, Arc::clone(&hosted));
        let expected = std::mem::take(&mut wiring.expected);
        let bring_up = BringUp {
            node: Arc::clone(self),
            hosted,
            site,
            places: plan.places,
            signals,
            native,
        };
        self.launch(&attempt, expected, bring_up.run(wiring));
        Ok(())
    }

    /// This task manager's index, and the routes to the others that have a slot of the job.
    fn routes(&self, places: &Places) -> Result<(u32, Vec<Route>)> {
        let mut all = places.task_managers.iter();
        let own = all.position(|it| it.task_manager == self.id);
        let sender = own.ok_or_else(|| invalid("it does not list this task manager"))? as u32;
        let used: BTreeSet<u32> = places.slots.iter().copied().collect();
        let route = |receiver: u32| {
            let location = places.task_managers.get(receiver as usize);
            let location = location.ok_or_else(|| invalid("a slot has no task manager"))?;
            Ok(Route {
                sender,
                receiver,
                channel: self.control_channel(&location.address)?,
                address: location.address.clone(),
            })
        };
        let others = used.into_iter().filter(|index| *index != sender);
        Ok((sender, others.map(route).collect::<Result<_>>()?))
    }

    fn control_channel(&self, address: &str) -> Result<Channel> {
        let channel = self.connect_peer(address, |endpoint| endpoint);
        channel.map_err(|error| invalid(&error.to_string()))
    }

    /// Where a job's artifacts are cached.
    pub(super) fn artifact_dir(&self, job: &JobId) -> PathBuf {
        self.folder.join(format!("{job}-artifacts"))
    }

    /// Deletes the artifacts of a job that has ended.
    pub fn remove_artifacts(&self, job: &JobId) {
        self.remove_later(&self.artifact_dir(job));
    }
}

fn invalid(reason: &str) -> Error {
    Error::Config(format!("invalid deployment of a hosted job: {reason}"))
}

fn check(plan: &Plan) -> Result<()> {
    if plan.predecessors.is_some() {
        return Err(invalid("a handover is not possible"));
    }
    let graph = &plan.graph;
    let is_too_wide = |vertex: &&v1::Vertex| vertex.parallelism > max_parallelism(graph, vertex);
    match graph.vertices.iter().find(is_too_wide) {
        Some(vertex) => Err(invalid(&format!(
            "the parallelism of '{}' is {}, but its maximum parallelism is {}",
            vertex.name,
            vertex.parallelism,
            max_parallelism(graph, vertex)
        ))),
        None => Ok(()),
    }
}
