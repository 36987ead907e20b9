//! Decodes CSV records. The first byte selects the options, and each line is a record.
#![no_main]

const OPTIONS: &[&[(&str, &str)]] = &[
    &[("format", "csv")],
    &[
        ("format", "csv"),
        ("csv.ignore-parse-errors", "true"),
        ("csv.allow-comments", "true"),
    ],
    &[
        ("format", "csv"),
        ("csv.escape-character", "\\"),
        ("csv.null-literal", "n/a"),
    ],
    &[
        ("format", "csv"),
        ("csv.field-delimiter", "§"),
        ("csv.disable-quote-character", "true"),
    ],
];

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    weir_fuzz::formats::decode(OPTIONS, &weir_fuzz::formats::flat_schema(), input);
});
