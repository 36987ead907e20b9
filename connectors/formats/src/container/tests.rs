use std::fs::File;
use std::io::{Seek, Write};
use std::sync::Arc;

use arrow::array::{ArrayRef, ListArray, RecordBatch, StringArray};
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Field, Int32Type, Schema, SchemaRef, TimeUnit};
use parquet::arrow::arrow_reader::ArrowReaderMetadata;
use weir_connectors_api::OptionReader;
use weir_connectors_api::testing::options;
use weir_dataflow::Batch;
use weir_dataflow::testing::format_rows;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::{Container, FileRows};
use crate::Format;
use crate::avro::binary::{put_bytes, put_long};

fn format(pairs: &[(&str, &str)]) -> Result<Format, String> {
    let options = options(pairs);
    let reader = OptionReader::new("filesystem", &options);
    let format = Format::required(&reader, "").map_err(|error| error.to_string())?;
    reader.finish().map_err(|error| error.to_string())?;
    Ok(format)
}

fn container(pairs: &[(&str, &str)]) -> Container {
    format(pairs).unwrap().container().unwrap()
}

fn valid(rows: Result<FileRows, String>) -> Result<RecordBatch, String> {
    let rows = rows?;
    let first = rows.invalid.into_iter().next();
    first.map_or(Ok(rows.valid), |row| Err(row.reason))
}

fn table() -> SchemaRef {
    let text = LogicalField::nullable(LogicalType::VarChar(u32::MAX));
    let whole = LogicalField::nullable(LogicalType::SmallInt);
    let row = LogicalType::Row(vec![
        ("x".to_owned(), whole.clone()),
        ("y".to_owned(), text.clone()),
    ]);
    let columns = [
        ("id", LogicalType::BigInt),
        ("tiny", LogicalType::TinyInt),
        ("name", LogicalType::VarChar(10)),
        ("price", LogicalType::Decimal(10, 2)),
        ("day", LogicalType::Date),
        ("time", LogicalType::Time(0)),
        ("ts", LogicalType::Timestamp(3)),
        ("list", LogicalType::Array(Box::new(whole))),
        (
            "map",
            LogicalType::Map(
                Box::new(text.clone()),
                Box::new(LogicalField::nullable(row.clone())),
            ),
        ),
        ("row", row),
    ];
    let fields = columns.map(|(name, of)| LogicalField::nullable(of).to_field(name));
    Arc::new(Schema::new(fields.to_vec()))
}

fn rows(ids: std::ops::Range<i64>) -> RecordBatch {
    let options = options(&[("format", "json")]);
    let json = Format::required(&OptionReader::new("test", &options), "").unwrap();
    let records: Vec<String> = ids
        .map(|id| match id % 3 {
            0 => format!("{{\"id\": {id}}}"),
            _ => format!(
                r#"{{"id": {id}, "tiny": -3, "name": "n{id}", "price": {id}.25, "day": "2026-03-31", "time": "18:40:01",
                    "ts": "2026-03-31 18:40:01.123", "list": [1, null, {id}], "map": {{"a": {{"x": 5, "y": null}}, "b": null}}, "row": {{"x": 7, "y": "z"}}}}"#
            ),
        })
        .collect();
    let records: Vec<&[u8]> = records.iter().map(|record| record.as_bytes()).collect();
    let decoded = json.decoder(&table(), &table()).unwrap().decode(&records);
    decoded.unwrap().columns
}

fn shown(rows: &RecordBatch) -> Vec<String> {
    format_rows(&Batch::inserts(rows.clone())).unwrap()
}

fn read(
    container: &Container,
    path: &std::path::Path,
    columns: &SchemaRef,
    skip: u64,
) -> RecordBatch {
    let opened = container
        .open(File::open(path).unwrap(), columns, skip)
        .unwrap();
    let batches: Vec<RecordBatch> = opened.map(|rows| valid(rows).unwrap()).collect();
    concat_batches(columns, &batches).unwrap()
}

fn written(container: &Container, path: &std::path::Path, batches: &[RecordBatch]) {
    let mut writer = container
        .create(File::create(path).unwrap(), &table())
        .unwrap();
    for batch in batches {
        writer.write(batch).unwrap();
    }
    assert!(writer.bytes() > 0);
    writer.finish().unwrap();
}

fn each() -> Vec<Container> {
    let avro = ["snappy", "null", "deflate", "zstandard", "bzip2"];
    let parquet = [
        "SNAPPY",
        "UNCOMPRESSED",
        "GZIP",
        "ZSTD",
        "LZ4_RAW",
        "LZ4",
        "BROTLI",
    ];
    let avro = avro.map(|codec| container(&[("format", "avro"), ("avro.codec", codec)]));
    let parquet =
        parquet.map(|codec| container(&[("format", "parquet"), ("parquet.compression", codec)]));
    avro.into_iter().chain(parquet).collect()
}

#[test]
fn parquet_has_the_formats_names_for_lists_and_maps() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    written(&container(&[("format", "parquet")]), &path, &[rows(0..3)]);
    let footer = ArrowReaderMetadata::load(&File::open(path).unwrap(), Default::default()).unwrap();
    let columns = footer.parquet_schema().columns().iter();
    let paths = Vec::from_iter(columns.map(|column| column.path().string()));
    let expected = [
        "list.list.element",
        "map.key_value.key",
        "map.key_value.value.x",
    ];
    assert_eq!(paths[7..10], expected);
}

#[test]
fn parquet_has_nanoseconds_only_on_request_and_loses_none_unasked() {
    use arrow::datatypes::TimestampNanosecondType;
    let times = |nanos: i64| {
        let values = [Some([Some(nanos), None]), None];
        let lists = ListArray::from_iter_primitive::<TimestampNanosecondType, _, _>(values);
        RecordBatch::try_from_iter([("t", Arc::new(lists) as ArrayRef)]).unwrap()
    };
    let with = |unit| container(&[("format", "parquet"), ("parquet.timestamp.time.unit", unit)]);
    let default = container(&[("format", "parquet")]);
    let error = default.check_rows(&times(-1001)).unwrap_err().to_string();
    assert!(error.contains("'parquet.timestamp.time.unit'"), "{error}");
    for (container, nanos, unit, expected) in [
        (default, -1000, TimeUnit::Microsecond, -1000),
        (with("micros"), 1001, TimeUnit::Microsecond, 1000),
        (with("nanos"), 1001, TimeUnit::Nanosecond, 1001),
    ] {
        let (file, rows) = (tempfile::NamedTempFile::new().unwrap(), times(nanos));
        container.check_rows(&rows).unwrap();
        let created = container.create(file.reopen().unwrap(), rows.schema_ref());
        let mut writer = created.unwrap();
        writer.write(&rows).unwrap();
        writer.finish().unwrap();
        let footer = ArrowReaderMetadata::load(file.as_file(), Default::default()).unwrap();
        let element = Field::new("element", DataType::Timestamp(unit, None), true);
        let stored = footer.schema().field(0).data_type();
        assert_eq!(*stored, DataType::List(Arc::new(element)));
        let found = read(&container, file.path(), rows.schema_ref(), 0);
        assert_eq!(found, times(expected));
    }
}

#[test]
fn a_file_gives_back_its_rows_from_any_row_on() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let batches = [rows(0..1000), rows(1000..1001), rows(1001..9000)];
    let all = concat_batches(&table(), &batches).unwrap();
    for container in each() {
        written(&container, &path, &batches);
        for skip in [0, 1, 999, 1000, 4097, 8999, 9000, 10_000] {
            let left = read(&container, &path, &table(), skip as u64);
            let from = skip.min(all.num_rows());
            let expected = all.slice(from, all.num_rows() - from);
            assert!(left == expected, "{container:?} from row {skip}");
        }
    }
}

#[test]
fn columns_are_taken_by_name_and_absent_ones_are_null() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let wanted = Arc::new(Schema::new(vec![
        Field::new("other", DataType::Utf8, true),
        Field::new("id", DataType::Int64, true),
    ]));
    for container in [
        container(&[("format", "parquet")]),
        container(&[("format", "avro")]),
    ] {
        written(&container, &path, &[rows(7..9)]);
        assert_eq!(
            shown(&read(&container, &path, &wanted, 0)),
            ["+I null 7", "+I null 8"]
        );
    }
}

#[test]
fn a_damaged_file_is_an_error_and_not_an_end() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    for container in [
        container(&[("format", "parquet")]),
        container(&[("format", "avro")]),
    ] {
        written(&container, &path, &[rows(0..3000)]);
        let whole = std::fs::read(&path).unwrap();
        for damaged in [
            &whole[..whole.len() / 2],
            &whole[..3],
            &[],
            b"{\"id\": 1}\n",
        ] {
            std::fs::write(&path, damaged).unwrap();
            let opened = container.open(File::open(&path).unwrap(), &table(), 0);
            let failed = opened.map_or(true, |mut rows| rows.any(|rows| valid(rows).is_err()));
            assert!(
                failed,
                "{container:?} with {} of {} bytes",
                damaged.len(),
                whole.len()
            );
        }
    }
}

#[test]
fn a_row_group_ends_at_the_block_size() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let small = container(&[("format", "parquet"), ("parquet.block.size", "1kb")]);
    written(&small, &path, &[rows(0..100), rows(100..200)]);
    let file =
        parquet::file::serialized_reader::SerializedFileReader::new(File::open(&path).unwrap())
            .unwrap();
    assert_eq!(parquet::file::reader::FileReader::num_row_groups(&file), 2);
}

#[test]
fn what_is_not_built_is_refused_by_name() {
    let refused = |pairs: &[(&str, &str)], with: &str| {
        let error = format(pairs).unwrap_err();
        assert!(error.contains(with), "{error}");
    };
    refused(
        &[("format", "avro"), ("avro.codec", "xz")],
        "'xz' is not supported yet",
    );
    refused(
        &[("format", "avro"), ("avro.codec", "rar")],
        "one of 'snappy'",
    );
    refused(
        &[("format", "parquet"), ("parquet.compression", "LZO")],
        "'LZO' is not supported yet",
    );
    refused(
        &[
            ("format", "parquet"),
            ("parquet.write.int64.timestamp", "false"),
        ],
        "parquet.write.int64.timestamp",
    );
    let interval = LogicalField::nullable(LogicalType::IntervalDayTime).to_field("i");
    let schema: SchemaRef = Arc::new(Schema::new(vec![interval]));
    for name in ["parquet", "avro"] {
        let error = container(&[("format", name)])
            .check(&schema)
            .unwrap_err()
            .to_string();
        assert!(error.contains("column 'i'"), "{error}");
    }
}

/// Others call their records otherwise, and may have fields more and in another order.
#[test]
fn avro_files_of_other_writers_are_read_by_the_names_of_fields() {
    use arrow_avro::schema::{AVRO_NAME_METADATA_KEY, AVRO_NAMESPACE_METADATA_KEY};
    let inner = DataType::Struct(vec![Field::new("y", DataType::Utf8, true)].into());
    let named = [
        (AVRO_NAME_METADATA_KEY.to_owned(), "Order".to_owned()),
        (
            AVRO_NAMESPACE_METADATA_KEY.to_owned(),
            "com.example".to_owned(),
        ),
    ];
    let fields = vec![
        Field::new("row", inner, true),
        Field::new("more", DataType::Float64, false),
        Field::new("id", DataType::Int64, false),
    ];
    let schema = Arc::new(Schema::new_with_metadata(fields, named));
    let json = r#"{"row": {"y": "z"}, "more": 1.5, "id": 3}"#;
    let options = options(&[("format", "json")]);
    let decoder = Format::required(&OptionReader::new("test", &options), "").unwrap();
    let rows = decoder
        .decoder(&schema, &schema)
        .unwrap()
        .decode(&[json.as_bytes()]);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let mut writer =
        arrow_avro::writer::AvroWriter::new(File::create(&path).unwrap(), schema.as_ref().clone())
            .unwrap();
    writer.write(&rows.unwrap().columns).unwrap();
    writer.finish().unwrap();
    let wanted = table().project(&[0, 9]).unwrap();
    let found = read(
        &container(&[("format", "avro")]),
        &path,
        &Arc::new(wanted),
        0,
    );
    assert_eq!(shown(&found), ["+I 3 {x: null, y: z}"]);
}

/// An uncompressed Avro file with one block.
fn avro_file(schema: &str, records: i64, block: &[u8]) -> File {
    let sync = [7_u8; 16];
    let mut bytes = b"Obj\x01\x02".to_vec();
    put_bytes(&mut bytes, b"avro.schema");
    put_bytes(&mut bytes, schema.as_bytes());
    bytes.push(0);
    bytes.extend(sync);
    put_long(&mut bytes, records);
    put_bytes(&mut bytes, block);
    bytes.extend(sync);
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&bytes).unwrap();
    file.rewind().unwrap();
    file
}

fn avro_rows(file: File, columns: &[usize]) -> Result<Vec<String>, String> {
    let wanted = Arc::new(table().project(columns).unwrap());
    let batches = container(&[("format", "avro")]).open(file, &wanted, 0)?;
    let batches: Vec<RecordBatch> = batches.map(valid).collect::<Result<_, _>>()?;
    Ok(batches.iter().flat_map(shown).collect())
}

#[test]
fn an_avro_files_microseconds_are_read_without_an_option() {
    let micros = |column: LogicalType, avro_type: &str| {
        let schema = format!(
            r#"{{"type": "record", "name": "r", "fields": [{{"name": "t", "type": {avro_type}}}]}}"#
        );
        let mut block = Vec::new();
        put_long(&mut block, 1_772_409_600_000_001);
        let wanted = Arc::new(Schema::new(vec![
            LogicalField::nullable(column).to_field("t"),
        ]));
        let file = avro_file(&schema, 1, &block);
        let batches = container(&[("format", "avro")]).open(file, &wanted, 0)?;
        let batches: Vec<RecordBatch> = batches.map(valid).collect::<Result<_, String>>()?;
        Ok::<_, String>(Vec::from_iter(batches.iter().flat_map(shown)))
    };
    for name in ["timestamp-micros", "local-timestamp-micros"] {
        let stated = format!(r#"{{"type": "long", "logicalType": "{name}"}}"#);
        let rows = micros(LogicalType::Timestamp(6), &stated).unwrap();
        assert_eq!(rows, ["+I 2026-03-02T00:00:00.000001"]);
    }
    let error = micros(LogicalType::Timestamp(3), r#""long""#).unwrap_err();
    assert!(error.contains("'timestamp-unit'"), "{error}");
}

#[test]
fn avro_files_may_name_a_type_again() {
    let schema = r#"{"type": "record", "name": "Person", "fields": [
        {"name": "home", "type": {"type": "record", "name": "Place", "fields": [{"name": "x", "type": "int"}, {"name": "y", "type": "string"}]}},
        {"name": "row", "type": ["null", "Place"]},
        {"name": "id", "type": "long"}]}"#;
    let file = avro_file(schema, 1, b"\x02\x02a\x02\x0a\x02z\x06");
    assert_eq!(avro_rows(file, &[0, 9]).unwrap(), ["+I 3 {x: 5, y: z}"]);
}

#[test]
fn an_avro_block_must_hold_exactly_its_records() {
    let schema = r#"{"type": "record", "name": "r", "fields": [{"name": "id", "type": "long"}]}"#;
    let rows = |records| avro_rows(avro_file(schema, records, b"\x02\x04"), &[0]);
    assert_eq!(rows(2).unwrap(), ["+I 1", "+I 2"]);
    assert!(rows(1).unwrap_err().contains("longer than its records"));
    assert!(rows(3).unwrap_err().contains("ends too early"));
    assert!(rows(-1).unwrap_err().contains("invalid length"));
}

/// Flink derives a nullable record from a table, and so writes a union at the top level.
#[test]
fn an_avro_schema_may_be_a_nullable_record() {
    let schema =
        r#"["null", {"type": "record", "name": "r", "fields": [{"name": "id", "type": "long"}]}]"#;
    let rows = |block| avro_rows(avro_file(schema, 1, block), &[0]);
    assert_eq!(rows(b"\x02\x06").unwrap(), ["+I 3"]);
    assert_eq!(rows(b"\x00").unwrap_err(), "the record is null");
}

#[test]
fn parquet_options_select_the_unit_and_the_batch_size() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let files = container(&[
        ("format", "parquet"),
        ("parquet.timestamp.time.unit", "micros"),
        ("parquet.batch-size", "2"),
        ("parquet.utc-timezone", "false"),
        ("parquet.page.size", "1048576"),
        ("parquet.writer.version", "PARQUET_2_0"),
    ]);
    written(&files, &path, &[rows(0..3)]);
    let open = || File::open(&path).unwrap();
    let metadata = ArrowReaderMetadata::load(&open(), Default::default()).unwrap();
    let stored = metadata.schema().field_with_name("ts").unwrap().data_type();
    assert_eq!(*stored, DataType::Timestamp(TimeUnit::Microsecond, None));
    let batches: Vec<_> = files
        .open(open(), &table(), 0)
        .unwrap()
        .map(valid)
        .collect();
    assert_eq!(batches, [Ok(rows(0..2)), Ok(rows(2..3))]);
}

/// Flink stores 0001-01-01 as the day of that name in the Julian calendar.
#[test]
fn only_parquet_files_from_flink_have_julian_dates_by_default() {
    use parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
    let stored = arrow::array::TimestampMillisecondArray::from(vec![-62_135_769_600_000]);
    let rows = RecordBatch::try_from_iter([("t", Arc::new(stored) as _)]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let default = container(&[("format", "parquet")]);
    let utc = container(&[("format", "parquet"), ("parquet.utc-timezone", "true")]);
    for (root, files, expected) in [
        ("flink_schema", &default, "+I 0001-01-01T00:00:00"),
        ("flink_schema", &utc, "+I 0000-12-30T00:00:00"),
        ("schema", &default, "+I 0000-12-30T00:00:00"),
    ] {
        let options = ArrowWriterOptions::new().with_schema_root(root.to_owned());
        let file = File::create(&path).unwrap();
        let mut writer = ArrowWriter::try_new_with_options(file, rows.schema(), options).unwrap();
        writer.write(&rows).unwrap();
        writer.close().unwrap();
        assert_eq!(shown(&read(files, &path, &rows.schema(), 0)), [expected]);
    }
}

/// The valid rows, and the index and reason of the others.
fn separated(rows: super::Rows) -> (Vec<String>, Vec<(usize, String)>) {
    let (mut valid, mut invalid, mut offset) = (Vec::new(), Vec::new(), 0);
    for rows in rows.map(Result::unwrap) {
        valid.extend(shown(&rows.valid));
        invalid.extend(
            rows.invalid
                .iter()
                .map(|row| (offset + row.index, row.reason.clone())),
        );
        offset += rows.count();
    }
    (valid, invalid)
}

#[test]
fn the_avro_records_around_a_bad_one_are_read() {
    let schema = r#"{"type": "record", "name": "r", "fields": [
        {"name": "id", "type": ["long", {"type": "array", "items": "long"}]}, {"name": "name", "type": "string"}]}"#;
    // The second has an array, and the third a string that is not UTF-8.
    let block = b"\x00\x02\x02a\x02\x02\x04\x00\x02b\x00\x06\x02\xff\x00\x08\x02d";
    let wanted = Arc::new(table().project(&[0, 2]).unwrap());
    let avro = container(&[("format", "avro")]);
    let read = |skip| {
        separated(
            avro.open(avro_file(schema, 4, block), &wanted, skip)
                .unwrap(),
        )
    };
    let (valid, invalid) = read(0);
    assert_eq!(valid, ["+I 1 a", "+I 4 d"]);
    assert_eq!(Vec::from_iter(invalid.iter().map(|row| row.0)), [1, 2]);
    assert_eq!(read(3), (vec!["+I 4 d".to_owned()], Vec::new()));
}

#[test]
fn a_parquet_column_of_another_type_fails_the_file_and_not_its_rows() {
    let lists = ListArray::from_iter_primitive::<Int32Type, _, _>([Some([Some(1)])]);
    let rows = RecordBatch::try_from_iter([("id", Arc::new(lists) as ArrayRef)]).unwrap();
    let file = tempfile::tempfile().unwrap();
    let mut writer = parquet::arrow::ArrowWriter::try_new(&file, rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    writer.close().unwrap();

    let wanted = Arc::new(table().project(&[0]).unwrap());
    let opened = container(&[("format", "parquet")]).open(file, &wanted, 0);
    let error = opened.and_then(|mut rows| rows.next().unwrap()).err();
    assert!(
        error.as_ref().is_some_and(|error| error.contains("'id'")),
        "{error:?}"
    );
}

#[test]
fn the_parquet_rows_around_a_bad_one_are_read() {
    let lists = [7, 70_000, 8, 9, 10].map(|element| Some([Some(element)]));
    let lists = ListArray::from_iter_primitive::<Int32Type, _, _>(lists);
    let names = StringArray::from(vec!["a", "b", "c", "~~~~", "e"]);
    let columns: [(_, ArrayRef); 2] = [("name", Arc::new(names)), ("list", Arc::new(lists))];
    let rows = RecordBatch::try_from_iter(columns).unwrap();
    let mut writer = parquet::arrow::ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    let mut bytes = writer.into_inner().unwrap();
    let name = bytes.windows(4).position(|text| text == b"~~~~").unwrap();
    bytes[name] = 0xff;
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&bytes).unwrap();

    let parquet = container(&[("format", "parquet"), ("parquet.batch-size", "3")]);
    let wanted = Arc::new(table().project(&[2, 7]).unwrap());
    let (valid, invalid) = separated(parquet.open(file, &wanted, 0).unwrap());
    assert_eq!(valid, ["+I a [7]", "+I c [8]", "+I e [10]"]);
    assert!(
        matches!(&invalid[..], [(1, number), (3, name)] if number.contains("'list'") && name.contains("UTF-8")),
        "{invalid:?}"
    );
}
