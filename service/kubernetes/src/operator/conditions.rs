//! Status conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

pub(super) const READY: &str = "Ready";
const MESSAGE_BYTES: usize = 8192;

/// The content of a condition, and of the event that announces it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    /// `None` is Unknown.
    pub holds: Option<bool>,
    pub reason: &'static str,
    pub message: String,
    pub is_warning: bool,
}

impl Finding {
    pub fn good(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            holds: Some(true),
            reason,
            message: message.into(),
            is_warning: false,
        }
    }

    /// The condition is false, but needs no attention.
    pub fn waiting(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            holds: Some(false),
            ..Self::good(reason, message)
        }
    }

    pub fn bad(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            is_warning: true,
            ..Self::waiting(reason, message)
        }
    }

    pub fn unknown(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            holds: None,
            ..Self::bad(reason, message)
        }
    }

    /// Sets the condition `kind`. Returns whether its reason has changed.
    pub fn record(
        &self,
        conditions: &mut Vec<Condition>,
        kind: &str,
        generation: Option<i64>,
        now: Timestamp,
    ) -> bool {
        let mut next = Condition {
            type_: kind.to_owned(),
            status: match self.holds {
                Some(true) => "True",
                Some(false) => "False",
                None => "Unknown",
            }
            .to_owned(),
            reason: self.reason.to_owned(),
            message: truncate(&self.message, MESSAGE_BYTES),
            observed_generation: generation,
            last_transition_time: Time(now),
        };
        let Some(previous) = conditions.iter_mut().find(|it| it.type_ == kind) else {
            conditions.push(next);
            return true;
        };
        if previous.status == next.status {
            next.last_transition_time = previous.last_transition_time.clone();
        }
        let has_changed = previous.reason != next.reason;
        *previous = next;
        has_changed
    }
}

pub(super) fn truncate(text: &str, max_bytes: usize) -> String {
    const ELLIPSIS: &str = "...";
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(max_bytes.saturating_sub(ELLIPSIS.len()));
    format!("{}{ELLIPSIS}", &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_transition_time_follows_the_status() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut conditions = Vec::new();
        let mut record = |finding: Finding, second| {
            let has_changed = finding.record(&mut conditions, READY, Some(1), at(second));
            (has_changed, conditions[0].last_transition_time.0)
        };
        assert_eq!(record(Finding::waiting("A", "1"), 1), (true, at(1)));
        assert_eq!(record(Finding::waiting("A", "2"), 2), (false, at(1)));
        assert_eq!(record(Finding::bad("B", "3"), 3), (true, at(1)));
        assert_eq!(record(Finding::good("C", "4"), 4), (true, at(4)));
    }

    #[test]
    fn text_is_cut_between_characters() {
        assert_eq!(truncate("ääää", 8), "ääää");
        assert_eq!(truncate("ääää", 6), "ä...");
    }
}
