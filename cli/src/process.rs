//! What any `weir` process may need: its allocator, signals and metrics endpoint.

pub mod allocator;
mod interrupts;
pub mod metrics_http;

pub use interrupts::Interrupts;
