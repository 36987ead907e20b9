//! Finds columns that never get a value. It reads only the NULL counts of batches, and no longer
//! looks at a column once that has had a value.

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Fields};

/// How much of a record is searched for a similar key.
const SEARCHED_BYTES: usize = 64 << 10;

/// A column, a field of a ROW, or the elements of an ARRAY.
#[derive(Default)]
pub(super) struct NullColumn {
    /// Names from the outermost one, with dots between them.
    pub path: String,
    name: String,
    indexes: Vec<usize>,
    siblings: Fields,
    /// Not reported, because an empty array is a value.
    is_element: bool,
}

impl NullColumn {
    fn children(&self, fields: &Fields) -> Vec<Self> {
        let dot = if self.indexes.is_empty() { "" } else { "." };
        let children = fields.iter().enumerate().map(|(index, field)| Self {
            path: format!("{}{dot}{}", self.path, field.name()),
            name: field.name().clone(),
            indexes: self.indexes.iter().copied().chain([index]).collect(),
            siblings: fields.clone(),
            is_element: false,
        });
        children.collect()
    }

    fn values<'a>(&self, rows: &'a RecordBatch) -> Option<&'a ArrayRef> {
        let (first, nested) = self.indexes.split_first()?;
        nested
            .iter()
            .try_fold(rows.columns().get(*first)?, |parent, index| {
                match parent.as_list_opt::<i32>() {
                    Some(list) => Some(list.values()),
                    None => parent.as_struct_opt()?.columns().get(*index),
                }
            })
    }
}

/// The columns without a value so far. `None` before the first batch.
#[derive(Default)]
pub(super) struct NullColumns(Option<Vec<NullColumn>>);

impl NullColumns {
    /// Removes the columns that have a value in `rows`, or that are present without one, and returns their paths.
    pub fn take_matched(
        &mut self,
        rows: &RecordBatch,
        is_present: impl Fn(&NullColumn) -> bool,
    ) -> Vec<String> {
        let all = || NullColumn::default().children(rows.schema_ref().fields());
        let mut unchecked = self.0.take().unwrap_or_else(all);
        let (mut matched, mut remaining) = (Vec::new(), Vec::new());
        while let Some(column) = unchecked.pop() {
            let values = column
                .values(rows)
                .filter(|values| values.null_count() < values.len());
            match values.map(|values| values.data_type()) {
                Some(data_type) if weir_dataflow::variant::is_variant(data_type) => {}
                Some(DataType::Struct(fields)) => unchecked.extend(column.children(fields)),
                Some(DataType::List(element)) => {
                    let elements = column.children(&Fields::from(vec![element.clone()]));
                    unchecked.extend(elements.into_iter().map(|child| NullColumn {
                        is_element: true,
                        ..child
                    }));
                }
                _ => {}
            }
            if values.is_some() || is_present(&column) {
                matched.push(column.path);
            } else {
                remaining.push(column);
            }
        }
        self.0 = Some(remaining);
        matched
    }

    pub fn remaining(&self) -> impl Iterator<Item = &NullColumn> {
        self.0.iter().flatten().filter(|column| !column.is_element)
    }
}

/// Whether a JSON record has a key of the column's name with the value `null`.
pub(super) fn is_written_as_null(record: &[u8], column: &NullColumn) -> bool {
    let text = String::from_utf8_lossy(&record[..record.len().min(SEARCHED_BYTES)]);
    let key = format!("\"{}\"", column.name);
    let mut values = text
        .split(&key)
        .skip(1)
        .filter_map(|rest| rest.trim_start().strip_prefix(':'));
    values.any(|value| value.trim_start().starts_with("null"))
}

/// An unused JSON key that differs from the column's name only in case and punctuation.
pub(super) fn similar_key(record: &[u8], column: &NullColumn) -> Option<String> {
    let text = String::from_utf8_lossy(&record[..record.len().min(SEARCHED_BYTES)]);
    let pieces = text.split('"');
    let mut keys = pieces
        .clone()
        .zip(pieces.skip(1))
        .filter(|(key, next)| next.trim_start().starts_with(':') && !key.ends_with('\\'))
        .map(|(key, _)| key);
    if keys.clone().any(|key| key == column.name) {
        return None;
    }
    keys.find(|key| letters(key).eq(letters(&column.name)) && column.siblings.find(key).is_none())
        .map(str::to_owned)
}

fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars()
        .filter(|letter| letter.is_alphanumeric())
        .flat_map(char::to_lowercase)
}
