//! Evaluates a JSON path, the first line of the input, on the document that follows it.
#![no_main]

use weir_fuzz::functions::{call, text};

libfuzzer_sys::fuzz_target!(|input: &str| {
    let Some((path, document)) = input.split_once('\n') else {
        return;
    };
    for function in ["JSON_VALUE", "JSON_QUERY", "JSON_EXISTS"] {
        call(function, &[text(document), text(path)]);
    }
});
