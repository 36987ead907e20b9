//! Parameters by name.

use std::collections::BTreeMap;
use std::hash::Hash;

use weir_common::impact::{Impact, Rule};

use crate::definition::{Digest, digest};

#[derive(Clone)]
pub(crate) struct Parameter {
    /// One for each occurrence.
    pub values: Vec<Digest>,
    pub impact: Impact,
}

/// By "setting 'KEY'", "option 'KEY'" or "MESSAGE.FIELD". Those with their default are left out.
#[derive(Default, Clone)]
pub(crate) struct Parameters(pub BTreeMap<String, Parameter>);

impl Parameters {
    /// Ignores what needs no comparison.
    pub fn add(&mut self, name: impl Into<String>, impact: Impact, value: impl Hash) {
        if is_recorded(impact) {
            let values = Vec::new();
            let parameter = self
                .0
                .entry(name.into())
                .or_insert(Parameter { values, impact });
            parameter.values.push(digest(&value));
        }
    }
}

pub(super) fn is_recorded(impact: Impact) -> bool {
    !matches!(
        impact.rule(),
        None | Some(Rule::Compared | Rule::Internal | Rule::StartPosition)
    )
}
