//! How messages name columns, without the names that the user has not written.

use crate::stage::Stage;

/// Whether the planner has chosen a column's name, as `EXPR$0` or `$key2`.
pub(crate) fn is_generated(name: &str) -> bool {
    (name.starts_with('$') || name.starts_with("EXPR$"))
        && name.ends_with(|letter: char| letter.is_ascii_digit())
}

/// An input column of a stage.
pub(crate) fn label(stage: &Stage<'_>, number: usize, at: usize) -> String {
    let input = &stage.inputs[number];
    let name = input.fields[at].name();
    if is_generated(name) {
        input.columns[at].text().to_owned()
    } else if stage.inputs.len() > 1 {
        format!("'{name}' of input {}", number + 1)
    } else {
        format!("'{name}'")
    }
}

/// Replaces the generated names of a stage's input columns by their definitions.
pub(crate) fn spelled_out(message: &str, stage: &Stage<'_>) -> String {
    let definition_of = |name: &str| {
        let mut found = stage.inputs.iter().filter_map(|input| {
            let at = input.fields.iter().rposition(|own| own.name() == name)?;
            Some(input.columns[at].text())
        });
        found
            .next()
            .filter(|_| is_generated(name) && found.next().is_none())
    };
    let ends_name = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '$' | '_');
    let replaced = |piece: &str| {
        let name = piece.trim_end_matches(ends_name);
        let shown = definition_of(name).unwrap_or(name);
        format!("{shown}{}", &piece[name.len()..])
    };
    message.split_inclusive(ends_name).map(replaced).collect()
}
