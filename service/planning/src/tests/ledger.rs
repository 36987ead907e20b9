//! What the ledger avoids or refuses, case by case. `model` tries random sequences.

use std::collections::BTreeSet;

use weir_application::reconcile::{Command, RecordExt as _};
use weir_common::problem::Action;
use weir_edits::ledger::Start;
use weir_proto::v1;
use weir_proto::v1::edit_verdict::Kind as Verdict;
use weir_proto::v1::restore::Kind;

use super::model::{Change, Design, TOTALS, World, routes};
use super::service::Service;
use super::{COUNT, edited, refusal, request, restore};
use crate::ledger::check_deletion;

async fn running(sources: &[(&str, &[&'static str])]) -> World {
    let mut world = World::new(0);
    world.deploy(&Design::new(sources)).await;
    world.catch_up().await.unwrap();
    world
}

async fn change(
    world: &mut World,
    change: Change,
    backfill: bool,
    accepts: bool,
) -> v1::EditVerdict {
    let answer = world.request(&change, backfill, accepts).await.unwrap();
    world.settle().await;
    world.catch_up().await.unwrap();
    answer.verdict.unwrap()
}

fn to(sources: &[(&str, &[&'static str])]) -> Change {
    Change::Deploy(Design::new(sources))
}

async fn assert_exactly_once(world: &mut World) {
    for route in routes(&world.catch_up().await.unwrap()) {
        assert_eq!(
            world.tables.missing(&route, &BTreeSet::new()),
            0,
            "{route:?}{}",
            world.story()
        );
    }
    assert!(world.tables.repeated().is_empty(), "{}", world.story());
}

#[tokio::test]
async fn a_stream_that_returns_continues_where_it_was_removed() {
    for (sinks, backfill) in [
        (&["log"][..], false),
        (&["log"], true),
        (&["log", TOTALS], false),
    ] {
        let mut world = running(&[("ab", sinks)]).await;
        change(&mut world, to(&[("a", sinks)]), backfill, false).await;
        assert_eq!(
            change(&mut world, Change::Rollback, false, false)
                .await
                .kind(),
            Verdict::Exact
        );
        assert_eq!(world.resumptions, 1);
        assert_exactly_once(&mut world).await;
    }
}

#[tokio::test]
async fn an_insert_that_returns_continues_where_it_was_removed() {
    let both: &[(&str, &[&str])] = &[("a", &["log"]), ("b", &["archive"])];
    for undo in [Change::Rollback, to(both)] {
        let mut world = running(both).await;
        change(&mut world, to(&both[..1]), false, true).await;
        assert_eq!(
            change(&mut world, undo, false, false).await.kind(),
            Verdict::Exact
        );
        assert_exactly_once(&mut world).await;
    }
}

#[tokio::test]
async fn positions_that_a_source_has_kept_give_way_to_later_ones() {
    // With an odd seed, sources keep the positions of removed streams.
    let mut world = World::new(1);
    let both: &[(&str, &[&str])] = &[("ab", &["log"])];
    let moved: &[(&str, &[&str])] = &[("a", &["log"]), ("b", &["log"])];
    world.deploy(&Design::new(both)).await;
    for (sources, drops_state) in [
        (&moved[..1], false),
        (moved, false),
        (&moved[..1], true),
        (both, false),
    ] {
        change(&mut world, to(sources), false, drops_state).await;
    }
    assert_exactly_once(&mut world).await;
}

#[tokio::test]
async fn what_would_repeat_or_skip_rows_is_refused() {
    let mut world = running(&[("ab", &["log"]), ("c", &["log"])]).await;
    let moved = world
        .request(&to(&[("a", &["log"]), ("bc", &["log"])]), false, false)
        .await
        .unwrap_err();
    assert!(
        moved
            .message
            .contains("table 'log' receives the rows of stream 'b' again"),
        "{moved}"
    );
    assert!(moved.offers(Action::DropState));

    let mut world = running(&[("a", &["log"]), ("b", &["log"])]).await;
    change(&mut world, to(&[("a", &["log"])]), false, true).await;
    let gap = world
        .request(&Change::Rollback, true, false)
        .await
        .unwrap_err();
    assert!(
        gap.message
            .contains("table 'log' misses the rows that stream 'b' has received"),
        "{gap}"
    );
}

#[tokio::test]
async fn uncommitted_output_is_not_dropped_without_consent() {
    let mut world = running(&[("a", &["log", "archive"])]).await;
    world.stop_before_commit().await;
    assert_eq!(world.record().uncommitted_tables(), ["archive", "log"]);
    let mut at_least_once = Design::new(&[("a", &["log", "archive"])]);
    at_least_once.is_transactional = false;
    for edit in [
        Change::Deploy(at_least_once.clone()),
        to(&[("a", &["archive"])]),
    ] {
        let problem = world.request(&edit, false, false).await.unwrap_err();
        assert!(
            problem
                .message
                .contains("table 'log' has output that may be uncommitted"),
            "{problem}"
        );
    }
    let mut deletion = v1::DeleteApplicationRequest::default();
    assert!(
        refusal(check_deletion(world.context(), world.record(), &deletion).await)
            .offers(Action::StartApplication)
    );
    let mut released = world.record().clone();
    released.state.as_mut().unwrap().ledger = None;
    assert!(
        check_deletion(world.context(), &released, &deletion)
            .await
            .is_err()
    );
    deletion.discard_uncommitted_output = true;
    check_deletion(world.context(), world.record(), &deletion)
        .await
        .unwrap();

    world.catch_up().await.unwrap();
    world.send(Command::Stop { force: false }).await;
    assert!(world.record().uncommitted_tables().is_empty());
    change(&mut world, Change::Deploy(at_least_once), false, false).await;
    assert_exactly_once(&mut world).await;
}

#[tokio::test]
async fn a_rollback_removes_the_sink_that_the_edit_has_added() {
    let mut world = running(&[("a", &["log"])]).await;
    change(&mut world, to(&[("a", &["log", "archive"])]), false, false).await;
    assert_eq!(
        change(&mut world, Change::Rollback, false, false)
            .await
            .kind(),
        Verdict::Exact
    );
    assert!(world.tables.uncommitted().is_empty());
    assert_exactly_once(&mut world).await;
}

#[tokio::test]
async fn an_application_of_an_earlier_release_can_be_updated() {
    let mut world = World::new(0);
    world.deploy(&Design::new(&[("ab", &["log"])])).await;
    change(&mut world, to(&[("a", &["log"])]), false, false).await;
    // Releases before 0.3.0 recorded none.
    let state = world
        .service
        .record
        .as_mut()
        .unwrap()
        .state
        .as_mut()
        .unwrap();
    (state.ledger, state.next_ledger) = (None, None);

    assert_eq!(
        change(&mut world, to(&[("ac", &["log"])]), false, false)
            .await
            .kind(),
        Verdict::Exact
    );
    // Its positions are gone, but the stored plans show that it was read.
    world.send(Command::Stop { force: false }).await;
    let problem = world
        .request(&to(&[("abc", &["log"])]), false, false)
        .await
        .unwrap_err();
    assert!(
        problem.message.contains("which version 1 has already read"),
        "{problem}"
    );
    assert_exactly_once(&mut world).await;
}

#[tokio::test]
async fn a_start_from_an_old_savepoint_is_not_exact() {
    let mut service = Service::running(COUNT).await;
    let path = service.snapshot("old").await;
    let request = edited(request(COUNT), |request| {
        request.restore = Some(restore(Kind::Savepoint, &path))
    });
    let verdict = service
        .check(request)
        .await
        .unwrap()
        .response
        .verdict
        .unwrap();
    assert_eq!(
        verdict.summary,
        "the sinks keep any rows that were written after the snapshot"
    );
}

#[tokio::test]
async fn the_ledger_is_bounded_and_admits_what_it_has_forgotten() {
    let mut world = running(&[("a", &["log"])]).await;
    let mut history = crate::ledger::load(world.context(), true).await.unwrap();
    let graph = world.catch_up().await.unwrap();
    for version in 2..300 {
        let mut graph = graph.clone();
        for operator in graph
            .vertices
            .iter_mut()
            .flat_map(|vertex| &mut vertex.chain)
        {
            let options = match &mut operator.kind {
                Some(v1::operator::Kind::Source(source)) => &mut source.options,
                Some(v1::operator::Kind::Sink(sink)) => &mut sink.options,
                _ => continue,
            };
            options.insert("names".to_owned(), format!("data{version}"));
        }
        let start = Start {
            graph: &graph,
            state: None,
            is_latest: true,
        };
        history.ledger = history.after_start(start, version).unwrap();
        assert_eq!(history.ledger.has_unknown_past, version > 101);
    }
    assert_eq!(
        (history.ledger.sources.len(), history.ledger.sinks.len()),
        (101, 101)
    );
}
