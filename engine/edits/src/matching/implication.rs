//! Whether a filter accepts every row that another one does, judged by their stored texts.

/// A longer chain of ORs is treated as one condition.
const DEPTH_MAX: usize = 64;

/// Recognizes more alternatives of an OR or IN, and a looser bound. `false` if it cannot tell.
pub(super) fn implies(old: &str, new: &str) -> bool {
    let accepted = alternatives(new, 0);
    let is_accepted = |old: &String| {
        accepted
            .iter()
            .any(|new| old == new || is_looser(old, new).unwrap_or(false))
    };
    alternatives(old, 0).iter().all(is_accepted)
}

fn alternatives(text: &str, depth: usize) -> Vec<String> {
    if let Some(list) = text
        .strip_prefix("IN(")
        .and_then(|rest| rest.strip_suffix(')'))
    {
        let parts = split(list, ", ");
        if let [value, choices @ ..] = &parts[..]
            && !choices.is_empty()
        {
            return choices
                .iter()
                .map(|choice| format!("({value} = {choice})"))
                .collect();
        }
    }
    match operands(text, " OR ").filter(|_| depth < DEPTH_MAX) {
        Some(sides) => sides
            .iter()
            .flat_map(|side| alternatives(side, depth + 1))
            .collect(),
        None => vec![text.to_owned()],
    }
}

fn is_looser(old: &str, new: &str) -> Option<bool> {
    let (operator, [value, was]) = [" > ", " >= ", " < ", " <= "]
        .into_iter()
        .find_map(|operator| Some((operator, operands(old, operator)?)))?;
    let [same, is] = operands(new, operator)?;
    let (was, is): (f64, f64) = (was.parse().ok()?, is.parse().ok()?);
    Some(
        value == same
            && if operator.contains('>') {
                is < was
            } else {
                is > was
            },
    )
}

/// The sides of `(a OPERATOR b)`.
fn operands<'a>(text: &'a str, operator: &str) -> Option<[&'a str; 2]> {
    split(text.strip_prefix('(')?.strip_suffix(')')?, operator)
        .try_into()
        .ok()
}

/// Splits at the separators outside parentheses and quotes.
pub(super) fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut parts, mut start, mut depth, mut is_quoted) = (Vec::new(), 0, 0usize, false);
    for (at, letter) in text.char_indices() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ if depth == 0 && at >= start && text[at..].starts_with(separator) => {
                parts.push(&text[start..at]);
                start = at + separator.len();
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::implies;

    #[test]
    fn only_a_wider_filter_is_implied() {
        for (narrow, wide) in [
            ("(t.a = 'x')", "IN(t.a, 'x', 'y, z')"),
            ("IN(t.a, 1, 2)", "(((t.a = 2) OR (t.a = 3)) OR (t.a = 1))"),
            ("t.flag", "(t.flag OR (t.a = ' OR '))"),
            ("(COUNT() > 100)", "(COUNT() > 50)"),
            ("(t.a <= -1.5)", "(t.a <= 2)"),
        ] {
            assert!(implies(narrow, wide), "{narrow} to {wide}");
            assert!(!implies(wide, narrow), "{wide} to {narrow}");
        }
        assert!(!implies("(t.a > 5)", "(t.b > 1)"));
    }
}
