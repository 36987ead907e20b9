//! The chart's values for Flink programs.

use serde_json::Value;

use super::{helm, object, objects, text};

/// The containers of a job manager and of a task manager.
fn containers(values: &[&str]) -> [Value; 2] {
    let objects = objects(values);
    ["weir-jobmanager", "weir-taskmanager"].map(|name| {
        object(&objects, "StatefulSet", name)["spec"]["template"]["spec"]["containers"][0].clone()
    })
}

#[test]
#[ignore = "long: make test-full"]
fn only_task_managers_use_the_image_with_java() {
    let digest = format!("sha256:{}", "a".repeat(64));
    let cases = [
        ("flink=null".to_owned(), "weir:7".to_owned()),
        ("flink.enabled=true".to_owned(), "weir:7-flink".to_owned()),
        (
            "flink.enabled=true,flink.image.repository=own,flink.image.tag=jre".to_owned(),
            "own:jre".to_owned(),
        ),
        (
            format!("flink.enabled=true,flink.image.digest={digest}"),
            format!("weir@{digest}"),
        ),
    ];
    for (values, expected) in cases {
        let [job_manager, task_manager] =
            containers(&["--set-string", "image.tag=7", "--set", &values]);
        assert_eq!(job_manager["image"], "weir:7");
        assert_eq!(task_manager["image"], expected);
    }
    let pinned = format!("flink.enabled=true,image.digest={digest}");
    let refused = helm(&["template", "weir", ".", "--set", &pinned]);
    assert!(
        text(&refused).contains("flink.image.digest or flink.image.tag"),
        "{}",
        text(&refused)
    );
}

#[test]
#[ignore = "long: make test-full"]
fn java_options_are_quoted() {
    let [_, task_manager] = containers(&[
        "--set-json",
        r#"flink.javaOptions=["-Xss2m", "-Downer=it's us"]"#,
    ]);
    let mut variables = task_manager["env"].as_array().unwrap().iter();
    let options = variables.find(|variable| variable["name"] == "WEIR_JAVA__OPTIONS");
    assert_eq!(options.unwrap()["value"], r#"-Xss2m -'Downer=it'"'"'s us'"#);
}
