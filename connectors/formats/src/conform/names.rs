//! Matches the fields of a table to those of a file or record.

use arrow::datatypes::Fields;

use super::Misfit;

/// The index among `written` of the field that the column `name` reads: the one with this name, or else the only one that differs from it
/// in case. A field that one of the `declared` columns names exactly belongs to that column alone.
pub fn find(written: &[&str], name: &str, declared: &Fields) -> Result<Option<usize>, Misfit> {
    if let Some(index) = written.iter().position(|field| *field == name) {
        return Ok(Some(index));
    }
    let mut similar = written
        .iter()
        .enumerate()
        .filter(|(_, field)| lowercase(field).eq(lowercase(name)))
        .filter(|(_, field)| declared.find(field).is_none());
    match (similar.next(), similar.next()) {
        (Some((_, first)), Some((_, second))) => Err(Misfit::of_schema(format!(
            "the name matches both '{first}' and '{second}'; spell it exactly like one of them"
        ))),
        (found, _) => Ok(found.map(|(index, _)| index)),
    }
}

fn lowercase(name: &str) -> impl Iterator<Item = char> {
    name.chars().flat_map(char::to_lowercase)
}
