//! What a syntax error means. A misspelt keyword is a name to sqlparser, which stumbles over what follows it.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::words::is_word;
use crate::error::SqlError;

/// Keywords in whose place sqlparser takes a name, too.
const KEYWORDS: &[&str] = &[
    "BETWEEN",
    "EXISTS",
    "FROM",
    "GROUP",
    "GROUP BY",
    "HAVING",
    "INTERSECT",
    "JOIN",
    "LIMIT",
    "ORDER",
    "ORDER BY",
    "PARTITION",
    "UNION",
    "WHERE",
    "WINDOW",
];

/// A name follows them, however near it is to a keyword.
const BEFORE_NAMES: &[&str] = &[
    "AND", "AS", "BY", "ELSE", "FROM", "HAVING", "INTO", "JOIN", "ON", "OR", "SELECT", "TABLE",
    "THEN", "VIEW", "WHEN", "WHERE",
];

const CLAUSES: &[&str] = &["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT"];

/// The error at the word that causes it, with what was probably meant.
pub(crate) fn explain(mut error: SqlError, tokens: &[TokenWithSpan]) -> SqlError {
    let Some(place) = error.position else {
        return error;
    };
    let at_end = error.message.ends_with("found the end of the statement");
    if at_end || error.hint.is_some() || !error.message.starts_with("syntax error: expected") {
        return error;
    }
    let up_to: Vec<&TokenWithSpan> = tokens
        .iter()
        .filter(|token| !matches!(token.token, Token::Whitespace(_)))
        .filter(|token| (token.span.start.line, token.span.start.column) <= place)
        .collect();
    let Some((found, front)) = up_to.split_last() else {
        return error;
    };
    // In a SELECT list sqlparser reads FROM as a column, and gives the place behind it.
    if let Some(from) = front.last()
        && is_word(&from.token, "FROM")
        && error
            .message
            .to_uppercase()
            .ends_with("AN EXPRESSION, FOUND 'FROM'")
    {
        error.position = Some((from.span.start.line, from.span.start.column));
        return error;
    }
    if let [.., before, slip] = front
        && let Some(meant) = misspelt(&slip.token)
        && !is_name(&before.token, &found.token)
    {
        return SqlError::new(format!(
            "syntax error: '{}' is not expected here",
            slip.token
        ))
        .hint(format!("did you mean '{meant}'?"))
        .at_location(slip.span.start);
    }
    if error.message.contains("the end of the statement")
        && CLAUSES.iter().any(|clause| is_word(&found.token, clause))
    {
        return error
            .hint("clauses must be in the order FROM, WHERE, GROUP BY, HAVING, ORDER BY, LIMIT");
    }
    if let Some(meant) = misspelt(&found.token) {
        return error.hint(format!("did you mean '{meant}'?"));
    }
    let Some(word) = unknown_word(&found.token) else {
        return error;
    };
    let message = error.message.clone();
    let expected = message.split(", found").next().unwrap_or_default();
    let expected = expected
        .split(|letter: char| !letter.is_ascii_uppercase() && letter != '_')
        .filter(|expected| expected.len() > 3);
    error.did_you_mean(&word.value, expected)
}

/// Short ones are near to everything.
fn unknown_word(token: &Token) -> Option<&Word> {
    match token {
        Token::Word(word)
            if word.quote_style.is_none()
                && word.keyword == Keyword::NoKeyword
                && word.value.len() > 3 =>
        {
            Some(word)
        }
        _ => None,
    }
}

/// The keyword that a word is one slip away from. `orders` is a table.
fn misspelt(token: &Token) -> Option<&'static str> {
    let word = unknown_word(token)?.value.to_uppercase();
    KEYWORDS.iter().copied().find(|known| {
        strsim::damerau_levenshtein(&word, known) == 1 && word.strip_suffix('S') != Some(*known)
    })
}

/// Whether a word between these two can only be a name.
fn is_name(before: &Token, behind: &Token) -> bool {
    match before {
        Token::Word(_) => BEFORE_NAMES.iter().any(|word| is_word(before, word)),
        Token::Number(..)
        | Token::SingleQuotedString(_)
        | Token::Mul
        | Token::RParen
        | Token::RBracket => false,
        _ => !is_word(behind, "BY"),
    }
}
