//! Runs a pod's container as a process, with the pod's arguments, variables and volumes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::Api;
use crate::ports::free_port;
use crate::process::{Process, weir};

/// The chart's paths, which are moved below a container's own directory.
const MOVED_PATHS: [&str; 2] = ["/etc/weir/", "/var/lib/weir"];

/// The first container of a pod.
pub struct Container {
    pub command: Command,
    /// HOST:PORT of the probes.
    pub probe_address: String,
    root: PathBuf,
}

impl Container {
    /// `pod` is a pod or a pod template. `root` stands for the container's file system.
    pub fn prepare(api: &Api, pod: &Value, root: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir_all(root)?;
        let spec = &pod["spec"]["containers"][0];
        let mut container = Self {
            command: weir(),
            probe_address: format!("127.0.0.1:{}", free_port()),
            root: root.to_owned(),
        };
        for mount in list(&spec["volumeMounts"]) {
            let volume = list(&pod["spec"]["volumes"]).find(|it| it["name"] == mount["name"]);
            container.mount(
                api,
                volume.unwrap_or(&Value::Null),
                text(&mount["mountPath"]),
            )?;
        }
        let variables = container.variables(pod, &spec["env"])?;
        let kubeconfig = root.join("kubeconfig");
        let command = &mut container.command;
        command.args(list(&spec["args"]).map(text)).envs(variables);
        command.env("WEIR_METRICS_ADDRESS", &container.probe_address);
        command
            .env("KUBECONFIG", &kubeconfig)
            .env_remove("KUBERNETES_SERVICE_HOST");
        if pod["spec"]["automountServiceAccountToken"] != false {
            let content = api.kubeconfig(text(&pod["spec"]["serviceAccountName"]))?;
            std::fs::write(&kubeconfig, content.to_string())?;
            // kube-rs ignores NO_PROXY, and the API server is on loopback.
            command.env_remove("HTTPS_PROXY");
        }
        Ok(container)
    }

    pub fn start(&mut self) -> anyhow::Result<Process> {
        Process::start(&mut self.command, &self.root.join("log"))
    }

    fn moved(&self, text: &str) -> String {
        let root = self.root.display();
        let move_path = |text: String, path: &str| text.replace(path, &format!("{root}{path}"));
        MOVED_PATHS.into_iter().fold(text.to_owned(), move_path)
    }

    /// Volumes other than ConfigMaps and secrets are empty directories.
    fn mount(&self, api: &Api, volume: &Value, path: &str) -> anyhow::Result<()> {
        let directory = self.root.join(path.trim_start_matches('/'));
        std::fs::create_dir_all(&directory)?;
        if let Some(name) = volume["configMap"]["name"].as_str() {
            let config_map = api.get(&Api::core(&format!("configmaps/{name}")))?;
            for (key, value) in config_map["data"].as_object().context("no data")? {
                std::fs::write(directory.join(key), self.moved(text(value)))?;
            }
        }
        if let Some(name) = volume["secret"]["secretName"].as_str() {
            let secret = api.get(&Api::core(&format!("secrets/{name}")))?;
            let data = secret["data"].as_object().context("no data")?;
            let items = list(&volume["secret"]["items"]);
            let mut files: Vec<_> = items
                .map(|it| (text(&it["key"]), text(&it["path"])))
                .collect();
            if files.is_empty() {
                files.extend(data.keys().map(|key| (key.as_str(), key.as_str())));
            }
            for (key, file) in files {
                let value = data
                    .get(key)
                    .with_context(|| format!("{name} has no {key}"))?;
                std::fs::write(directory.join(file), STANDARD.decode(text(value))?)?;
            }
        }
        Ok(())
    }

    fn variables(&self, pod: &Value, entries: &Value) -> anyhow::Result<BTreeMap<String, String>> {
        let mut variables = BTreeMap::<String, String>::new();
        for entry in list(entries) {
            let field = entry["valueFrom"]["fieldRef"]["fieldPath"].as_str();
            let mut value = match field {
                None => self.moved(entry["value"].as_str().context("unsupported variable")?),
                Some("status.podIP") => "127.0.0.1".to_owned(),
                Some(field) => {
                    let label = field
                        .strip_prefix("metadata.labels['")
                        .context("unsupported field")?;
                    text(&pod["metadata"]["labels"][label.trim_end_matches("']")]).to_owned()
                }
            };
            for (name, earlier) in &variables {
                value = value.replace(&format!("$({name})"), earlier);
            }
            variables.insert(text(&entry["name"]).to_owned(), value);
        }
        Ok(variables)
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}
