//! Counts the stored rows that joins look at, so that tests can bound their growth without a clock.

use std::cell::Cell;

thread_local! {
    static ROWS: Cell<usize> = const { Cell::new(0) };
}

pub fn add(rows: usize) {
    ROWS.set(ROWS.get() + rows);
}

/// Asserts that `run` looks at no more than 15 times as many stored rows if it is given ten times as many.
pub fn assert_linear(name: &str, run: impl Fn(i64)) {
    let [few, many] = [100, 1000].map(|rows| {
        ROWS.set(0);
        run(rows);
        ROWS.get().max(rows as usize)
    });
    assert!(many <= 15 * few, "{name}: {few} rows, and then {many}");
}
