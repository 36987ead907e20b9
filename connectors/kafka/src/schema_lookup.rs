//! Holds records back until their schemas are cached, because the slot must not wait for a registry.

use std::time::Duration;

use weir_dataflow::{Result, SlotWaker};

use crate::partitions::at;
use crate::raw_records::RawRecords;
use crate::record::Schemas;
use crate::split::Split;
use crate::task::Task;

pub struct SchemaLookup {
    pub schemas: Schemas,
    waker: SlotWaker,
    running: Option<Task<Result<RawRecords>>>,
}

impl SchemaLookup {
    pub fn new(schemas: Schemas, waker: SlotWaker) -> Self {
        Self {
            schemas,
            waker,
            running: None,
        }
    }

    /// Returns the records if they can be decoded now. Otherwise [`Self::poll`] does so later.
    pub fn admit(&mut self, records: RawRecords, split: &Split) -> Result<Option<RawRecords>> {
        assert!(!self.is_running(), "records would overtake earlier ones");
        if self.schemas.are_cached(&records) {
            return Ok(Some(records));
        }
        let (schemas, split) = (self.schemas.clone(), split.clone());
        let look_up = move || {
            for (index, entry) in records.entries.iter().enumerate() {
                let found = schemas.look_up(&records, index);
                found.map_err(|error| at(&split, entry.offset, &error))?;
            }
            Ok(records)
        };
        let task = Task::spawn_waking("kafka-schemas", self.waker.clone(), look_up)?;
        self.running = Some(task);
        Ok(None)
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub fn poll(&mut self) -> Result<Option<RawRecords>> {
        Task::poll(&mut self.running, Duration::ZERO)?.transpose()
    }
}
