use std::sync::LazyLock;

use weir_application::spec::ApplicationFile;

use super::*;
use crate::settings::{Options, Target};

fn spec(fields: &str) -> v1::ApplicationSpec {
    let file = ApplicationFile::from_yaml(&format!("name: a\ncode: a.jar\n{fields}"));
    file.unwrap().to_spec().unwrap()
}

fn in_service<'a>(spec: &'a v1::ApplicationSpec, job_defaults: &'a Options) -> Settings<'a> {
    Settings {
        target: Target::Service,
        connectors: crate::tests::CONNECTORS,
        spec,
        job_defaults,
        key_groups: None,
        batch_plan: v1::BatchPlan::Final,
        parallelism: spec.parallelism,
    }
}

fn settings(spec: &v1::ApplicationSpec) -> Result<ProgramSettings<'_>, SpecError> {
    let code = v1::Program {
        kind: v1::program::Kind::Jar.into(),
        ..Default::default()
    };
    static DEFAULTS: LazyLock<Options> =
        LazyLock::new(|| [("state.checkpoints.dir".to_owned(), "/c".to_owned())].into());
    ProgramSettings::new(in_service(spec, &DEFAULTS), &code, None)
}

#[test]
fn an_application_of_the_previous_release_keeps_its_parallelism_rule_until_it_is_changed() {
    let code = v1::Program {
        kind: v1::program::Kind::Jar.into(),
        ..Default::default()
    };
    let mut latest = graph();
    for (fields, follows_program) in [
        ("", false),
        ("description: new", false),
        ("settings: {parallelism.precedence: program}", true),
        ("settings: {parallelism.precedence: application}", false),
        ("", true),
    ] {
        let (spec, defaults) = (spec(fields), Options::new());
        let settings =
            ProgramSettings::new(in_service(&spec, &defaults), &code, Some(&latest)).unwrap();
        let given = settings.program().settings.remove(PRECEDENCE);
        assert_eq!(
            given.as_deref() == Some(PROGRAM),
            follows_program,
            "{fields}"
        );
        latest = settings.complete(graph(), false).unwrap().graph;
    }
    let error = settings(&spec("settings: {parallelism.precedence: job}")).err();
    assert_eq!(error.unwrap().field, ["settings", PRECEDENCE]);
}

fn graph() -> v1::JobGraph {
    weir_job::testing::program(&[v1::Partitioning::AllToAll])
}

#[test]
fn main_runs_again_only_if_its_inputs_have_changed() {
    let first = spec("parallelism: 2");
    let version = v1::ApplicationVersion {
        program_sha256: settings(&first).unwrap().digest(),
        parallelism: 2,
        spec: Some(first),
        ..Default::default()
    };
    for (fields, is_reused) in [
        ("parallelism: 2\ndescription: new", true),
        ("parallelism: 3", true),
        ("settings: {parallelism.default: 3}", true),
        ("", false),
        ("parallelism: 2\narguments: [--fast]", false),
        ("parallelism: 2\nproperties: {in: {topic: t}}", false),
        (
            "parallelism: 2\nsettings: {pipeline.object-reuse: true}",
            false,
        ),
    ] {
        let reused = settings(&spec(fields))
            .unwrap()
            .can_reuse(&version, &graph());
        assert_eq!(reused, is_reused, "{fields}");
    }
    let mut fixed = graph();
    fixed
        .vertices
        .iter_mut()
        .for_each(|vertex| vertex.fixed_parallelism = true);
    assert!(
        !settings(&spec("parallelism: 3"))
            .unwrap()
            .can_reuse(&version, &fixed)
    );
}

#[test]
fn the_applications_fields_take_precedence_over_the_program() {
    let spec = spec("parallelism: 3\ncheckpoints: {interval: 2s}\nsettings: {own.key: x}");
    let settings = settings(&spec).unwrap();
    let given = settings.program().settings;
    let given: Vec<_> = given
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let expected = [
        "execution.checkpointing.interval=2000 ms",
        "own.key=x",
        "parallelism.default=3",
        "parallelism.precedence=program",
        "pipeline.name=a",
        "restart-strategy.type=exponential-delay",
    ];
    assert_eq!(given, expected);
    let plan = settings.complete(graph(), false).unwrap();
    assert_eq!(
        (plan.graph.vertices[0].parallelism, plan.warnings.len()),
        (3, 2)
    );
    assert_eq!(plan.graph.checkpoint.unwrap().interval_ms, 2000);
}

#[test]
fn a_version_keeps_no_savepoint_to_start_from() {
    let restoring = || v1::JobGraph {
        options: [RESTORE_PATH.key, IGNORE_UNCLAIMED_STATE.key]
            .map(|key| (key.into(), "true".into()))
            .into(),
        ..graph()
    };
    let error = remove_restore_options(&mut restoring(), &v1::Program::default()).unwrap_err();
    assert!(error.message.contains("--from-savepoint"), "{error}");
    let given = v1::Program {
        flink_savepoint: "/s".to_owned(),
        allow_non_restored_state: true,
        ..Default::default()
    };
    let mut graph = restoring();
    remove_restore_options(&mut graph, &given).unwrap();
    assert!(graph.options.is_empty());
}

#[test]
fn a_secret_reference_is_refused_instead_of_passed_on_as_text() {
    let spec = spec("properties: {db: {password: '${secret:db}'}}");
    let error = settings(&spec).err().unwrap();
    assert_eq!(error.field, ["properties", "db", "password"]);
}
