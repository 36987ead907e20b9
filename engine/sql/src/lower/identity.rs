//! The identities by which an operator finds its state in a snapshot. They are stored in
//! savepoints, so their computation must not change.

pub(super) mod meaning;

use std::collections::{BTreeSet, HashSet};

use weir_proto::v1::operator::Kind;
use xxhash_rust::xxh3::xxh3_128;

use crate::rel::operator::{Node, NodeId, consumers};

/// Identities that say what a node means and what it is fed with, not where it stands, so that state is found again after an edit elsewhere
/// in the job. Whether a condition is checked by the source or behind it makes no difference: that depends on who else reads the table.
pub(super) fn uids(nodes: &[Node]) -> Vec<String> {
    let consumers = consumers(nodes);
    let mut uids: Vec<String> = Vec::with_capacity(nodes.len());
    let mut taken = HashSet::new();
    for node in nodes {
        let mut conditions: BTreeSet<&str> = match node.kind {
            Kind::Source(_) => BTreeSet::new(),
            _ => node.conditions.iter().map(String::as_str).collect(),
        };
        let mut identity = format!("{}\n{}", node.name, node.meaning);
        for input in &node.inputs {
            let behind = |at: NodeId, skipped: &str| match nodes[at].inputs.as_slice() {
                [only] if nodes[at].meaning == skipped => only.from,
                _ => at,
            };
            let at = behind(behind(input.from, meaning::WIDTH), meaning::SIZING);
            identity.push_str(&format!("\n{} {}", input.target, uids[at]));
            let from = &nodes[at];
            if matches!(from.kind, Kind::Source(_)) && consumers[at] == 1 {
                conditions.extend(from.conditions.iter().map(String::as_str));
            }
        }
        for condition in conditions {
            identity.push_str(&format!("\nwhere {condition}"));
        }
        uids.push(unique(&identity, &mut taken));
    }
    uids
}

/// Equal nodes are told apart by a number.
fn unique(identity: &str, taken: &mut HashSet<String>) -> String {
    numbered(&format!("{:032x}", xxh3_128(identity.as_bytes())), taken)
}

pub(super) fn numbered(uid: &str, taken: &mut HashSet<String>) -> String {
    let mut unique = uid.to_owned();
    let mut number = 1;
    while !taken.insert(unique.clone()) {
        number += 1;
        unique = format!("{uid}-{number}");
    }
    unique
}
