//! What job managers tell a client about the leader, and which one to ask next.

use tonic::Status;
use tonic::metadata::MetadataValue;

const LEADER_KEY: &str = "weir-leader";
const LEADER_CHANGE_KEY: &str = "weir-leader-change";
/// Two job managers may each take the other for the leader.
const REDIRECTS_MAX: usize = 3;

/// Adds the leader's address to the metadata of `status`.
pub fn name_leader(mut status: Status, leader: &str) -> Status {
    if let Ok(value) = MetadataValue::try_from(leader) {
        status.metadata_mut().insert(LEADER_KEY, value);
    }
    status
}

/// The `HOST:PORT` of the leader that a refusal names.
pub fn leader_of(status: &Status) -> Option<&str> {
    let leader = status.metadata().get(LEADER_KEY)?.to_str().ok()?;
    (!leader.is_empty()).then_some(leader)
}

/// How a missing or changing leader has made a call fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderChange {
    /// No leader has received the call.
    NotDelivered,
    /// The call may have taken effect.
    Interrupted,
}

impl LeaderChange {
    /// Adds this to the metadata of `status`.
    pub fn mark(self, mut status: Status) -> Status {
        let value = MetadataValue::from_static(self.name());
        status.metadata_mut().insert(LEADER_CHANGE_KEY, value);
        status
    }

    /// `None` if the call has failed for another reason.
    pub fn of(status: &Status) -> Option<Self> {
        let Some(value) = status.metadata().get(LEADER_CHANGE_KEY) else {
            // A follower that cannot forward the call only names the leader.
            return leader_of(status).map(|_| Self::NotDelivered);
        };
        let all = [Self::NotDelivered, Self::Interrupted];
        all.into_iter().find(|change| value == change.name())
    }

    /// What the failure of a connection means for the call on it.
    pub fn of_transport(error: &(dyn std::error::Error + 'static)) -> Self {
        let mut causes = std::iter::successors(Some(error), |error| error.source());
        if causes.any(|cause| cause.is::<tonic::ConnectError>()) {
            Self::NotDelivered
        } else {
            Self::Interrupted
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::NotDelivered => "not-delivered",
            Self::Interrupted => "interrupted",
        }
    }
}

/// The search for the leader. It follows redirects, and otherwise asks the configured job managers in turn.
#[derive(Debug)]
pub struct Leaders {
    configured: Vec<String>,
    turn: usize,
    named: Option<String>,
    redirects: usize,
}

impl Leaders {
    /// `None` without addresses.
    pub fn new(configured: &[String]) -> Option<Self> {
        (!configured.is_empty()).then(|| Self {
            configured: configured.to_vec(),
            turn: 0,
            named: None,
            redirects: 0,
        })
    }

    /// The job manager to ask.
    pub fn current(&self) -> &str {
        self.named.as_ref().unwrap_or(&self.configured[self.turn])
    }

    /// The current job manager has served a call.
    pub fn confirm(&mut self) {
        self.redirects = 0;
    }

    /// The current job manager has failed, and may have named the leader. Returns whether all have now been asked.
    pub fn advance(&mut self, named: Option<&str>) -> bool {
        let named = named.filter(|named| *named != self.current());
        if let Some(named) = named.filter(|_| self.redirects < REDIRECTS_MAX) {
            self.named = Some(named.to_owned());
            self.redirects += 1;
            return false;
        }
        (self.named, self.redirects) = (None, 0);
        self.turn = (self.turn + 1) % self.configured.len();
        self.turn == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The job managers that are asked in one round, if each names the leader that `names` gives.
    fn round(names: impl Fn(&str) -> Option<&'static str>) -> String {
        let mut leaders = Leaders::new(&["a".to_owned(), "b".to_owned()]).unwrap();
        let mut asked = String::new();
        loop {
            let current = leaders.current().to_owned();
            asked += &current;
            if leaders.advance(names(&current)) {
                return asked;
            }
        }
    }

    #[test]
    fn no_redirect_keeps_a_configured_job_manager_from_being_asked() {
        assert_eq!(round(|_| None), "ab");
        assert_eq!(round(|asked| (asked == "a").then_some("x")), "axb");
        assert_eq!(round(|asked| (asked == "a").then_some("a")), "ab");
        let each_other = |asked: &str| match asked {
            "a" => Some("x"),
            "x" => Some("a"),
            _ => None,
        };
        assert_eq!(round(each_other), "axaxb");
    }
}
