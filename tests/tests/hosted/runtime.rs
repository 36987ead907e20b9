//! How hosted subtasks exchange records, end, and are restored after their end.

use weir_tests::hosted::{self, LINES};

#[test]
#[ignore = "long: make test-full"]
fn subtasks_exchange_end_and_restore_exactly() {
    let sum = |last: u64| last * (last + 1) / 2;
    let mut by_remainder: Vec<u64> = (0..3)
        .map(|remainder| (1..=1000).filter(|it| it % 3 == remainder).sum())
        .collect();
    by_remainder.sort_unstable();
    let expected = [
        format!("ended: failed=true rows=[{}, {}]", sum(1000), sum(100)),
        format!("batch restart: failed=true rows=[{}]", sum(10)),
        "drained: [end, commit, close, restored, end, commit, close]".to_owned(),
        "initialized: failed=true calls=1".to_owned(),
        format!("selected: [{0} {0} early=0]", sum(500_000)),
        "flushed: [7]".to_owned(),
        format!("batch: {by_remainder:?}"),
        "cached: [[1, 2, 3], [1, 2, 3], refused, [2, 3, 4]]".to_owned(),
        "keeps parallelism: [false, false, false, false, true, true]".to_owned(),
        "queryable: refused".to_owned(),
        "repeatable plans: true".to_owned(),
        "stored plan: [SourceOperator, StreamSink]".to_owned(),
    ];
    for line in LINES {
        let jar = hosted::jar("tests/programs/task/runtime", line);
        let output = tempfile::tempdir().unwrap();
        let plan = format!("tests/data/hosted-plan/flink-{line}-v1.bin");
        let said = hosted::finish(
            hosted::local(&jar, line)
                .args(["--set", "parallelism.precedence=program", "--"])
                .arg(output.path())
                .arg(hosted::repository().join(plan)),
        );
        assert_eq!(said.code, Some(0), "Flink {line}: {}", said.err);
        let lines: Vec<_> = said.out.lines().collect();
        assert_eq!(lines, expected, "Flink {line}");
    }
}

fn finished_branches_follow_flinks_rules(line: &str) {
    let jar = hosted::jar("tests/programs/task/runtime", line);
    let directory = tempfile::tempdir().unwrap();
    let mut command = hosted::local(&jar, line);
    command.args(["--class", "FinishedBranches", "--"]);
    let said = hosted::finish(command.arg(directory.path()));
    let calls = ["first", "second"]
        .map(|name| format!("{name} close, {name} flushed 100, {name} open"))
        .join(", ");
    let expected = [
        &format!("ended: [{calls}]"),
        "restarted: []",
        "restored: []",
        "chained: refused",
        "fed: refused",
        &format!("without checkpoints: [{calls}]"),
        // Flink also runs the function again, but without its state, so it would repeat 1 and 2.
        "partly ended: [1, 2, 3, 4]",
        "text file: [a, b, c]",
    ];
    assert_eq!(Vec::from_iter(said.fine().lines()), expected);
}

#[test]
#[ignore = "long: make test-full"]
fn finished_branches_follow_flinks_rules_on_flink_1_20() {
    finished_branches_follow_flinks_rules("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn finished_branches_follow_flinks_rules_on_flink_2_3() {
    finished_branches_follow_flinks_rules("2.3");
}
