//! Formats and parses with a date pattern, the first line of the input. The rest is the text to parse.
#![no_main]

use datafusion_common::ScalarValue;
use weir_fuzz::functions::{call, text};

libfuzzer_sys::fuzz_target!(|input: &str| {
    let Some((pattern, time)) = input.split_once('\n') else {
        return;
    };
    for function in ["TO_TIMESTAMP", "TO_DATE", "UNIX_TIMESTAMP", "DATE_FORMAT"] {
        call(function, &[text(time), text(pattern)]);
    }
    let seconds = ScalarValue::Int64(Some(time.parse().unwrap_or(1_709_251_199)));
    call("FROM_UNIXTIME", &[seconds, text(pattern)]);
});
