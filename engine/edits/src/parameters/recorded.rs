//! Collects parameters in the form that snapshots store.

use weir_common::impact::{Impact, Rule};
use weir_common::key_group::hash_key;
use weir_proto::v1;
use weir_proto::v1::parameters::{Parameter, Rule as StoredRule};

#[derive(Default, Clone)]
pub(super) struct Recorded {
    pub general: v1::Parameters,
    /// Those that only user-defined functions and connector jars see.
    pub user_code: v1::Parameters,
}

impl Recorded {
    /// Ignores what needs no comparison.
    pub fn add(&mut self, name: String, impact: Impact, value: String) {
        if let Some(parameter) = self.entry(name, impact) {
            parameter.values.push(value);
        }
    }

    pub fn add_of_column(&mut self, name: String, impact: Impact, value: String) {
        if let Some(parameter) = self.entry(name, impact) {
            parameter.values.push(value);
            parameter.is_of_column = true;
        }
    }

    /// For an operator whose user code is its own.
    pub fn into_all(mut self) -> v1::Parameters {
        self.general.by_name.append(&mut self.user_code.by_name);
        self.general
    }

    fn entry(&mut self, name: String, impact: Impact) -> Option<&mut Parameter> {
        let rule = stored_rule(impact)?;
        let parameters = if impact.rule() == Some(Rule::UserCode) {
            &mut self.user_code
        } else {
            &mut self.general
        };
        let parameter = parameters.by_name.entry(name).or_default();
        parameter.set_rule(rule);
        Some(parameter)
    }
}

pub(super) fn is_recorded(impact: Impact) -> bool {
    stored_rule(impact).is_some()
}

fn stored_rule(impact: Impact) -> Option<StoredRule> {
    let is_identity = matches!(impact, Impact::Identity(_));
    Some(match impact.rule()? {
        Rule::Compared | Rule::Internal | Rule::StartPosition => return None,
        Rule::Unproved if is_identity => StoredRule::Location,
        Rule::Unproved | Rule::Encoding => StoredRule::Unproved,
        Rule::FromNowOn if is_identity => StoredRule::Address,
        Rule::FromNowOn | Rule::UserCode => StoredRule::FromNowOn,
        Rule::Tolerance => StoredRule::Tolerance,
        Rule::Retention => StoredRule::Retention,
        Rule::Watermark => StoredRule::Watermark,
    })
}

pub(super) fn digest(value: impl AsRef<[u8]>) -> String {
    format!("#{:016x}", hash_key(value.as_ref()))
}
