//! The job graphs of a backfill.

use std::sync::LazyLock;

use weir_connectors::CONNECTORS;
use weir_edits::backfill::{Backfill, Request, contents_after_edit};
use weir_edits::ledger::{History, Start};
use weir_edits::{Edit, judge};
use weir_proto::v1::edit_verdict::Kind as Verdict;
use weir_proto::v1::{self, JobGraph};

use super::restore::manifest;

static HISTORY: LazyLock<History> = LazyLock::new(|| History::empty(CONNECTORS));

pub fn request<'a>(previous: &'a JobGraph, new: &'a JobGraph) -> Request<'a> {
    Request {
        previous,
        new,
        history: &HISTORY,
        options: v1::Backfill::default(),
        was_drained: false,
        was_interrupted: false,
        connectors: CONNECTORS,
    }
}

/// A checkpoint in which no operator has state.
pub fn checkpoint(graph: &JobGraph) -> v1::Manifest {
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let parts = operators.map(|operator| v1::OperatorSnapshot {
        operator_uid: operator.uid.clone(),
        ..Default::default()
    });
    v1::Manifest {
        operators: parts.collect(),
        ..Default::default()
    }
}

/// The graphs of the first and the last round, if the backfill is accepted as exact. Each of the `earlier` versions was an edit of the one before.
pub fn exact_rounds(earlier: &[&JobGraph], new: &JobGraph) -> Option<[JobGraph; 2]> {
    let (mut history, mut state) = (History::empty(CONNECTORS), None);
    for (version, graph) in (1..).zip(earlier) {
        let edit = state.clone().map_or_else(Edit::default, |state| {
            judge(graph, state, false, CONNECTORS).unwrap()
        });
        let start = Start {
            graph,
            state: state.as_ref(),
            is_latest: state.is_some(),
        };
        let ledgers = history.after_start(
            start,
            version,
            &contents_after_edit(start, &edit, CONNECTORS),
        );
        history.ledger = ledgers.unwrap().1;
        state = Some(manifest(graph));
    }
    let old = earlier.last()?;
    let backfill = Backfill::plan(Request {
        history: &history,
        ..request(old, new)
    })
    .ok()?;
    let graph = |round| {
        backfill
            .graph(round, round == 2, &checkpoint(old), history.ledger.clone())
            .ok()
    };
    (backfill.verdict().kind() == Verdict::Exact).then_some(())?;
    // The checkpoint has no watermarks, which an append-only sink of windows needs.
    Some([graph(1)?, graph(2)?])
}
