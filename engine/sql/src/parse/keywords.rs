//! Makes names of the words that sqlparser reserves for other dialects and Flink does not.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::words::{is_word, significant};

const UNRESERVED: &[Keyword] = &[
    Keyword::ANALYZE,
    Keyword::ANTI,
    Keyword::ASOF,
    Keyword::BEFORE,
    Keyword::CHANGES,
    Keyword::CLUSTER,
    Keyword::CONNECT_BY_ROOT,
    Keyword::DISTRIBUTE,
    Keyword::DIV,
    Keyword::EXCLUDE,
    Keyword::FORMAT,
    Keyword::MATCH_CONDITION,
    Keyword::NOTNULL,
    Keyword::OPERATOR,
    Keyword::OUTPUT,
    Keyword::PREWHERE,
    Keyword::REGEXP,
    Keyword::RETURNING,
    Keyword::SAMPLE,
    Keyword::SEMI,
    Keyword::SETTINGS,
    Keyword::SORT,
    Keyword::STRAIGHT_JOIN,
    Keyword::STRUCT,
    Keyword::TOP,
    Keyword::VERSION,
    Keyword::VIEW,
    Keyword::XOR,
];

/// Weir's own parsing compares the text of words, so it still recognizes `CREATE VIEW`.
pub(super) fn unreserve(tokens: &mut [TokenWithSpan]) {
    let places = significant(tokens);
    for (number, place) in places.iter().enumerate() {
        let token = |number: Option<usize>| match number.and_then(|it| places.get(it)) {
            Some(place) => &tokens[*place].token,
            None => &Token::EOF,
        };
        let is_name = matches!(&tokens[*place].token, Token::Word(word)
            if UNRESERVED.contains(&word.keyword)
                && !is_foreign_clause(word.keyword, token(number.checked_sub(1)), token(Some(number + 1))));
        if is_name && let Token::Word(word) = &mut tokens[*place].token {
            word.keyword = Keyword::NoKeyword;
        }
    }
}

/// Where a name cannot stand, the keyword stays, so that the clause is refused by its name.
fn is_foreign_clause(keyword: Keyword, before: &Token, after: &Token) -> bool {
    match keyword {
        Keyword::SORT | Keyword::CLUSTER | Keyword::DISTRIBUTE => is_word(after, "BY"),
        Keyword::TOP => matches!(after, Token::Number(..)),
        Keyword::SEMI | Keyword::ANTI => is_word(before, "LEFT") || is_word(before, "RIGHT"),
        Keyword::VIEW => is_word(before, "LATERAL"),
        _ => false,
    }
}
