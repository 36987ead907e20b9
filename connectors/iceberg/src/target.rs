//! The table in its catalog: creates it, adds columns, loads it and commits to it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use iceberg::table::Table;
use iceberg::transaction::{
    AddColumn, ApplyTransactionAction as _, Transaction, UpdateSchemaAction,
};
use iceberg::{ErrorKind, NamespaceIdent, TableIdent};
use parking_lot::Mutex;
use weir_connectors_api::retry::Retry;
use weir_dataflow::{Error, Result};

use crate::catalog::{Catalog, Request};
use crate::contents::Cache;
use crate::declaration::Declaration;
use crate::index::Index;
use crate::layout::Layout;
use crate::manifests::Merger;
use crate::storage::Files;
use crate::version::Version;
use crate::{PARALLEL_CALLS, catalog, external, pinned};

const RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(10));
const MAX_AGE: Duration = Duration::from_secs(60);

/// Shared by the subtasks of one process.
pub(crate) struct Target {
    pub catalog: Arc<dyn Catalog>,
    pub files: Files,
    pub cache: Cache,
    /// Held from the load to the end of a commit, so that those of one process do not conflict. Later attempts share it.
    pub turn: Arc<tokio::sync::Mutex<Turn>>,
    pub name: TableIdent,
    pub uuid: String,
    pub layout: Arc<Layout>,
    /// As it was opened. Only its files and their location are current.
    pub table: Table,
    /// A count of the ledger's commits, and when it was current.
    seen: Mutex<(u64, Instant)>,
    /// Parsing the metadata of an old table takes hundreds of megabytes.
    pub loading: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(crate) struct Turn {
    pub merger: Merger,
    pub index: Index,
}

impl Target {
    pub(crate) async fn open(
        catalog: Arc<dyn Catalog>,
        files: Files,
        declared: &Declaration,
    ) -> Result<Self> {
        let name = declared.options.table.clone();
        let (table, layout) = RETRY
            .run(|| prepare(catalog.as_ref(), &name, declared), is_transient)
            .await?;
        let version = Version::of(&table)?;
        check_access(&files, &table, &layout)?;
        if declared.contradicts(table.metadata()) {
            tracing::warn!(table = %name, "ignoring the declared partitions, because the Iceberg table exists with others");
        }
        Ok(Self {
            catalog,
            cache: Cache::new(files.clone(), layout.key_ids()),
            files,
            turn: Arc::default(),
            name,
            uuid: table.metadata().uuid().to_string(),
            layout: Arc::new(layout),
            table: version.table.clone(),
            seen: Mutex::new((version.ledger.commits, Instant::now())),
            loading: tokio::sync::Mutex::default(),
        })
    }

    /// Fails if the name no longer stands for the table that was opened.
    pub(crate) async fn load(&self) -> Result<Version> {
        let _turn = self.loading.lock().await;
        self.load_in_turn().await
    }

    async fn load_in_turn(&self) -> Result<Version> {
        let version = Version::of(&self.load_whole().await?)?;
        self.note_commits(version.ledger.commits);
        Ok(version)
    }

    /// With its history. The caller holds [`Self::loading`].
    pub(crate) async fn load_whole(&self) -> Result<Table> {
        let (name, found) = (&self.name, find(self.catalog.as_ref(), &self.name).await?);
        let message =
            || format!("table '{name}' was dropped or replaced while the job was writing to it");
        let same = found.filter(|table| table.metadata().uuid().to_string() == self.uuid);
        same.ok_or_else(|| Error::Config(message()))
    }

    /// The ledger has just had this count.
    pub(crate) fn note_commits(&self, commits: u64) {
        *self.seen.lock() = (commits, Instant::now());
    }

    pub(crate) fn seen_commits(&self) -> u64 {
        self.seen.lock().0
    }

    /// A writer that was idle needs this, because the ledger may have forgotten it.
    pub(crate) async fn recent_commits(&self) -> Result<u64> {
        let is_recent = || self.seen.lock().1.elapsed() < MAX_AGE;
        if !is_recent() {
            let _turn = self.loading.lock().await;
            if !is_recent() {
                RETRY.run(|| self.load_in_turn(), is_transient).await?;
            }
        }
        Ok(self.seen_commits())
    }

    /// Adds a snapshot. False if the table has changed since `base`. After an error, the outcome is unknown.
    pub(crate) async fn update(
        &self,
        base: &Table,
        request: Request,
        snapshot_id: i64,
    ) -> Result<bool> {
        let _turn = self.loading.lock().await;
        match self.catalog.update(base, request).await {
            Ok(()) => Ok(true),
            // A proxy that repeats a request makes it conflict with itself.
            Err(error) if error.kind() == ErrorKind::CatalogCommitConflicts => {
                let table = self.load_whole().await?;
                Ok(table.metadata().snapshot_by_id(snapshot_id).is_some())
            }
            Err(error) => Err(failure("commit to", &self.name, &error)),
        }
    }

    /// For files that nothing refers to. One that stays is an orphan file like others, and the job may have no right to delete.
    pub(crate) async fn discard(&self, urls: impl IntoIterator<Item = &String>) {
        let delete = |url| async move {
            if let Err(error) = self.table.file_io().delete(url).await {
                tracing::debug!("{}", failure("delete a file of", &self.name, &error));
            }
        };
        let urls = stream::iter(urls);
        urls.for_each_concurrent(PARALLEL_CALLS, delete).await;
    }
}

pub(crate) fn check_access(files: &Files, table: &Table, layout: &Layout) -> Result<()> {
    files.check_server(table.file_io().config())?;
    files.folder(&layout.data_url).map(drop)
}

pub(crate) fn is_transient(error: &Error) -> bool {
    !error.is_fatal()
}

pub(crate) fn failure(action: &str, table: &TableIdent, error: &iceberg::Error) -> Error {
    catalog::failure(&format!("cannot {action} table '{table}'"), error)
}

/// For errors after the table was opened: they are no mistakes in the options, so the restart strategy applies.
pub(crate) fn recoverable(error: Error) -> Error {
    match error {
        Error::Config(message) | Error::Restore(message) => {
            external(message.trim_start_matches("iceberg: ").to_owned())
        }
        error => error,
    }
}

pub(crate) async fn find(catalog: &dyn Catalog, name: &TableIdent) -> Result<Option<Table>> {
    use ErrorKind::{NamespaceNotFound, TableNotFound};
    match catalog.load(name).await {
        Ok(table) => Ok(Some(table)),
        Err(error) if matches!(error.kind(), TableNotFound | NamespaceNotFound) => Ok(None),
        Err(error) => Err(failure("load", name, &error)),
    }
}

/// Other subtasks make the same changes at the same time, so a failed change counts only if it is still needed afterwards.
async fn prepare(
    catalog: &dyn Catalog,
    name: &TableIdent,
    declared: &Declaration,
) -> Result<(Table, Layout)> {
    let table = match find(catalog, name).await? {
        Some(table) => table,
        None => match create(catalog, name, declared).await {
            Ok(table) => table,
            Err(error) => find(catalog, name)
                .await?
                .ok_or_else(|| failure("create", name, &error))?,
        },
    };
    let (layout, additions) = Layout::new(declared, &table)?;
    if additions.is_empty() {
        return Ok((table, layout));
    }
    let added = add_columns(catalog, &table, additions).await;
    drop(table);
    if let Some(table) = find(catalog, name).await? {
        let (layout, additions) = Layout::new(declared, &table)?;
        if additions.is_empty() {
            return Ok((table, layout));
        }
    }
    added.map_err(|error| failure("add columns to", name, &error))?;
    Err(external(format!(
        "table '{name}' lacks columns that were just added"
    )))
}

async fn create(
    catalog: &dyn Catalog,
    name: &TableIdent,
    declared: &Declaration,
) -> iceberg::Result<Table> {
    let mut refusal = None;
    for depth in 1..=name.namespace.len() {
        let namespace = NamespaceIdent::from_strs(name.namespace.iter().take(depth))?;
        refusal = catalog.create_namespace(&namespace).await.err();
    }
    // The job needs no right to create a namespace that exists.
    let created = catalog.create(name, declared.creation(&name.name)).await;
    created.map_err(|error| match refusal {
        Some(refusal) if error.kind() == ErrorKind::NamespaceNotFound => refusal,
        _ => error,
    })
}

async fn add_columns(
    catalog: &dyn Catalog,
    table: &Table,
    additions: Vec<AddColumn>,
) -> iceberg::Result<()> {
    let transaction = Transaction::new(table);
    let update = additions
        .into_iter()
        .fold(transaction.update_schema(), UpdateSchemaAction::add_column);
    let request = pinned::request(table, update.apply(transaction)?).await?;
    catalog.update(table, request).await
}
