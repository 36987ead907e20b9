//! Acts as the kubelet of one node: starts a process per pod, reports its state and stops it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::sys::signal::Signal;
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};

use super::container::text;
use super::{Api, Container, Kube};
use crate::process::Process;

/// A pod with this image tag stays in ImagePullBackOff.
pub const MISSING_IMAGE: &str = "missing";
const NODE: &str = "node-1";
const SYNC_INTERVAL: Duration = Duration::from_millis(200);

/// Kills its processes when it is dropped.
pub struct Kubelet {
    node: Arc<Mutex<Node>>,
    running: Option<(Sender<()>, JoinHandle<()>)>,
}

struct Node {
    api: Api,
    directory: PathBuf,
    pods: BTreeMap<String, Running>,
    drained: Vec<String>,
}

struct Running {
    process: Process,
    is_terminating: bool,
    is_out_of_memory: bool,
}

impl Kubelet {
    /// Registers the node. Until then, pods are unschedulable.
    pub fn start(kube: &Kube) -> anyhow::Result<Self> {
        let size =
            json!({"cpu": "64", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "110"});
        let manifest = json!({
            "metadata": {"name": NODE, "labels": {"kubernetes.io/hostname": NODE}},
            "status": {"capacity": size, "allocatable": size},
        });
        kube.api
            .request(Method::POST, "/api/v1/nodes", Some(&manifest))?;
        let node = Arc::new(Mutex::new(Node {
            api: kube.api.clone(),
            directory: kube.path("pods"),
            pods: BTreeMap::new(),
            drained: Vec::new(),
        }));
        let (stop, stopped) = channel();
        let shared = Arc::clone(&node);
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if let Err(error) = shared.lock().sync() {
                    eprintln!("kubelet: {error:#}");
                }
            }
        });
        let running = Some((stop, thread));
        Ok(Self { node, running })
    }

    /// The process ID of each pod that has a live process.
    pub fn processes(&self) -> BTreeMap<String, u32> {
        let mut node = self.node.lock();
        let live = |(name, pod): (&String, &mut Running)| {
            pod.process
                .is_running()
                .then(|| (name.clone(), pod.process.id()))
        };
        node.pods.iter_mut().filter_map(live).collect()
    }

    /// The pods that exited with code 0 within their termination grace period.
    pub fn drained(&self) -> Vec<String> {
        self.node.lock().drained.clone()
    }

    /// Kills a pod's process and reports it as OOMKilled.
    pub fn run_out_of_memory(&self, pod: &str) {
        let mut node = self.node.lock();
        let running = node.pods.get_mut(pod).expect("the pod runs");
        running.is_out_of_memory = true;
        running.process.kill_9();
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().ok();
        }
    }
}

impl Node {
    fn sync(&mut self) -> anyhow::Result<()> {
        let path = Api::core(&format!("pods?fieldSelector=spec.nodeName%3D{NODE}"));
        let pods = self.api.items(&path)?;
        // A forced deletion leaves no grace period.
        self.pods
            .retain(|name, _| pods.iter().any(|pod| pod["metadata"]["name"] == *name));
        for pod in &pods {
            let name = text(&pod["metadata"]["name"]);
            match pod["metadata"]["deletionTimestamp"].is_null() {
                true => self.run(name, pod)?,
                false => self.terminate(name)?,
            }
        }
        Ok(())
    }

    fn run(&mut self, name: &str, pod: &Value) -> anyhow::Result<()> {
        let container = &pod["spec"]["containers"][0];
        let (phase, state) = match text(&container["image"]).ends_with(MISSING_IMAGE) {
            true => (
                "Pending",
                json!({"waiting": {"reason": "ImagePullBackOff"}}),
            ),
            false => self.state(name, pod)?,
        };
        if pod["status"]["phase"] == phase && !pod["status"]["containerStatuses"].is_null() {
            return Ok(());
        }
        let status = json!({"status": {"phase": phase, "containerStatuses": [{
            "name": container["name"], "image": container["image"], "imageID": "",
            "ready": phase == "Running", "restartCount": 0, "state": state,
        }]}});
        let path = Api::core(&format!("pods/{name}/status"));
        self.api
            .request(Method::PATCH, &path, Some(&status))
            .map(drop)
    }

    /// Starts the pod's process if it has none, and returns its phase and container state.
    fn state(&mut self, name: &str, pod: &Value) -> anyhow::Result<(&'static str, Value)> {
        if !self.pods.contains_key(name) {
            let running = Running {
                process: Container::prepare(&self.api, pod, &self.directory.join(name))?.start()?,
                is_terminating: false,
                is_out_of_memory: false,
            };
            self.pods.insert(name.to_owned(), running);
        }
        let running = self.pods.get_mut(name).expect("it was started");
        if running.process.is_running() {
            return Ok(("Running", json!({"running": {}})));
        }
        let terminated = json!({
            "exitCode": running.process.exit_code().unwrap_or(137),
            "reason": if running.is_out_of_memory { "OOMKilled" } else { "Error" },
            "message": running.process.log_text().lines().last(),
        });
        Ok(("Failed", json!({"terminated": terminated})))
    }

    fn terminate(&mut self, name: &str) -> anyhow::Result<()> {
        if let Some(running) = self.pods.get_mut(name) {
            if running.process.is_running() {
                if !std::mem::replace(&mut running.is_terminating, true) {
                    running.process.signal(Signal::SIGTERM);
                }
                return Ok(());
            }
            if running.process.exit_code() == Some(0) {
                self.drained.push(name.to_owned());
            }
        }
        let path = Api::core(&format!("pods/{name}?gracePeriodSeconds=0"));
        self.api.request(Method::DELETE, &path, None).map(drop)
    }
}
