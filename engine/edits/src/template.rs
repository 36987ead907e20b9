//! The state of a stage in terms of the positions of its input columns, so that aliases do not matter.

use weir_dataflow::Result;
use weir_dataflow::schema::decode_schema;
use weir_layout::describe::describe_operator;
use weir_layout::tables::Placed;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::stage::Stage;

/// A stage as it would be described if its input columns had other names.
pub(crate) struct Template {
    pub detail: String,
    pub tables: Vec<TableNames>,
}

/// The names of a state table and its columns.
pub(crate) struct TableNames {
    pub name: String,
    pub columns: Vec<String>,
}

impl Template {
    /// `name` takes the number of an input, and a position in that.
    pub fn new(stage: &Stage<'_>, name: impl Fn(usize, usize) -> String) -> Result<Self> {
        let mut kind = stage.kind.clone();
        // The conditions are in the subject.
        if let Kind::MatchRecognize(spec) = &mut kind {
            for variable in &mut spec.pattern {
                (variable.name, variable.condition) = Default::default();
            }
        }
        let inputs = stage.inputs.iter().enumerate().map(|(number, input)| {
            input.renamed(&Vec::from_iter(
                (0..input.fields.len()).map(|at| name(number, at)),
            ))
        });
        let description = describe_operator(&Placed {
            operator: stage.operator,
            kind: &kind,
            inputs: inputs.collect(),
        })?;
        Ok(Self {
            tables: table_names(&description.tables)?,
            detail: description.detail,
        })
    }

    /// Those of the tables and of their columns.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        let tables = self.tables.iter();
        tables.flat_map(|table| table.columns.iter().chain([&table.name]))
    }
}

/// What stands for an input column in a [`Template`].
pub(crate) fn position(input: usize, column: usize) -> String {
    format!("{{{input}.{column}}}")
}

pub(crate) fn table_names(tables: &[v1::StateTable]) -> Result<Vec<TableNames>> {
    let names = |table: &v1::StateTable| {
        let schema = decode_schema(&table.schema)?;
        let fields = schema.fields().iter();
        Ok(TableNames {
            name: table.name.clone(),
            columns: fields.map(|field| field.name().clone()).collect(),
        })
    };
    tables.iter().map(names).collect()
}
