//! Decodes JSON records. The first byte selects the options, and each line is a record.
#![no_main]

const OPTIONS: &[&[(&str, &str)]] = &[
    &[("format", "json")],
    &[("format", "json"), ("json.ignore-parse-errors", "true")],
    &[
        ("format", "json"),
        ("json.timestamp-format.standard", "ISO-8601"),
    ],
    &[("format", "debezium-json")],
];

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    weir_fuzz::formats::decode(OPTIONS, &weir_fuzz::formats::nested_schema(), input);
});
