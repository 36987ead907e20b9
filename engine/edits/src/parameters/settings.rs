//! The parameters among job settings.

use std::collections::BTreeMap;

use weir_common::impact::{Impact, Rule};
use weir_common::settings::{self, DefaultValue};
use weir_connectors_api::ConnectorRegistry;

use super::recorded::{Recorded, digest};

pub(super) fn record_settings(
    values: &BTreeMap<String, String>,
    connectors: ConnectorRegistry,
    recorded: &mut Recorded,
) {
    for (key, value) in values {
        let declared = settings::find(key);
        let default = declared.map(|setting| setting.default);
        if matches!(default, Some(DefaultValue::Value(default)) if value.eq_ignore_ascii_case(default))
        {
            continue;
        }
        // Operators and built-in connectors read only declared settings.
        let impact = declared.map_or(Impact::Results(Rule::UserCode), |setting| setting.impact);
        recorded.add(
            format!("setting '{key}'"),
            impact,
            digest(connectors.redact_option(key, value)),
        );
    }
}
