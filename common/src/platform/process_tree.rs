//! Finds the processes that a worker has started.

use std::collections::BTreeMap;
use std::fs;

/// The list is not read atomically, so it can contain a cycle.
const DEPTH_MAX: usize = 64;

/// Each process that is in one of these process groups or descends from a member, with that group.
pub fn members(groups: &[i32]) -> Vec<(i32, i32)> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let all: BTreeMap<_, _> = ids
        .filter_map(|id| Some((id, parent_and_group(id)?)))
        .collect();
    let with_group = |id: &i32| {
        let lineage = std::iter::successors(all.get(id), |(parent, _)| all.get(parent));
        let (_, group) = lineage
            .take(DEPTH_MAX)
            .find(|(_, group)| groups.contains(group))?;
        Some((*id, *group))
    };
    all.keys().filter_map(with_group).collect()
}

fn parent_and_group(id: i32) -> Option<(i32, i32)> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    // The name before these fields can contain spaces and parentheses.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(1);
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}
