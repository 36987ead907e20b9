//! Parses the expressions that snapshots store as text, and those from which their hashes were computed.

/// A longer chain of ORs is treated as one condition.
const DEPTH_MAX: usize = 64;

/// Whether the filter `new` accepts every row that `old` does. Recognizes more alternatives of an OR or IN, and a looser bound. `false` if it cannot tell.
pub(crate) fn implies(old: &str, new: &str) -> bool {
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

/// The parts of `((a > 1) AND b) AND (c OR d)`, without their parentheses.
pub(crate) fn conjuncts(filter: &str) -> Vec<&str> {
    let (mut found, mut pending) = (Vec::new(), vec![filter]);
    while let Some(text) = pending.pop() {
        let (mut operands, mut start, mut end) = (Vec::new(), 0, 0);
        for part in split(text, " AND ") {
            end += part.len();
            let operand = &text[start..end];
            end += " AND ".len();
            // A CASE has no parentheses around it.
            if split(operand, "CASE WHEN ").len() <= split(operand, " END").len() {
                operands.push(operand);
                start = end;
            }
        }
        if operands.len() < 2 {
            found.push(text);
            continue;
        }
        pending.extend(operands.into_iter().map(|operand| {
            operand
                .strip_prefix('(')
                .and_then(|rest| rest.strip_suffix(')'))
                .unwrap_or(operand)
        }));
    }
    found
}

/// The function of an accumulator, and whether it has DISTINCT.
pub(crate) fn aggregate_function(call: &str) -> Option<(&str, bool)> {
    let (function, argument) = call.split_once('(')?;
    // The name and result type of a Python aggregate are the first field of its argument.
    let function = if function == "PYTHON" {
        argument.split_once("ROW('")?.1.split('\'').next()?
    } else {
        function
    };
    Some((function, argument.starts_with("DISTINCT ")))
}

/// Whether a step on the way from a source is a lookup join.
pub(crate) fn is_lookup(step: &str) -> bool {
    step.contains(" LOOKUP(")
}

/// Whether it is one that drops no row.
pub(crate) fn is_left_lookup(step: &str) -> bool {
    step.starts_with("LEFT LOOKUP")
}

/// The precision and the scale of the literal `'DECIMAL(10, 2)'`.
pub(crate) fn decimal_type(literal: &str) -> Option<(u8, u8)> {
    let (precision, scale) = literal
        .strip_prefix("'DECIMAL(")?
        .strip_suffix(")'")?
        .split_once(", ")?;
    Some((precision.parse().ok()?, scale.parse().ok()?))
}

/// The position of an unnamed field, from the literal `'EXPR$0'`.
pub(crate) fn field_position(literal: &str) -> Option<usize> {
    literal
        .strip_prefix("'EXPR$")?
        .strip_suffix('\'')?
        .parse()
        .ok()
}

/// The fields of `ROW(a, b)`.
pub(crate) fn row_fields(row: &str) -> Option<Vec<&str>> {
    Some(split(row.strip_prefix("ROW(")?.strip_suffix(')')?, ", "))
}

/// Splits at the separators outside parentheses and quotes.
fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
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
    use super::*;

    #[test]
    fn python_aggregates_differ_by_name_and_result_type() {
        let total = aggregate_function("PYTHON(ROW('total BIGINT', a))");
        assert_eq!(
            total,
            aggregate_function("PYTHON(ROW('total BIGINT', a + 1))")
        );
        assert_ne!(total, aggregate_function("PYTHON(ROW('total DOUBLE', a))"));
        assert_ne!(total, aggregate_function("PYTHON(ROW('mean BIGINT', a))"));
    }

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
