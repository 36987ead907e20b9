//! The table of a sink gate. It has no description, because only its own replay restores it.

use arrow::datatypes::SchemaRef;
use weir_dataflow::Result;
use weir_proto::v1;
use weir_proto::v1::sink_gate::Mode;

use crate::tables::number::ROWS;
use crate::tables::row_store::{Batches, Rows, Shape};
use crate::tables::{Columns, Declaration, wrong_inputs};

/// What a gate holds back.
pub enum GateTable {
    Nothing,
    Rows(Batches),
    /// A value has the rows of both versions for its key.
    Results(Rows),
}

pub fn sink_gate(spec: &v1::SinkGate, inputs: &[SchemaRef]) -> Result<Declaration<GateTable>> {
    let schema = inputs.first().ok_or_else(|| wrong_inputs(inputs, 1))?;
    let (mode, keys, columns) = (spec.mode(), &spec.key_columns, Columns::all(schema).types());
    Ok(Declaration {
        tables: match mode {
            Mode::Discard => GateTable::Nothing,
            Mode::Append => GateTable::Rows(Batches::new("rows", ROWS, schema, &[])?),
            Mode::Upsert | Mode::Changelog | Mode::Additions => {
                GateTable::Results(Rows::new(Shape::Value, schema, keys)?)
            }
        },
        fingerprint: format!(
            "sink gate, layout 1, {}, keys {keys:?} of ({columns})",
            mode.as_str_name()
        ),
    })
}
