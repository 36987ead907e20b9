//! A catalog with one table, whose metadata is in memory.

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::spec::{Operation, TableMetadataBuilder};
use iceberg::table::Table;
use iceberg::{Error, ErrorKind, NamespaceIdent, Result, TableCreation, TableIdent, TableUpdate};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::catalog::{self, Catalog, Request, glue};

type Rival = (Operation, Box<dyn FnOnce() + Send>);

pub(super) struct MemoryCatalog {
    pub directory: TempDir,
    pub table: Mutex<Option<Table>>,
    /// The next commit is applied, and then fails with this.
    pub next_answer: Mutex<Option<ErrorKind>>,
    /// So many loads fail after the next expiry of snapshots.
    pub outage: Mutex<u32>,
    failing_loads: Mutex<u32>,
    rival: Mutex<Option<Rival>>,
}

impl MemoryCatalog {
    pub(super) fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            table: Mutex::default(),
            next_answer: Mutex::default(),
            outage: Mutex::default(),
            failing_loads: Mutex::default(),
            rival: Mutex::default(),
        }
    }

    /// Calls `rival` while the next snapshot with this operation is on its way.
    pub(super) fn before(&self, operation: Operation, rival: impl FnOnce() + Send + 'static) {
        *self.rival.lock() = Some((operation, Box::new(rival)));
    }

    pub(super) fn has_rival(&self) -> bool {
        self.rival.lock().is_some()
    }
}

#[async_trait]
impl Catalog for MemoryCatalog {
    async fn create_namespace(&self, _: &NamespaceIdent) -> Result<()> {
        Ok(())
    }

    async fn create(&self, name: &TableIdent, mut creation: TableCreation) -> Result<Table> {
        creation
            .location
            .get_or_insert(self.directory.path().display().to_string());
        creation.properties.remove("format-version");
        let metadata = TableMetadataBuilder::from_table_creation(creation)?
            .build()?
            .metadata;
        let table = catalog::table(name, FileIO::new_with_fs(), metadata, "v0.metadata.json")?;
        Ok(self.table.lock().get_or_insert(table).clone())
    }

    async fn load(&self, _: &TableIdent) -> Result<Table> {
        let mut failing = self.failing_loads.lock();
        if *failing > 0 {
            *failing -= 1;
            return Err(Error::new(ErrorKind::Unexpected, "the catalog is down"));
        }
        let table = self.table.lock().clone();
        table.ok_or_else(|| Error::new(ErrorKind::TableNotFound, "no table"))
    }

    async fn update(&self, _: &Table, request: Request) -> Result<()> {
        let rival = self.rival.lock().take_if(|(operation, _)| {
            matches!(&request.updates[0], TableUpdate::AddSnapshot { snapshot } if snapshot.summary().operation == *operation)
        });
        if let Some((_, rival)) = rival {
            std::thread::spawn(rival).join().unwrap();
        }
        if matches!(request.updates[0], TableUpdate::RemoveSnapshots { .. }) {
            *self.failing_loads.lock() = std::mem::take(&mut *self.outage.lock());
        }
        let mut table = self.table.lock();
        *table = Some(glue::apply(request, table.as_ref().unwrap())?);
        let answer = self.next_answer.lock().take();
        answer.map_or(Ok(()), |kind| Err(Error::new(kind, "the answer is wrong")))
    }
}
