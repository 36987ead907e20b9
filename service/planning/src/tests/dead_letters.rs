//! Dead-letter tables across rollbacks and backfills.

use weir_proto::v1::edit_verdict::Kind as Verdict;

use super::model::{Change, Design, World};

fn with_letters(streams: &str) -> Design {
    let mut design = Design::new(&[(streams, &["log"])]);
    design.has_dead_letters = true;
    design
}

#[tokio::test]
async fn a_rollback_removes_a_dead_letter_table() {
    let mut world = World::new(0);
    for design in [Design::new(&[("a", &["log"])]), with_letters("a")] {
        world.deploy(&design).await;
        world.catch_up().await.unwrap();
    }
    let answer = world
        .request(&Change::Rollback, false, false)
        .await
        .unwrap();
    assert_eq!(answer.verdict.unwrap().kind(), Verdict::Exact);
    world.settle().await;
    world.catch_up().await.unwrap();
    assert!(
        world.tables.uncommitted().is_empty() && world.tables.repeated().is_empty(),
        "{}",
        world.story()
    );
}

#[tokio::test]
async fn a_backfill_does_not_repeat_the_dead_letters_of_a_returning_stream() {
    let mut world = World::new(0);
    world.deploy(&with_letters("ab")).await;
    world.catch_up().await.unwrap();
    let [removal, addition] = ["a", "ab"].map(|streams| Change::Deploy(with_letters(streams)));
    world.request(&removal, true, false).await.unwrap();
    world.settle().await;
    world.catch_up().await.unwrap();
    let problem = world.request(&addition, true, false).await.unwrap_err();
    assert!(
        problem
            .message
            .contains("table 'letters' receives the dead letters of stream 'b' again"),
        "{problem}"
    );
}
