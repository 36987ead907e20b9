//! The native ends of a table whose connector runs in a JVM. They have no state: the connector keeps its own.

pub mod record;
mod sink;
mod source;

pub use sink::JarSink;
pub use source::JarSource;
