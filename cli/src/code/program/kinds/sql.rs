//! A SQL script on Flink's planner: writes its statements for `weir.host.sql.SqlMain`.

use anyhow::Context;
use prost::Message;
use weir_proto::jvm::{SqlScript, SqlStatement};
use weir_sql::hosting::{FlinkStatement, flink_statements};
use weir_sql::{Properties, SqlError};

use super::{Entry, Preparation, property_groups};
use crate::code::files::write;

const MAIN_CLASS: &str = "weir.host.sql.SqlMain";

/// The program's argument, if it has one, is the handle of the endpoint that prints results.
pub fn entry(preparation: &Preparation<'_>) -> anyhow::Result<Entry> {
    let text = weir_common::text::read(preparation.code).context("cannot read the script")?;
    let is_application = preparation.single_job;
    let properties: Properties = property_groups(&preparation.program.properties_json)?;
    let statements = flink_statements(&text, is_application.then_some(&properties))?;
    let output = preparation.program.arguments.first();
    let output = output
        .filter(|_| !is_application)
        .and_then(|it| it.parse::<i64>().ok());
    if let Some(query) = statements.iter().find(|it| output.is_none() && it.is_query) {
        return Err(SqlError::new("cannot submit a SELECT without a sink")
            .hint("use INSERT INTO, or run the query with `weir sql`")
            .at_location(query.start)
            .into());
    }
    let script = SqlScript {
        statements: statements.iter().map(describe).collect(),
        single_job: is_application,
        output_handle: output,
    };
    let file = preparation.scratch.join("statements.pb");
    write(&file, script.encode_to_vec())?;
    Ok(Entry {
        main_class: MAIN_CLASS.to_owned(),
        arguments: vec![file.to_string_lossy().into_owned()],
        jars: preparation.jars.to_vec(),
        ..Entry::default()
    })
}

fn describe(statement: &FlinkStatement) -> SqlStatement {
    let (key, value) = statement.setting.clone().unzip();
    SqlStatement {
        text: statement.text.clone(),
        line: statement.start.line as u32,
        column: statement.start.column as u32,
        key,
        value,
    }
}
