//! `provisioner.*`: the task managers that the leader starts and stops.

use serde::{Deserialize, Serialize};

use super::values;

/// Limits and timing of provisioning.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProvisionerConfig {
    /// How task managers are started.
    pub backend: ProvisionerBackend,
    /// Shared task managers that run even without jobs.
    pub min_task_managers: u32,
    /// The most that are provisioned, shared and dedicated together.
    pub max_task_managers: u32,
    /// Free shared slots that are kept ready for the next job.
    pub spare_slots: u32,
    /// A task manager is removed after it has been unnecessary for this long.
    #[serde(deserialize_with = "values::millis")]
    pub idle_timeout_ms: u64,
    /// Jobs are moved off a surplus task manager after this long; 0 for never.
    #[serde(deserialize_with = "values::millis")]
    pub consolidation_delay_ms: u64,
    /// A task manager that has not registered after this long is replaced.
    #[serde(deserialize_with = "values::millis")]
    pub start_timeout_ms: u64,
    /// A task manager that stays silent for this long after its heartbeat timeout is killed.
    #[serde(deserialize_with = "values::millis")]
    pub unresponsive_timeout_ms: u64,
    /// Task manager crashes after which an application gets its own task managers; 0 for never.
    pub isolate_after_crashes: u32,
    /// Settings of the `process` backend.
    pub process: ProcessProvisionerConfig,
    /// Settings of the `kubernetes` backend.
    pub kubernetes: KubernetesProvisionerConfig,
}

/// How task managers are started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProvisionerBackend {
    /// All task managers are started by hand.
    #[default]
    None,
    /// As child processes of the job manager.
    Process,
    /// As pods.
    Kubernetes,
}

/// Task managers as child processes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProcessProvisionerConfig {
    /// After its job manager is killed, a task manager waits this long to be adopted, then exits.
    #[serde(deserialize_with = "values::millis")]
    pub orphan_timeout_ms: u64,
}

/// Task managers as pods.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct KubernetesProvisionerConfig {
    /// Namespace of the pods. Absent: that of the job manager.
    pub namespace: Option<String>,
    /// Name of the `PodTemplate` object from which pods are created. Required.
    pub pod_template: Option<String>,
}

impl Default for ProvisionerConfig {
    fn default() -> Self {
        Self {
            backend: ProvisionerBackend::None,
            min_task_managers: 0,
            max_task_managers: 64,
            spare_slots: 0,
            idle_timeout_ms: 30_000,
            consolidation_delay_ms: 120_000,
            start_timeout_ms: 300_000,
            unresponsive_timeout_ms: 15_000,
            isolate_after_crashes: 3,
            process: ProcessProvisionerConfig::default(),
            kubernetes: KubernetesProvisionerConfig::default(),
        }
    }
}

impl Default for ProcessProvisionerConfig {
    fn default() -> Self {
        Self {
            orphan_timeout_ms: 10_000,
        }
    }
}
