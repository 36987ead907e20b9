//! Accepts the deployment of a hosted or mixed job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use weir_common::ids::SubtaskId;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::{Error, Result};
use weir_proto::v1;

use super::attempt::{AttemptParts, HostedAttempt};
use super::blobs::RestoredBlobs;
use super::bring_up::JvmBringUp;
use super::mailbox::Mailbox;
use super::payload;
use super::peers::Peers;
use super::peers::link::{self, Route};
use super::reporter::Reporter;
use super::signals::Signals;
use crate::runtime::deployment::open::{Site, max_parallelism};
use crate::runtime::deployment::plan::Plan;
use crate::runtime::deployment::wiring::Places;
use crate::runtime::region::Region;
use crate::runtime::resources::Resources;
use crate::runtime::resources::options::Hosting;
use crate::runtime::worker::results;

/// The part of a deployment that runs in the JVM.
pub struct JvmPlan {
    places: Places,
    own_index: u32,
    routes: Vec<Route>,
    /// Of the hosted subtasks here.
    signals: BTreeMap<SubtaskId, Arc<Signals>>,
}

impl JvmPlan {
    /// Adapts the channels of the plan's hosted subtasks to Java. Returns `None` for a native job.
    pub fn extract(resources: &Resources, plan: &mut Plan) -> Result<Option<Self>> {
        if !plan.graph.has_hosted_vertices() {
            return Ok(None);
        }
        check(plan)?;
        let vertices = plan.graph.vertices.iter();
        let hosted = vertices.filter(|vertex| vertex.is_hosted());
        let hosted = BTreeSet::from_iter(hosted.map(|vertex| vertex.id));
        for edge in &mut plan.graph.edges {
            if hosted.contains(&edge.source_vertex) && hosted.contains(&edge.target_vertex) {
                edge.schema = encode_schema(&payload::SCHEMA);
            }
        }
        if matches!(resources.options.hosting, Hosting::Worker { .. }) {
            results::send_to_relay(&mut plan.graph);
        }
        let mut signals = BTreeMap::new();
        for (subtask, waker) in &mut plan.wakers {
            if hosted.contains(&subtask.vertex.0) {
                let signal = Arc::<Signals>::default();
                *waker = signal.waker();
                signals.insert(*subtask, signal);
            }
        }
        let (own_index, routes) = routes(resources, &plan.places)?;
        Ok(Some(Self {
            places: plan.places.clone(),
            own_index,
            routes,
            signals,
        }))
    }

    /// From now on, the messages of other JVMs are queued. This JVM starts in [`JvmBringUp::open`].
    pub fn start(
        self,
        resources: &Arc<Resources>,
        region: &Arc<Region>,
        site: &Arc<Site>,
    ) -> JvmBringUp {
        let reporter = Arc::new(Reporter::new(Arc::clone(region)));
        let routes = self.routes.into_iter();
        let links = routes.map(|route| (route.receiver, link::start(route, &reporter)));
        let mailbox = Arc::new(Mailbox::default());
        let hosted = HostedAttempt::new(AttemptParts {
            peers: Peers::new(self.own_index, links.collect(), Arc::clone(&mailbox)),
            reporter,
            mailbox,
            restored: RestoredBlobs(Arc::clone(site)),
            has_coordinators: self.places.slots.first() == Some(&self.own_index),
            is_bounded: site.graph.bounded,
            options: resources.options.hosted.clone(),
        });
        JvmBringUp {
            resources: Arc::clone(resources),
            hosted,
            site: Arc::clone(site),
            places: self.places,
            signals: self.signals,
        }
    }
}

/// This task manager's index, and the routes to the others that have a slot of the job.
fn routes(resources: &Resources, places: &Places) -> Result<(u32, Vec<Route>)> {
    let mut all = places.task_managers.iter();
    let own = all.position(|location| location.task_manager == resources.id);
    let sender = own.ok_or_else(|| invalid("it does not list this task manager"))? as u32;
    let used: BTreeSet<u32> = places.slots.iter().copied().collect();
    let route = |receiver: u32| {
        let location = places.task_managers.get(receiver as usize);
        let location = location.ok_or_else(|| invalid("a slot has no task manager"))?;
        let channel = resources.connect_peer(&location.address, |endpoint| endpoint);
        Ok(Route {
            sender,
            receiver,
            channel: channel.map_err(|error| invalid(&error.to_string()))?,
            address: location.address.clone(),
        })
    };
    let others = used.into_iter().filter(|index| *index != sender);
    Ok((sender, others.map(route).collect::<Result<_>>()?))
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
