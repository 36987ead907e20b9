//! Definitions in messages, without the marks and column names that the user has not written.

use weir_proto::v1;

/// Marks a column of a join's input, before the number of that input.
const INPUT: &str = "INPUT_";

/// A definition without the marks of join inputs.
pub fn plain(text: &str) -> String {
    unmarked(text, false)
}

/// Two definitions that must not read the same, as columns of the two sides of a self-join would.
pub fn contrasted(was: &str, is: &str) -> [String; 2] {
    let names_inputs = plain(was) == plain(is);
    [was, is].map(|text| unmarked(text, names_inputs))
}

/// A definition without the marks of join inputs, or with words in their place.
fn unmarked(text: &str, names_inputs: bool) -> String {
    let (mut shown, mut is_quoted) = (String::new(), false);
    // What closes each open parenthesis.
    let mut ends: Vec<String> = Vec::new();
    for letter in text.chars() {
        is_quoted ^= letter == '\'';
        match letter {
            '(' if !is_quoted => {
                let name = shown.trim_end_matches(|letter: char| letter.is_ascii_digit());
                let number = &shown[name.len()..];
                if let Some(start) = name.strip_suffix(INPUT).map(str::len) {
                    ends.push(if names_inputs {
                        format!(" of join input {number}")
                    } else {
                        String::new()
                    });
                    shown.truncate(start);
                } else {
                    ends.push(")".to_owned());
                    shown.push('(');
                }
            }
            ')' if !is_quoted => shown.push_str(ends.pop().as_deref().unwrap_or(")")),
            _ => shown.push(letter),
        }
    }
    shown
}

/// Whether the planner has chosen a column's name, as `EXPR$0` or `$key2`.
pub fn is_generated(name: &str) -> bool {
    (name.starts_with('$') || name.starts_with("EXPR$"))
        && name.ends_with(|letter: char| letter.is_ascii_digit())
}

/// Replaces the generated names of an operator's input columns by their definitions.
pub fn spelled_out(message: &str, operator: &v1::OperatorDescription) -> String {
    let definition_of = |name: &str| {
        let definition = operator
            .definition
            .as_ref()
            .filter(|_| is_generated(name))?;
        let mut found = (0..).zip(&definition.inputs).filter_map(|(number, input)| {
            let at = input.names.iter().rposition(|other| other == name)?;
            definition
                .feeds
                .iter()
                .find(|feed| feed.input == number)?
                .columns
                .get(at)
        });
        found
            .next()
            .filter(|text| !text.is_empty() && found.next().is_none())
    };
    let ends_name = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '$' | '_');
    let replaced = |piece: &str| {
        let name = piece.trim_end_matches(ends_name);
        definition_of(name).map_or_else(
            || piece.to_owned(),
            |text| plain(text) + &piece[name.len()..],
        )
    };
    message.split_inclusive(ends_name).map(replaced).collect()
}
