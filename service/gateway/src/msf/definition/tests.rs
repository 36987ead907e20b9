use weir_proto::v1::program::Kind;

use super::*;
use crate::msf::wire::remove_nulls;

fn configured(mut definition: Definition, configuration: Value) -> Result<Definition, Error> {
    definition.configure(serde_json::from_value(configuration).unwrap())?;
    Ok(definition)
}

fn created(configuration: Value) -> Result<Definition, Error> {
    let role = Arn("arn:aws:iam::123456789012:role/a".to_owned());
    let mut definition = Definition::new("a".to_owned(), String::new(), role, Some("eu-west-1"));
    definition.set_runtime(Runtime::parse("FLINK-1_19")?);
    configured(definition, configuration)
}

/// What the job manager returns after the deployment, to a request from another region.
fn deployed(definition: Definition) -> Definition {
    let number = definition.base.number + 1;
    let request = definition.into_deployment();
    let spec = request.spec.clone().unwrap();
    let has_code =
        !request.code.is_empty() || !spec.code.is_empty() || request.code_from_version > 0;
    let version = v1::ApplicationVersion {
        number,
        spec: Some(spec),
        code_sha256: if has_code { "ab" } else { "" }.to_owned(),
        code: has_code.then(|| v1::ApplicationCode {
            kind: request.code_kind,
            ..Default::default()
        }),
        annotations: request.annotations.unwrap().values,
        ..Default::default()
    };
    Definition::of(version, Some("us-west-2"))
}

fn described(definition: &Definition, pointer: &str) -> Value {
    let mut description = definition.describe(None, None);
    remove_nulls(&mut description);
    description.pointer(pointer).cloned().unwrap_or_default()
}

fn jar_in_s3() -> Value {
    json!({"ApplicationCodeConfiguration": {"CodeContentType": "ZIPFILE", "CodeContent": {
        "S3ContentLocation": {"BucketARN": "arn:aws:s3:::b", "FileKey": "a/app.zip", "ObjectVersion": "7"},
    }}})
}

fn flink_update(structure: &str, members: Value) -> Value {
    json!({"FlinkApplicationConfigurationUpdate": {format!("{structure}ConfigurationUpdate"): members}})
}

const CHECKPOINTS: &str =
    "/FlinkApplicationConfigurationDescription/CheckpointConfigurationDescription";
const PARALLELISM: &str =
    "/FlinkApplicationConfigurationDescription/ParallelismConfigurationDescription";

#[test]
fn values_beside_default_are_ignored() {
    let given = json!({"FlinkApplicationConfiguration": {
        "CheckpointConfiguration": {"ConfigurationType": "DEFAULT", "CheckpointInterval": 5},
        "ParallelismConfiguration": {"ConfigurationType": "DEFAULT", "Parallelism": 5},
    }});
    let definition = deployed(created(given).unwrap());
    let checkpoints = json!({
        "ConfigurationType": "DEFAULT", "CheckpointingEnabled": true,
        "CheckpointInterval": 60000, "MinPauseBetweenCheckpoints": 5000,
    });
    let parallelism = json!({
        "ConfigurationType": "DEFAULT", "Parallelism": 1, "ParallelismPerKPU": 1,
        "CurrentParallelism": 1, "AutoScalingEnabled": true,
    });
    assert_eq!(described(&definition, CHECKPOINTS), checkpoints);
    assert_eq!(described(&definition, PARALLELISM), parallelism);
}

#[test]
fn the_arn_and_the_runtime_survive_a_deployment_by_another_client() {
    let mut version = deployed(created(jar_in_s3()).unwrap()).base;
    version.spec = Some(v1::ApplicationSpec {
        name: "a".to_owned(),
        parallelism: 3,
        ..Default::default()
    });
    let definition = Definition::of(version, Some("us-west-2"));
    assert_eq!(
        definition.arn(),
        "arn:aws:kinesisanalytics:eu-west-1:123456789012:application/a"
    );
    assert_eq!(String::from(definition.runtime()), "FLINK-1_19");
    let parallelism = described(&definition, PARALLELISM);
    assert_eq!(parallelism["ConfigurationType"], "CUSTOM");
    assert_eq!(parallelism["Parallelism"], 3);
}

#[test]
fn an_update_keeps_the_fields_that_it_does_not_name() {
    let spec = v1::ApplicationSpec {
        name: "a".to_owned(),
        code: "a.sql".to_owned(),
        settings: [
            ("parallelism.default", "2"),
            ("table.exec.state.ttl", "1 d"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into(),
        autoscaling: Some(v1::AutoscalingSpec {
            enabled: true,
            min: 2,
            max: 8,
            max_lag_ms: 5000,
        }),
        ..Default::default()
    };
    let version = v1::ApplicationVersion {
        number: 4,
        spec: Some(spec.clone()),
        code_sha256: "ab".to_owned(),
        ..Default::default()
    };
    let update = flink_update("Parallelism", json!({"ParallelismUpdate": 6}));
    let request = configured(Definition::of(version, None), update)
        .unwrap()
        .into_deployment();
    let mut expected = spec;
    expected.parallelism = 6;
    expected.autoscaling.as_mut().unwrap().min = 6;
    expected.settings.remove("parallelism.default");
    assert_eq!(
        (request.code_from_version, request.code_kind()),
        (4, Kind::Sql)
    );
    assert_eq!(request.spec, Some(expected));
}

#[test]
fn the_autoscaling_range_follows_the_parallelism() {
    let mut definition = created(json!({})).unwrap();
    for (parallelism, max) in [(8, 32), (16, 64), (64, 128), (2, 0)] {
        let members =
            json!({"ConfigurationTypeUpdate": "CUSTOM", "ParallelismUpdate": parallelism});
        definition =
            deployed(configured(definition, flink_update("Parallelism", members)).unwrap());
        let autoscaling = definition.spec.autoscaling.unwrap();
        assert_eq!((autoscaling.min, autoscaling.max), (parallelism, max));
    }
}

#[test]
fn a_new_key_keeps_the_bucket_and_drops_the_object_version() {
    let definition = deployed(created(jar_in_s3()).unwrap());
    let update = json!({"ApplicationCodeConfigurationUpdate": {"CodeContentUpdate": {
        "S3ContentLocationUpdate": {"FileKeyUpdate": "new"},
    }}});
    let updated = deployed(configured(definition, update).unwrap());
    let expected = json!({"CodeContentType": "ZIPFILE", "CodeContentDescription": {
        "S3ApplicationCodeLocationDescription": {"BucketARN": "arn:aws:s3:::b", "FileKey": "new"},
    }});
    assert_eq!(
        described(&updated, "/ApplicationCodeConfigurationDescription"),
        expected
    );
}

#[test]
fn the_run_options_decide_whether_an_archive_is_python() {
    let with_groups =
        |groups: Value| json!({"EnvironmentPropertyUpdates": {"PropertyGroups": groups}});
    let group = json!({
        "PropertyGroupId": "kinesis.analytics.flink.run.options", "PropertyMap": {"python": "main.py"},
    });
    let jar = deployed(created(jar_in_s3()).unwrap());
    assert_eq!(jar.code_kind(), Kind::Jar);
    let python = deployed(configured(jar, with_groups(json!([group]))).unwrap());
    assert_eq!(python.code_kind(), Kind::Python);
    assert_eq!(
        configured(python, with_groups(json!([])))
            .unwrap()
            .code_kind(),
        Kind::Jar
    );
}

#[test]
fn contradictions_are_refused() {
    use Exception::{InvalidArgument, LimitExceeded, ResourceNotFound, UnsupportedOperation};
    let code = |members: Value| json!({"ApplicationCodeConfigurationUpdate": members});
    let group = json!({"PropertyGroupId": "g", "PropertyMap": {"k": "v"}});
    let custom = json!({"ConfigurationTypeUpdate": "CUSTOM", "ParallelismUpdate": 65});
    let enhanced =
        json!({"SnapshotsEnabledUpdate": true, "SnapshotModeUpdate": "ENHANCED_SNAPSHOTS"});
    for (update, exception) in [
        (
            code(json!({"CodeContentUpdate": {"TextContentUpdate": "SELECT 1"}})),
            InvalidArgument,
        ),
        (
            code(json!({"CodeContentTypeUpdate": "PLAINTEXT"})),
            InvalidArgument,
        ),
        (
            flink_update("Checkpoint", json!({"CheckpointIntervalUpdate": 10})),
            InvalidArgument,
        ),
        (flink_update("Parallelism", custom), LimitExceeded),
        (
            json!({"EnvironmentPropertyUpdates": {"PropertyGroups": [group, group]}}),
            InvalidArgument,
        ),
        (
            json!({"ApplicationSnapshotConfigurationUpdate": enhanced}),
            InvalidArgument,
        ),
        (
            json!({"VpcConfigurationUpdates": [{"VpcConfigurationId": "1.1"}]}),
            ResourceNotFound,
        ),
        (
            json!({"ApplicationEncryptionConfigurationUpdate": {"KeyTypeUpdate": "CUSTOMER_MANAGED_KEY", "KeyIdUpdate": "k"}}),
            UnsupportedOperation,
        ),
        (
            json!({"SqlApplicationConfigurationUpdate": {}}),
            UnsupportedOperation,
        ),
    ] {
        let error =
            configured(deployed(created(jar_in_s3()).unwrap()), update.clone()).unwrap_err();
        assert_eq!(error.exception, exception, "{update}");
    }
}

#[test]
fn every_flink_version_has_a_runtime() {
    for (version, runtime) in [
        ("1.20.3", "FLINK-1_20"),
        ("1.16", "FLINK-1_18"),
        ("FLINK-2_2", "FLINK-2_2"),
    ] {
        assert_eq!(
            Runtime::for_version(version).map(String::from).unwrap(),
            runtime
        );
    }
    assert_eq!(
        Runtime::parse("SQL-1_0").unwrap_err().exception,
        Exception::UnsupportedOperation
    );
    assert_eq!(
        Runtime::parse("FLINK-9_9").unwrap_err().exception,
        Exception::InvalidArgument
    );
}
