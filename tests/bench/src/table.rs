//! Markdown tables in the form that docs/benchmarks.md uses.

/// A table whose first `labels` columns are text. The others are numbers, aligned to the right.
pub fn markdown(header: &[&str], labels: usize, rows: &[Vec<String>]) -> String {
    let rule: Vec<&str> = (0..header.len())
        .map(|column| if column < labels { "---" } else { "--:" })
        .collect();
    let lines = [header.join(" | "), rule.join(" | ")];
    let rows = rows.iter().map(|row| row.join(" | "));
    let mut text = String::new();
    for line in lines.into_iter().chain(rows) {
        text += &format!("| {line} |\n");
    }
    text
}

/// A number that is not negative, rounded and with thousands separators.
pub fn thousands(value: f64) -> String {
    let mut text = format!("{value:.0}");
    for position in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(position, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_and_aligned_to_the_right() {
        let row = [0.4, 999.0, 999.5, 123_456.0, 1_234_567.0].map(thousands);
        assert_eq!(
            markdown(&["a", "b", "c", "d", "e"], 1, &[row.to_vec()]),
            "| a | b | c | d | e |\n| --- | --: | --: | --: | --: |\n| 0 | 999 | 1,000 | 123,456 | 1,234,567 |\n"
        );
    }
}
