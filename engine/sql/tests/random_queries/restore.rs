//! Hands the state of one job to another, as a job manager and its task managers do.

use weir_common::key_group::KeyGroupRange;
use weir_common::problem::Problem;
use weir_connectors::CONNECTORS;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::testing::{HarnessSnapshot, MemoryState, open_context};
use weir_dataflow::{Error, OperatorStates};
use weir_edits::{Edit, describe, describe_state, fit, judge};
use weir_layout::{Migration, check_operator, input_schemas};
use weir_proto::v1::{self, operator::Kind};

use super::job::Snapshot;

/// What the new job starts with.
pub struct Handover {
    pub edit: Edit,
    pub snapshot: Snapshot,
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
        graph: weir_edits::stored_graph(old, CONNECTORS),
        ..Default::default()
    }
}

pub fn hand_over(
    old: &v1::JobGraph,
    snapshot: &Snapshot,
    new: &v1::JobGraph,
) -> Result<Handover, Problem> {
    let manifest = manifest(old);
    Ok(Handover {
        edit: judge(new, manifest.clone(), false, CONNECTORS)?,
        snapshot: restore(old, manifest, snapshot, new).unwrap(),
    })
}

/// Judges an edit, and changes the new graph as the job manager does before it runs it.
pub fn verdict(manifest: v1::Manifest, new: &mut v1::JobGraph) -> Result<v1::EditVerdict, Problem> {
    weir_edits::adopt(new, &manifest);
    let edit = judge(new, manifest, false, CONNECTORS)?;
    edit.record_in(new);
    Ok(edit.verdict.unwrap())
}

/// The state that the operators of an accepted edit find. Sources that continue have an empty entry.
///
/// # Errors
/// If a task manager would refuse the layout of the state.
pub fn restore(
    old: &v1::JobGraph,
    mut manifest: v1::Manifest,
    snapshot: &Snapshot,
    new: &v1::JobGraph,
) -> weir_dataflow::Result<Snapshot> {
    let described = manifest.operators.len();
    for uid in snapshot.keys() {
        if manifest
            .operators
            .iter()
            .all(|part| part.operator_uid != *uid)
        {
            manifest.operators.push(v1::OperatorSnapshot {
                operator_uid: uid.clone(),
                state_schema: state_schema(old, uid)?,
                ..Default::default()
            });
        }
    }
    let old_uids = Vec::from_iter(
        manifest
            .operators
            .iter()
            .map(|part| part.operator_uid.clone()),
    );
    let fitted =
        fit(new, manifest, false, CONNECTORS).map_err(|refusal| Error::Restore(refusal.message))?;
    let wanted = describe_state(new)?;
    let mut handed = Snapshot::new();
    for (place, (old_uid, part)) in old_uids.iter().zip(&fitted.operators).enumerate() {
        let uid = &part.operator_uid;
        let [before, after] = [&fitted.descriptions, &wanted]
            .map(|all| all.iter().find(|one| one.operator_uid == *uid));
        let state = match (snapshot.get(old_uid).cloned(), before.zip(after)) {
            (Some(state), Some((before, after))) => {
                let migration = check_operator(before, after).map_err(Error::Restore)?;
                migrated(state, &migration, new.max_parallelism)?
            }
            (Some(state), None) if place >= described => {
                check_schema(part, new)?;
                state
            }
            (None, Some((_, after))) if after.kind == "source" => HarnessSnapshot {
                keyed: Vec::new(),
                states: OperatorStates::default(),
                taken_ms: 0,
            },
            _ => continue,
        };
        handed.insert(uid.clone(), state);
    }
    Ok(handed)
}

/// State without a description is never migrated.
fn check_schema(part: &v1::OperatorSnapshot, new: &v1::JobGraph) -> weir_dataflow::Result<()> {
    let stored = &part.state_schema;
    if stored.is_empty() {
        return Ok(());
    }
    match state_schema(new, &part.operator_uid)? {
        needed if needed.is_empty() || needed == *stored => Ok(()),
        needed => Err(Error::Restore(format!(
            "the snapshot has [{stored}], the job needs [{needed}]"
        ))),
    }
}

/// The layout that an operator reports once it is open. Empty if it has no state, or is not in the graph.
fn state_schema(graph: &v1::JobGraph, uid: &str) -> weir_dataflow::Result<String> {
    for vertex in &graph.vertices {
        let Some(place) = vertex.chain.iter().position(|operator| operator.uid == uid) else {
            continue;
        };
        let spec = &vertex.chain[place];
        if matches!(spec.kind, Some(Kind::Calc(_) | Kind::LookupJoin(_))) {
            break;
        }
        let inputs = match place.checked_sub(1) {
            Some(previous) => vec![decode_schema(&vertex.chain[previous].output_schema)?],
            None => input_schemas(graph, vertex.id)?,
        };
        let context = open_context(inputs, decode_schema(&spec.output_schema)?, 0, 1);
        let mut state = MemoryState::new(context.info.key_groups());
        let mut operator = weir_operators::create(spec)?;
        operator.open(context, &mut state)?;
        return Ok(operator
            .stateful()
            .map(|operator| operator.state_schema())
            .unwrap_or_default());
    }
    Ok(String::new())
}

fn migrated(
    mut state: HarnessSnapshot,
    migration: &Migration,
    key_groups: u32,
) -> weir_dataflow::Result<HarnessSnapshot> {
    let mut moved = MemoryState::new(KeyGroupRange::of_subtask(0, key_groups, 1));
    for part in &mut state.keyed {
        if migration.moves_keys() {
            migration.copy(part, &mut moved, key_groups)?;
        } else {
            migration.run(part)?;
        }
    }
    let lists = state.states.into_inner().into_iter();
    Ok(HarnessSnapshot {
        taken_ms: state.taken_ms,
        keyed: if migration.moves_keys() {
            vec![moved]
        } else {
            state.keyed
        },
        states: OperatorStates::from_parts(lists.filter(|list| migration.keeps_list(&list.name))),
    })
}
