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
    /// It describes a column, and is compared only if both versions have that.
    pub is_of_column: bool,
}

/// By "setting 'KEY'", "option 'KEY'" or "MESSAGE.FIELD". Those with their default are left out.
#[derive(Default, Clone)]
pub(crate) struct Parameters(pub BTreeMap<String, Parameter>);

impl Parameters {
    /// Ignores what needs no comparison, and returns `None` then.
    pub fn add(
        &mut self,
        name: impl Into<String>,
        impact: Impact,
        value: impl Hash,
    ) -> Option<&mut Parameter> {
        if !is_recorded(impact) {
            return None;
        }
        let parameter = self.0.entry(name.into()).or_insert(Parameter {
            values: Vec::new(),
            impact,
            is_of_column: false,
        });
        parameter.values.push(digest(&value));
        Some(parameter)
    }
}

pub(super) fn is_recorded(impact: Impact) -> bool {
    !matches!(
        impact.rule(),
        None | Some(Rule::Compared | Rule::Internal | Rule::StartPosition)
    )
}
