//! Which columns a source delivers: physical ones, which a format decodes, and metadata columns, which the connector adds.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use weir_connectors_api::columns::partition_place;
use weir_dataflow::schema::rows_of;
use weir_dataflow::types::METADATA_KEY;
use weir_dataflow::{Batch, Result};

use crate::{Decoded, is_of_value};

enum Origin {
    Physical(usize),
    Metadata(String),
}

/// The columns of a `read_schema` by where they come from.
pub struct Layout {
    schema: SchemaRef,
    physical: SchemaRef,
    origins: Vec<Origin>,
}

impl Layout {
    /// Of a `read_schema`, whose metadata columns are marked.
    pub fn new(schema: &SchemaRef) -> Self {
        Self::with(schema, |field| field.metadata().get(METADATA_KEY))
    }

    /// Columns of PARTITIONED BY are in the records as all others.
    pub fn with_partitions(schema: &SchemaRef) -> Self {
        Self::with(schema, |field| match partition_place(field) {
            Some(_) => None,
            None => field.metadata().get(METADATA_KEY),
        })
    }

    /// The metadata of a record's value is decoded with the physical columns.
    fn with(schema: &SchemaRef, metadata: impl Fn(&Field) -> Option<&String>) -> Self {
        let mut physical: Vec<FieldRef> = Vec::new();
        let mut origins = Vec::new();
        for field in schema.fields() {
            match metadata(field).filter(|key| !is_of_value(key)) {
                Some(key) => origins.push(Origin::Metadata(key.clone())),
                None => {
                    origins.push(Origin::Physical(physical.len()));
                    physical.push(Arc::clone(field));
                }
            }
        }
        Self {
            schema: Arc::clone(schema),
            physical: Arc::new(Schema::new(physical)),
            origins,
        }
    }

    /// The columns that are decoded.
    pub fn physical(&self) -> &SchemaRef {
        &self.physical
    }

    /// Whether there are metadata columns.
    pub fn has_metadata(&self) -> bool {
        self.physical.fields().len() < self.schema.fields().len()
    }

    /// Puts decoded and metadata columns together. `metadata` gives a column for a key, with one value a row of `decoded`.
    ///
    /// # Errors
    /// If a column does not fit the schema.
    pub fn assemble(
        &self,
        decoded: Decoded,
        mut metadata: impl FnMut(&str, &Field) -> Result<ArrayRef>,
    ) -> Result<Batch> {
        let rows = decoded.columns.num_rows();
        let columns = self.origins.iter().zip(self.schema.fields());
        let columns = columns.map(|(origin, field)| match origin {
            Origin::Physical(index) => Ok(Arc::clone(decoded.columns.column(*index))),
            Origin::Metadata(key) => metadata(key, field),
        });
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let data = rows_of(&self.schema, columns, rows)?;
        match decoded.kinds {
            Some(kinds) => Batch::with_kinds(data, kinds),
            None => Ok(Batch::inserts(data)),
        }
    }
}
