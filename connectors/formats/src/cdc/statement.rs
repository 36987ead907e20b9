//! What the SQL of a schema change does to the rows of its tables.

/// The keywords and names of a statement, without its string literals.
pub(super) fn words(statement: &str) -> impl Iterator<Item = &str> + Clone {
    let is_separator =
        |character: char| character.is_whitespace() || "`\".,;()".contains(character);
    let code = statement.split('\'').step_by(2);
    code.flat_map(move |part| part.split(is_separator))
        .filter(|word| !word.is_empty())
}

/// Whether an ALTER TABLE or RENAME TABLE takes rows away, with a partition or with the whole table.
pub(super) fn removes_rows(statement: &str) -> bool {
    let is_any = |word: &str, keywords: &[&str]| {
        keywords
            .iter()
            .any(|keyword| word.eq_ignore_ascii_case(keyword))
    };
    let words = words(statement);
    words.clone().zip(words.skip(1)).any(|(verb, noun)| {
        (is_any(verb, &["truncate", "drop", "exchange"]) && is_any(noun, &["partition"]))
            || (is_any(verb, &["rename"]) && !is_any(noun, &["column", "index", "key"]))
    })
}
