//! Access to AWS, shared by all connectors of its services: Flink's `aws.*` options ([`AwsOptions`]), the clients' configuration with one TLS
//! provider and time-outs, and what an error means ([`Failure`]).
//!
//! The SDK itself does not retry: a connector knows better what may be repeated, how often and in which order.

use weir_connectors_api::SecretOption;

mod ask;
mod credentials;
mod endpoint;
mod failure;
mod glue;
mod option_classes;
mod options;
mod profile;
mod signer;

pub use ask::{ask, ask_if_allowed};
pub use credentials::Credentials;
pub use failure::{Class, Failure};
pub use glue::Glue;
pub use option_classes::OPTION_CLASSES;
pub use options::{AwsOptions, max_concurrency, read_timeout};
pub use signer::Signer;

/// Also of the providers that are nested under `aws.credentials.role.provider`.
pub const SECRETS: &[SecretOption] = &[SecretOption::Value("basic.secretkey")];
