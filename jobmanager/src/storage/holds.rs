//! Checkpoints that are kept for queries of their state. Only the leader knows them, so a failover ends them. Pure.

use std::collections::HashMap;

use weir_proto::v1::{self, operator::Kind};

/// For submitting a query.
const HOLD_MS: i64 = 10 * 60_000;
/// For each application, not counting those that a job reads.
const MAX_IDLE: usize = 8;

/// Newest first.
#[derive(Default)]
pub struct Holds(Vec<Hold>);

struct Hold {
    application: String,
    path: String,
    until_ms: i64,
}

#[derive(Debug, Clone)]
pub struct Held {
    pub path: String,
    /// Otherwise the query is only expected.
    pub is_read: bool,
}

impl Holds {
    pub fn add(&mut self, application: &str, path: &str, now_ms: i64) {
        self.0.retain(|hold| hold.path != path);
        let hold = Hold {
            application: application.to_owned(),
            path: path.to_owned(),
            until_ms: now_ms + HOLD_MS,
        };
        self.0.insert(0, hold);
    }

    /// Forgets the holds that have ended, and returns the others.
    pub fn current(&mut self, now_ms: i64, is_read: impl Fn(&str) -> bool) -> Vec<Held> {
        let mut idle: HashMap<String, usize> = HashMap::new();
        let mut held = Vec::new();
        self.0.retain(|hold| {
            let is_read = is_read(&hold.path);
            let count = idle.entry(hold.application.clone()).or_default();
            *count += usize::from(!is_read);
            let stays = is_read || (*count <= MAX_IDLE && now_ms < hold.until_ms);
            held.extend(stays.then(|| Held {
                path: hold.path.clone(),
                is_read,
            }));
            stays
        });
        held
    }
}

/// Whether the job has a `savepoint` table with this path. An ended job has no graph.
pub fn reads(job: &v1::JobRecord, path: &str) -> bool {
    let vertices = job.graph.iter().flat_map(|graph| &graph.vertices);
    vertices
        .flat_map(|vertex| &vertex.chain)
        .any(|operator| match &operator.kind {
            Some(Kind::Source(source)) => {
                source.connector == "savepoint"
                    && source
                        .options
                        .get("path")
                        .is_some_and(|named| named == path)
            }
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reader_extends_a_hold() {
        let mut holds = Holds::default();
        holds.add("other", "other/1", 1);
        for checkpoint in 0..20 {
            holds.add("orders", &format!("orders/{checkpoint}"), 0);
        }
        let is_read = |path: &str| path == "orders/0";
        assert_eq!(holds.current(1, is_read).len(), MAX_IDLE + 2);
        let held = holds.current(HOLD_MS, is_read);
        let paths = Vec::from_iter(held.iter().map(|held| (held.path.as_str(), held.is_read)));
        assert_eq!(paths, [("orders/0", true), ("other/1", false)]);
        assert!(holds.current(HOLD_MS + 1, |_| false).is_empty());
    }
}
