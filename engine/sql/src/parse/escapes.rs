//! JDBC's escape syntax. `{fn UCASE(x)}` becomes the call that it stands for. sqlparser reads `{d '...'}`, `{t '...'}` and `{ts '...'}`.

use sqlparser::ast::{CastKind, Expr, Ident};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::dialect::{FlinkDialect, call};
use super::types;
use super::words::{self, is_word, is_word_at};

/// The functions that JDBC knows by another name.
const RENAMED: [(&str, &str); 9] = [
    ("CHAR", "CHR"),
    ("CURDATE", "CURRENT_DATE"),
    ("CURTIME", "LOCALTIME"),
    ("DATABASE", "CURRENT_DATABASE"),
    ("INSERT", "OVERLAY"),
    ("LCASE", "LOWER"),
    ("LENGTH", "CHAR_LENGTH"),
    ("LOG", "LN"),
    ("UCASE", "UPPER"),
];

/// Whether the tokens begin with an escape.
pub(super) fn begins(tokens: &[TokenWithSpan]) -> bool {
    let tokens = tokens.iter().map(|token| &token.token);
    let mut tokens = tokens.filter(|token| !matches!(token, Token::Whitespace(_)));
    let is_kind = |token| {
        ["fn", "d", "t", "ts"]
            .iter()
            .any(|kind| is_word(token, kind))
    };
    tokens.next() == Some(&Token::LBrace) && tokens.next().is_some_and(is_kind)
}

/// `{fn name(arguments)}`
pub(super) fn function(parser: &mut Parser) -> Result<Expr, ParserError> {
    parser.expect_token(&Token::LBrace)?;
    words::expect(parser, "FN")?;
    let renamed = RENAMED.iter().find(|(name, _)| is_word_at(parser, 0, name));
    let expr = match renamed {
        Some((_, name)) => renamed_call(parser, name)?,
        None if words::accept(parser, "CONVERT") => convert(parser)?,
        None => parser.parse_expr()?,
    };
    parser.expect_token(&Token::RBrace)?;
    Ok(Expr::Nested(Box::new(expr)))
}

fn renamed_call(parser: &mut Parser, name: &str) -> Result<Expr, ParserError> {
    let span = parser.next_token().span;
    parser.expect_token(&Token::LParen)?;
    let mut arguments = parser.parse_comma_separated0(Parser::parse_expr, Token::RParen)?;
    words::end_of_list(parser)?;
    // INSERT(text, start, length, replacement)
    if let ("OVERLAY", [_, others @ ..]) = (name, arguments.as_mut_slice())
        && !others.is_empty()
    {
        others.rotate_right(1);
    }
    Ok(call(Ident::with_span(span, name), arguments, None))
}

/// `(value, SQL_INTEGER)`
fn convert(parser: &mut Parser) -> Result<Expr, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let expr = Box::new(parser.parse_expr()?);
    parser.expect_token(&Token::Comma)?;
    let written = words::identifier(parser)?;
    parser.expect_token(&Token::RParen)?;
    let name = written.value.to_ascii_uppercase();
    let name = match name.trim_start_matches("SQL_") {
        "VARCHAR" => "STRING",
        "VARBINARY" => "BYTES",
        "REAL" => "FLOAT",
        other => other,
    };
    let token = TokenWithSpan::new(Token::make_keyword(name), written.span);
    let mut type_parser = Parser::new(&FlinkDialect).with_tokens_with_locations(vec![token]);
    Ok(Expr::Cast {
        kind: CastKind::Cast,
        expr,
        data_type: types::parse_for_cast(&mut type_parser)?,
        format: None,
    })
}
