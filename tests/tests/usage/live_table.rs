//! Query results on a terminal: redrawn in place and fitted to the screen.

use std::time::Duration;

use weir_tests::process::weir_binary;
use weir_tests::terminal::Terminal;

const WAIT: Duration = Duration::from_secs(60);
const CTRL_C: &str = "\x03";

fn run(script: &str) -> (Terminal, tempfile::TempDir) {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("query.sql"), script).unwrap();
    let command = format!("{} sql query.sql", weir_binary().display());
    (Terminal::start(&command, home.path()).unwrap(), home)
}

fn borders(text: &str) -> Vec<&str> {
    text.lines().filter(|line| line.starts_with('+')).collect()
}

/// Exactly one table, with no line wrapped or left over from an earlier frame.
fn is_one_table(text: &str, width: usize) -> bool {
    let table: Vec<_> = text
        .lines()
        .filter(|line| line.starts_with(['+', '|']))
        .collect();
    borders(text).len() == 3
        && table.iter().all(|line| {
            line.len() == table[0].len() && line.len() <= width && line.ends_with(['+', '|'])
        })
}

/// Waits for several different, complete frames.
fn watch_frames(terminal: &Terminal, width: usize) -> String {
    let mut last = String::new();
    for _ in 0..4 {
        last = terminal.wait_until("a new frame with one table", WAIT, |text| {
            let progress = text.lines().filter(|line| line.contains("/s in"));
            text != last && is_one_table(text, width) && progress.count() == 1
        });
    }
    last
}

#[test]
#[ignore = "long: make test-full"]
fn the_readme_example_leaves_one_table() {
    let (mut terminal, _home) = run(include_str!("../../../examples/top.sql"));
    assert_eq!(terminal.ends(WAIT), Some(0));
    let text = terminal.transcript();
    assert!(is_one_table(&text, 80), "{text}");
    assert!(!text.contains("/s in"), "{text}");
    let counts = text.lines().filter(|line| line.ends_with(" rows"));
    assert_eq!(counts.count(), 1, "{text}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_tall_and_wide_table_is_redrawn_in_place_across_a_resize() {
    let (mut terminal, _home) = run(
        "CREATE TABLE t (k INT, s STRING) WITH ('connector' = 'datagen', 'rows-per-second' = '500',
           'fields.k.min' = '1', 'fields.k.max' = '60', 'fields.s.length' = '100');
         SET 'table.exec.state.ttl' = '1 h';
         SELECT k, COUNT(*) AS n, MIN(s) AS low, MAX(s) AS high FROM t GROUP BY k;",
    );
    terminal.shows("of 60 rows", WAIT);
    terminal.types("\r\r");
    let frame = watch_frames(&terminal, 80);
    assert!(frame.lines().count() < 24, "{frame}");

    terminal.resize(120, 40);
    terminal.wait_until("a larger table", WAIT, |text| {
        text.lines().count() > 30 && borders(text).iter().all(|line| line.len() > 100)
    });
    watch_frames(&terminal, 120);

    terminal.resize(30, 12);
    terminal.shows("latest 5 of 60 rows", WAIT);
    watch_frames(&terminal, 30);

    terminal.resize(120, 40);
    terminal.shows("latest 33 of 60 rows", WAIT);
    terminal.types(CTRL_C);
    assert_eq!(terminal.ends(WAIT), Some(1));
    let text = terminal.shows("\n60 rows", WAIT);
    assert!(
        is_one_table(&text, 120) && !text.contains("latest"),
        "{text}"
    );
}

#[test]
fn a_small_table_is_redrawn_below_the_earlier_output() {
    let (terminal, _home) = run(
        "CREATE TABLE t (k INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
         SELECT COUNT(DISTINCT k) AS n FROM t GROUP BY k > 0;",
    );
    terminal.shows("2 rows", WAIT);
    terminal.types("\r\r");
    let frame = watch_frames(&terminal, 80);
    assert!(frame.starts_with("warning: "), "{frame}");
}

#[test]
fn final_rows_wrap_within_cells_or_become_vertical() {
    let (mut terminal, _home) = run("SELECT REPEAT('x', 100) AS a, REPEAT('y', 100) AS b;");
    assert_eq!(terminal.ends(WAIT), Some(0));
    let text = terminal.transcript();
    assert!(is_one_table(&text, 80), "{text}");
    assert_eq!(
        (text.matches('x').count(), text.matches('y').count()),
        (100, 100)
    );

    let columns: Vec<_> = (10..40).map(|n| format!("{n} AS c{n}")).collect();
    let (mut terminal, _home) = run(&format!("SELECT {};", columns.join(", ")));
    assert_eq!(terminal.ends(WAIT), Some(0));
    let text = terminal.transcript();
    assert!(text.contains("-[ row 1 ]-\nc10 | 10\n"), "{text}");
    assert!(text.contains("c39 | 39\n1 row"), "{text}");
}
