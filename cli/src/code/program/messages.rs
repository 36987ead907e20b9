//! The messages between this command and the Java package `weir.host.client`.
//!
//! Java sends requests. A reply with the field `refused` carries an error message for the user.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// The first request. Reply: [`Launch`].
    Launch,
    /// Makes a file an artifact. Reply: `sha256`.
    Artifact {
        path: PathBuf,
    },
    /// Asks about a savepoint. Reply: the absolute `path`, and `written_by_flink`.
    Locate {
        path: String,
    },
    /// Reply: `job_id`.
    Submit(Box<JobDescription>),
    /// Reply: the `text` that a table's `explain()` returns.
    Explain(Box<Explanation>),
    /// Reply: `state`.
    Status {
        job_id: String,
    },
    /// Waits for the job's end. Reply: `state`, `runtime_ms`, the stack trace in `failure`, and a `report` for the user.
    Wait {
        job_id: String,
    },
    /// Reply: one payload per subtask of a finished job.
    Accumulators {
        job_id: String,
    },
    Cancel {
        job_id: String,
    },
    /// Reply: `path`.
    Savepoint {
        job_id: String,
        directory: String,
    },
    /// Reply: `path`.
    Stop {
        job_id: String,
        directory: String,
        drain: bool,
    },
    /// Passes the payload to the job's coordinators. Reply: one payload.
    Call {
        job_id: String,
    },
    /// `main()` has returned or thrown.
    Ended {
        failure: Option<String>,
    },
    /// The program has called `System.exit()`.
    Exit {
        caller: String,
    },
}

/// What to run.
#[derive(Debug, Clone, Serialize)]
pub struct Launch {
    /// The name of the user's file.
    pub name: String,
    pub main_class: String,
    pub arguments: Vec<String>,
    pub jars: Vec<PathBuf>,
    /// The class path also needs the library's PyFlink jar.
    pub python: bool,
    pub settings: BTreeMap<String, String>,
    pub properties: String,
    pub scratch: PathBuf,
    /// Jobs that ask for Weir's planner get a [`TableJob`].
    pub follows_tables: bool,
    /// So do the other table jobs.
    pub describes_all_tables: bool,
}

/// A job that `main()` has built.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct JobDescription {
    pub name: String,
    pub batch: bool,
    pub bounded: bool,
    /// The program reads results with `collect()` or `print()` on a table.
    pub collects: bool,
    /// The default for operators. 0 if there is none.
    pub parallelism: u32,
    /// In topological order.
    pub vertices: Vec<Vertex>,
    pub edges: Vec<Edge>,
    /// Those for checkpoints and restarts.
    pub settings: BTreeMap<String, String>,
    /// Nobody has chosen the checkpoint interval.
    pub default_interval: bool,
    pub warnings: Vec<String>,
    pub restore: Option<Restore>,
    pub plan: PathBuf,
    /// Hashes from [`Request::Artifact`].
    pub jars: Vec<String>,
    pub files: Vec<String>,
    pub table: Option<TableJob>,
    pub cdc_sources: Vec<CdcSource>,
}

/// As the message of this name.
#[derive(Debug, Clone, Deserialize)]
pub struct CdcSource {
    pub table: String,
    pub replication_slot: String,
}

/// A job's table operations as SQL, from `weir.host.tableapi`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct TableJob {
    /// 'table.exec.planner' is 'weir'.
    pub requested: bool,
    /// Why the job has no statements.
    pub needs_flink: Option<String>,
    /// The program has nested jars or cached files, which only hosted Java code gets.
    pub needs_program_files: bool,
    /// Flink's whole configuration.
    pub settings: BTreeMap<String, String>,
    pub functions: BTreeMap<String, TableFunction>,
    pub definitions: Vec<TableStatement>,
    /// What the job runs, or what is to be explained.
    pub statements: Vec<TableStatement>,
    /// The names of Flink's `ExplainDetail`.
    pub details: Vec<String>,
}

#[derive(Debug, Clone, Deserialize)]
pub struct TableFunction {
    pub class_name: String,
    /// The serialized object in hexadecimal. Empty if it has no fields.
    pub instance: String,
}

#[derive(Debug, Clone, Deserialize)]
pub struct TableStatement {
    pub sql: String,
    /// Flink's column types for each of its queries.
    pub results: Vec<Vec<String>>,
}

#[derive(Debug, Deserialize)]
pub struct Explanation {
    pub table: TableJob,
    /// As in [`JobDescription`].
    pub jars: Vec<String>,
    pub flink_plan: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub struct Vertex {
    pub id: String,
    pub name: String,
    pub parallelism: u32,
    /// 0 if the program has set none.
    pub max_parallelism: u32,
    pub explicit_parallelism: bool,
    pub non_parallel: bool,
    pub operators: Vec<Operator>,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub struct Operator {
    pub id: String,
    pub name: String,
    pub uid: String,
    /// What the program has passed to `setUidHash()`.
    pub uid_hash: String,
    pub keyed: bool,
    pub source: bool,
    pub sink: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub struct Edge {
    /// The position among the vertices.
    pub source: u32,
    pub output: u32,
    pub target: u32,
    pub input: u32,
    pub pointwise: bool,
    pub forward: bool,
}

#[derive(Debug, Clone, Deserialize)]
pub struct Restore {
    pub path: String,
    pub allow_non_restored_state: bool,
    /// Set if Flink has written the savepoint.
    pub flink_checkpoint_id: Option<u64>,
}
