//! A job's name, planner and parallelism.

use super::declaration::DefaultValue::{Derived, Unset, Value};
use super::declaration::settings;
use super::kind::Kind::{Built, Jars, OneOf, Parallelism, Text};
use crate::impact::Impact::{Identity, Operational, Results};
use crate::impact::Rule::{Compared, FromNowOn};

settings! {
    PROFILE: String = "execution.profile" {
        kind: Text,
        default: Value("default"),
        impact: Operational,
        description: "The [profile](../deployment/profiles.md) of a plain job or query on a cluster.",
    }
    JOB_NAME: Option<String> = "pipeline.name" {
        kind: Text,
        default: Derived("Derived from the sink tables"),
        impact: Operational,
        description: "The name of the job.",
    }
    JARS: Option<String> = "pipeline.jars" {
        kind: Jars,
        default: Unset,
        impact: Results(Compared),
        description: "Jars for a [script that needs Java](../flink/sql.md), separated by semicolons.",
    }
    CLASSPATHS: Option<String> = "pipeline.classpaths" {
        kind: Jars,
        default: Unset,
        impact: Results(Compared),
        description: "Further jars, as for `pipeline.jars`.",
    }
    PLANNER: String = "table.exec.planner" {
        kind: OneOf(&["auto", "flink", "weir"]),
        default: Value("auto"),
        impact: Results(Compared),
        description: "With `flink`, a script [runs on Flink's planner](../flink/sql.md#when-a-script-is-hosted) even if it could run \
            natively. With `weir`, it runs natively or is refused. `weir` also selects the native engine for [Table API \
            programs](../flink/table-api.md).",
    }
    RUNTIME_MODE: String = "execution.runtime-mode" {
        kind: Built(&["streaming", "batch"], &["automatic"]),
        default: Value("streaming"),
        impact: Results(FromNowOn),
        description: "Selects `streaming` or [`batch`](../sql/README.md#batch-mode) execution.",
    }
    PARALLELISM: u32 = "parallelism.default" {
        kind: Parallelism,
        default: Value("1"),
        impact: Operational,
        description: "The number of subtasks per operator, up to 4096.",
    }
    TABLE_PARALLELISM: Option<u32> = "table.exec.resource.default-parallelism" {
        kind: Parallelism,
        default: Unset,
        impact: Operational,
        description: "Overrides `parallelism.default`.",
    }
    MAX_PARALLELISM: Option<u32> = "pipeline.max-parallelism" {
        kind: Parallelism,
        default: Derived("128; more if the parallelism exceeds 85"),
        impact: Identity(Compared),
        description: "The number of key groups, which limits rescaling and cannot change once the job has state.",
    }
}
