//! Expands the short query forms that sqlparser does not read: `TABLE t` becomes `SELECT * FROM t`,
//! and `VALUES 1, 2` becomes `VALUES (1), (2)`.

use std::collections::HashMap;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::reserved;
use super::words::{is_word, significant};

/// Words that a query can follow, directly or in parentheses.
const BEFORE_QUERY: &[&str] = &[
    "ALL",
    "AS",
    "DISTINCT",
    "EXCEPT",
    "EXECUTE",
    "EXPLAIN",
    "FOR",
    "INTERSECT",
    "MINUS",
    "UNION",
];
/// Further words that a query in parentheses can follow.
const BEFORE_SUBQUERY: &[&str] = &["ANY", "EXISTS", "FROM", "IN", "JOIN", "LATERAL", "SOME"];
/// Words that can follow the body of a query.
const AFTER_QUERY: &[&str] = &[
    "EXCEPT",
    "FETCH",
    "INTERSECT",
    "LIMIT",
    "MINUS",
    "OFFSET",
    "ON",
    "ORDER",
    "UNION",
];

/// The added tokens take the position of the token that they precede.
pub(super) fn expand(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places = significant(&tokens);
    let script = Script::new(places.iter().map(|at| &tokens[*at].token).collect());
    let mut added: HashMap<usize, Vec<Token>> = HashMap::new();
    let mut add = |at: usize, token: Token| {
        let place = places.get(at).copied().unwrap_or(tokens.len());
        added.entry(place).or_default().push(token);
    };
    let mut tables = Vec::new();
    // Rows of an outer VALUES end here; a bare VALUES inside them is not expanded.
    let mut rows_end = 0;
    for (at, place) in places.iter().enumerate() {
        if script.is_table_query(at) {
            add(at, Token::make_keyword("SELECT"));
            add(at, Token::Mul);
            tables.push(*place);
        } else if at >= rows_end && script.is_values(at) {
            for (start, end) in script.rows(at + 1) {
                rows_end = end;
                if !script.is_parenthesized(start, end) {
                    add(start, Token::LParen);
                    add(end, Token::RParen);
                }
            }
        }
    }
    if added.is_empty() {
        return tokens;
    }
    let mut tokens = tokens;
    for place in tables {
        tokens[place].token = Token::make_keyword("FROM");
    }
    let mut expanded = Vec::with_capacity(tokens.len());
    for (place, token) in tokens.into_iter().enumerate() {
        let more = added.remove(&place).unwrap_or_default().into_iter();
        expanded.extend(more.map(|it| TokenWithSpan::new(it, token.span)));
        expanded.push(token);
    }
    // What is left belongs at the end of the script, which has no position.
    expanded.extend(added.into_values().flatten().map(TokenWithSpan::wrap));
    expanded
}

/// The tokens without whitespace.
struct Script<'a> {
    tokens: Vec<&'a Token>,
    /// The closing bracket of each opening one.
    closing: HashMap<usize, usize>,
}

impl<'a> Script<'a> {
    fn new(tokens: Vec<&'a Token>) -> Self {
        let (mut open, mut closing) = (Vec::new(), HashMap::new());
        for (at, token) in tokens.iter().enumerate() {
            match token {
                Token::LParen | Token::LBracket => open.push(at),
                Token::RParen | Token::RBracket => closing.extend(open.pop().map(|it| (it, at))),
                Token::SemiColon => open.clear(),
                _ => {}
            }
        }
        Self { tokens, closing }
    }

    fn at(&self, at: usize) -> &Token {
        self.tokens.get(at).copied().unwrap_or(&Token::EOF)
    }

    fn before(&self, at: usize, distance: usize) -> &Token {
        at.checked_sub(distance)
            .map_or(&Token::EOF, |at| self.at(at))
    }

    fn is_table_query(&self, at: usize) -> bool {
        if !is_word(self.at(at), "TABLE") || !is_name(self.at(at + 1)) {
            return false;
        }
        let mut end = at + 2;
        while *self.at(end) == Token::Period && is_name(self.at(end + 1)) {
            end += 2;
        }
        ends_query(self.at(end)) && self.can_begin_query(at)
    }

    fn is_values(&self, at: usize) -> bool {
        let next = self.at(at + 1);
        let begins_row = match next {
            Token::Word(_) => is_name(next) || is_word(next, "CASE"),
            Token::Number(..) | Token::LParen | Token::Minus | Token::Plus => true,
            Token::SingleQuotedString(_) | Token::UnicodeStringLiteral(_) => true,
            Token::HexStringLiteral(_) => true,
            _ => false,
        };
        is_word(self.at(at), "VALUES") && begins_row && self.can_begin_query(at)
    }

    fn can_begin_query(&self, at: usize) -> bool {
        match self.before(at, 1) {
            Token::EOF | Token::SemiColon | Token::RParen => true,
            // After any other word, the parenthesis belongs to a call or a column list.
            Token::LParen => match self.before(at, 2) {
                word @ Token::Word(_) => {
                    is_one_of(word, BEFORE_QUERY)
                        || is_one_of(word, BEFORE_SUBQUERY)
                        || (is_word(self.at(at), "TABLE") && self.follows_insert_target(at - 1))
                }
                _ => true,
            },
            word => is_one_of(word, BEFORE_QUERY) || self.follows_insert_target(at),
        }
    }

    /// `INTO t`, `INTO d.t` or `INTO c.d.t`, with an optional TABLE; also with OVERWRITE for INTO.
    fn follows_insert_target(&self, at: usize) -> bool {
        let mut distance = 2;
        while distance < 6 && *self.before(at, distance) == Token::Period {
            distance += 2;
        }
        if is_word(self.before(at, distance), "TABLE") {
            distance += 1;
        }
        is_word(self.before(at, distance), "INTO")
            || (is_word(self.before(at, distance), "OVERWRITE")
                && is_word(self.before(at, distance + 1), "INSERT"))
    }

    /// The first token of each row, and the token after it.
    fn rows(&self, mut start: usize) -> Vec<(usize, usize)> {
        let mut rows = Vec::new();
        loop {
            let mut end = start;
            while *self.at(end) != Token::Comma && !ends_query(self.at(end)) {
                end = self.closing.get(&end).unwrap_or(&end) + 1;
            }
            rows.extend((end > start).then_some((start, end)));
            if *self.at(end) != Token::Comma {
                return rows;
            }
            start = end + 1;
        }
    }

    /// Also true for a row with a mistake, which the parser then reports as written.
    fn is_parenthesized(&self, start: usize, end: usize) -> bool {
        let open = start + usize::from(is_word(self.at(start), "ROW"));
        let continues = |close: &usize| close + 1 < end && *self.at(close + 1) != Token::LParen;
        *self.at(open) == Token::LParen && !self.closing.get(&open).is_some_and(continues)
    }
}

fn is_one_of(token: &Token, words: &[&str]) -> bool {
    words.iter().any(|word| is_word(token, word))
}

fn is_name(token: &Token) -> bool {
    matches!(token, Token::Word(_)) && !reserved::is_reserved(token)
}

fn ends_query(token: &Token) -> bool {
    matches!(token, Token::EOF | Token::SemiColon | Token::RParen) || is_one_of(token, AFTER_QUERY)
}
