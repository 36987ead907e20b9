//! The hexadecimal elements are what the serializers of Flink 1.20 and 2.3 write.

use arrow::datatypes::DataType;
use weir_dataflow::testing::{batch, format_rows, schema};

use super::*;

const WATERMARK_7: &str = "00000009020000000000000007";
const LAST_WATERMARK: &str = "00000009027fffffffffffffff";
const NOW_IDLE: &str = "0000000504ffffffff";
const NOW_ACTIVE: &str = "000000050400000000";

fn source() -> FromJava {
    FromJava::new(schema(&[("a", DataType::Int32)]))
}

fn read(source: &mut FromJava, frames: &[&str]) -> Vec<Element> {
    source
        .elements(&hex::decode(frames.concat()).unwrap())
        .unwrap()
}

fn stop() -> Barrier {
    Barrier {
        stop_sources: true,
        ..Barrier::HANDOVER
    }
}

#[test]
fn records_are_read_with_and_without_a_timestamp() {
    let rows = batch(&source().schema, "-U 1\n+U 2").unwrap();
    let mut chunk = record_frame(&rows).unwrap();
    assert_eq!(chunk[5..9], (chunk.len() as i32 - 9).to_be_bytes());
    let timed = [5_i64.to_be_bytes().as_slice(), &chunk[5..]].concat();
    write_frame(TIMED_RECORD, &timed, &mut chunk);
    let elements = source().elements(&chunk).unwrap();
    let [Element::Batch(first), Element::Batch(second)] = elements.as_slice() else {
        panic!("{elements:?}");
    };
    assert_eq!(format_rows(first).unwrap(), ["-U 1", "+U 2"]);
    assert_eq!(format_rows(second).unwrap(), ["-U 1", "+U 2"]);
}

#[test]
fn watermarks_and_idleness_keep_their_order() {
    let (attributes, of_subpartition) = ("000000020501", "0000000d06000000030000000000000008");
    let frames = [
        WATERMARK_7,
        NOW_IDLE,
        attributes,
        NOW_ACTIVE,
        of_subpartition,
    ];
    assert!(matches!(
        read(&mut source(), &frames).as_slice(),
        [
            Element::Watermark(7),
            Element::Idle,
            Element::Watermark(i64::MIN),
            Element::Watermark(8)
        ]
    ));
}

#[test]
fn the_end_and_a_drain_complete_the_input_once() {
    for end in ["ffffffff", "fffffffd"] {
        let mut source = source();
        assert!(matches!(
            read(&mut source, &[LAST_WATERMARK, end, WATERMARK_7]).as_slice(),
            [Element::Watermark(i64::MAX), Element::EndOfData]
        ));
        assert!(source.after_barrier(&stop()).is_none());
    }
}

#[test]
fn a_stop_ends_the_input_without_the_last_watermark() {
    let mut source = source();
    assert!(read(&mut source, &[LAST_WATERMARK]).is_empty());
    assert!(matches!(
        source.after_barrier(&stop()),
        Some(Element::EndOfData)
    ));
    assert!(read(&mut source, &[WATERMARK_7]).is_empty());
}

#[test]
fn malformed_frames_are_errors() {
    for frame in [
        "00",
        "0000000902",
        "0000000102",
        "0000000101",
        "0000000163",
        "fffffffe",
    ] {
        assert!(source().elements(&hex::decode(frame).unwrap()).is_err());
    }
}

#[test]
fn a_sink_is_reactivated_before_a_watermark_and_not_ended_by_a_stop() {
    let mut sink = ToJava::default();
    let mut write = |event: GateEvent| hex::encode(sink.frames(&event).unwrap());
    assert_eq!(write(GateEvent::Idle), NOW_IDLE);
    assert_eq!(
        write(GateEvent::Watermark(7)),
        [NOW_ACTIVE, WATERMARK_7].concat()
    );
    assert_eq!(write(GateEvent::Active), "");
    assert_eq!(write(GateEvent::EndOfData { complete: false }), "");
    assert_eq!(write(GateEvent::EndOfData { complete: true }), "fffffffd");
}
