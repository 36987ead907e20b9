//! Errors of the Kubernetes integration.

use std::time::Duration;
use weir_common::problem::with_causes;

/// Why the operator or the pod backend cannot do its work.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "cannot configure a Kubernetes client: {0}; set KUBECONFIG, or run in a pod that mounts a \
         service account token"
    )]
    NoCluster(String),
    #[error(
        "provisioner.kubernetes.pod_template is required with the kubernetes backend; set it to \
         the name of a PodTemplate"
    )]
    NoPodTemplate,
    #[error(
        "the custom resource definition {0} is not installed; install the Helm chart with \
         operator.enabled=true"
    )]
    NoDefinition(String),
    #[error("failed to {action}: {}", describe(cause))]
    Kubernetes {
        action: String,
        cause: Box<kube::Error>,
    },
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    #[error("cannot set up the connection to the job managers: {0}")]
    Connection(String),
}

impl Error {
    /// For `map_err`. `action` completes "failed to".
    pub(crate) fn during(action: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        move |cause| Self::Kubernetes {
            action: action.into(),
            cause: Box::new(cause),
        }
    }

    /// Whether another writer changed the object after it was read.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Kubernetes { cause, .. } if has_code(cause, 409))
    }
}

pub(crate) fn has_code(error: &kube::Error, code: u16) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == code)
}

/// The API server's own message, without the dump of the response that `Display` adds.
pub(crate) fn describe(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        other => with_causes(other.to_string(), std::error::Error::source(other)),
    }
}
