//! The operators that call Python functions.

pub(super) mod extract;
mod round;

use weir_dataflow::precision::has_spare_digits;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use self::extract::append_results;
use super::identity::meaning;
use super::{Lowering, encode};
use crate::error::Result;
use crate::python::Language;
use crate::rel::operator::Node;
use crate::rel::python::{Calls, ColumnCall, PythonOp};
use crate::rel::{Column, Rel, RelOp, Scan};

impl Lowering<'_> {
    /// Its identity has the names of the functions but not their code. A restore compares their
    /// fingerprints where a change matters.
    pub(super) fn python(&mut self, rel: &Rel, op: &PythonOp) -> Result<Node> {
        let inputs = self.lower(&op.input)?;
        let meaning = meaning::python(op);
        let (kind, name) = match &op.calls {
            Calls::Scalar(calls) => {
                let calls = calls.iter().map(ColumnCall::encode).collect();
                (Kind::PythonCalc(v1::PythonCalc { calls }), "Calc")
            }
            Calls::Table { call, outer } => {
                let spec = v1::PythonCorrelate {
                    call: Some(call.encode()),
                    outer: *outer,
                };
                (Kind::PythonCorrelate(spec), "Correlate")
            }
        };
        let first = op.calls.all().first();
        let language = first.map_or(Language::Python, |call| call.function.language());
        Ok(self.chained(rel, kind, &format!("{language}{name}"), meaning, &inputs))
    }
}

/// The `python_steps` and the `projection` of a source, which turn the columns `read` into `output`.
pub(super) fn source_projection(
    scan: &Scan,
    read: &[Column],
    output: &[Column],
) -> Result<(Vec<v1::Operator>, Vec<v1::NamedExpr>)> {
    let delivered = Rel::new(RelOp::Union { inputs: Vec::new() }, read.to_vec(), None);
    let (last, projection) = append_results(delivered, scan.projection.clone())?;
    let (mut steps, mut rel) = (Vec::new(), &last);
    loop {
        let (input, kind) = match &rel.op {
            RelOp::Calc(input, _, projection) => {
                let projection = encode::projection(projection, &input.columns, &rel.columns)?;
                let calc = v1::Calc {
                    projection,
                    ..v1::Calc::default()
                };
                (input, Kind::Calc(calc))
            }
            RelOp::Python(PythonOp { input, calls }) => {
                let calls = calls.all().iter().map(ColumnCall::encode).collect();
                (input, Kind::PythonCalc(v1::PythonCalc { calls }))
            }
            _ => break,
        };
        steps.push(v1::Operator {
            output_schema: encode::schema(&rel.columns),
            kind: Some(kind),
            ..Default::default()
        });
        rel = input;
    }
    steps.reverse();
    let projection = encode::projection(&projection, &last.columns, output)?;
    Ok((steps, projection))
}

impl ColumnCall {
    fn encode(&self) -> v1::PythonCall {
        v1::PythonCall {
            function: Some(self.function.function.clone()),
            arguments: encode::indexes(&self.arguments),
            condition: self.condition.map(encode::index),
            cuts_times: has_spare_digits(&self.function.result.to_field("")),
        }
    }
}
