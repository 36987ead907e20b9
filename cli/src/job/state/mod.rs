//! `weir job state`: what a savepoint or checkpoint holds, without a cluster and without the job that wrote it.

mod export;
mod list;
mod show;

use std::iter::repeat;

use anyhow::Context;
use arrow::array::RecordBatch;
use weir_common::config::Config;
use weir_state::reader::{OperatorContents, TableContents};
use weir_state::{SnapshotReader, Transfers};

use crate::code::files::temporary_directory;
use crate::job::args::StateAction;

/// Files that are downloaded at once.
const DOWNLOADS: usize = 8;

type Table<'a> = (&'a OperatorContents, &'a TableContents);

pub async fn run(config: Config, action: StateAction) -> anyhow::Result<()> {
    let folder = temporary_directory("weir-state-")?;
    let transfers = Transfers::new(tokio::runtime::Handle::current(), DOWNLOADS);
    let work = move || {
        let open = |path| SnapshotReader::open(path, &config.s3, folder.path().into(), transfers);
        match &action {
            StateAction::Ls(command) => list::run(&open(&command.path)?, command),
            StateAction::Show(command) => show::run(&open(&command.path)?, command),
            StateAction::Export(command) => export::run(&config, &open(&command.path)?, command),
        }
    };
    // Databases are read on a thread that may block.
    let done = tokio::task::spawn_blocking(work).await;
    done.context("failed to read the snapshot")?
}

/// The tables with these names, or else all, for reading their rows.
fn selected<'a>(
    reader: &'a SnapshotReader,
    operator: Option<&str>,
    table: Option<&str>,
) -> anyhow::Result<Vec<Table<'a>>> {
    anyhow::ensure!(
        !weir_layout::hosted::is_hosted(reader.manifest()),
        "the snapshot was written by a Flink program, so only that program's serializers can \
         read its state; `weir job state ls` lists its operators and their sizes"
    );
    let contents = reader.contents();
    let all = |operator: &'a OperatorContents| repeat(operator).zip(&operator.tables);
    let Some(wanted) = operator else {
        return Ok(contents.operators.iter().flat_map(all).collect());
    };
    let operator = contents.operator(wanted)?;
    let first = operator.table(table)?;
    Ok(table.map_or_else(|| all(operator).collect(), |_| vec![(operator, first)]))
}

/// Passes on a table's rows until `receive` returns false, and counts them.
fn read(
    reader: &SnapshotReader,
    (operator, table): Table<'_>,
    mut receive: impl FnMut(RecordBatch) -> anyhow::Result<bool>,
) -> anyhow::Result<u64> {
    let (mut rows, mut continues) = (0, Ok(true));
    for part in 0..reader.parts(operator, table) {
        reader.read(operator, table, part, &mut |batch| {
            rows += batch.num_rows() as u64;
            continues = receive(batch);
            Ok(matches!(continues, Ok(true)))
        })?;
        if !matches!(continues, Ok(true)) {
            break;
        }
    }
    continues.map(|_| rows)
}
