//! A column of JSON texts, indexed once for all the calls that read it.

use std::cell::Cell;
use std::sync::{Arc, Weak};

use arrow::array::Array;
use datafusion_common::Result;

use super::call::{Call, Text};
use crate::value::json_index::{Entry, Indexed, index};
use crate::value::json_path::{Found, Path};

/// Bounds the index at about 5 MiB. Rows that do not fit are scanned by each call.
const KEPT_ENTRIES: usize = 450_000;

#[derive(Debug, Clone, Copy)]
enum Row {
    Unscanned,
    NotIndexed,
    /// The position of its first entry.
    Indexed(u32),
}

#[derive(Default)]
struct ColumnIndex {
    /// Identifies the column without keeping its data alive.
    column: Option<Weak<dyn Array>>,
    rows: Vec<Row>,
    entries: Vec<Entry>,
}

thread_local! {
    /// That of the column which this thread read last.
    static LAST: Cell<ColumnIndex> = Cell::default();
}

/// The first argument of a JSON function, with the path in the second.
pub(super) struct Documents<'a> {
    texts: Text<'a>,
    paths: Text<'a>,
    path: Option<Path>,
    index: ColumnIndex,
}

impl<'a> Documents<'a> {
    pub fn new(call: &'a Call) -> Result<Self> {
        let (texts, paths) = (call.text(0)?, call.text(1)?);
        let (array, _) = call.raw(0)?;
        let column = Arc::downgrade(array);
        let mut index = LAST.take();
        if !index
            .column
            .as_ref()
            .is_some_and(|last| last.ptr_eq(&column))
        {
            index.column = Some(column);
            index.entries.clear();
            index.rows.clear();
            index.rows.resize(array.len(), Row::Unscanned);
        }
        let path = paths.literal().map(Path::parse);
        Ok(Self {
            texts,
            paths,
            path,
            index,
        })
    }

    /// Where the row's path leads and whether it is lax; `None` if an argument is NULL.
    pub fn find(&mut self, row: usize) -> Option<(Found<'a>, bool)> {
        let text = self.texts.get(row)?;
        let own;
        let path = match &self.path {
            Some(path) => path,
            None => {
                own = Path::parse(self.paths.get(row)?);
                &own
            }
        };
        let row = if self.texts.constant { 0 } else { row };
        let found = path
            .is_direct()
            .then(|| self.index.find(row, text, path))
            .flatten();
        Some((found.unwrap_or_else(|| path.find(text)), path.is_lax()))
    }
}

impl Drop for Documents<'_> {
    fn drop(&mut self) {
        LAST.set(std::mem::take(&mut self.index));
    }
}

impl ColumnIndex {
    fn find<'t>(&mut self, row: usize, text: &'t str, path: &Path) -> Option<Found<'t>> {
        let end = self.entries.len();
        if let Row::Unscanned = self.rows[row] {
            self.rows[row] = match index(text, &mut self.entries) {
                true => Row::Indexed(end as u32),
                false => Row::NotIndexed,
            };
        }
        let Row::Indexed(first) = self.rows[row] else {
            return None;
        };
        let found = path.find_indexed(Indexed::root(text, &self.entries[first as usize..]));
        if self.entries.len() > KEPT_ENTRIES {
            self.entries.truncate(end);
            self.rows[row] = Row::Unscanned;
        }
        Some(found)
    }
}
