//! Decides whether a refusal by an external system ends the job or restarts it.
//!
//! Denied access or a missing resource at the first contact is a configuration mistake, which a restart cannot fix. Once the job has used the
//! system, the same response usually means a rotated credential or a policy update, so the restart strategy applies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use weir_dataflow::{Error, OperatorInfo};

/// Whether the job has used a system successfully. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub struct Established(Arc<AtomicBool>);

impl Established {
    /// A configuration mistake would have ended the first attempt, so later attempts count as established.
    pub fn new(info: &OperatorInfo) -> Self {
        Self(Arc::new(AtomicBool::new(info.attempt.0 > 1)))
    }

    /// Records a successful read or write.
    pub fn confirm(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Makes a configuration error recoverable if the system has been used before.
    pub fn classify(&self, system: &'static str, error: Error) -> Error {
        match error {
            Error::Config(message) if self.0.load(Ordering::Relaxed) => {
                let rest = message.strip_prefix(&format!("{system}: "));
                let message = rest.unwrap_or(&message).to_owned();
                Error::External { system, message }
            }
            error => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_common::ids::AttemptId;

    use super::*;
    use crate::testing::info;

    #[test]
    fn a_refusal_is_final_only_at_the_first_contact() {
        let denied = || Error::Config("kafka: denied".to_owned());
        let first = Established::new(&info(0, 1));
        assert!(first.classify("kafka", denied()).is_fatal());
        first.confirm();
        let error = first.classify("kafka", denied());
        assert!(!error.is_fatal());
        assert_eq!(error.to_string(), "kafka: denied");
        let bad_record = Error::Data("bad record".to_owned());
        assert!(first.classify("kafka", bad_record).is_fatal());
        let restarted = Established::new(&OperatorInfo {
            attempt: AttemptId(2),
            ..info(0, 1)
        });
        assert!(!restarted.classify("kafka", denied()).is_fatal());
    }
}
