//! What the JVM runs for each kind of program.

mod python;
mod sql;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use weir_common::config::Config;
use weir_flink::Line;
use weir_proto::v1::{self, program::Kind};

/// A program whose files and runtime library are available.
pub struct Preparation<'a> {
    pub config: &'a Config,
    pub program: &'a v1::Program,
    /// The file of `program.code`. It need not have the artifact's name.
    pub code: &'a Path,
    /// The files of `program.jars`.
    pub jars: &'a [PathBuf],
    pub line: Line,
    /// A directory that exists until the program has ended.
    pub scratch: &'a Path,
    /// The program is planned as an application, which has one job.
    pub single_job: bool,
}

/// How to call `main()`.
#[derive(Debug, Default)]
pub struct Entry {
    /// Empty: the one in the manifest of the first jar.
    pub main_class: String,
    pub arguments: Vec<String>,
    /// The user class path, which is shipped with each job.
    pub jars: Vec<PathBuf>,
    /// Flink configuration. It overrides the program's settings.
    pub settings: BTreeMap<String, String>,
    /// The jobs may have PyFlink operators.
    pub python: bool,
}

/// Blocks.
pub fn entry(preparation: &Preparation<'_>) -> anyhow::Result<Entry> {
    match preparation.program.kind() {
        Kind::Jar => Ok(Entry {
            main_class: preparation.program.main_class.clone(),
            arguments: preparation.program.arguments.clone(),
            jars: [&[preparation.code.to_owned()], preparation.jars].concat(),
            ..Entry::default()
        }),
        Kind::Python => python::entry(preparation),
        Kind::Sql => sql::entry(preparation),
        Kind::Unspecified => anyhow::bail!("this version of Weir does not know the program's kind"),
    }
}

/// The runtime properties by group and key.
pub fn property_groups(json: &str) -> anyhow::Result<weir_sql::Properties> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Group {
        property_group_id: String,
        property_map: BTreeMap<String, String>,
    }

    if json.is_empty() {
        return Ok(Default::default());
    }
    let groups: Vec<Group> = serde_json::from_str(json)?;
    let entry = |group: Group| (group.property_group_id, group.property_map);
    Ok(groups.into_iter().map(entry).collect())
}
