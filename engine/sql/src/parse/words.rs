//! Words and names on sqlparser's token stream. Keywords of Flink that sqlparser does not know are words like any other there.

use sqlparser::ast::{Ident, ObjectName};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::SqlError;

pub(crate) type Parsed<T> = Result<T, ParserError>;
use super::errors;

/// Whether a token is this word, in any case and without backticks.
pub(crate) fn is_word(token: &Token, word: &str) -> bool {
    matches!(token, Token::Word(found) if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
}

/// The positions of all tokens except whitespace and comments.
pub(crate) fn significant(tokens: &[TokenWithSpan]) -> Vec<usize> {
    let is_significant = |at: &usize| !matches!(tokens[*at].token, Token::Whitespace(_));
    (0..tokens.len()).filter(is_significant).collect()
}

/// Whether the token after `ahead` others is this word.
pub(crate) fn is_word_at(parser: &Parser, ahead: usize, word: &str) -> bool {
    is_word(&parser.peek_nth_token_ref(ahead).token, word)
}

/// Whether these words come next.
pub(crate) fn are_words(parser: &Parser, words: &[&str]) -> bool {
    (0..)
        .zip(words)
        .all(|(ahead, word)| is_word_at(parser, ahead, word))
}

/// Whether one of these words is so far ahead.
pub(crate) fn is_any_at(parser: &Parser, ahead: usize, words: &[&str]) -> bool {
    words.iter().any(|word| is_word_at(parser, ahead, word))
}

/// Says what should have come next.
pub(crate) fn expected<T>(parser: &Parser, what: &str) -> Parsed<T> {
    parser.expected(what, parser.peek_token())
}

/// Fails with this error at the next token.
pub(crate) fn refuse<T>(parser: &Parser, error: SqlError) -> Parsed<T> {
    errors::refuse(error.at_location(parser.peek_token_ref().span.start))
}

/// Consumes the first of these phrases that comes next, and returns what it stands for.
pub(crate) fn choose<T>(
    parser: &mut Parser,
    choices: impl IntoIterator<Item = (&'static str, T)>,
) -> Option<T> {
    let mut choices = choices.into_iter();
    Some(choices.find(|(words, _)| accept(parser, words))?.1)
}

/// Consumes these words (separated by blanks) if they come next, all of them.
pub(crate) fn accept(parser: &mut Parser, words: &str) -> bool {
    let words: Vec<&str> = words.split(' ').collect();
    let found = are_words(parser, &words);
    if found {
        for _ in &words {
            parser.advance_token();
        }
    }
    found
}

/// Consumes these words, or says which one is missing.
pub(crate) fn expect(parser: &mut Parser, words: &str) -> Parsed<()> {
    for word in words.split(' ') {
        if !accept(parser, word) {
            return parser.expected(word, parser.peek_token());
        }
    }
    Ok(())
}

/// A name, with or without backticks. (sqlparser's own takes strings too.)
pub(crate) fn identifier(parser: &mut Parser) -> Parsed<Ident> {
    let TokenWithSpan { token, span } = parser.peek_token();
    let Token::Word(word) = token else {
        return expected(parser, "a name");
    };
    parser.advance_token();
    Ok(word.into_ident(span))
}

/// `a`, `b.a` or `c.b.a`
pub(crate) fn object_name(parser: &mut Parser) -> Parsed<ObjectName> {
    dotted(parser).map(ObjectName::from)
}

/// Names that are separated by periods.
pub(crate) fn dotted(parser: &mut Parser) -> Parsed<Vec<Ident>> {
    let mut parts = vec![identifier(parser)?];
    while parser.consume_token(&Token::Period) {
        parts.push(identifier(parser)?);
    }
    Ok(parts)
}

/// `(a, b)`
pub(crate) fn column_list(parser: &mut Parser) -> Parsed<Vec<Ident>> {
    parser.expect_token(&Token::LParen)?;
    let columns = parser.parse_comma_separated(identifier)?;
    end_of_list(parser)?;
    Ok(columns)
}

/// The `)` behind an element that no comma follows.
pub(crate) fn end_of_list(parser: &mut Parser) -> Parsed<()> {
    if parser.consume_token(&Token::RParen) {
        return Ok(());
    }
    parser.expected("',' or ')'", parser.peek_token())
}

/// `'text'`
pub(crate) fn string(parser: &mut Parser, what: &str) -> Parsed<String> {
    match parser.peek_token().token {
        Token::SingleQuotedString(text) | Token::UnicodeStringLiteral(text) => {
            parser.advance_token();
            Ok(text)
        }
        _ => expected(parser, what),
    }
}

/// `(number)` if it comes next.
pub(crate) fn optional_number(parser: &mut Parser) -> Parsed<Option<u32>> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(None);
    }
    let number = number(parser)?;
    parser.expect_token(&Token::RParen)?;
    Ok(Some(number))
}

/// A whole number.
pub(crate) fn number(parser: &mut Parser) -> Parsed<u32> {
    let token = parser.peek_token();
    if let Token::Number(digits, _) = &token.token
        && let Ok(number) = digits.parse()
    {
        parser.advance_token();
        return Ok(number);
    }
    parser.expected("an integer", token)
}
