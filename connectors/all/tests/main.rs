//! Tests of what the registry does for all connectors.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod local_paths;
mod names;
mod secrets;
mod throttle;
mod watermarks;
