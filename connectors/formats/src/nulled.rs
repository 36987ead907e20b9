//! Invalid fields that a decoder reads as NULL.

/// Bounds the memory for a large array of the wrong type.
const RECORD_FIELDS_MAX: usize = 256;

/// A field whose value did not fit its column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NulledField {
    /// Index among the records given.
    pub record: usize,
    /// Dots separate nested fields.
    pub column: String,
    /// Never holds the field's value.
    pub reason: String,
}

/// Collects the [`NulledField`]s of one call of a decoder.
#[derive(Default)]
pub(crate) struct NulledFields {
    /// The record that is being read.
    pub record: usize,
    pub fields: Vec<NulledField>,
}

impl NulledFields {
    #[cold]
    pub fn add(&mut self, column: &str, reason: String) {
        let earlier = self.fields.iter().nth_back(RECORD_FIELDS_MAX - 1);
        if earlier.is_some_and(|field| field.record == self.record) {
            return;
        }
        self.fields.push(NulledField {
            record: self.record,
            column: column.to_owned(),
            reason,
        });
    }

    /// Marks the fields from index `first` on as parts of `parent`, unless that is the unnamed root.
    #[cold]
    pub fn nest(&mut self, first: usize, parent: &str) {
        if !parent.is_empty() {
            for field in self.fields.iter_mut().skip(first) {
                field.column = format!("{parent}.{}", field.column);
            }
        }
    }
}
