use std::collections::BTreeMap;

use weir_connectors::CONNECTORS;
use weir_connectors_api::OptionReader;
use weir_connectors_api::testing::options;
use weir_dataflow::Result;
use weir_proto::v1;

const GROUP: &str = "scan.watermark.alignment.group";
const MAX_DRIFT: &str = "scan.watermark.alignment.max-drift";
const UPDATE_INTERVAL: &str = "scan.watermark.alignment.update-interval";
const IDLE_TIMEOUT: &str = "scan.watermark.idle-timeout";
const STRATEGY: &str = "scan.watermark.emit.strategy";

fn read(options: &[(&str, &str)]) -> Result<Option<v1::WatermarkAlignment>> {
    let options: BTreeMap<String, String> = options
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    CONNECTORS.watermark_alignment("kafka", &options)
}

#[test]
fn a_group_needs_a_drift_and_an_interval_is_a_second_unless_it_is_said() {
    assert_eq!(read(&[]).unwrap(), None);
    let aligned = read(&[(GROUP, "g"), (MAX_DRIFT, "1 min")]).unwrap();
    let expected = v1::WatermarkAlignment {
        group: "g".to_owned(),
        max_drift_ms: 60_000,
        update_interval_ms: 1000,
    };
    assert_eq!(aligned, Some(expected));
    for part in [(GROUP, "g"), (MAX_DRIFT, "1 min"), (UPDATE_INTERVAL, "1 s")] {
        let error = read(&[part]).unwrap_err().to_string();
        assert!(
            error.contains(GROUP) && error.contains(MAX_DRIFT),
            "{error}"
        );
    }
}

#[test]
fn a_table_may_have_an_idle_timeout_of_its_own() {
    let read = |strategy: &str| {
        let options: BTreeMap<String, String> = [(IDLE_TIMEOUT, "5 s"), (STRATEGY, strategy)]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        CONNECTORS.watermark_idle_timeout("kafka", &options)
    };
    assert_eq!(read("on-event").unwrap(), Some(5000));
    assert!(read("always").is_err());
}

#[test]
fn every_connector_takes_them() {
    let options: BTreeMap<String, String> = [(GROUP, "g"), (MAX_DRIFT, "1 min")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    OptionReader::new("print", &options).finish().unwrap();
}

#[test]
fn legacy_watermark_options_apply_unless_the_current_ones_are_set() {
    let read = |pairs: &[(&str, &str)]| {
        let options = options(&[&[("stream", "s")], pairs].concat());
        let aligned = CONNECTORS
            .watermark_alignment("kinesis-legacy", &options)
            .unwrap();
        let aligned = aligned.map(|it| (it.max_drift_ms, it.update_interval_ms));
        (
            CONNECTORS
                .watermark_idle_timeout("kinesis-legacy", &options)
                .unwrap(),
            aligned,
        )
    };
    let idle = ("scan.shard.idle.interval", "500");
    let lookahead = ("scan.watermark.lookahead.millis", "60000");
    let sync = ("scan.watermark.sync.interval", "30000");
    assert_eq!(read(&[idle, lookahead]), (Some(500), Some((60_000, 1000))));
    assert_eq!(read(&[lookahead, sync]), (None, Some((90_000, 30_000))));
    assert_eq!(
        read(&[(idle.0, "-1"), (lookahead.0, "0"), sync]),
        (None, None)
    );
    let current = ("scan.watermark.idle-timeout", "2 s");
    assert_eq!(read(&[idle, current]), (Some(2000), None));
}
