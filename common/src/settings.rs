//! The job settings that have an effect. Each is declared once, with its key, type, default, impact and description.
//!
//! `docs/reference/settings.md` is tested against these declarations. The keys of Flink that Weir only accepts are listed by the SQL session.

mod checkpoints;
mod client;
mod declaration;
mod job;
mod kind;
mod queries;
mod scheduling;
mod sinks;
mod user_code;

pub use checkpoints::*;
pub use client::*;
pub use declaration::{Declaration, DefaultValue, InvalidValue, Setting, Value};
pub use job::*;
pub use kind::{Kind, Refusal};
pub use queries::*;
pub use scheduling::*;
pub use sinks::*;
pub use user_code::*;

/// The settings that keep state across a kind of edit.
pub const ALLOWANCES: [&Setting<bool>; 4] = [
    &ALLOW_CHANGED_FILTERS,
    &ALLOW_CHANGED_SOURCES,
    &ALLOW_CHANGED_EXPRESSIONS,
    &ALLOW_CHANGED_FUNCTIONS,
];

pub fn all() -> impl Iterator<Item = &'static Declaration> {
    let groups = [
        job::DECLARATIONS,
        checkpoints::DECLARATIONS,
        scheduling::DECLARATIONS,
        queries::DECLARATIONS,
        sinks::DECLARATIONS,
        user_code::DECLARATIONS,
        client::DECLARATIONS,
    ];
    groups.into_iter().flatten().copied()
}

/// The setting with this current or older key.
pub fn find(key: &str) -> Option<&'static Declaration> {
    all().find(|setting| setting.key == key || setting.older_keys.contains(&key))
}
