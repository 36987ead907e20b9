//! Secrets go to Java with a table, and do not come back with an answer.

use weir_common::secrets::{has_reference, redact};
use weir_connectors_api::JobAccess;
use weir_dataflow::Result;
use weir_proto::jvm::ResolvedTable;
use weir_proto::v1::{self, java_answer};

/// Blocks.
///
/// # Errors
/// If the job may not use one of the table's secrets or paths.
pub fn resolve_table(table: &v1::JarTable, access: &JobAccess) -> Result<ResolvedTable> {
    let options = table.options.iter();
    let secret_options = options.filter(|(_, value)| has_reference(value));
    Ok(ResolvedTable {
        secret_options: secret_options.map(|(key, _)| key.clone()).collect(),
        table: Some(v1::JarTable {
            options: access.resolve_for_jar(table)?,
            ..table.clone()
        }),
    })
}

pub fn redact_result(result: &mut java_answer::Result) {
    match result {
        java_answer::Result::Mistake(text) | java_answer::Result::NeedsFlink(text) => {
            *text = redact(text).into_owned();
        }
        java_answer::Result::Databases(databases) => {
            for connection in &mut databases.connections {
                connection.error = redact(&connection.error).into_owned();
            }
        }
        java_answer::Result::Signature(_) | java_answer::Result::Table(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use weir_common::config::Config;

    use super::*;

    #[test]
    fn a_secret_reaches_java_and_does_not_come_back() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("db"), "jar-table-password").unwrap();
        let mut config = Config::default();
        config.secrets.directories.push(directory.path().to_owned());
        let table = v1::JarTable {
            options: [("password".to_owned(), "${secret:db}".to_owned())].into(),
            ..Default::default()
        };
        let resolved = resolve_table(&table, &JobAccess::new(&config)).unwrap();
        assert_eq!(resolved.secret_options, ["password"]);
        assert_eq!(
            resolved.table.unwrap().options["password"],
            "jar-table-password"
        );
        let mistake = |text: &str| java_answer::Result::Mistake(text.to_owned());
        let mut result = mistake("wrong: jar-table-password");
        redact_result(&mut result);
        assert_eq!(result, mistake("wrong: ${secret:db}"));
    }
}
