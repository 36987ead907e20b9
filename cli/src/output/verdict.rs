//! How commands show the verdict on an edit.

use serde_json::{Value, json};
use weir_proto::v1::EditVerdict;
use weir_proto::v1::edit_verdict::Kind;

use crate::output::terminal::{notice, printable};

pub fn sentence(verdict: &EditVerdict) -> String {
    match verdict.kind() {
        Kind::Exact => "Verdict: exact. Keyed sinks and open windows end up as if this query had read all input.".to_owned(),
        Kind::FromNowOn | Kind::Unspecified => format!("Verdict: from now on: {}.", printable(&verdict.summary)),
    }
}

/// Prints it on standard error.
pub fn announce(verdict: Option<&EditVerdict>) {
    verdict.inspect(|verdict| notice(&sentence(verdict)));
}

/// Adds the keys `verdict` and `verdict_summary` to an object. Both are null without a verdict.
pub fn with_fields(mut object: Value, verdict: Option<&EditVerdict>) -> Value {
    object["verdict"] = json!(verdict.map(|verdict| match verdict.kind() {
        Kind::Exact => "exact",
        Kind::FromNowOn | Kind::Unspecified => "from-now-on",
    }));
    object["verdict_summary"] = json!(verdict.map(|verdict| &verdict.summary));
    object
}
