//! Finds the values that have the same definition as before, but are computed in other types.

use weir_dataflow::schema::decode_schema;
use weir_layout::types::widens;
use weir_layout::wording::plain;
use weir_proto::v1;

use crate::definition::{Cause, Definition, Doubt};
use crate::identity::arithmetic::{cuts_differently, difference, entries, join_condition};
use crate::stage::Stage;

pub(super) const OVERFLOW_REMAINS: &str =
    "results of a value that did overflow stay wrong until a backfill, even after its deletion";

/// Marks the columns, feeds and condition of a stage that continues `old`.
pub(super) fn mark(
    stage: &mut Stage<'_>,
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
) {
    // Unlike those of `new`, these have the table names of the snapshot.
    let own = entries(stage);
    let doubt = |value: &Definition| {
        if cuts_differently(value, &old.definitions, &own) {
            let reason = format!(
                "{} cuts strings in only one of the versions",
                plain(value.text())
            );
            return Some(Doubt {
                reason: reason.into(),
                cause: Cause::Redefinition,
            });
        }
        let cause = difference(value, &old.definitions, &own);
        worse(
            value.doubt.clone(),
            cause.map(|cause| retyped(value, cause)),
        )
    };
    stage.doubts = Vec::from_iter(join_condition(stage).as_ref().and_then(doubt));
    // A snapshot without definitions has only the types of what is stored.
    let widened = if old.definition.is_none() {
        widened_columns(old, new)
    } else {
        Vec::new()
    };
    for input in &mut stage.inputs {
        for feed in &mut input.feeds {
            let worst = feed.selectors().map(doubt).fold(None, worse);
            feed.doubts.extend(worst);
            for (column, branch) in input.columns.iter_mut().zip(&feed.columns) {
                column.doubt = worse(column.doubt.take(), doubt(branch));
            }
        }
        for (column, field) in input.columns.iter_mut().zip(&input.fields) {
            let holds_it = |stored: &String| {
                stored == field.name() || stored.ends_with(&format!("({})", field.name()))
            };
            if column.arithmetic != 0 && widened.iter().any(holds_it) {
                column.doubt = worse(column.doubt.take(), Some(retyped(column, Cause::Overflow)));
            }
        }
    }
}

/// Whether an earlier record may now reach the stage with other values.
pub(super) fn reads_other_values(stage: &Stage<'_>) -> bool {
    let mut doubts = stage.feeds().flat_map(|(_, feed)| {
        feed.doubts
            .iter()
            .chain(feed.columns.iter().flat_map(|column| &column.doubt))
    });
    doubts.any(|doubt| doubt.cause >= Cause::Decoding)
}

fn worse(first: Option<Doubt>, second: Option<Doubt>) -> Option<Doubt> {
    second
        .into_iter()
        .chain(first)
        .max_by_key(|doubt| doubt.cause)
}

fn retyped(value: &Definition, cause: Cause) -> Doubt {
    let reason = format!(
        "{} may have overflowed or been rounded in its previous type",
        plain(value.text())
    );
    Doubt {
        reason: reason.into(),
        cause,
    }
}

/// The names of the stored integers that are wider now. The values of an aggregate are in a table with its name.
fn widened_columns(old: &v1::OperatorDescription, new: &v1::OperatorDescription) -> Vec<String> {
    let mut names = Vec::new();
    for table in &new.tables {
        let stored = old.tables.iter().find(|stored| stored.name == table.name);
        let (Some(Ok(stored)), Ok(wanted)) = (
            stored.map(|stored| decode_schema(&stored.schema)),
            decode_schema(&table.schema),
        ) else {
            continue;
        };
        for field in wanted.fields() {
            let is = field.data_type();
            let was = stored
                .field_with_name(field.name())
                .map(|field| field.data_type());
            if was.is_ok_and(|was| was.is_integer() && was != is && widens(was, is)) {
                names.push(field.name().clone());
                names.extend((field.name() == "value").then(|| table.name.clone()));
            }
        }
    }
    names
}
