//! Hands the state of one job to another, as a job manager and its task managers do.

use weir_common::key_group::KeyGroupRange;
use weir_common::problem::Problem;
use weir_connectors::CONNECTORS;
use weir_dataflow::OperatorStates;
use weir_dataflow::testing::{HarnessSnapshot, MemoryState};
use weir_edits::{Edit, describe, fit, judge};
use weir_layout::check_operator;
use weir_proto::v1;

use super::job::Snapshot;

/// What the new job starts with.
pub struct Handover {
    pub edit: Edit,
    /// Sources that continue have an empty entry.
    pub snapshot: Snapshot,
}

fn is_source(description: &v1::OperatorDescription) -> bool {
    description.kind == "source"
}

pub fn manifest(old: &v1::JobGraph) -> v1::Manifest {
    let descriptions = describe(old, CONNECTORS).unwrap();
    // Every operator counts as having state, so that the verdict does not depend on the rows.
    let part = |description: &v1::OperatorDescription| v1::OperatorSnapshot {
        operator_uid: description.operator_uid.clone(),
        operator_name: description.operator_name.clone(),
        keyed: Some(v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        ..Default::default()
    };
    v1::Manifest {
        max_parallelism: old.max_parallelism,
        operators: descriptions.iter().map(part).collect(),
        descriptions,
        ..Default::default()
    }
}

pub fn hand_over(
    old: &v1::JobGraph,
    snapshot: &Snapshot,
    new: &v1::JobGraph,
) -> Result<Handover, Problem> {
    let (manifest, wanted) = (manifest(old), describe(new, CONNECTORS).unwrap());
    let descriptions = manifest.descriptions.clone();
    let edit = judge(new, manifest.clone(), false, CONNECTORS)?;
    let mut handed = Snapshot::new();
    for (before, fitted) in descriptions
        .iter()
        .zip(fit(new, manifest, false, CONNECTORS)?.descriptions)
    {
        let Some(after) = wanted
            .iter()
            .find(|wanted| wanted.operator_uid == fitted.operator_uid)
        else {
            continue;
        };
        let state = match snapshot.get(&before.operator_uid) {
            Some(state) => migrated(state.clone(), &fitted, after, new.max_parallelism),
            None if is_source(after) => HarnessSnapshot {
                keyed: Vec::new(),
                states: OperatorStates::default(),
                taken_ms: 0,
            },
            None => continue,
        };
        handed.insert(fitted.operator_uid, state);
    }
    Ok(Handover {
        edit,
        snapshot: handed,
    })
}

fn migrated(
    mut state: HarnessSnapshot,
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
    key_groups: u32,
) -> HarnessSnapshot {
    let migration = check_operator(old, new).unwrap();
    let mut moved = MemoryState::new(KeyGroupRange::of_subtask(0, key_groups, 1));
    for part in &mut state.keyed {
        if migration.moves_keys() {
            migration.copy(part, &mut moved, key_groups).unwrap();
        } else {
            migration.run(part).unwrap();
        }
    }
    let lists = state.states.into_inner().into_iter();
    HarnessSnapshot {
        taken_ms: state.taken_ms,
        keyed: if migration.moves_keys() {
            vec![moved]
        } else {
            state.keyed
        },
        states: OperatorStates::from_parts(lists.filter(|list| migration.keeps_list(&list.name))),
    }
}
