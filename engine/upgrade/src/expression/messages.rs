//! Generated from `version1.proto`.

#![allow(missing_docs, unreachable_pub, clippy::all)]

include!(concat!(env!("OUT_DIR"), "/version1.rs"));

pub use literal::Value;
pub use node::Kind as NodeKind;
pub use r#type::Kind as TypeKind;
