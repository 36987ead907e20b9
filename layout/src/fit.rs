//! Whether a job can start from a snapshot, and which operator takes what of it. Pure; asked before anything runs.

use std::collections::{BTreeMap, BTreeSet};

use weir_proto::v1;

use crate::compare::{Refusal, changes, check_operator};
use crate::describe;

/// Refuses a snapshot that the graph can't start from, with the operator's and the field's name. Gives the manifest with the uids of the
/// graph: state of an operator whose columns were edited is found by its lineage.
pub fn fit(
    graph: &v1::JobGraph,
    mut manifest: v1::Manifest,
    allow_non_restored_state: bool,
) -> Result<v1::Manifest, Refusal> {
    if manifest.max_parallelism != graph.max_parallelism {
        return Err(format!(
            "the snapshot was taken with max_parallelism {}, the job has {}: set 'pipeline.max-parallelism' to {}",
            manifest.max_parallelism, graph.max_parallelism, manifest.max_parallelism
        ));
    }
    let wanted = describe(graph).map_err(|error| error.to_string())?;
    let takers = takers(graph, &wanted, &manifest);
    refuse_orphans(&manifest, &takers, &wanted, allow_non_restored_state)?;
    refuse_edited_in_flight(&manifest, &takers)?;
    for old in &manifest.descriptions {
        let taker = takers.get(&old.operator_uid);
        let new = taker.and_then(|uid| wanted.iter().find(|new| new.operator_uid == *uid));
        if let Some(new) = new {
            check_operator(old, new)?;
        }
    }
    for part in &mut manifest.operators {
        if let Some(uid) = takers.get(&part.operator_uid) {
            part.operator_uid.clone_from(uid);
        }
    }
    for description in &mut manifest.descriptions {
        if let Some(uid) = takers.get(&description.operator_uid) {
            description.operator_uid.clone_from(uid);
        }
    }
    Ok(manifest)
}

/// What becomes of an operator's state when a job starts from a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fate {
    /// Of the job's operator; of a state that is dropped, that in the snapshot.
    pub operator_uid: String,
    /// For people.
    pub operator_name: String,
    /// What becomes of it.
    pub verdict: Verdict,
    /// Why.
    pub reason: String,
}

/// See [`Fate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It is taken as it is.
    Keep,
    /// It is taken, and its entries are rewritten.
    Migrate,
    /// No operator of the job takes it.
    Drop,
    /// The operator begins without state.
    Rebuild,
}

/// What would become of each state if the job started from the snapshot: first the job's operators, in the graph's order, then what is left over.
///
/// # Errors
/// If the graph is broken.
pub fn fates(graph: &v1::JobGraph, manifest: &v1::Manifest) -> Result<Vec<Fate>, Refusal> {
    let wanted = describe(graph).map_err(|error| error.to_string())?;
    let takers = takers(graph, &wanted, manifest);
    // Of a sink nothing is to be lost: what it had prepared is committed before the job starts.
    let stateful = |new: &&v1::OperatorDescription| !new.tables.is_empty() || new.kind == "source";
    let mut fates: Vec<Fate> = wanted
        .iter()
        .filter(stateful)
        .map(|new| {
            let (verdict, reason) = fate(new, &takers, manifest);
            Fate {
                operator_uid: new.operator_uid.clone(),
                operator_name: new.operator_name.clone(),
                verdict,
                reason,
            }
        })
        .collect();
    let left = manifest.operators.iter().filter(has_state);
    for orphan in left.filter(|operator| !takers.contains_key(&operator.operator_uid)) {
        if fates
            .iter()
            .any(|fate| fate.operator_uid == orphan.operator_uid)
        {
            continue;
        }
        let nearest = nearest(manifest, &takers, &wanted, orphan).unwrap_or_default();
        fates.push(Fate {
            operator_uid: orphan.operator_uid.clone(),
            operator_name: orphan.operator_name.clone(),
            verdict: Verdict::Drop,
            reason: format!("no operator of the job has its state{nearest}"),
        });
    }
    Ok(fates)
}

fn fate(
    new: &v1::OperatorDescription,
    takers: &BTreeMap<String, String>,
    manifest: &v1::Manifest,
) -> (Verdict, String) {
    let Some((from, _)) = takers.iter().find(|(_, to)| **to == new.operator_uid) else {
        let begins = match new.kind.as_str() {
            "source" => "the snapshot has no positions of it: it reads from its beginning",
            _ => "the snapshot has no state of it: it begins empty",
        };
        return (Verdict::Rebuild, begins.to_owned());
    };
    let mut olds = manifest.descriptions.iter();
    let Some(old) = olds.find(|old| old.operator_uid == *from) else {
        return (Verdict::Keep, "it is the same operator".to_owned());
    };
    match check_operator(old, new) {
        Err(refusal) => (Verdict::Rebuild, refusal),
        Ok(migration) if migration.is_identity() => {
            let same = match *from == new.operator_uid {
                true => "nothing that it keeps has changed",
                false => "the query has changed, and nothing that it keeps",
            };
            (Verdict::Keep, same.to_owned())
        }
        Ok(_) => (Verdict::Migrate, changes(old, new)),
    }
}

fn has_state(operator: &&v1::OperatorSnapshot) -> bool {
    let keyed = operator.keyed.as_ref();
    keyed.is_some_and(|keyed| !keyed.files.is_empty())
        || operator.in_flight.is_some()
        || operator.states.iter().any(|state| !state.items.is_empty())
}

/// Whether an operator's state may be meant for another one of the job. What a sink has prepared is its, whatever feeds it now.
fn is_same(old: &v1::OperatorDescription, new: &v1::OperatorDescription) -> bool {
    let is_sink = old.kind == "sink" && new.kind == "sink";
    (old.lineage == new.lineage && !new.lineage.is_empty())
        || (is_sink && old.operator_name == new.operator_name)
}

/// The graph's operator for each operator of the snapshot, by uid: the one with the same uid, else the only one that is the same.
fn takers(
    graph: &v1::JobGraph,
    wanted: &[v1::OperatorDescription],
    manifest: &v1::Manifest,
) -> BTreeMap<String, String> {
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let in_graph: BTreeSet<&str> = operators.map(|operator| operator.uid.as_str()).collect();
    let in_snapshot: BTreeSet<&str> = manifest
        .operators
        .iter()
        .map(|operator| operator.operator_uid.as_str())
        .collect();
    let by_meaning = |uid: &str| {
        let old = manifest
            .descriptions
            .iter()
            .find(|old| old.operator_uid == uid)?;
        let free =
            |new: &&v1::OperatorDescription| !in_snapshot.contains(new.operator_uid.as_str());
        let lost = |old: &&v1::OperatorDescription| !in_graph.contains(old.operator_uid.as_str());
        let mut news = wanted.iter().filter(|new| is_same(old, new)).filter(free);
        let new = news.next()?;
        let mut olds = manifest
            .descriptions
            .iter()
            .filter(|old| is_same(old, new))
            .filter(lost);
        match (news.next(), olds.next(), olds.next()) {
            (None, Some(_), None) => Some(new.operator_uid.clone()),
            _ => None,
        }
    };
    let taker = |uid: &str| match in_graph.contains(uid) {
        true => Some(uid.to_owned()),
        false => by_meaning(uid),
    };
    in_snapshot
        .iter()
        .filter_map(|uid| Some(((*uid).to_owned(), taker(uid)?)))
        .collect()
}

fn refuse_orphans(
    manifest: &v1::Manifest,
    takers: &BTreeMap<String, String>,
    wanted: &[v1::OperatorDescription],
    allow_non_restored_state: bool,
) -> Result<(), Refusal> {
    let stateful: Vec<_> = manifest.operators.iter().filter(has_state).collect();
    let taken = |operator: &&&v1::OperatorSnapshot| takers.contains_key(&operator.operator_uid);
    let Some(orphan) = stateful.iter().find(|operator| !taken(operator)) else {
        return Ok(());
    };
    if !stateful.iter().any(|operator| taken(&operator)) {
        return Err(format!(
            "the snapshot belongs to a different job ('{}', {}): none of its state, such as that \
             of '{}' (uid {}), maps to an operator of this job",
            manifest.job_name, manifest.job_id, orphan.operator_name, orphan.operator_uid
        ));
    }
    if allow_non_restored_state {
        return Ok(());
    }
    Err(format!(
        "the snapshot has state of operator '{}' (uid {}), which the job does not have; to drop \
         this state, pass '--allow-non-restored-state' or set \
         'execution.state-recovery.ignore-unclaimed-state'{}",
        orphan.operator_name,
        orphan.operator_uid,
        nearest(manifest, takers, wanted, orphan).unwrap_or_default()
    ))
}

/// What is different about the one operator of the job that may have been meant: it is of the same kind and takes no other state.
fn nearest(
    manifest: &v1::Manifest,
    takers: &BTreeMap<String, String>,
    wanted: &[v1::OperatorDescription],
    orphan: &v1::OperatorSnapshot,
) -> Option<String> {
    let mut olds = manifest.descriptions.iter();
    let old = olds.find(|old| old.operator_uid == orphan.operator_uid)?;
    let takes_nothing = |new: &&v1::OperatorDescription| {
        new.kind == old.kind && !takers.values().any(|uid| *uid == new.operator_uid)
    };
    let mut news = wanted.iter().filter(takes_nothing);
    let (Some(new), None) = (news.next(), news.next()) else {
        return None;
    };
    let difference = check_operator(old, new).err()?;
    Some(format!(". The closest match is {difference}"))
}

/// Rows in flight have the columns of the query that took the snapshot, and nothing says how they become those of another one.
fn refuse_edited_in_flight(
    manifest: &v1::Manifest,
    takers: &BTreeMap<String, String>,
) -> Result<(), Refusal> {
    let edited = manifest.operators.iter().find(|operator| {
        let taker = takers.get(&operator.operator_uid);
        operator.in_flight.is_some() && taker.is_some_and(|uid| *uid != operator.operator_uid)
    });
    match edited {
        None => Ok(()),
        Some(operator) => Err(format!(
            "the snapshot is an unaligned checkpoint with in-flight data for operator '{}' (uid \
             {}), whose columns have changed; restore it with the original query, stop that job \
             with a savepoint, and start from the savepoint",
            operator.operator_name, operator.operator_uid
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_vertices() -> v1::JobGraph {
        let vertex = |id: u32, kind: v1::operator::Kind| v1::Vertex {
            id,
            chain: vec![v1::Operator {
                uid: format!("uid-{id}"),
                name: format!("operator {id}"),
                kind: Some(kind),
                ..Default::default()
            }],
            ..Default::default()
        };
        v1::JobGraph {
            max_parallelism: 128,
            vertices: vec![
                vertex(1, v1::operator::Kind::Source(v1::Source::default())),
                vertex(2, v1::operator::Kind::Sink(v1::Sink::default())),
            ],
            ..Default::default()
        }
    }

    fn part(uid: &str, name: &str) -> v1::OperatorSnapshot {
        v1::OperatorSnapshot {
            operator_uid: uid.to_owned(),
            operator_name: name.to_owned(),
            keyed: Some(v1::KeyedState {
                files: vec![v1::FileRef::default()],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    fn manifest(parts: &[(&str, &str)]) -> v1::Manifest {
        v1::Manifest {
            job_name: "orders".to_owned(),
            max_parallelism: 128,
            operators: parts.iter().map(|(uid, name)| part(uid, name)).collect(),
            ..Default::default()
        }
    }

    fn description(uid: &str, kind: &str, lineage: &str) -> v1::OperatorDescription {
        v1::OperatorDescription {
            operator_uid: uid.to_owned(),
            kind: kind.to_owned(),
            lineage: lineage.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn state_that_nobody_takes_is_refused_by_name_unless_allowed() {
        let job = two_vertices();
        let snapshot = manifest(&[("uid-1", "operator 1"), ("gone", "Aggregate(bids)")]);
        let refusal = fit(&job, snapshot.clone(), false).unwrap_err();
        assert!(refusal.contains("'Aggregate(bids)'"), "{refusal}");
        assert!(refusal.contains("--allow-non-restored-state"), "{refusal}");
        assert!(fit(&job, snapshot, true).is_ok());
    }

    #[test]
    fn the_operator_that_may_have_been_meant_is_compared() {
        let job = two_vertices();
        let mut snapshot = manifest(&[("gone", "numbers"), ("uid-2", "operator 2")]);
        snapshot.descriptions = vec![description("gone", "source", "")];
        snapshot.descriptions[0].detail = "kafka".to_owned();
        let refusal = fit(&job, snapshot, false).unwrap_err();
        assert!(refusal.contains("'numbers' (uid gone)"), "{refusal}");
        assert!(
            refusal.contains("The closest match is operator 'operator 1' (uid uid-1): incompatible state: the snapshot has [kafka]"),
            "{refusal}"
        );
    }

    #[test]
    fn another_number_of_key_groups_is_refused_with_the_way_out() {
        let mut snapshot = manifest(&[("uid-1", "operator 1")]);
        snapshot.max_parallelism = 64;
        let refusal = fit(&two_vertices(), snapshot, true).unwrap_err();
        assert!(
            refusal.contains("'pipeline.max-parallelism' to 64"),
            "{refusal}"
        );
    }

    #[test]
    fn another_jobs_snapshot_is_refused_even_if_state_may_be_dropped() {
        let snapshot = manifest(&[("a", "Sum(orders)"), ("b", "x")]);
        for allowed in [false, true] {
            let refusal = fit(&two_vertices(), snapshot.clone(), allowed).unwrap_err();
            assert!(refusal.contains("different job ('orders'"), "{refusal}");
            assert!(refusal.contains("'Sum(orders)'"), "{refusal}");
        }
    }

    #[test]
    fn an_operator_of_another_kind_is_refused_by_name() {
        let mut snapshot = manifest(&[("uid-1", "operator 1")]);
        snapshot.descriptions = vec![description("uid-1", "window-join", "")];
        let refusal = fit(&two_vertices(), snapshot, false).unwrap_err();
        assert!(
            refusal.contains("operator 'operator 1' (uid uid-1)"),
            "{refusal}"
        );
        assert!(refusal.contains("window-join"), "{refusal}");
    }

    #[test]
    fn rows_in_flight_to_an_edited_operator_or_to_none_are_refused_by_name() {
        let mut job = two_vertices();
        job.vertices[0].chain[0].lineage = "numbers".to_owned();
        let mut snapshot = manifest(&[("old-uid", "operator 1"), ("uid-2", "operator 2")]);
        snapshot.descriptions = vec![description("old-uid", "source", "numbers")];
        snapshot.operators[0].keyed = None;
        snapshot.operators[0].in_flight = Some(v1::InFlight::default());
        let refusal = fit(&job, snapshot.clone(), true).unwrap_err();
        assert!(
            refusal.contains("in-flight data for operator 'operator 1'"),
            "{refusal}"
        );

        snapshot.descriptions.clear();
        let refusal = fit(&job, snapshot.clone(), false).unwrap_err();
        assert!(refusal.contains("'operator 1' (uid old-uid)"), "{refusal}");
        assert!(fit(&job, snapshot, true).is_ok());
    }

    #[test]
    fn an_edited_operator_is_found_by_its_lineage_if_it_is_the_only_one() {
        let mut job = two_vertices();
        job.vertices[0].chain[0].lineage = "numbers".to_owned();
        let mut snapshot = manifest(&[("old-uid", "operator 1"), ("uid-2", "operator 2")]);
        snapshot.descriptions = vec![
            description("old-uid", "source", "numbers"),
            description("uid-2", "sink", ""),
        ];
        let fitted = fit(&job, snapshot.clone(), false).unwrap();
        let uids: Vec<_> = fitted
            .operators
            .iter()
            .map(|o| o.operator_uid.as_str())
            .collect();
        assert_eq!(uids, ["uid-1", "uid-2"]);
        assert_eq!(fitted.descriptions[0].operator_uid, "uid-1");

        snapshot.operators.push(part("third", "operator 3"));
        snapshot
            .descriptions
            .push(description("third", "source", "numbers"));
        let refusal = fit(&job, snapshot, false).unwrap_err();
        assert!(refusal.contains("'operator 1' (uid old-uid)"), "{refusal}");
    }

    #[test]
    fn each_state_has_a_fate_with_a_reason() {
        let mut snapshot = manifest(&[("uid-1", "operator 1"), ("gone", "Sum")]);
        let verdicts = |snapshot: &v1::Manifest| {
            let fates = fates(&two_vertices(), snapshot).unwrap();
            let verdict = |fate: Fate| (fate.operator_uid, fate.verdict);
            fates.into_iter().map(verdict).collect::<Vec<_>>()
        };
        let gone = ("gone".to_owned(), Verdict::Drop);
        assert_eq!(
            verdicts(&snapshot),
            [("uid-1".to_owned(), Verdict::Keep), gone.clone()]
        );
        snapshot.operators.remove(0);
        assert_eq!(
            verdicts(&snapshot),
            [("uid-1".to_owned(), Verdict::Rebuild), gone]
        );
    }
}
