use std::sync::Arc;

use arrow::datatypes::DataType;
use weir_common::clock::Clock;
use weir_connectors::CONNECTORS;
use weir_connectors_api::SinkContext;
use weir_connectors_api::testing::{sink, sink_context};
use weir_dataflow::testing::{batch, schema};

const ROWS_PER_SECOND: &str = "sink.rows-per-second";

#[test]
fn rows_beyond_the_limit_have_to_wait_and_idle_time_is_not_saved_up() {
    let schema = schema(&[("a", DataType::Int32)]);
    let clock = Clock::manual(1000);
    let context = SinkContext {
        clock: clock.clone(),
        ..sink_context(Arc::clone(&schema), 0, 2)
    };
    // Two subtasks: five rows a second each.
    let spec = sink("blackhole", &[(ROWS_PER_SECOND, "10")]);
    let mut writer = CONNECTORS.open_sink(&spec, context).unwrap();
    let rows = batch(&schema, "1\n2").unwrap();
    assert!(writer.ready().unwrap());
    writer.write(&rows).unwrap();
    assert!(!writer.ready().unwrap());
    assert!(writer.can_prepare().unwrap());
    clock.set(1399);
    assert!(!writer.ready().unwrap());
    clock.set(1400);
    assert!(writer.ready().unwrap());
    clock.set(60_000);
    writer.write(&rows).unwrap();
    clock.set(60_399);
    assert!(!writer.ready().unwrap());
}

#[test]
fn the_limit_ignores_steps_of_the_wall_clock() {
    let schema = schema(&[("a", DataType::Int32)]);
    let clock = Clock::manual(1_000_000);
    let context = SinkContext {
        clock: clock.clone(),
        ..sink_context(Arc::clone(&schema), 0, 1)
    };
    let spec = sink("blackhole", &[(ROWS_PER_SECOND, "10")]);
    let mut writer = CONNECTORS.open_sink(&spec, context).unwrap();
    writer.write(&batch(&schema, "1").unwrap()).unwrap();
    clock.step(600_000);
    assert!(!writer.ready().unwrap());
    clock.step(-1_200_000);
    clock.set(clock.now_ms() + 100);
    assert!(writer.ready().unwrap());
}

#[test]
fn a_limit_that_is_none_is_refused() {
    for value in ["0", "fast", "-1"] {
        let context = sink_context(schema(&[("a", DataType::Int32)]), 0, 1);
        let spec = sink("blackhole", &[(ROWS_PER_SECOND, value)]);
        let error = CONNECTORS
            .open_sink(&spec, context)
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("'sink.rows-per-second'"), "{error}");
    }
}
