//! Debounces a symptom.

use weir_proto::v1::ApplicationHealth;

#[derive(Debug, Default)]
pub(super) struct Latch {
    reported: Option<ApplicationHealth>,
    /// Since when the observations have contradicted `reported`.
    differs_since_ms: Option<i64>,
}

impl Latch {
    pub fn is_set(&self) -> bool {
        self.reported.is_some()
    }

    /// Reports `symptom` after it has been present for `set_after_ms` without a break, and until it
    /// has been absent for `clear_after_ms` without a break.
    pub fn update(
        &mut self,
        symptom: Option<ApplicationHealth>,
        now_ms: i64,
        set_after_ms: i64,
        clear_after_ms: i64,
    ) -> Option<ApplicationHealth> {
        let delay_ms = match (symptom.is_some(), self.is_set()) {
            (true, false) => set_after_ms,
            (false, true) => clear_after_ms,
            _ => 0,
        };
        if now_ms - *self.differs_since_ms.get_or_insert(now_ms) >= delay_ms {
            self.reported = symptom;
            self.differs_since_ms = None;
        }
        self.reported.clone()
    }
}
