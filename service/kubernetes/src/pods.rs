//! The provisioner backend that runs each task manager as a pod.
//!
//! Pods are created from a `PodTemplate` object, which also owns them: when `helm uninstall`
//! deletes the template, Kubernetes deletes the pods. Labels and annotations hold everything that
//! a new leader needs to adopt them.

mod manifest;
mod state;
#[cfg(test)]
mod tests;

use futures::FutureExt;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Pod, PodTemplate};
use kube::Api;
use kube::api::{DeleteParams, ListParams, PostParams};
use weir_common::config::Config;
use weir_provisioner::{Backend, BackendError, Instance, InstanceSpec, StopMode};

use crate::Error;

/// Creates, lists and deletes the pods of one pod template.
pub struct PodBackend {
    pods: Api<Pod>,
    templates: Api<PodTemplate>,
    template: String,
    slots: u32,
}

impl PodBackend {
    /// Makes no request, so that a job manager starts while the API server is down.
    pub async fn connect(config: &Config) -> Result<Self, Error> {
        let settings = &config.provisioner.kubernetes;
        let template = settings.pod_template.clone().ok_or(Error::NoPodTemplate)?;
        let client = crate::connect().await?;
        let own_namespace = client.default_namespace();
        let namespace = settings.namespace.as_deref().unwrap_or(own_namespace);
        Ok(Self {
            pods: Api::namespaced(client.clone(), namespace),
            templates: Api::namespaced(client.clone(), namespace),
            template,
            slots: config.taskmanager.slots,
        })
    }

    async fn read_template(&self) -> Result<Option<PodTemplate>, Error> {
        let action = format!("read the pod template {}", self.template);
        let template = self.templates.get_opt(&self.template).await;
        template.map_err(Error::during(action))
    }

    async fn list_pods(&self) -> Result<Vec<Instance>, BackendError> {
        let selector = format!("{}={}", manifest::TEMPLATE_LABEL, self.template);
        let pods = self
            .pods
            .list(&ListParams::default().labels(&selector))
            .await;
        let pods = pods.map_err(Error::during("list the task manager pods"))?;
        let revision = self
            .read_template()
            .await?
            .map(|it| manifest::revision(&it));
        let instance = |pod| state::instance(pod, revision.as_deref());
        Ok(pods.items.iter().filter_map(instance).collect())
    }

    async fn create_pod(&self, spec: &InstanceSpec) -> Result<(), BackendError> {
        let template = self.read_template().await?.ok_or_else(|| {
            BackendError(format!(
                "the pod template {} does not exist; check provisioner.kubernetes.pod_template",
                self.template
            ))
        })?;
        let pod = manifest::pod(&template, spec)?;
        match self.pods.create(&PostParams::default(), &pod).await {
            Ok(_) => Ok(()),
            // The response to an earlier attempt was lost.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            Err(error) => Err(Error::during("create a task manager pod")(error).into()),
        }
    }

    async fn delete_pod(&self, instance: &str, mode: StopMode) -> Result<(), BackendError> {
        let name = manifest::pod_name(&self.template, instance);
        let parameters = match mode {
            // The kubelet sends SIGTERM and waits for the pod's termination grace period.
            StopMode::Drain => DeleteParams::default(),
            // Also removes the pod of a node that no longer responds.
            StopMode::Kill => DeleteParams::default().grace_period(0),
        };
        let deleted = self.pods.delete_opt(&name, &parameters).await;
        deleted.map_err(Error::during(format!("delete the pod {name}")))?;
        Ok(())
    }
}

impl From<Error> for BackendError {
    fn from(error: Error) -> Self {
        Self(error.to_string())
    }
}

impl Backend for PodBackend {
    fn slots(&self) -> u32 {
        self.slots
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Instance>, BackendError>> {
        self.list_pods().boxed()
    }

    fn start<'a>(&'a self, spec: &'a InstanceSpec) -> BoxFuture<'a, Result<(), BackendError>> {
        self.create_pod(spec).boxed()
    }

    fn stop<'a>(
        &'a self,
        name: &'a str,
        mode: StopMode,
    ) -> BoxFuture<'a, Result<(), BackendError>> {
        self.delete_pod(name, mode).boxed()
    }
}
