//! `GROUP BY ALL a` and `GROUP BY DISTINCT a`, which sqlparser does not read. ALL is the default and is dropped. DISTINCT becomes a first
//! element of the list: a placeholder, which no query can contain.

use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

use super::words::{is_word, significant};

/// The words that can follow a GROUP BY clause.
const CLAUSES: [&str; 9] = [
    "EXCEPT",
    "FETCH",
    "HAVING",
    "INTERSECT",
    "LIMIT",
    "ORDER",
    "QUALIFY",
    "UNION",
    "WINDOW",
];

/// Whether an element of GROUP BY stands for DISTINCT.
pub(crate) fn is_distinct(element: &Expr) -> bool {
    matches!(element, Expr::Value(value) if matches!(value.value, Value::Placeholder(_)))
}

pub(super) fn with_quantifiers(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut distinct = Vec::new();
    for places in significant(&tokens).windows(4) {
        let [group, by, quantifier, next] = [0, 1, 2, 3].map(|at| &tokens[places[at]].token);
        if !is_word(group, "GROUP") || !is_word(by, "BY") {
            continue;
        }
        let ends = matches!(next, Token::RParen | Token::SemiColon)
            || CLAUSES.iter().any(|clause| is_word(next, clause));
        if is_word(quantifier, "DISTINCT") {
            distinct.push(places[2]);
        } else if is_word(quantifier, "ALL") && !ends {
            tokens[places[2]].token = Token::Whitespace(Whitespace::Space);
        }
    }
    let mut rewritten = Vec::with_capacity(tokens.len() + distinct.len());
    for (place, token) in tokens.into_iter().enumerate() {
        if distinct.binary_search(&place).is_ok() {
            let element = [Token::Placeholder("DISTINCT".to_owned()), Token::Comma];
            rewritten.extend(element.map(|part| TokenWithSpan::new(part, token.span)));
        } else {
            rewritten.push(token);
        }
    }
    rewritten
}
