//! Python and Java.
//!
//! Flink's `taskmanager.memory.*` and `env.java.opts.*` describe its own processes, so workers have other keys.

use std::time::Duration;

use super::declaration::DefaultValue::{Derived, Unset, Value};
use super::declaration::settings;
use super::kind::Kind::{self, Memory, Text};
use crate::impact::Impact::{Operational, Results};
use crate::impact::Rule::{Compared, UserCode};

settings! {
    PYTHON_FILES: Option<String> = "python.files" {
        kind: Text,
        default: Unset,
        impact: Results(Compared),
        description: "Comma-separated files and directories on the client that contain the modules of [Python \
            functions](../python/sql.md). In an application, this and the next two settings can name [S3 \
            objects](../python/deploying.md#files-in-s3).",
    }
    PYTHON_ARCHIVES: Option<String> = "python.archives" {
        kind: Text,
        default: Unset,
        impact: Results(Compared),
        description: "Comma-separated zip or tar files on the client, each optionally followed by `#` and a name. Functions find \
            their content in the directory of that name, by default the file's name.",
    }
    PYTHON_REQUIREMENTS: Option<String> = "python.requirements" {
        kind: Text,
        default: Unset,
        impact: Results(Compared),
        description: "A pip requirements file on the client, optionally followed by `#` and a directory of packages.",
    }
    PYTHON_EXECUTABLE: Option<String> = "python.executable" {
        kind: Text,
        default: Derived("The task manager's interpreter"),
        impact: Results(Compared),
        description: "The interpreter that runs the functions.",
    }
    PYTHON_CLIENT_EXECUTABLE: Option<String> = "python.client.executable" {
        kind: Text,
        default: Derived("The client's interpreter"),
        impact: Operational,
        description: "The interpreter that reads the functions' signatures.",
    }
    PYTHON_WORKER_TIMEOUT: Duration = "python.worker.timeout" {
        kind: Kind::Duration,
        default: Value("5 min"),
        impact: Operational,
        description: "Fails the job if a [worker](../python/functions.md) does not respond for this long. 0 disables the limit.",
    }
    PYTHON_WORKER_MEMORY: u64 = "python.worker.memory-limit" {
        kind: Memory(u64::MAX),
        default: Value("2 gb"),
        impact: Operational,
        description: "Fails the job if a worker uses more memory. 0 disables the limit.",
    }
    JAVA_WORKER_TIMEOUT: Duration = "java.worker.timeout" {
        kind: Kind::Duration,
        default: Value("5 min"),
        impact: Operational,
        description: "Fails the job if the worker of a [Java function](../flink/functions.md) does not respond for this long. 0 \
            disables the limit.",
    }
    JAVA_WORKER_HEAP: Option<u64> = "java.worker.heap-size" {
        kind: Memory(u64::MAX),
        default: Derived("The task manager's `worker.min_heap_bytes`"),
        impact: Operational,
        description: "The heap of such a worker. Its share of `execution.memory-per-slot` raises the default.",
    }
    JOB_PARAMETERS: Option<String> = "pipeline.global-job-parameters" {
        kind: Text,
        default: Unset,
        impact: Results(UserCode),
        description: "The values that a Java function reads with `getJobParameter`.",
    }
    MEMORY_PER_SLOT: Option<u64> = "execution.memory-per-slot" {
        kind: Memory(u64::MAX),
        default: Derived("The slot's share"),
        impact: Operational,
        description: "[Memory](../deployment/sizing.md#the-memory-account) that each slot reserves. Raises the default of \
            `python.worker.memory-limit` if it is larger.",
    }
    JVM_OPTIONS: Option<String> = "execution.jvm-options" {
        kind: Text,
        default: Unset,
        impact: Results(UserCode),
        description: "JVM options for the workers of Flink programs, Java functions and connector jars.",
    }
    LOG_LEVEL: String = "env.log.level" {
        kind: Text,
        default: Value("INFO"),
        impact: Operational,
        description: "Log level of Python and Java workers: `DEBUG`, `INFO`, `WARN` or `ERROR`. Other values are ignored.",
    }
}
