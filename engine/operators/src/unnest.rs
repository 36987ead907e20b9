//! UNNEST: a copy of each row for each element of a collection in one of its columns, or as often as a number in it says. Stateless, keeps
//! the kinds of rows.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int32Array, Int64Array, NullArray, UInt32Array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{nullif, take};
use arrow::datatypes::{DataType, Int32Type, SchemaRef};
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Error, OpenContext, Result};
use weir_expr::row_bytes;
use weir_proto::v1;

use crate::backlog::Producer;
use crate::calc::decode_optional;
use crate::failed_rows::FailedRows;
use crate::holding::Change;
use crate::page::Page;
use crate::state::rows_of;

const UNKNOWN_NULL_ROW: &str = "UNNEST cannot retract an element that is a NULL ROW: the job's plan or state is from Weir 0.3.0 or \
    earlier, which may have skipped that element; plan the script again, and run a backfill or start without state";

/// See [`v1::Unnest`].
pub(crate) struct Unnest {
    spec: v1::Unnest,
    output: SchemaRef,
    condition: Option<Arc<dyn PhysicalExpr>>,
    failed: FailedRows,
}

/// When an input row is followed by a row with NULL for the element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Padding {
    Never,
    IfEmpty,
    /// The condition decides later whether it stays.
    Always,
}

/// The collections of a batch.
enum Collections {
    /// An ARRAY or a MAP.
    Plain(OffsetBuffer<i32>),
    /// A MULTISET, with the count of each element.
    Counted(OffsetBuffer<i32>, Int32Array),
    /// No elements, only the number of copies of each row.
    Copies(Int64Array),
}

/// A batch and the position of its next output row.
pub(crate) struct Input {
    batch: Batch,
    column: ArrayRef,
    collections: Collections,
    /// The columns that hold the elements.
    sources: Vec<ArrayRef>,
    /// The size of the copied columns in each row, and that of each element.
    row_sizes: Vec<usize>,
    element_sizes: Vec<usize>,
    row: usize,
    /// Within the row: the element, its copies so far, and all output rows so far.
    element: usize,
    copies: i64,
    number: i32,
    /// The row has yielded an element, and one that meets the condition.
    has_element: bool,
    has_match: bool,
}

/// Output rows: the input row of each, its place among the elements of all rows, and its number in its row.
#[derive(Default)]
struct Elements {
    rows: Vec<u32>,
    places: Vec<Option<u32>>,
    numbers: Vec<Option<i32>>,
}

impl Elements {
    fn push(&mut self, row: usize, element: Option<(usize, i32)>) {
        self.rows.push(row as u32);
        self.places.push(element.map(|(place, _)| place as u32));
        self.numbers.push(element.map(|(_, number)| number));
    }
}

impl Input {
    /// The places of a row's elements.
    fn places(&self, row: usize) -> Range<usize> {
        match &self.collections {
            _ if self.column.is_null(row) => 0..0,
            Collections::Plain(offsets) | Collections::Counted(offsets, _) => {
                offsets[row] as usize..offsets[row + 1] as usize
            }
            Collections::Copies(_) => row..row + 1,
        }
    }

    fn retracts_any(&self, nulls: &NullBuffer) -> bool {
        let rows = (0..self.batch.num_rows()).filter(|row| self.batch.kind(*row).is_retraction());
        rows.flat_map(|row| self.places(row))
            .any(|place| nulls.is_null(place))
    }

    fn count(&self, place: usize) -> i64 {
        match &self.collections {
            Collections::Plain(_) => 1,
            Collections::Counted(_, counts) => counts.value(place).into(),
            Collections::Copies(counts) => counts.value(place),
        }
    }

    /// Adds output rows of the current row; returns whether they were its last.
    fn fill(&mut self, padding: Padding, page: &mut Page, out: &mut Elements) -> bool {
        let places = self.places(self.row);
        let row_bytes = self.row_sizes[self.row];
        for place in places.skip(self.element) {
            let count = self.count(place);
            let bytes = row_bytes + self.element_sizes.get(place).unwrap_or(&0);
            while self.copies < count {
                if !page.admit(bytes) {
                    return false;
                }
                (self.copies, self.number) = (self.copies + 1, self.number.wrapping_add(1));
                out.push(self.row, Some((place, self.number)));
                self.has_element = true;
            }
            (self.element, self.copies) = (self.element + 1, 0);
        }
        if padding == Padding::Always || (padding == Padding::IfEmpty && !self.has_element) {
            out.push(self.row, None);
        }
        true
    }
}

/// Leaves only the difference where the count of a row changes, instead of retracting all copies and adding them again.
/// No query reads the column of the counts.
fn net_copies(batch: &Batch, column: usize, counts: &Int64Array) -> Result<Int64Array> {
    let others = Vec::from_iter((0..batch.data().num_columns()).filter(|index| *index != column));
    let Ok(encoder) = KeyEncoder::new(batch.data().schema_ref(), &others) else {
        return Ok(counts.clone());
    };
    let rows = encoder.encode_batch(batch.data())?;
    let mut net = Vec::from_iter(counts.iter().map(Option::unwrap_or_default));
    let mut retracted = HashMap::new();
    for (row, values) in rows.iter().enumerate() {
        if batch.kind(row).is_retraction() {
            retracted.insert(values, row);
        } else if let Some(old) = retracted.remove(values) {
            let both = net[old].min(net[row]).max(0);
            net[old] -= both;
            net[row] -= both;
        }
    }
    Ok(net.into())
}

impl Unnest {
    fn collections(&self, column: &ArrayRef) -> Result<(Collections, Vec<ArrayRef>)> {
        match column.data_type() {
            DataType::List(_) => {
                let list = column.as_list::<i32>();
                let collections = Collections::Plain(list.offsets().clone());
                Ok((collections, vec![list.values().clone()]))
            }
            DataType::Map(..) => {
                let map = column.as_map();
                let offsets = map.offsets().clone();
                if !self.spec.multiset {
                    let sources = vec![map.keys().clone(), map.values().clone()];
                    return Ok((Collections::Plain(offsets), sources));
                }
                let counts = map.values().as_primitive_opt::<Int32Type>();
                let counts = counts.ok_or_else(|| Error::internal("a MULTISET without numbers"))?;
                let collections = Collections::Counted(offsets, counts.clone());
                Ok((collections, vec![map.keys().clone()]))
            }
            DataType::Int64 => Ok((
                Collections::Copies(column.as_primitive().clone()),
                Vec::new(),
            )),
            other => Err(Error::Config(format!(
                "UNNEST does not support a column of type {other}"
            ))),
        }
    }

    fn assemble(&self, input: &Input, elements: Elements) -> Result<Batch> {
        let rows = UInt32Array::from(elements.rows);
        let mut columns = Vec::with_capacity(self.output.fields().len());
        let originals = input.batch.data().columns().iter();
        for (column, field) in originals.zip(self.output.fields()) {
            columns.push(match field.data_type() {
                DataType::Null => Arc::new(NullArray::new(rows.len())),
                _ => take(column, &rows, None)?,
            });
        }
        let places = UInt32Array::from(elements.places);
        for source in &input.sources {
            columns.push(take(source, &places, None)?);
        }
        if self.spec.with_ordinality {
            columns.push(Arc::new(Int32Array::from(elements.numbers)));
        }
        let data = rows_of(&self.output, columns, rows.len())?;
        if input.batch.kinds().is_none() {
            return Ok(Batch::inserts(data));
        }
        let kinds = rows.values().iter();
        let kinds = kinds.map(|row| input.batch.kind(*row as usize));
        Batch::with_kinds(data, kinds.collect())
    }

    /// The elements that meet the condition, and the padding of rows that have no such element.
    fn matches(&self, input: &mut Input, elements: Elements) -> Result<Batch> {
        let Some(condition) = &self.condition else {
            return self.assemble(input, elements);
        };
        let is_element: Vec<bool> = elements.places.iter().map(Option::is_some).collect();
        let is_element = BooleanArray::from(is_element);
        let all = self.assemble(input, elements)?;
        let candidates = all.filter(&is_element)?;
        let change = |row| Change::of(candidates.kind(row));
        let results = self
            .failed
            .test_changes(condition.as_ref(), candidates.data(), change)?;
        let mut results = results.iter();
        let kept = is_element.values().iter().map(|is_element| {
            if !is_element {
                return !std::mem::take(&mut input.has_match);
            }
            let is_match = results.next() == Some(Some(true));
            input.has_match |= is_match;
            is_match
        });
        all.filter(&BooleanArray::from(kept.collect::<Vec<_>>()))
    }
}

impl Producer for Unnest {
    type Spec = v1::Unnest;
    type Input = Input;

    fn open(spec: &Self::Spec, context: &OpenContext) -> Result<Self> {
        Ok(Self {
            spec: spec.clone(),
            condition: decode_optional(spec.condition.as_ref(), &context.output_schema)?,
            failed: FailedRows::new(&context.info),
            output: context.output_schema.clone(),
        })
    }

    fn input(&mut self, batch: Batch, _: i64) -> Result<Input> {
        let column = batch.data().columns().get(self.spec.collection as usize);
        let column =
            column.ok_or_else(|| Error::config("the collection of UNNEST does not exist"))?;
        let (mut collections, elements) = self.collections(column)?;
        if let Collections::Copies(counts) = &mut collections
            && batch.kinds().is_some()
        {
            *counts = net_copies(&batch, self.spec.collection as usize, counts)?;
        }
        let (sources, null_rows) = fields(elements)?;
        let columns = batch.data().columns().iter().zip(self.output.fields());
        let copied = columns.filter(|(_, field)| *field.data_type() != DataType::Null);
        let copied: Vec<ArrayRef> = copied.map(|(column, _)| Arc::clone(column)).collect();
        let input = Input {
            column: Arc::clone(column),
            collections,
            row_sizes: row_bytes(&copied, batch.num_rows()),
            element_sizes: row_bytes(&sources, sources.first().map_or(0, |it| it.len())),
            sources,
            batch,
            row: 0,
            element: 0,
            copies: 0,
            number: 0,
            has_element: false,
            has_match: false,
        };
        let null_rows = null_rows.filter(|_| !self.spec.retracts_null_rows);
        if null_rows.is_some_and(|nulls| input.retracts_any(&nulls)) {
            return Err(Error::Expression(UNKNOWN_NULL_ROW.to_owned()));
        }
        Ok(input)
    }

    fn next_part(&self, input: &mut Input, mut page: Page) -> Result<(Option<Batch>, bool)> {
        let mut elements = Elements::default();
        let rows = input.batch.num_rows();
        let padding = match (self.spec.outer, &self.condition) {
            (false, _) => Padding::Never,
            (true, None) => Padding::IfEmpty,
            (true, Some(_)) => Padding::Always,
        };
        while input.row < rows && input.fill(padding, &mut page, &mut elements) {
            (input.row, input.element, input.number) = (input.row + 1, 0, 0);
            input.has_element = false;
        }
        let part = (!elements.rows.is_empty())
            .then(|| self.matches(input, elements))
            .transpose()?;
        Ok((part, input.row == rows))
    }

    fn describe(&self) -> &str {
        "UNNEST"
    }
}

/// The fields of elements that are rows, and which of those are NULL, as their fields then are. Other elements stay as they are.
fn fields(elements: Vec<ArrayRef>) -> Result<(Vec<ArrayRef>, Option<NullBuffer>)> {
    if let [only] = elements.as_slice()
        && let Some(rows) = only.as_struct_opt()
        && !weir_dataflow::variant::is_variant(only.data_type())
    {
        let Some(nulls) = rows.nulls().filter(|nulls| nulls.null_count() > 0) else {
            return Ok((rows.columns().to_vec(), None));
        };
        let is_null = BooleanArray::new(!nulls.inner(), None);
        let fields = rows.columns().iter().map(|field| nullif(field, &is_null));
        return Ok((fields.collect::<Result<_, _>>()?, Some(nulls.clone())));
    }
    Ok((elements, None))
}

#[cfg(test)]
mod tests {
    use arrow::array::{ListArray, ListBuilder, StringBuilder, StructArray};
    use arrow::datatypes::Field;
    use weir_dataflow::RowKind::{Delete, Insert};
    use weir_dataflow::testing::schema;

    use super::*;
    use crate::testing::{Fixture, integers, parse};

    fn run(outer: bool, with_ordinality: bool) -> Vec<String> {
        let mut tags = ListBuilder::new(StringBuilder::new());
        for row in [Some(&["a", "b"][..]), None, Some(&[]), Some(&["c"])] {
            tags.append_option(row.map(|tags| tags.iter().map(Some)));
        }
        let (ids, tags) = (Int64Array::from_iter_values(0..4), tags.finish());
        let mut columns = vec![("id", DataType::Int64), ("tags", tags.data_type().clone())];
        let input = schema(&columns);
        columns.push(("tag", DataType::Utf8));
        columns.extend(with_ordinality.then_some(("n", DataType::Int32)));
        let data = rows_of(&input, vec![Arc::new(ids), Arc::new(tags)], 4).unwrap();
        let batch = Batch::with_kinds(data, vec![Delete, Insert, Insert, Insert]).unwrap();
        let kind = v1::operator::Kind::Unnest(v1::Unnest {
            collection: 1,
            outer,
            with_ordinality,
            ..Default::default()
        });
        let mut harness = Fixture::new(kind, &[input], schema(&columns)).open();
        harness.push(0, batch).unwrap();
        harness.rows().unwrap()
    }

    #[test]
    fn a_changed_number_of_copies_emits_only_the_difference() {
        let input = integers(2);
        let kind = v1::operator::Kind::Unnest(v1::Unnest {
            collection: 1,
            ..Default::default()
        });
        let mut harness =
            Fixture::new(kind, std::slice::from_ref(&input), Arc::clone(&input)).open();
        let changes = "-U 1 3; +U 1 4; -U 2 3; +U 2 1; -U 3 1; +U 4 2; +I 5 1; -D 5 1";
        harness.push(0, parse(&input, changes)).unwrap();
        assert_eq!(
            harness.rows().unwrap(),
            [
                "+U 1 4", "-U 2 3", "-U 2 3", "-U 3 1", "+U 4 2", "+U 4 2", "+I 5 1", "-D 5 1"
            ]
        );
    }

    #[test]
    fn a_null_row_is_retracted_only_if_the_job_is_known_to_have_emitted_it() {
        let field = Arc::new(Field::new("n", DataType::Int64, false));
        let values: ArrayRef = Arc::new(Int64Array::from(vec![7]));
        let null = StructArray::new(vec![field].into(), vec![values], Some(vec![false].into()));
        let element = Arc::new(Field::new("item", null.data_type().clone(), true));
        let list = ListArray::new(
            element,
            OffsetBuffer::from_lengths([1]),
            Arc::new(null),
            None,
        );
        let input = schema(&[("items", list.data_type().clone())]);
        let output = schema(&[("items", DataType::Null), ("n", DataType::Int64)]);
        let data = rows_of(&input, vec![Arc::new(list)], 1).unwrap();
        for retracts_null_rows in [true, false] {
            let kind = v1::operator::Kind::Unnest(v1::Unnest {
                retracts_null_rows,
                ..Default::default()
            });
            let mut harness =
                Fixture::new(kind, std::slice::from_ref(&input), Arc::clone(&output)).open();
            harness.push(0, Batch::inserts(data.clone())).unwrap();
            let emitted = harness.take();
            assert!(emitted[0].data().column(1).is_null(0));
            let retraction = Batch::with_kinds(data.clone(), vec![Delete]).unwrap();
            let error = harness.push(0, retraction).err();
            let is_refused = error.is_some_and(|error| error.to_string().contains("backfill"));
            assert_eq!(is_refused, !retracts_null_rows);
        }
    }

    #[test]
    fn each_element_makes_a_row_of_the_same_kind() {
        assert_eq!(
            run(false, false),
            ["-D 0 [a, b] a", "-D 0 [a, b] b", "+I 3 [c] c"]
        );
    }

    #[test]
    fn a_row_without_elements_stays_if_it_is_asked_for() {
        assert_eq!(
            run(true, true),
            [
                "-D 0 [a, b] a 1",
                "-D 0 [a, b] b 2",
                "+I 1 null null null",
                "+I 2 [] null null",
                "+I 3 [c] c 1"
            ]
        );
    }
}
