//! `#{Name.firstName} bought #{number.numberBetween '1','9'} apples`: texts with calls in them, as Datafaker's expressions are written.

use rand::rngs::SmallRng;

use super::providers::{Provider, find};

/// What is said of a value.
#[derive(Clone)]
pub(in crate::datagen) struct Expression(Vec<Part>);

#[derive(Clone)]
enum Part {
    Text(String),
    Call(Provider),
}

impl Expression {
    /// # Errors
    /// What is wrong with the text, with the nearest name for an unknown one.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(at) = rest.find("#{") {
            if at > 0 {
                parts.push(Part::Text(rest[..at].to_owned()));
            }
            let inside = &rest[at + 2..];
            let end = end_of_call(inside).ok_or("'#{' has no closing '}'")?;
            parts.push(Part::Call(call(&inside[..end])?));
            rest = &inside[end + 1..];
        }
        if !rest.is_empty() {
            parts.push(Part::Text(rest.to_owned()));
        }
        Ok(Self(parts))
    }

    /// Appends a value. The random numbers decide, and for points in time the clock.
    pub(super) fn write(&self, random: &mut SmallRng, now_ms: i64, out: &mut String) {
        for part in &self.0 {
            match part {
                Part::Text(text) => out.push_str(text),
                Part::Call(provider) => out.push_str(&provider(random, now_ms)),
            }
        }
    }
}

/// The first `}` outside of quotes.
fn end_of_call(text: &str) -> Option<usize> {
    let mut quoted = false;
    text.char_indices().find_map(|(at, character)| {
        quoted ^= character == '\'';
        (character == '}' && !quoted).then_some(at)
    })
}

/// `number.numberBetween '1','9'`
fn call(text: &str) -> Result<Provider, String> {
    let text = text.trim();
    let (name, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    let mut arguments = Vec::new();
    // The documentation of the connector for Flink has a parenthesis there that nothing opens.
    let mut rest = rest.trim().trim_end_matches(')');
    while !rest.is_empty() {
        let quoted = rest
            .strip_prefix('\'')
            .and_then(|rest| rest.split_once('\''));
        let (argument, behind) = quoted.ok_or_else(|| {
            format!("'{rest}' in '{text}': arguments must be quoted and separated by commas")
        })?;
        arguments.push(argument.to_owned());
        let behind = behind.trim();
        rest = behind.strip_prefix(',').unwrap_or(behind).trim();
    }
    find(name, &arguments)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    fn values(text: &str) -> Vec<String> {
        let expression = Expression::parse(text).unwrap();
        let value = |seed| {
            let mut out = String::new();
            expression.write(
                &mut SmallRng::seed_from_u64(seed),
                1_000_000_000_000,
                &mut out,
            );
            out
        };
        (0..200).map(value).collect()
    }

    #[test]
    fn calls_stand_in_texts() {
        for value in values("a#{number.numberBetween '1','4'}}#{Options.option 'x','}'}") {
            let inside = value.strip_prefix('a').unwrap();
            assert!("123".contains(&inside[..1]), "{value}");
            assert!(["}x", "}}"].contains(&&inside[1..]), "{value}");
        }
    }

    #[test]
    fn patterns_and_times_are_kept_to() {
        for value in values("#{regexify '(GET|PUT) /[a-c]{2}'}") {
            let (verb, path) = value.split_once(" /").unwrap();
            assert!(["GET", "PUT"].contains(&verb) && path.len() == 2, "{value}");
        }
        for value in values("#{date.past '15','SECONDS'}") {
            assert!(value.starts_with("2001-09-09 01:46:"), "{value}");
        }
        for value in values("#{time.future '15','5','SECONDS'}") {
            assert!(value.starts_with("01:46:") && value.len() == 8, "{value}");
        }
        for value in values("#{Options.option 'SENT','PAID')}") {
            assert!(["SENT", "PAID"].contains(&&*value), "{value}");
        }
        assert!(
            values("#{bothify '?#'}")
                .iter()
                .all(|value| value.len() == 2)
        );
    }

    #[test]
    fn names_are_found_however_they_are_written() {
        for name in [
            "Name.firstName",
            "name.first_name",
            "NAME.FIRSTNAME",
            "harry_potter.spells",
            "superhero.name",
        ] {
            assert!(!values(&format!("#{{{name}}}")).concat().is_empty());
        }
        let error = |text| Expression::parse(text).err().unwrap();
        assert!(error("#{Name.fristName}").contains("did you mean 'name.firstname'?"));
        assert!(error("#{Name.firstName").contains("has no closing '}'"));
        assert!(error("#{number.numberBetween 1,2}").contains("must be quoted"));
        assert!(error("#{number.numberBetween '1'}").contains("takes"));
    }
}
