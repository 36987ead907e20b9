//! Dead letters, and records that are skipped by command.

use arrow::datatypes::DataType;
use weir_connectors_api::testing::{sink, sink_context, source, source_context};
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::testing::{batch, format_rows, schema};
use weir_dataflow::{Result, SourceEvent};
use weir_proto::v1;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::factory::CONNECTORS;

#[derive(Debug, Default, PartialEq)]
struct Output {
    rows: Vec<String>,
    letters: Vec<String>,
}

fn at(byte: usize) -> v1::RecordPosition {
    v1::RecordPosition {
        split: "a.json".to_owned(),
        offset: byte.to_string(),
        ..Default::default()
    }
}

fn with_table() -> RowProblems {
    RowProblems::default().with_dead_letters(weir_proto::v1::DeadLetters::DroppedAndFailed)
}

/// Takes a snapshot after every poll, and restores from about half of those that follow some output.
fn read(content: &[u8], skipped: &[usize], problems: &RowProblems, seed: u64) -> Result<Output> {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("a.json"), content).unwrap();
    let mut spec = source(
        "filesystem",
        &[
            ("path", directory.path().to_str().unwrap()),
            ("format", "json"),
        ],
    );
    spec.skipped_records = skipped.iter().copied().map(at).collect();
    read_source(&spec, problems, seed)
}

fn read_source(spec: &v1::Source, problems: &RowProblems, seed: u64) -> Result<Output> {
    let (mut output, mut state) = (Output::default(), Vec::new());
    loop {
        let mut context = source_context(schema(&[("a", DataType::Int32)]), 0, 1, &state);
        context.info.row_problems = problems.clone();
        let mut reader = CONNECTORS.open_source(spec, context)?;
        loop {
            let before = output.rows.len() + output.letters.len();
            let random = xxh3_64_with_seed(&before.to_le_bytes(), seed) as usize;
            reader.limit_rows(1 + random % 3);
            let event = reader.poll()?;
            let letters = problems.take_dead_letters().into_iter();
            output
                .letters
                .extend(letters.map(|letter| letter.record.unwrap()));
            state = reader.snapshot(1)?;
            match event {
                SourceEvent::Batch { batch, .. } => {
                    assert!(batch.num_rows() > 0);
                    output.rows.extend(format_rows(&batch).unwrap());
                }
                SourceEvent::EndOfData => return Ok(output),
                _ => std::thread::yield_now(),
            }
            if output.rows.len() + output.letters.len() > before && random & 1 == 0 {
                break;
            }
        }
    }
}

#[test]
fn each_record_is_a_row_or_a_letter_once_across_restores() {
    for seed in 0..20_u64 {
        let (mut content, mut skipped, mut expected) =
            (String::new(), Vec::new(), Output::default());
        for number in 0..30_u8 {
            let random = xxh3_64_with_seed(&[number], seed);
            // From no bad record to only bad ones.
            let (is_bad, is_listed) = (random % 4 < seed % 5, random % 7 == 1);
            let line = if is_bad {
                format!(r#"{{"a":"x{number}"}}"#)
            } else {
                format!(r#"{{"a":{number}}}"#)
            };
            skipped.extend(is_listed.then_some(content.len()));
            content.extend([line.as_str(), "\n"]);
            if is_bad || is_listed {
                expected.letters.push(line);
            } else {
                expected.rows.push(format!("+I {number}"));
            }
        }
        let output = read(content.as_bytes(), &skipped, &with_table(), seed).unwrap();
        assert_eq!(output, expected, "seed {seed}");
    }
}

#[test]
fn both_remedies_of_an_error_get_past_the_record() {
    for content in [
        b"{\"a\":1}\n?\n{\"a\":2}\n",
        b"{\"a\":1}\n\xff\n{\"a\":2}\n",
    ] {
        let problems = RowProblems::default();
        let error = read(content, &[], &problems, 0).unwrap_err().to_string();
        assert!(error.contains("'table.exec.dead-letter-table'"), "{error}");
        assert!(error.ends_with("--split a.json --offset 8"), "{error}");
        assert_eq!(
            read(content, &[8], &problems, 0).unwrap().rows,
            ["+I 1", "+I 2"]
        );
        assert_eq!(problems.list()[0].reason, "skipped by command");
        let output = read(content, &[], &with_table(), 0).unwrap();
        assert_eq!((output.rows.len(), output.letters.len()), (2, 1));
    }
}

#[test]
fn json_whose_end_is_unknown_still_fails() {
    let error = read(b"[\n  {\"a\": 1},\n  {\"a\": 2\n", &[], &with_table(), 0).unwrap_err();
    assert!(!error.to_string().contains("skip-record"), "{error}");
}

#[test]
fn containers_and_changelogs_cannot_skip_a_record() {
    let check = |format: &str| {
        let spec = source("filesystem", &[("path", "/data"), ("format", format)]);
        CONNECTORS.check_skipped_record(&spec, &at(0))
    };
    check("csv").unwrap();
    for format in ["avro", "parquet", "canal-json"] {
        assert!(check(format).unwrap_err().to_string().contains(format));
    }
}

#[test]
fn each_row_of_a_container_is_a_row_or_a_letter_once_across_restores() {
    let texts = schema(&[("a", DataType::Utf8)]);
    let is_bad = |number: &u8| number % 7 < 2 || *number == 29;
    let value = |number: u8| format!("{}{number}", if is_bad(&number) { "x" } else { "" });
    let rows = batch(&texts, &Vec::from_iter((0..30).map(value)).join("\n")).unwrap();
    for format in ["avro", "parquet"] {
        let directory = tempfile::tempdir().unwrap();
        let options = [
            ("path", directory.path().to_str().unwrap()),
            ("format", format),
        ];
        let context = sink_context(texts.clone(), 0, 1);
        let mut writer = CONNECTORS
            .open_sink(&sink("filesystem", &options), context)
            .unwrap();
        writer.write(&rows).unwrap();
        let prepared = writer.prepare(1).unwrap()().unwrap();
        writer.committer().unwrap().commit(&prepared).unwrap();

        let spec = source("filesystem", &options);
        let error = read_source(&spec, &RowProblems::default(), 0)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("(row 1). To set such records aside"),
            "{error}"
        );
        for seed in 0..5 {
            let output = read_source(&spec, &with_table(), seed).unwrap();
            let good = (0..30).filter(|number| !is_bad(number));
            assert_eq!(
                output.rows,
                Vec::from_iter(good.map(|number| format!("+I {number}")))
            );
            let bad = Vec::from_iter((0..30).filter(is_bad).map(value));
            assert_eq!(output.letters.len(), bad.len());
            for (letter, value) in output.letters.iter().zip(bad) {
                assert!(letter.contains(&value), "{letter}");
            }
        }
    }
}
