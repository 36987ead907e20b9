//! The rules for a source that continues one of the snapshot.

use std::collections::BTreeMap;

use weir_layout::compare::check_operator;
use weir_layout::types::{changes_values, sql_type};
use weir_proto::v1;
use weir_proto::v1::parameters::Rule;

use super::{Context, Findings, differences};
use crate::identity::decoding::Comparison;
use crate::meaning::read_columns;
use crate::stage::Stage;

pub(super) fn compare(
    context: &Context<'_>,
    stage: &mut Stage<'_>,
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
) -> Findings {
    let mut findings = Findings {
        incompatible: check_operator(old, new).err(),
        ..Findings::default()
    };
    columns(stage, old, new);
    origins(old, new, &mut findings);
    for difference in differences::of_operator(old, new) {
        if difference.identifies_data() {
            let reason = &difference.reason;
            findings.limitations.push(format!(
                "the read positions may refer to other data, because {reason}"
            ));
        }
        let is_seen = match difference.rule {
            Rule::Address => false,
            Rule::Watermark => context.flow.reaches_clock(stage.index),
            _ => true,
        };
        if is_seen {
            stage.doubts.push(difference.doubt());
        }
        if difference.rule == Rule::Watermark {
            findings.late_rows.insert(difference.reason);
        }
    }
    findings
}

/// The columns of a source keep their definitions if its table is renamed.
fn columns(stage: &mut Stage<'_>, old: &v1::OperatorDescription, new: &v1::OperatorDescription) {
    let (Some(definition), Some(read)) = (&old.definition, stage.inputs.first_mut()) else {
        return;
    };
    read.columns = read_columns(&definition.table, &read.schema);
    let before = definition
        .inputs
        .iter()
        .flat_map(|input| input.names.iter().zip(&input.types));
    let before: BTreeMap<&String, &String> = before.collect();
    let decoding = Comparison::new(&definition.table, &old.definitions, &new.definitions);
    stage.doubts.extend(decoding.records());
    for (column, field) in read.columns.iter_mut().zip(&read.fields) {
        let was = before.get(field.name());
        column.doubt = was.and_then(|was| {
            decoding.column(
                field.name(),
                field.data_type().is_integer() && **was != sql_type(field),
            )
        });
        column.is_refined = was.is_some_and(|was| changes_values(was, &sql_type(field)));
    }
}

/// A source whose origins are all new needs a permission instead.
fn origins(old: &v1::OperatorDescription, new: &v1::OperatorDescription, findings: &mut Findings) {
    if !old
        .origins
        .iter()
        .any(|origin| new.origins.contains(origin))
    {
        return;
    }
    let removed = old
        .origins
        .iter()
        .filter(|origin| !new.origins.contains(origin));
    findings
        .limitations
        .extend(removed.map(|origin| format!("the results keep the rows that came from {origin}")));
    let added = new
        .origins
        .iter()
        .filter(|origin| !old.origins.contains(origin));
    findings
        .late_rows
        .extend(added.map(|origin| format!("{origin} is new")));
}
