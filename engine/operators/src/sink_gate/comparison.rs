//! The results of two versions of a query in keyed state, and the emission of their difference.

use arrow::datatypes::SchemaRef;
use weir_dataflow::key::EncodedKeys;
use weir_dataflow::{Batch, OpenContext, Result};
use weir_layout::tables::Rows;
use weir_proto::v1;
use weir_proto::v1::sink_gate::Mode;

use super::entry::{Change, Entry, Version};
use crate::state::{BatchKeys, Context, RowCodec, Scan, State, Table, ValueTable, rows_of};

pub struct Comparison {
    entries: ValueTable<Entry>,
    codec: RowCodec,
    schema: SchemaRef,
    mode: Mode,
    skips_unchanged: bool,
    keys: BatchKeys,
    encoded: EncodedKeys,
    scan: Scan,
    /// The first scan emits the keys that disappear, and the second the others. A database may treat an old key and a new
    /// one as equal, or have a unique index on another column.
    is_deleting: bool,
}

impl Comparison {
    pub fn new(spec: &v1::SinkGate, rows: &Rows, context: &OpenContext) -> Result<Self> {
        Ok(Self {
            entries: ValueTable::new(rows.table, context),
            codec: RowCodec::new(rows)?,
            schema: context.output_schema.clone(),
            mode: spec.mode(),
            skips_unchanged: spec.skips_unchanged,
            keys: BatchKeys::default(),
            encoded: EncodedKeys::default(),
            scan: Scan::default(),
            is_deleting: context.input_schemas.len() > 1,
        })
    }

    pub fn table(&mut self) -> &mut dyn Table {
        &mut self.entries
    }

    pub fn apply(&mut self, version: Version, batch: &Batch, state: &mut State<'_>) -> Result<()> {
        self.keys.encode(self.codec.key(), batch.data())?;
        self.entries.resolve(&mut self.keys, state)?;
        self.codec.encode(batch.data(), &mut self.encoded)?;
        let apply = if self.mode == Mode::Upsert {
            Entry::upsert
        } else {
            Entry::count
        };
        for (index, slot) in self.keys.slots.iter().enumerate() {
            let (kind, row) = (batch.kind(index), self.encoded.get(index));
            self.entries
                .update(*slot, |entry| apply(entry, version, kind, row));
        }
        Ok(())
    }

    /// Returns whether pages are left.
    pub fn emit_page(&mut self, context: &mut Context<'_>) -> Result<bool> {
        let (page, has_more) = self.entries.scan(&mut self.scan, &mut context.state)?;
        let mut changes = Vec::new();
        for (key, entry) in page
            .iter()
            .filter(|(_, entry)| entry.remains() != self.is_deleting)
        {
            let with_key = |change| (key.as_slice(), change);
            match self.mode {
                Mode::Upsert => {
                    changes.extend(entry.upsert_change(self.skips_unchanged).map(with_key))
                }
                Mode::Additions => changes.extend(entry.additions().map(with_key)),
                _ => changes.extend(entry.changelog_changes().map(with_key)),
            }
        }
        self.emit(&changes, context)?;
        Ok(has_more || std::mem::take(&mut self.is_deleting))
    }

    fn emit(&self, changes: &[(&[u8], Change<'_>)], context: &mut Context<'_>) -> Result<()> {
        let mut repeated = changes
            .iter()
            .flat_map(|(key, change)| {
                (0..change.times).map(move |_| (*key, change.row, change.kind))
            })
            .peekable();
        loop {
            let mut page = context.state.page();
            let next = || repeated.next_if(|(key, row, _)| page.admit(key.len() + row.len()));
            let (keys, rows, kinds): (Vec<_>, Vec<_>, Vec<_>) = std::iter::from_fn(next).collect();
            if kinds.is_empty() {
                return Ok(());
            }
            let data = rows_of(&self.schema, self.codec.decode(&keys, &rows)?, kinds.len())?;
            context.out.emit(Batch::with_kinds(data, kinds)?)?;
        }
    }
}
