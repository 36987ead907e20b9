use arrow::datatypes::{DataType, SchemaRef};
use bytes::Bytes;
use weir_connectors_api::testing::{options, source_context};
use weir_connectors_api::{OptionReader, SourceContext};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::testing::schema;
use weir_proto::v1;

use super::history::{MAX_ROWS, TELLING_ROWS};
use crate::{Decoder, Format};

const ALL: [usize; 3] = [0, 1, 2];
const KEYED: &[u32] = &[0];
const KEYLESS: &[u32] = &[];
const FIRST: &str = r#"c {"id":1,"qty":5,"state":"paid"}"#;
const SECOND: &str = r#"c {"id":2,"qty":null,"state":null}"#;

struct Source {
    decoder: Box<dyn Decoder>,
    context: SourceContext,
}

fn table() -> SchemaRef {
    schema(&[
        ("id", DataType::Int32),
        ("qty", DataType::Int32),
        ("state", DataType::Utf8),
    ])
}

impl Source {
    fn open(
        connector: &str,
        format: &str,
        key: &[u32],
        read: &[usize],
        restored: &[Bytes],
    ) -> Self {
        Self::of_table(&table(), connector, format, key, read, restored)
    }

    fn of_table(
        table: &SchemaRef,
        connector: &str,
        format: &str,
        key: &[u32],
        read: &[usize],
        restored: &[Bytes],
    ) -> Self {
        let read = SchemaRef::new(table.project(read).unwrap());
        let context = source_context(read.clone(), 0, 1, restored);
        let spec = v1::Source {
            connector: connector.to_owned(),
            table_schema: encode_schema(table),
            primary_key: key.to_vec(),
            ..Default::default()
        };
        let options = options(&[("format", format)]);
        let format = Format::required(&OptionReader::new("test", &options), "").unwrap();
        let format = format.for_source(&spec, &context).unwrap();
        Self {
            decoder: format.decoder(&read, table).unwrap(),
            context,
        }
    }

    fn new(key: &[u32], read: &[usize]) -> Self {
        Self::open("kafka", "debezium-json", key, read, &[])
    }

    fn restored(key: &[u32]) -> Self {
        Self::open("kafka", "debezium-json", key, &ALL, &[Bytes::new()])
    }

    /// Each change is `c ROW`, `d ROW` or a whole event. Returns the error's reason.
    fn read(&mut self, changes: &[&str]) -> Option<String> {
        let events = Vec::from_iter(changes.iter().map(|change| match change.split_at(2) {
            ("c ", row) => format!(r#"{{"after":{row},"op":"c","source":{{}}}}"#),
            ("d ", row) => format!(r#"{{"before":{row},"op":"d","source":{{}}}}"#),
            _ => (*change).to_owned(),
        }));
        let records = Vec::from_iter(events.iter().map(String::as_bytes));
        let error = self.decoder.decode(&records).err()?;
        assert_eq!(error.record, changes.len() - 1);
        Some(error.reason)
    }

    fn warnings(&self) -> Vec<v1::ConnectorWarning> {
        self.context.info.row_problems.warnings()
    }
}

#[test]
fn a_deletion_that_has_only_the_key_is_refused() {
    for deletion in [
        r#"d {"id":1}"#,
        r#"d {"id":1,"qty":null,"state":null}"#,
        r#"d {"id":1,"qty":0,"state":""}"#,
    ] {
        for (connector, key) in [("kafka", KEYED), ("filesystem", KEYLESS)] {
            for read in [&ALL[..], &[1]] {
                let mut source = Source::open(connector, "debezium-json", key, read, &[]);
                assert_eq!(source.read(&[FIRST, SECOND]), None);
                // This one equals its row, and proves nothing.
                let reason = source.read(&[r#"d {"id":2}"#, deletion]).unwrap();
                assert!(
                    reason.contains("'qty'") && reason.contains("REPLICA IDENTITY"),
                    "{reason}"
                );
            }
        }
    }
}

#[test]
fn a_stream_without_a_key_fails_on_the_suspicion() {
    let mut source = Source::new(KEYLESS, &ALL);
    let reason = source.read(&[FIRST, SECOND, r#"d {"id":1}"#]).unwrap();
    assert!(reason.contains("'qty'"), "{reason}");
}

#[test]
fn a_refused_deletion_is_refused_again_after_a_restart() {
    for key in [KEYED, KEYLESS] {
        assert!(Source::restored(key).read(&[r#"d {"id":1}"#]).is_some());
    }
}

#[test]
fn a_key_finds_the_row_despite_defaults_and_restores() {
    let deletion = r#"d {"id":1,"qty":0,"state":"new"}"#;
    let reason = Source::new(KEYED, &[2]).read(&[FIRST, deletion]).unwrap();
    assert!(reason.contains("'state'"), "{reason}");
    assert!(Source::restored(KEYED).read(&[FIRST, deletion]).is_some());
}

#[test]
fn whole_rows_may_have_nulls_and_zeros() {
    let emptied = r#"{"before":{"id":1,"qty":5,"state":"paid"},"after":{"id":1,"qty":0},"op":"u"}"#;
    for key in [KEYED, KEYLESS] {
        let mut source = Source::new(key, &ALL);
        let changes = [
            FIRST,
            SECOND,
            r#"d {"id":2}"#,
            // The source has started after this row's insertion.
            r#"d {"id":3,"qty":null,"state":null}"#,
            emptied,
            r#"d {"id":1,"qty":0}"#,
        ];
        assert_eq!(source.read(&changes), None);
        assert_eq!(source.warnings(), []);
    }
}

#[test]
fn columns_that_are_not_read_cause_no_error() {
    assert_eq!(
        Source::new(KEYED, &[0]).read(&[FIRST, r#"d {"id":1}"#]),
        None
    );
    let invalid = r#"c {"id":1,"qty":"many"}"#;
    assert_eq!(Source::new(KEYED, &[0, 2]).read(&[invalid]), None);
}

#[test]
fn a_deletion_with_a_wide_key_is_refused_after_a_restart() {
    let deletion = r#"d {"id":900,"qty":null,"state":"new"}"#;
    let reason = Source::restored(KEYLESS).read(&[deletion]).unwrap();
    assert!(reason.contains("'qty'"), "{reason}");
}

#[test]
fn one_blank_value_among_many_is_an_error_only_if_enough_rows_have_none() {
    let table = schema(&["a", "b", "c", "d", "e", "f"].map(|name| (name, DataType::Int32)));
    let open = |restored: &[Bytes]| {
        let all = Vec::from_iter(0..table.fields().len());
        Source::of_table(&table, "kafka", "debezium-json", KEYLESS, &all, restored)
    };
    let row = r#"{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1}"#;
    let insertion = format!("c {row}");
    let deletion = r#"d {"a":2,"b":2,"c":2,"d":2,"e":2}"#;
    let mut source = open(&[Bytes::new()]);
    assert_eq!(source.read(&[&insertion, deletion]), None);
    assert!(source.warnings()[0].cause.contains("'f'"));
    assert_eq!(source.read(&[&format!("d {row}")]), None);
    assert_eq!(source.warnings(), []);
    let mut source = open(&[Bytes::new()]);
    assert_eq!(source.read(&[insertion.as_str(); TELLING_ROWS]), None);
    assert!(source.read(&[deletion]).is_some());
    assert!(open(&[]).read(&[deletion]).is_some());
}

#[test]
fn a_deletion_that_weir_has_written_is_whole() {
    let mut source = Source::open(
        "filesystem",
        "debezium-json",
        KEYLESS,
        &ALL,
        &[Bytes::new()],
    );
    let deletion = r#"{"before":{"id":1,"qty":0,"state":null},"after":null,"op":"d"}"#;
    assert_eq!(source.read(&[deletion]), None);
}

#[test]
fn only_the_first_rows_are_remembered() {
    let mut source = Source::new(KEYED, &[1]);
    let rows = Vec::from_iter((0..=MAX_ROWS).map(|id| format!(r#"c {{"id":{id},"qty":1}}"#)));
    assert_eq!(
        source.read(&Vec::from_iter(rows.iter().map(String::as_str))),
        None
    );
    let suspected = source.read(&[FIRST, &format!(r#"d {{"id":{MAX_ROWS}}}"#)]);
    assert!(suspected.unwrap().contains("seem to lack"));
    let certain = source.read(&[FIRST, r#"d {"id":7}"#]);
    assert!(certain.unwrap().contains("the deletion lacks"));
}

#[test]
fn changes_that_may_be_out_of_order_are_not_compared() {
    let written = r#"{"after":{"id":1,"qty":5},"op":"c"}"#;
    let update = r#"{"before":{"id":2},"after":{"id":2},"op":"u"}"#;
    let deletion = r#"{"before":{"id":1},"after":null,"op":"d"}"#;
    let files = || Source::open("filesystem", "debezium-json", KEYED, &ALL, &[]);
    assert_eq!(Source::new(KEYED, &ALL).read(&[written, deletion]), None);
    assert!(files().read(&[written, deletion]).is_some());
    for (mut source, earlier, is_refused) in [
        (files(), &[written][..], false),
        (files(), &[FIRST], true),
        (files(), &[FIRST, SECOND, update], false),
    ] {
        assert_eq!(source.read(earlier), None);
        source.decoder.start_file();
        assert_eq!(
            source.read(&[deletion]).is_some(),
            is_refused,
            "{earlier:?}"
        );
    }
}

#[test]
fn minimal_row_images_of_mysql_are_refused() {
    for (format, events) in [
        (
            "canal-json",
            [
                r#"{"data":[{"id":"1","qty":"5"}],"table":"t","type":"INSERT"}"#,
                r#"{"data":[{"id":"1"}],"type":"DELETE"}"#,
            ],
        ),
        (
            "maxwell-json",
            [
                r#"{"data":{"id":1,"qty":5},"table":"t","type":"insert"}"#,
                r#"{"data":{"id":1},"type":"delete"}"#,
            ],
        ),
    ] {
        let reason = Source::open("kafka", format, KEYED, &ALL, &[]).read(&events);
        assert!(reason.unwrap().contains("binlog_row_image"));
    }
}
