//! Applies a changelog to a table of rows in Arrow's row format, which compares NULLs, NaNs and nested values by content.

use std::collections::{BTreeMap, HashMap};

use arrow::array::ArrayRef;
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::row::{OwnedRow, RowConverter, Rows, SortField};
use weir_dataflow::Batch;

type Result<T> = std::result::Result<T, ArrowError>;

pub struct FinalRows {
    schema: SchemaRef,
    whole: Projection,
    key: Option<Projection>,
    order: Option<Projection>,
    /// By arrival number.
    rows: BTreeMap<u64, OwnedRow>,
    /// The arrival numbers by upsert key or, without one, by whole row.
    index: HashMap<Box<[u8]>, Vec<u64>>,
    arrivals: u64,
}

/// Encodes some of the columns.
struct Projection {
    columns: Vec<usize>,
    converter: RowConverter,
}

impl Projection {
    fn new(
        schema: &SchemaRef,
        keys: impl IntoIterator<Item = (usize, SortOptions)>,
    ) -> Result<Self> {
        let field = |(column, options): (usize, SortOptions)| {
            (
                column,
                SortField::new_with_options(schema.field(column).data_type().clone(), options),
            )
        };
        let (columns, fields) = keys.into_iter().map(field).unzip();
        let converter = RowConverter::new(fields)?;
        Ok(Self { columns, converter })
    }

    fn encode(&self, all: &[ArrayRef]) -> Result<Rows> {
        let columns: Vec<_> = self.columns.iter().map(|at| all[*at].clone()).collect();
        self.converter.convert_columns(&columns)
    }
}

impl FinalRows {
    pub fn new(schema: SchemaRef, key: &[usize], order: &[(usize, SortOptions)]) -> Result<Self> {
        let unordered = |column| (column, SortOptions::default());
        let by_key = || Projection::new(&schema, key.iter().copied().map(unordered));
        let by_order = || Projection::new(&schema, order.iter().copied());
        Ok(Self {
            whole: Projection::new(&schema, (0..schema.fields().len()).map(unordered))?,
            key: (!key.is_empty()).then(by_key).transpose()?,
            order: (!order.is_empty()).then(by_order).transpose()?,
            schema,
            rows: BTreeMap::new(),
            index: HashMap::new(),
            arrivals: 0,
        })
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn apply(&mut self, batch: &Batch) -> Result<()> {
        let columns = batch.data().columns().iter().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| cast(column, field.data_type()));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let rows = self.whole.encode(&columns)?;
        let keys = self
            .key
            .as_ref()
            .map(|key| key.encode(&columns))
            .transpose()?;
        for (at, row) in rows.iter().enumerate() {
            let key = keys.as_ref().map_or(row, |keys| keys.row(at)).data();
            if batch.kind(at).is_retraction() {
                self.retract(key, row.data());
            } else {
                self.index
                    .entry(key.into())
                    .or_default()
                    .push(self.arrivals);
                self.rows.insert(self.arrivals, row.owned());
                self.arrivals += 1;
            }
        }
        Ok(())
    }

    fn retract(&mut self, key: &[u8], row: &[u8]) {
        let Some(arrivals) = self.index.get_mut(key) else {
            return;
        };
        // A column such as RAND() differs between a row and its retraction, so the key alone must do.
        let is_equal = |arrival: &u64| {
            self.rows
                .get(arrival)
                .is_some_and(|it| it.row().data() == row)
        };
        let at = arrivals.iter().rposition(is_equal).unwrap_or(0);
        self.rows.remove(&arrivals.remove(at));
        if arrivals.is_empty() {
            self.index.remove(key);
        }
    }

    /// The rows in the order of the query, and otherwise in the order of their last change.
    pub fn ordered(&self) -> Result<Vec<&OwnedRow>> {
        let rows: Vec<_> = self.rows.values().collect();
        let Some(order) = &self.order else {
            return Ok(rows);
        };
        let keys = order.encode(&self.decode(&rows)?)?;
        let mut sorted: Vec<_> = keys.iter().zip(rows).collect();
        sorted.sort_by_key(|(key, _)| *key);
        Ok(sorted.into_iter().map(|(_, row)| row).collect())
    }

    pub fn decode(&self, rows: &[&OwnedRow]) -> Result<Vec<ArrayRef>> {
        self.whole
            .converter
            .convert_rows(rows.iter().map(|row| row.row()))
    }
}
