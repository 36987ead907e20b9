//! The definition of an application: the YAML file, its protobuf form, validation and defaults.
//!
//! [`ApplicationFile`] is what users write, in a file or in a Kubernetes resource. The API and the
//! replicated log hold a `v1::ApplicationSpec`, in which zero values mean the defaults, so read
//! it through [`SpecExt`].

mod defaults;
mod error;
mod file;
mod project;
#[cfg(test)]
mod tests;
mod validate;
mod workers;
mod yaml;

pub use defaults::{
    AutoscalingPolicy, DEFAULT_AUTOSCALING_MAX, DEFAULT_CHECKPOINT_INTERVAL, DEFAULT_MAX_LAG,
    DEFAULT_SNAPSHOTS_KEPT, Schedule, SpecExt, nonzero,
};
pub use error::SpecError;
pub use file::{ApplicationFile, Autoscaling, Checkpoints, Isolation, Snapshots};
pub use project::{Environment, ProjectFile};
pub(crate) use validate::DESCRIPTION_MAX;
pub use validate::{NAME_MAX, check_name, check_snapshot_name, program_kind, validate};
pub use workers::worker_fields;
