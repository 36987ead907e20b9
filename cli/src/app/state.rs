//! `weir app state`: lists an application's state tables, or queries them. Doc comments on arguments are the `--help` texts.

use std::io::Write;

use anyhow::Context;
use clap::Args;
use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_session::column_list;

use super::api::Command;
use crate::args::{OutputFormat, SqlCommand};
use crate::output::listing::{lines, table, time};
use crate::output::terminal::{notice, printable};

#[derive(Debug, Clone, Args)]
pub struct StateArgs {
    /// SQL query on the state tables. Without it, they are listed.
    query: Option<String>,
    /// Read this snapshot instead of the latest checkpoint.
    #[arg(long, value_name = "SNAPSHOT")]
    snapshot: Option<String>,
}

pub async fn run(config: &Config, command: Command, args: StateArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    let request = v1::GetStateTablesRequest {
        application: name,
        snapshot: args.snapshot.unwrap_or_default(),
    };
    let answer = api.cluster.client.inspect().get_state_tables(request).await;
    let state = answer.map_err(Problem::from)?.into_inner();
    if format == OutputFormat::Text {
        notice(&format!("State as of {}.", time(state.created_ms)));
    }
    let Some(sql) = args.query else {
        return format.print(tables_text(&state), tables_json(&state));
    };
    // In an init file, they do not shift the positions in the query's errors.
    let mut init = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
    init.write_all(state.script.as_bytes())
        .context("cannot write a temporary file")?;
    let command = SqlCommand {
        execute: Some(sql),
        init: vec![init.path().to_owned()],
        format: format.into(),
        parallelism: Some(1),
        jobmanager: api.addresses,
        ..SqlCommand::default()
    };
    crate::develop::sql::run(config.clone(), command).await
}

fn tables_text(state: &v1::GetStateTablesResponse) -> String {
    let mut list = table(&["TABLE", "OPERATOR", "COLUMNS"]);
    for table in &state.tables {
        let operator = format!("{} ({:.8})", table.operator_name, table.operator_uid);
        list.add_row([table.name.clone(), operator, column_list(&table.columns)]);
    }
    printable(&lines(list).join("\n"))
}

fn tables_json(state: &v1::GetStateTablesResponse) -> serde_json::Value {
    let column = |column: &v1::SqlColumn| {
        let sql_type = column.r#type.as_ref().map(|sql_type| &sql_type.text);
        json!({"name": column.name, "type": sql_type})
    };
    let describe = |table: &v1::QueryableTable| {
        let columns: Vec<_> = table.columns.iter().map(column).collect();
        json!({
            "name": table.name, "operator": table.operator_uid,
            "operator_name": table.operator_name, "columns": columns,
        })
    };
    let tables: Vec<_> = state.tables.iter().map(describe).collect();
    json!({"path": state.path, "created_ms": state.created_ms, "tables": tables, "script": state.script})
}
