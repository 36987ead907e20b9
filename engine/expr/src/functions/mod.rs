//! The registry: Flink's scalar functions by Flink's names, and those that the planner rewrites to (`__...`).

mod arithmetic;
mod array;
pub mod attempt;
mod call;
mod cast;
mod charset;
mod clock;
mod collected;
mod collection;
#[cfg(test)]
mod column_tests;
mod conditional;
mod elements;
mod format;
mod function;
mod hash;
mod inet;
mod integers;
mod json;
mod json_build;
mod json_documents;
mod json_shape;
mod json_write;
mod like;
mod math;
mod params;
mod parsed;
mod printf;
mod random;
mod regex;
mod search;
mod string;
mod temporal;
mod temporal_arithmetic;
mod temporal_round;
mod text_or_bytes;
mod unit;
mod url;
mod utf8;
mod uuid;
mod variant;
mod whole_buffer;

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use datafusion_expr::ScalarUDF;

pub(crate) use arithmetic::is_native;
pub use clock::{set_processing_time, set_query_time, set_watermark};
pub use function::Function;
pub use integers::{NEGATE, WRAPPING, without_wrapping};
pub(crate) use integers::{Overflow, overflows};
pub(crate) use params::Argument;
pub use parsed::{check_constants, rejects_rows};
pub(crate) use random::Sequence;

static ALL: LazyLock<Vec<Arc<ScalarUDF>>> = LazyLock::new(|| {
    let groups = [
        arithmetic::functions(),
        array::functions(),
        attempt::functions(),
        cast::functions(),
        charset::functions(),
        clock::functions(),
        collected::functions(),
        collection::functions(),
        conditional::functions(),
        format::functions(),
        hash::functions(),
        inet::functions(),
        integers::functions(),
        json::functions(),
        json_build::functions(),
        json_shape::functions(),
        like::functions(),
        math::functions(),
        printf::functions(),
        regex::functions(),
        search::functions(),
        string::functions(),
        temporal::functions(),
        text_or_bytes::functions(),
        url::functions(),
        utf8::functions(),
        uuid::functions(),
        variant::functions(),
    ];
    groups
        .into_iter()
        .flatten()
        .map(|function| Arc::new(ScalarUDF::new_from_impl(function)))
        .collect()
});

static BY_NAME: LazyLock<HashMap<String, Arc<ScalarUDF>>> = LazyLock::new(|| {
    let mut by_name = HashMap::new();
    for function in all() {
        by_name.insert(function.name().to_ascii_uppercase(), Arc::clone(function));
        for alias in function.aliases() {
            by_name.insert(alias.to_ascii_uppercase(), Arc::clone(function));
        }
    }
    by_name
});

/// All functions, each once.
pub fn all() -> &'static [Arc<ScalarUDF>] {
    &ALL
}

/// Like [`lookup`], for evaluation.
pub(crate) fn find(name: &str) -> Option<&'static Function> {
    let function = BY_NAME.get(&name.to_ascii_uppercase())?;
    function.inner().downcast_ref::<Function>()
}

/// Like [`find`], for a call that [reads ISO 8601](Function::reading_iso).
pub(crate) fn find_reading_iso(name: &str) -> Option<&'static Function> {
    static COPIES: LazyLock<HashMap<&'static str, Function>> = LazyLock::new(|| {
        let functions = all().iter().filter_map(|function| find(function.name()));
        let copies = functions.map(|function| (function.sql_name(), function.reading_iso()));
        copies.collect()
    });
    COPIES.get(find(name)?.sql_name())
}

/// Whether a function can return different results for the same arguments.
pub fn is_volatile(name: &str) -> bool {
    find(name).is_some_and(Function::is_volatile)
}

/// Whether the result of a call with so many operands depends on when a row is processed.
pub fn reads_clock(name: &str, operands: u32) -> bool {
    find(name).is_some_and(|function| function.reads_clock)
        || (name, operands) == ("UNIX_TIMESTAMP", 0)
}

/// A function by its name or an alias, in any case.
pub fn lookup(name: &str) -> Option<Arc<ScalarUDF>> {
    BY_NAME.get(&name.to_ascii_uppercase()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let names: usize = all().iter().map(|f| 1 + f.aliases().len()).sum();
        assert_eq!(names, BY_NAME.len());
    }
}
