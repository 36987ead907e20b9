use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::Value;
use weir_proto::v1;

use super::*;

const HEAD: &str = "name: orders\ncode: orders.sql\n";

fn parse(text: &str) -> Result<v1::ApplicationSpec, SpecError> {
    let file = ApplicationFile::from_yaml(text)?;
    file.to_spec().map_err(|error| error.located(text))
}

fn with(fields: &str) -> v1::ApplicationSpec {
    parse(&format!("{HEAD}{fields}")).unwrap()
}

#[test]
fn absent_fields_have_defaults() {
    for fields in ["", "properties:\nsettings:\nautoscaling:\n", "---\n"] {
        let spec = with(fields);
        assert_eq!(spec, with(""));
        assert_eq!(spec.initial_parallelism(), None);
        assert_eq!(spec.autoscaling_policy(), None);
        assert_eq!(spec.max_lag(), DEFAULT_MAX_LAG);
        assert!(spec.snapshot_schedule().is_none());
        assert!(spec.rolls_back_automatically() && !spec.is_dedicated());
    }
    assert!(
        with("properties:\n  input:\n")
            .properties
            .values()
            .all(|group| group.values.is_empty())
    );
    let spec = with("autoscaling: {min: 20}");
    let policy = spec.autoscaling_policy().unwrap();
    assert_eq!((policy.min, policy.max), (20, 20));
    assert_eq!(spec.initial_parallelism(), Some(20));
}

#[test]
fn every_field_survives_a_round_trip() {
    let spec = with(
        "description: Totals\nproperties: {input: {topic: orders}}\nparallelism: 2\n\
         autoscaling: {enabled: true, min: 1, max: 16, max_lag: 90s}\n\
         checkpoints: {interval: 1500ms}\nsnapshots: {schedule: '0 * * * *', keep: 3}\n\
         settings: {table.exec.state.ttl: 1d}\nisolation: dedicated\nautomatic_rollback: false",
    );
    assert_eq!(spec.properties["input"].values["topic"], "orders");
    assert_eq!(spec.max_lag(), Duration::from_secs(90));
    assert_eq!(spec.snapshots_kept(), 3);
    assert!(spec.is_dedicated() && !spec.rolls_back_automatically());
    let file = ApplicationFile::from_spec(&spec);
    assert_eq!(
        parse(&serde_saphyr::to_string(&file).unwrap()),
        Ok(spec.clone())
    );
    assert_eq!(parse(&serde_json::to_string(&file).unwrap()), Ok(spec));
}

#[test]
fn a_program_has_a_class_arguments_a_flink_version_and_msfs_properties() {
    let spec = with(
        "main_class: a.B\narguments: [--rate, 007]\nflink_version: 1.20\nproperties: {in: {k: '\"'}}",
    );
    assert_eq!((&*spec.main_class, &*spec.flink_version), ("a.B", "1.20"));
    assert_eq!(spec.arguments, ["--rate", "007"]);
    let json = r#"[{"PropertyGroupId":"in","PropertyMap":{"k":"\""}}]"#;
    assert_eq!(spec.properties_json(), json);
    assert_eq!(ApplicationFile::from_spec(&spec).to_spec(), Ok(spec));
}

#[test]
fn scalars_keep_their_written_text() {
    let huge = "123456789012345678901234567890";
    for text in [
        "007", "1.10", "yes", "True", "1e3", "0x1F", "+5", "-0", ".inf", "12:30", "12e45678", huge,
    ] {
        let spec = with(&format!(
            "properties:\n  a:\n    {text}: {text}\nsettings:\n  k: {text}"
        ));
        assert_eq!(spec.properties["a"].values[text], text);
        assert_eq!(spec.settings["k"], text);
    }
    assert_eq!(parse("name: 007\nsql: x").unwrap().name, "007");
    let spec = with("properties:\n  a: &shared {k: ''}\n  b: *shared");
    assert_eq!(spec.properties["b"].values["k"], "");
}

#[test]
fn durations_have_several_notations() {
    for (text, millis) in [
        ("30s", 30_000),
        ("\"30 s\"", 30_000),
        ("500 ms", 500),
        ("1d", 86_400_000),
        ("2 minutes", 120_000),
        ("1m30s", 90_000),
        ("1.5s", 1500),
    ] {
        let spec = with(&format!("checkpoints: {{interval: {text}}}"));
        assert_eq!(
            spec.checkpoint_interval(),
            Some(Duration::from_millis(millis))
        );
    }
}

#[test]
fn a_schedule_gives_the_next_time_in_utc() {
    const HOUR: i64 = 3_600_000;
    for text in ["0 * * * *", "@hourly"] {
        let schedule = Schedule::parse(text).unwrap();
        assert_eq!(schedule.next_after(HOUR - 1), Some(HOUR));
        assert_eq!(schedule.next_after(HOUR), Some(2 * HOUR));
        assert_eq!(schedule.next_after(i64::MAX), None);
    }
}

#[test]
fn an_error_names_the_line_and_the_field() {
    for (fields, line, expected) in [
        (
            "paralellism: 2",
            3,
            "paralellism: unknown field; did you mean 'parallelism'?",
        ),
        (
            "autoscaling:\n  min: 1\n  maxLag: 1s",
            5,
            "autoscaling.maxLag: unknown field; did you mean 'max_lag'?",
        ),
        (
            "checkpoints.interval: 1s",
            3,
            "nest 'interval' under 'checkpoints'",
        ),
        ("jar: x", 3, "expected one of"),
        ("name: again", 3, "duplicate key 'name'"),
        ("settings:\n  a: 1\n  'a': 2", 5, "duplicate key 'a'"),
        (
            "properties:\n  g:\n    k: 1\n    k: 2",
            6,
            "duplicate key 'k'",
        ),
        (
            "properties:\n  topic: orders",
            4,
            "properties.topic: expected a mapping",
        ),
        (
            "properties:\n  g:\n    k: #secret",
            5,
            "properties.g.k: expected a value",
        ),
        ("properties:\n  g:\n    k: [a, b]", 5, "found a list"),
        ("properties:\n  g:\n    k: !x y", 5, "YAML tag"),
        (
            "properties:\n  a: {b.c: 1}\n  a.b: {c: 2}",
            5,
            "${a.b.c} also names",
        ),
        (
            "settings:\n  table:\n    exec: 1",
            4,
            "join nested keys with dots",
        ),
        ("parallelism: 0", 3, "parallelism: must be at least 1"),
        (
            "parallelism: -1",
            3,
            "parallelism: expected a positive whole number",
        ),
        ("parallelism: 5000", 3, "must be at most 4096"),
        (
            "parallelism: 9\nautoscaling: {max: 4}",
            3,
            "outside the autoscaling range",
        ),
        (
            "autoscaling:\n  max: 2\n  min: 3",
            5,
            "autoscaling.min: 3 is above",
        ),
        (
            "autoscaling: {enabled: maybe}",
            3,
            "autoscaling.enabled: expected true or false",
        ),
        ("checkpoints:\n  interval: 10", 4, "'10' has no unit"),
        ("checkpoints:\n  interval: 0s", 4, "at least 1 ms"),
        ("checkpoints:\n  interval: soon", 4, "expected a duration"),
        (
            "snapshots:\n  schedule: hourly",
            4,
            "snapshots.schedule: invalid schedule",
        ),
        ("snapshots:\n  schedule: 0 0 30 2 *", 4, "matches no date"),
        (
            "snapshots:\n  schedule: */5 * * * *",
            4,
            "put quotes around",
        ),
        ("snapshots:\n\tkeep: 1", 4, "tabs disallowed"),
        (
            "isolation: private",
            3,
            "isolation: expected shared or dedicated",
        ),
        ("sql: SELECT 1", 3, "cannot be combined with 'code'"),
        (
            "parallelism: 1\nsettings:\n  parallelism.default: 2",
            5,
            "sets the same",
        ),
    ] {
        let error = parse(&format!("{HEAD}{fields}\n")).unwrap_err();
        assert!(error.to_string().contains(expected), "{fields}: {error}");
        assert_eq!(error.line, Some(line), "{fields}: {error}");
    }
}

#[test]
fn a_number_may_have_quotes() {
    let fields = |quote: &str| {
        let text = "parallelism: ~2~\nautoscaling: {min: ~1~, max: ~8~}\nsnapshots: {keep: ~3~}\n";
        parse(&format!("{HEAD}{}", text.replace('~', quote))).unwrap()
    };
    assert_eq!(fields("\""), fields(""));
    assert_eq!(fields("'"), fields(""));
    for value in ["\"two\"", "\"1.5\"", "\"-1\"", "010"] {
        let error = parse(&format!("{HEAD}parallelism: {value}\n")).unwrap_err();
        assert!(error.to_string().contains("whole number"), "{error}");
    }
}

#[test]
fn an_incomplete_document_is_rejected() {
    for (text, expected) in [
        ("", "expected an application file"),
        ("SELECT 1;", "expected an application file"),
        ("code: a.sql", "name: is required"),
        (
            "name:\u{a0}a\ncode: b",
            "line 1 contains a non-breaking space",
        ),
        ("```yaml\nname: a", "remove the Markdown code fence"),
        ("name: a", "code: is required"),
        ("name: a\ncode: a.jar\narguments: --fast", "expected a list"),
        (
            "name: a\ncode: a.jar\narguments: [[a]]",
            "expected a single value",
        ),
        ("name: a\ncode: |\n  SELECT\n  1", "use the field 'sql'"),
        ("name: a\nsql: x\n---\nname: b", "several YAML documents"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn names_are_safe_as_paths() {
    for name in ["a", "My_App-1.0", &"x".repeat(NAME_MAX)] {
        assert_eq!(check_name(name), Ok(()));
    }
    for name in [
        "",
        ".",
        "..",
        "a/b",
        "a b",
        "a\n",
        "é",
        &"x".repeat(NAME_MAX + 1),
    ] {
        assert!(check_name(name).is_err(), "{name}");
    }
}

#[test]
fn the_manual_describes_every_field_and_its_examples_are_valid() {
    let page = include_str!("../../../../docs/applications/application-file.md");
    let examples = page.split("```yaml\n").skip(1);
    for example in examples.filter_map(|rest| rest.split("```").next()) {
        let head = if example.starts_with("name:") {
            ""
        } else {
            HEAD
        };
        parse(&format!("{head}{example}")).unwrap();
    }
    let schema: Value = schemars::schema_for!(ApplicationFile).into();
    for field in schema["properties"].as_object().unwrap().keys() {
        assert!(page.contains(&format!("| `{field}")), "{field} has no row");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn an_accepted_text_round_trips_and_no_text_panics(
        text in "(properties|settings|snapshots|schedule|a|1|: |: |\n|\n  |[-&*!{}\\[\\]'\"|#?é]){0,14}"
    ) {
        if let Ok(spec) = parse(&format!("{HEAD}{text}")) {
            prop_assert_eq!(ApplicationFile::from_spec(&spec).to_spec(), Ok(spec));
        }
    }
}
