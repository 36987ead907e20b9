//! A column of JSON texts, indexed once for all the calls that read it.

use std::cell::Cell;
use std::sync::{Arc, Weak};

use arrow::array::Array;
use datafusion_common::{Result, exec_datafusion_err};

use super::call::{Call, Text};
use super::parsed::Parsed;
use crate::error::shortened;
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

pub(super) fn parse_path(path: &str) -> Result<Path> {
    Path::parse(path)
        .map_err(|error| exec_datafusion_err!("invalid JSON path '{}': {error}", shortened(path)))
}

/// The first argument of a JSON function, with the path in the second.
pub(super) struct Documents<'a> {
    texts: Text<'a>,
    paths: Parsed<'a, Path>,
    index: ColumnIndex,
}

impl<'a> Documents<'a> {
    pub fn new(call: &'a Call) -> Result<Self> {
        let texts = call.text(0)?;
        let paths = Parsed::text(call.text(1)?, parse_path)?;
        let (array, _) = call.raw(0)?;
        let column = Arc::downgrade(array);
        let mut index = LAST.take();
        if !matches!(&index.column, Some(last) if last.ptr_eq(&column)) {
            index.column = Some(column);
            index.entries.clear();
            index.rows.clear();
            index.rows.resize(array.len(), Row::Unscanned);
        }
        Ok(Self {
            texts,
            paths,
            index,
        })
    }

    /// Where the row's path leads and whether it is lax; `None` if an argument is NULL.
    pub fn find(&mut self, row: usize) -> Option<Result<(Found<'a>, bool)>> {
        let text = self.texts.get(row)?;
        let place = if self.texts.constant { 0 } else { row };
        self.paths.with(row, |path| {
            let indexed = path.is_direct().then(|| self.index.find(place, text, path));
            let found = indexed.flatten().unwrap_or_else(|| path.find(text));
            Some(Ok((found, path.is_lax())))
        })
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
