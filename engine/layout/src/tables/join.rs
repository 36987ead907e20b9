//! The tables of joins: the rows that wait for their partners.

use arrow::datatypes::{DataType, Field, SchemaRef};
use weir_dataflow::{Error, Result, StateTable};
use weir_proto::v1::{self, JoinKind, StateEncoding};

use crate::tables::fields::{clock_text, constant, field, schema_of, time_field};
use crate::tables::number::JOIN_TIMES;
use crate::tables::{
    Batches, Columns, Declaration, Describe, VALUE_VERSION, schemas, wrong_inputs,
};

const SIDES: [&str; 2] = ["left", "right"];

/// The column that says how many equal rows an entry stands for.
pub(crate) const COUNT: &str = "$count";

/// What must stay the same.
pub fn kind_text(kind: JoinKind) -> String {
    kind.as_str_name()
        .trim_start_matches("JOIN_KIND_")
        .to_owned()
}

/// The [`kind_text`] of a join that is a part of another operator.
pub(crate) fn join_detail(spec: Option<&v1::Join>) -> String {
    spec.map(|spec| kind_text(spec.kind())).unwrap_or_default()
}

pub(crate) fn required(join: Option<&v1::Join>) -> Result<&v1::Join> {
    join.ok_or_else(|| Error::Config("the job graph has a join without keys and kind".to_owned()))
}

/// Whether unmatched rows of an input are in the result.
#[inline]
pub fn preserves(kind: JoinKind, input: usize) -> bool {
    match input {
        0 => matches!(kind, JoinKind::Left | JoinKind::Full),
        _ => matches!(kind, JoinKind::Right | JoinKind::Full),
    }
}

/// Whether the number of matching rows is kept with each row of an input.
#[inline]
pub fn tracks_matches(kind: JoinKind, input: usize) -> bool {
    preserves(kind, input) || (input == 0 && matches!(kind, JoinKind::Semi | JoinKind::Anti))
}

pub fn join(spec: &v1::Join, inputs: &[SchemaRef]) -> Result<Declaration<Vec<JoinSide>>> {
    let kind = spec.kind();
    // Of equal right rows a semi join only needs to know how many there are.
    let half = matches!(kind, JoinKind::Semi | JoinKind::Anti);
    let title = format!("join v1 {}", kind.as_str_name());
    two_sides(&title, spec, inputs, |input| JoinFormat {
        counted: [spec.left_retracts, spec.right_retracts || half][input],
        tracks_matches: tracks_matches(kind, input),
        time_index: None,
    })
}

fn two_sides(
    title: &str,
    spec: &v1::Join,
    inputs: &[SchemaRef],
    format: impl Fn(usize) -> JoinFormat,
) -> Result<Declaration<Vec<JoinSide>>> {
    let (inputs, keys) = (schemas::<2>(inputs)?, [&spec.left_keys, &spec.right_keys]);
    let side = |input: usize| {
        JoinSide::new(
            SIDES[input],
            input,
            &inputs[input],
            keys[input],
            format(input),
        )
    };
    let (left, right) = (side(0)?, side(1)?);
    Ok(Declaration {
        fingerprint: format!(
            "{title} keys {:?}={:?} left ({}) right ({})",
            left.key.indexes(),
            right.key.indexes(),
            left.row.types(),
            right.row.types()
        ),
        tables: vec![left, right],
    })
}

pub fn multi_join(
    spec: &v1::MultiJoin,
    inputs: &[SchemaRef],
) -> Result<Declaration<Vec<JoinSide>>> {
    if inputs.len() != spec.inputs.len() {
        return Err(wrong_inputs(inputs, spec.inputs.len()));
    }
    let (mut tables, mut texts) = (Vec::new(), Vec::new());
    for (index, (input, schema)) in spec.inputs.iter().zip(inputs).enumerate() {
        let format = JoinFormat {
            counted: input.retracts,
            ..JoinFormat::default()
        };
        let name = format!("input {}", index + 1);
        let side = JoinSide::new(&name, index, schema, &input.keys, format)?;
        texts.push(format!(
            "({}) by {:?}",
            side.row.types(),
            side.key.indexes()
        ));
        tables.push(side);
    }
    Ok(Declaration {
        tables,
        fingerprint: format!("multi join v1 {}", texts.join(", ")),
    })
}

/// Each input has the table with its own number.
fn table_of(input: usize) -> Result<StateTable> {
    let too_many = |_| Error::Config("a join has more than 256 inputs".to_owned());
    u8::try_from(input).map(StateTable).map_err(too_many)
}

/// How the rows of a join's input are stored.
#[derive(Debug, Clone, Copy, Default)]
pub struct JoinFormat {
    /// Equal rows share an entry, which can be taken back.
    pub counted: bool,
    /// The number of matching rows of the other input is kept with each row.
    pub tracks_matches: bool,
    /// The table that lists the entries by their time.
    pub time_index: Option<StateTable>,
}

/// The rows of an input that a join keeps.
pub struct JoinSide {
    name: String,
    pub table: StateTable,
    pub key: Columns,
    pub row: Columns,
    pub format: JoinFormat,
}

impl Describe for Vec<JoinSide> {
    fn describe(&self) -> Result<Vec<v1::StateTable>> {
        let times = self.iter().filter_map(JoinSide::times);
        Ok(self.iter().map(JoinSide::entries).chain(times).collect())
    }
}

impl JoinSide {
    fn new(
        name: &str,
        input: usize,
        schema: &SchemaRef,
        key: &[u32],
        format: JoinFormat,
    ) -> Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            table: table_of(input)?,
            key: Columns::new(schema, key)?,
            row: Columns::all(schema),
            format,
        })
    }

    /// The join key, then the row, in the entry's key if equal rows are counted, else in its value.
    fn entries(&self) -> v1::StateTable {
        let (mut columns, rows) = (self.key.fields(), self.row.fields());
        let mut key = vec![field(StateEncoding::SizedRowKey, self.key.len())];
        let row = field(StateEncoding::RowKey, rows.len());
        let number_column = |name: &str| Field::new(name, DataType::Int64, false);
        let mut numbers = vec![number_column("$touched_ms"), number_column(COUNT)];
        if self.format.tracks_matches {
            numbers.push(number_column("$matches"));
        }
        let mut value = vec![constant(VALUE_VERSION)];
        value.extend(numbers.iter().map(|_| field(StateEncoding::Varint, 1)));
        if self.format.counted {
            key.push(row);
            columns.extend(rows);
            columns.extend(numbers);
        } else {
            key.push(field(StateEncoding::Ignored, 0));
            value.push(row);
            columns.extend(numbers);
            columns.extend(rows);
        }
        v1::StateTable {
            name: self.name.clone(),
            number: self.table.0.into(),
            schema: schema_of(columns),
            key,
            value,
            key_columns: (0..self.key.len() as u32).collect(),
        }
    }

    fn times(&self) -> Option<v1::StateTable> {
        Some(v1::StateTable {
            number: self.format.time_index?.0.into(),
            name: format!("{} times", self.name),
            schema: schema_of([vec![time_field("$until")], self.key.fields()].concat()),
            key: vec![
                field(StateEncoding::OrderedTime, 1),
                field(StateEncoding::SizedRowKey, self.key.len()),
                field(StateEncoding::Ignored, 0),
            ],
            value: vec![constant(VALUE_VERSION)],
            key_columns: (1..=self.key.len() as u32).collect(),
        })
    }
}

/// What must stay the same: how long rows wait is written with each.
pub(crate) fn interval_join_detail(spec: &v1::IntervalJoin) -> String {
    let kind = join_detail(spec.join.as_ref());
    let clock = clock_text(spec.processing_time);
    format!(
        "{kind} from {} to {} ms{clock}",
        spec.lower_ms, spec.upper_ms
    )
}

/// As of a regular join. A side whose rows are in the result without a partner, too, has an index of them by time.
pub fn interval_join(
    spec: &v1::IntervalJoin,
    inputs: &[SchemaRef],
) -> Result<Declaration<Vec<JoinSide>>> {
    let join = required(spec.join.as_ref())?;
    let kind = join.kind();
    let title = format!(
        "interval join v1 {} from {} to {} ms,",
        kind.as_str_name(),
        spec.lower_ms,
        spec.upper_ms
    );
    two_sides(&title, join, inputs, |input| JoinFormat {
        counted: false,
        tracks_matches: preserves(kind, input),
        time_index: preserves(kind, input).then_some(JOIN_TIMES[input]),
    })
}

pub fn window_join(
    spec: &v1::WindowJoin,
    inputs: &[SchemaRef],
) -> Result<Declaration<(Batches, Batches)>> {
    let inputs = schemas::<2>(inputs)?;
    let side = |input: usize, keys: &[u32], window: [u32; 2]| {
        // Without join keys, the exchange partitions by window.
        let partition = if keys.is_empty() { &window[..] } else { keys };
        Batches::new(SIDES[input], table_of(input)?, &inputs[input], partition)
    };
    let left = side(
        0,
        &spec.left_keys,
        [spec.left_window_start, spec.left_window_end],
    )?;
    let right = side(
        1,
        &spec.right_keys,
        [spec.right_window_start, spec.right_window_end],
    )?;
    Ok(Declaration {
        fingerprint: format!(
            "window join v1 keys {:?}={:?} left ({}) right ({})",
            spec.left_keys,
            spec.right_keys,
            left.fingerprint(),
            right.fingerprint()
        ),
        tables: (left, right),
    })
}
