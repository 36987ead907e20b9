//! Which sessions are open, and which one a row belongs to. Times are in milliseconds.
//!
//! A row opens a session from its time to its time plus the gap. Sessions of a key that touch become one.

use weir_dataflow::Result;

use crate::codec::{Reader, put_signed};
use crate::state::Value;

/// An open session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Session {
    /// Inclusive.
    pub start: i64,
    /// Exclusive: the last row's time plus the gap.
    pub end: i64,
    /// Its name in the state: the start that it had first. No other open session of its key has it.
    pub id: i64,
}

/// What a row did.
#[derive(Debug, PartialEq, Eq)]
pub enum Placed {
    /// Its session had ended.
    Late,
    /// It has opened a session.
    Opened,
    /// It is in this session, with which others have become one.
    In { id: i64, merged: Vec<i64> },
}

/// The open sessions of one key.
#[derive(Debug, Default)]
pub struct Sessions(pub Vec<Session>);

impl Sessions {
    /// Adds a row, given as the session that it would open.
    pub fn place(&mut self, row: Session, watermark_ms: i64) -> Placed {
        if let [only] = self.0.as_mut_slice()
            && (only.start..=only.end).contains(&row.start)
        {
            only.end = only.end.max(row.end);
            return Placed::In {
                id: only.id,
                merged: Vec::new(),
            };
        }
        let touches = |session: &&Session| session.touches(&row);
        let mut touched: Vec<Session> = self.0.iter().filter(touches).copied().collect();
        touched.sort_unstable_by_key(|session| session.start);
        let end = touched
            .iter()
            .map(|session| session.end)
            .fold(row.end, i64::max);
        if end.saturating_sub(1) <= watermark_ms {
            return Placed::Late;
        }
        let Some((first, others)) = touched.split_first() else {
            // Most keys never have a second session.
            self.0.reserve_exact(usize::from(self.0.is_empty()));
            self.0.push(row);
            return Placed::Opened;
        };
        self.0.retain(|session| !others.contains(session));
        for session in self.0.iter_mut().filter(|session| session.id == first.id) {
            (session.start, session.end) = (session.start.min(row.start), end);
        }
        Placed::In {
            id: first.id,
            merged: others.iter().map(|session| session.id).collect(),
        }
    }

    /// Removes the session that ends first.
    pub fn take_earliest(&mut self) -> Option<Session> {
        let at = (0..self.0.len()).min_by_key(|at| self.0[*at].end)?;
        Some(self.0.swap_remove(at))
    }

    /// The watermark that ends the earliest session.
    pub fn due_ms(&self) -> Option<i64> {
        self.0.iter().map(Session::due_ms).min()
    }
}

impl Session {
    /// Whether the two become one.
    pub fn touches(&self, other: &Self) -> bool {
        self.start <= other.end && other.start <= self.end
    }

    /// The watermark that ends it.
    pub fn due_ms(&self) -> i64 {
        self.end.saturating_sub(1)
    }
}

impl Value for Sessions {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn memory(&self) -> usize {
        self.0.capacity() * size_of::<Session>()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let times = self
            .0
            .iter()
            .flat_map(|session| [session.start, session.end, session.id]);
        times.for_each(|time| put_signed(time, out));
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let mut sessions = Vec::with_capacity(1);
        while !reader.0.is_empty() {
            let (start, end, id) = (reader.signed()?, reader.signed()?, reader.signed()?);
            sessions.push(Session { start, end, id });
        }
        Ok(Self(sessions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The session of a row with a gap of 10, and those that were merged into it. `None` if the row is late.
    fn place(sessions: &mut Sessions, time: i64, watermark_ms: i64) -> Option<(i64, Vec<i64>)> {
        let (start, end, id) = (time, time + 10, time);
        match sessions.place(Session { start, end, id }, watermark_ms) {
            Placed::Late => None,
            Placed::Opened => Some((id, vec![])),
            Placed::In { id, merged } => Some((id, merged)),
        }
    }

    #[test]
    fn sessions_grow_and_become_one() {
        let mut sessions = Sessions::default();
        for (time, id) in [(100, 100), (110, 100), (140, 140), (130, 140), (125, 140)] {
            assert_eq!(place(&mut sessions, time, 0), Some((id, vec![])), "{time}");
        }
        assert_eq!(place(&mut sessions, 118, 0), Some((100, vec![140])));
        assert_eq!(sessions.due_ms(), Some(149));
        let (start, end, id) = (100, 150, 100);
        assert_eq!(sessions.take_earliest(), Some(Session { start, end, id }));
        assert!(sessions.is_empty());
    }

    #[test]
    fn a_row_is_late_if_its_session_has_ended() {
        let mut sessions = Sessions::default();
        assert_eq!(place(&mut sessions, 90, 99), None);
        assert_eq!(place(&mut sessions, 95, 99), Some((95, vec![])));
        // With an open session it goes on.
        assert_eq!(place(&mut sessions, 86, 99), Some((95, vec![])));
        assert_eq!(place(&mut Sessions::default(), 86, 99), None);
    }
}
