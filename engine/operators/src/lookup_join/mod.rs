//! `JOIN dim FOR SYSTEM_TIME AS OF o.proctime`: each row meets what a table outside has for its key when it comes.
//!
//! One batch is asked for at a time: its different keys, in as many requests at once as are allowed. While answers are missing no other element is
//! taken, so the order of rows, watermarks and barriers is the input's, and a barrier finds nothing under way. That holds for the first
//! operator of a subtask only, which the planner makes this one.
//!
//! If the answers fill a page, the rows that have theirs are joined before the others are asked for. Results leave in pages, too.

mod asking;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt32Array, new_null_array};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, Fields, Schema, SchemaRef};
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::precision;
use weir_dataflow::{
    Batch, Context, Error, External, KeyedState, LookupRows, LookupTable, OpenContext, Operator,
    Result, RowKind, SlotWaker,
};
use weir_expr::eval::{Projector, evaluate_predicate};
use weir_expr::{ExprError, row_bytes};
use weir_proto::v1;
use weir_proto::v1::JoinKind;

use crate::calc::{decode_optional, decode_projection, expression_error};
use crate::failed_rows::FailedRows;
use crate::holding::Change;
use crate::input::{check_spec, indexes, types_of};
use crate::join::probe::take_all;
use crate::page::Page;
use crate::state::rows_of;
use asking::Asking;

/// See [`v1::LookupJoin`].
pub struct LookupJoinOperator {
    spec: v1::LookupJoin,
    table: Arc<dyn LookupTable>,
    open: Option<Open>,
    /// The batch whose answers are missing.
    waiting: Option<(Batch, Asking)>,
    joining: Option<Joining>,
    /// The rows after those of `joining`, which are still to be asked for.
    unasked: Option<Batch>,
}

/// Rows that have their answers, and the position of the next pair.
struct Joining {
    batch: Batch,
    sizes: Vec<usize>,
    key_of_row: Vec<Option<u32>>,
    found: Vec<RecordBatch>,
    /// The rows of each key.
    places: Vec<Vec<Found>>,
    row: usize,
    /// The pairs of that row so far, and whether one has met the condition.
    pairs: usize,
    has_match: bool,
}

struct Open {
    left_keys: KeyEncoder,
    /// What is done to found rows before they are joined.
    cut_fields: Fields,
    projector: Option<Projector>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    condition: Option<Arc<dyn PhysicalExpr>>,
    failed: FailedRows,
    joined: SchemaRef,
    output: SchemaRef,
    /// Of the table's columns.
    types: Vec<DataType>,
    waker: SlotWaker,
    page: Page,
}

/// The batch and row at which a row was found, and its size.
type Found = ((usize, usize), usize);

/// A row of the batch, and the found batch and row.
type Pair = (u32, (usize, usize));

impl LookupJoinOperator {
    /// # Errors
    /// If the description is not consistent.
    pub fn new(spec: v1::LookupJoin, table: Arc<dyn LookupTable>) -> Result<Self> {
        let known = matches!(spec.kind(), JoinKind::Inner | JoinKind::Left);
        let is_valid = known && !spec.left_keys.is_empty() && spec.capacity > 0;
        check_spec(is_valid, "lookup join")?;
        Ok(Self {
            spec,
            table,
            open: None,
            waiting: None,
            joining: None,
            unasked: None,
        })
    }
}

impl Operator for LookupJoinOperator {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        let left = context.input_schemas.first();
        let left = left.ok_or_else(|| Error::config("a lookup join without input"))?;
        let table = self.spec.table.clone().unwrap_or_default();
        let width = left.fields().len();
        let output = &context.output_schema;
        let all: Vec<usize> = (width..output.fields().len()).collect();
        let found = output.project(&all)?;
        let read = weir_dataflow::schema::decode_schema(&table.read_schema)?;
        let joined = Schema::new([left.fields().to_vec(), found.fields().to_vec()].concat());

        let projector = match table.projection.as_slice() {
            [] => None,
            projection => Some(decode_projection(projection, &read, &found)?),
        };
        let left_keys = KeyEncoder::new(left, &indexes(&self.spec.left_keys))?;
        let page = Page::new(context.memory_bytes);
        if let Some(preparation) = self.table.prepare() {
            let none = RecordBatch::new_empty(Arc::clone(left));
            let limits = (self.table.as_ref(), 1, page);
            let mut asking = Asking::new(&left_keys, &none, limits, &context.waker)?;
            asking.wait_for(preparation);
            self.waiting = Some((Batch::inserts(none), asking));
        }
        self.open = Some(Open {
            left_keys,
            cut_fields: precision::fields_to_cut(&table, &read),
            projector,
            filter: decode_optional(table.filter.as_ref(), &found)?,
            condition: decode_optional(self.spec.condition.as_ref(), &joined)?,
            failed: FailedRows::new(&context.info),
            types: types_of(found.fields()),
            joined: Arc::new(joined),
            output: Arc::clone(output),
            waker: context.waker.clone(),
            page,
        });
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let missing = || Error::internal("the lookup join was not opened");
        let open = self.open.as_ref().ok_or_else(missing)?;
        if self.waiting.is_some() || self.has_more() {
            return Err(Error::internal(
                "a lookup join got a batch while it waits for the answers to another",
            ));
        }
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let limits = (self.table.as_ref(), self.spec.capacity as usize, open.page);
        let asking = Asking::new(&open.left_keys, batch.data(), limits, &open.waker)?;
        self.waiting = Some((batch, asking));
        // What is in memory is answered at once.
        self.advance(context)
    }

    fn has_more(&self) -> bool {
        self.joining.is_some() || self.unasked.is_some()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        let (Some(open), Some(mut joining)) = (&self.open, self.joining.take()) else {
            let unasked = self.unasked.take();
            return unasked.map_or(Ok(()), |batch| self.process(0, batch, context));
        };
        let result = open.next_page(&mut joining, self.spec.kind() == JoinKind::Left)?;
        self.joining = (joining.row < joining.batch.num_rows()).then_some(joining);
        context.out.emit(result)
    }

    fn memory_bytes(&self) -> usize {
        let waiting = self.waiting.as_ref();
        waiting.map_or(0, |(batch, _)| batch.memory_bytes())
    }

    fn external(&mut self) -> Option<&mut dyn External> {
        Some(self)
    }
}

impl External for LookupJoinOperator {
    fn ready(&mut self) -> Result<bool> {
        Ok(self.waiting.is_none())
    }

    fn can_snapshot(&mut self) -> Result<bool> {
        self.ready()
    }

    fn advance(&mut self, context: &mut Context<'_>) -> Result<()> {
        let (Some(open), Some((_, asking))) = (&self.open, &mut self.waiting) else {
            return Ok(());
        };
        if !asking.poll(self.table.as_ref(), &open.failed)? {
            return Ok(());
        }
        let Some((batch, mut asking)) = self.waiting.take() else {
            return Ok(());
        };
        let (batch, unasked) = asking.split_off_unasked(&batch);
        self.unasked = unasked;
        let batch = asking.set_aside(batch, &open.failed)?;
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.joining = Some(open.start(batch, asking)?);
        self.emit_more(context)
    }

    fn close(&mut self) {
        // Gives up the requests.
        self.waiting = None;
    }
}

impl Open {
    fn start(&self, batch: Batch, asking: Asking) -> Result<Joining> {
        let (key_of_row, answers) = asking.into_answers();
        let keys = key_of_row.iter().flatten().max().map_or(0, |last| last + 1);
        let mut places: Vec<Vec<Found>> = vec![Vec::new(); keys as usize];
        let mut found = Vec::with_capacity(answers.len());
        for (first_key, LookupRows { keys, rows }) in answers {
            if keys.len() != rows.num_rows() {
                return Err(Error::internal("a looked up table has not one key a row"));
            }
            let rows = precision::cut_rows(&rows, &self.cut_fields)?;
            let computed = self.failed.split_changes(keys.len(), |range| {
                self.computed(&keys[range.clone()], rows.slice(range.start, range.len()))
            });
            let computed = computed.map_err(expression_error)?;
            for (numbers, rows) in computed.results {
                let sizes = row_bytes(rows.columns(), rows.num_rows());
                for (row, key) in numbers.iter().enumerate() {
                    if let Some(places) = places.get_mut(first_key + *key as usize) {
                        places.push(((found.len(), row), sizes[row]));
                    }
                }
                found.push(rows);
            }
            for (row, error) in computed.failures {
                let key = Some(first_key as u32 + keys[row]);
                let askers = (0..).zip(&key_of_row).filter(|(_, own)| **own == key);
                let askers = UInt32Array::from_iter_values(askers.map(|(asker, _)| asker));
                self.set_aside(&batch.take(&askers)?, (&rows, row), &error)?;
            }
        }
        Ok(Joining {
            sizes: row_bytes(batch.data().columns(), batch.num_rows()),
            batch,
            key_of_row,
            found,
            places,
            row: 0,
            pairs: 0,
            has_match: false,
        })
    }

    /// Found rows as the query reads the table, each with its key's number.
    fn computed(
        &self,
        keys: &[u32],
        mut rows: RecordBatch,
    ) -> weir_expr::Result<(Vec<u32>, RecordBatch)> {
        if let Some(projector) = &self.projector {
            rows = projector.apply(&rows)?;
        }
        let Some(filter) = &self.filter else {
            return Ok((keys.to_vec(), rows));
        };
        let mask = evaluate_predicate(filter.as_ref(), &rows)?;
        let rest = keys.iter().zip(kept(&mask)).filter(|(_, keep)| *keep);
        let keys = rest.map(|(key, _)| *key).collect();
        Ok((keys, arrow::compute::filter_record_batch(&rows, &mask)?))
    }

    /// As for a failed condition, each row that has asked for the found one fails together with it.
    fn set_aside(
        &self,
        batch: &Batch,
        (found, row): (&RecordBatch, usize),
        error: &ExprError,
    ) -> Result<()> {
        let askers = batch.data();
        let count = askers.num_rows();
        let repeated = take_all(found.columns(), &UInt32Array::from_value(row as u32, count))?;
        let fields = [askers, found].map(|side| side.schema_ref().fields().to_vec());
        let schema = Arc::new(Schema::new(fields.concat()));
        let pairs = rows_of(&schema, [askers.columns(), &repeated].concat(), count)?;
        let failures = Vec::from_iter((0..count).map(|pair| (pair, error)));
        self.failed
            .set_aside(&pairs, &failures, |pair| Change::of(batch.kind(pair)))
    }

    fn next_page(&self, joining: &mut Joining, is_left: bool) -> Result<Batch> {
        let first = joining.row as u32;
        let mut pairs = joining.next_pairs(self.page);
        let (batch, finished) = (&joining.batch, first..joining.row as u32);
        let mut others = self.found_columns(&joining.found, &pairs)?;
        if let Some(condition) = &self.condition {
            let rows = UInt32Array::from_iter_values(pairs.iter().map(|(row, _)| *row));
            let both = [take_all(batch.data().columns(), &rows)?, others.clone()].concat();
            let joined = rows_of(&self.joined, both, rows.len())?;
            let change = |pair| Change::of(batch.kind(rows.value(pair) as usize));
            let mask = self
                .failed
                .test_changes(condition.as_ref(), &joined, change)?;
            for column in &mut others {
                *column = arrow::compute::filter(column, &mask)?;
            }
            let mut keep = kept(&mask);
            pairs.retain(|_| keep.next().unwrap_or(false));
        }
        let mut rows: Vec<u32> = pairs.iter().map(|(row, _)| *row).collect();
        if is_left {
            let (all, places) = with_unmatched(&rows, &finished, joining.has_match);
            joining.has_match =
                rows.last() == Some(&finished.end) || (finished.is_empty() && joining.has_match);
            if all.len() > rows.len() {
                others = match rows.is_empty() {
                    true => self.nulls(all.len()),
                    false => take_all(&others, &UInt32Array::from(places))?,
                };
                rows = all;
            }
        }
        let own = batch.take(&UInt32Array::from(rows))?;
        let columns = [own.data().columns().to_vec(), others].concat();
        own.with_data(rows_of(&self.output, columns, own.num_rows())?)
    }

    fn found_columns(&self, found: &[RecordBatch], pairs: &[Pair]) -> Result<Vec<ArrayRef>> {
        if pairs.is_empty() {
            return Ok(self.nulls(0));
        }
        let places: Vec<(usize, usize)> = pairs.iter().map(|(_, place)| *place).collect();
        let column = |column: usize| {
            let parts = Vec::from_iter(found.iter().map(|rows| rows.column(column).as_ref()));
            Ok(interleave(&parts, &places)?)
        };
        (0..self.types.len()).map(column).collect()
    }

    fn nulls(&self, rows: usize) -> Vec<ArrayRef> {
        Vec::from_iter(self.types.iter().map(|of| new_null_array(of, rows)))
    }
}

impl Joining {
    fn next_pairs(&mut self, mut page: Page) -> Vec<Pair> {
        let mut pairs = Vec::new();
        while let Some(key) = self.key_of_row.get(self.row) {
            let found = key.map_or(&[][..], |key| &self.places[key as usize]);
            if let Some((place, bytes)) = found.get(self.pairs) {
                // A sink combines the two rows of an update only if they are in one batch.
                let ends_update = self.pairs == 0
                    && self.batch.kind(self.row) == RowKind::UpdateAfter
                    && self.row > 0
                    && self.batch.kind(self.row - 1) == RowKind::UpdateBefore;
                if !page.admit(self.sizes[self.row] + bytes) && !ends_update {
                    break;
                }
                pairs.push((self.row as u32, *place));
                self.pairs += 1;
            } else {
                (self.row, self.pairs) = (self.row + 1, 0);
            }
        }
        pairs
    }
}

fn kept(mask: &BooleanArray) -> impl Iterator<Item = bool> {
    mask.iter().map(|keep| keep == Some(true))
}

/// The rows of `matched`, and between them the `finished` ones that are not there; and for each its place in `matched`.
/// `has_match` says whether the first has had a match in an earlier page.
fn with_unmatched(
    matched: &[u32],
    finished: &Range<u32>,
    has_match: bool,
) -> (Vec<u32>, Vec<Option<u32>>) {
    let (mut rows, mut places) = (Vec::new(), Vec::new());
    let mut at = 0;
    for row in finished.start..=finished.end {
        let first = at;
        while matched.get(at) == Some(&row) {
            rows.push(row);
            places.push(Some(at as u32));
            at += 1;
        }
        if first == at && finished.contains(&row) && !(has_match && row == finished.start) {
            rows.push(row);
            places.push(None);
        }
    }
    (rows, places)
}

#[cfg(test)]
mod tests;
