//! Calls and conditions with a syntax of their own that sqlparser does not have: the JSON functions with their clauses, TRIM(LEADING FROM x),
//! CASE x WHEN a, b THEN, IS JSON, BETWEEN SYMMETRIC, POSITION(a IN b FROM n), INTERVAL n DAY, DECIMAL '1.5'.
//!
//! In the tree, a clause of a JSON function is a named argument (`ON_EMPTY => 'NULL'`), a pair of JSON_OBJECT is a named argument whose name is
//! the key's expression, and IS JSON is a call of IS_JSON. `bind::json` reads them.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator,
    FunctionArgumentClause, Ident, Interval, JsonNullClause, TrimWhereField, UnaryOperator, Value,
};
use sqlparser::dialect::{Dialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token};

use super::dialect::{self, FlinkDialect};
use super::syntax::text;
use super::words::{self, Parsed, accept, are_words, is_word_at};
use super::{errors, reserved, types};
use crate::budget;

/// The forms that start with a word.
pub(crate) fn prefix(parser: &mut Parser, word: &str, next: &Token) -> Option<Parsed<Expr>> {
    Some(match (word, next) {
        ("JSON_VALUE", Token::LParen) => json_value(parser),
        ("JSON_QUERY", Token::LParen) => json_query(parser),
        ("JSON_EXISTS", Token::LParen) => json_exists(parser),
        ("JSON_OBJECT" | "JSON_OBJECTAGG", Token::LParen) => json_object(parser),
        ("JSON_ARRAY" | "JSON_ARRAYAGG", Token::LParen) => {
            json_constructor(parser, |parser| parser.parse_expr().map(unnamed))
        }
        ("TRIM", Token::LParen) => trim(parser),
        ("POSITION", Token::LParen) => position(parser),
        ("CASE", _) => case(parser),
        ("DECIMAL", Token::SingleQuotedString(_)) => decimal(parser),
        ("INTERVAL", _) if has_computed_count(parser) => computed_interval(parser),
        _ => return None,
    })
}

/// The forms that stand behind an operand.
pub(crate) fn infix(
    dialect: &dyn Dialect,
    parser: &mut Parser,
    operand: &Expr,
) -> Option<Parsed<Expr>> {
    for (words, negated) in [("IS JSON", false), ("IS NOT JSON", true)] {
        if accept(parser, words) {
            return Some(copy(operand).map(|operand| is_json(parser, operand, negated)));
        }
    }
    // The right side ends before a comparison.
    for (words, distinct) in [("IS DISTINCT FROM", true), ("IS NOT DISTINCT FROM", false)] {
        if accept(parser, words) {
            let other = parser.parse_subexpr(dialect.prec_value(Precedence::Eq));
            let sides = |other| Ok((Box::new(copy(operand)?), Box::new(other)));
            return Some(other.and_then(sides).map(|(left, right)| match distinct {
                true => Expr::IsDistinctFrom(left, right),
                false => Expr::IsNotDistinctFrom(left, right),
            }));
        }
    }
    for (words, symmetric, negated) in [
        ("BETWEEN SYMMETRIC", true, false),
        ("BETWEEN ASYMMETRIC", false, false),
        ("NOT BETWEEN SYMMETRIC", true, true),
        ("NOT BETWEEN ASYMMETRIC", false, true),
    ] {
        if accept(parser, words) {
            return Some(between(dialect, parser, operand, symmetric, negated));
        }
    }
    for words in ["LIKE", "NOT LIKE", "SIMILAR TO", "NOT SIMILAR TO"] {
        if accept(parser, words) {
            return Some(pattern_test(dialect, parser, operand, words));
        }
    }
    super::quantified::list(parser, operand)
}

/// The parser's own takes a comparison that follows as a part of the escape character.
fn pattern_test(
    dialect: &dyn Dialect,
    parser: &mut Parser,
    operand: &Expr,
    words: &str,
) -> Parsed<Expr> {
    let (negated, expr) = (words.starts_with("NOT"), Box::new(copy(operand)?));
    let any = words.ends_with("LIKE") && accept(parser, "ANY");
    let pattern = Box::new(parser.parse_subexpr(dialect.prec_value(Precedence::Like))?);
    let escape = accept(parser, "ESCAPE").then(|| parser.parse_prefix().map(Box::new));
    let escape_char = escape.transpose()?;
    Ok(if words.ends_with("LIKE") {
        Expr::Like {
            negated,
            any,
            expr,
            pattern,
            escape_char,
        }
    } else {
        Expr::SimilarTo {
            negated,
            expr,
            pattern,
            escape_char,
        }
    })
}

/// Copies count against the budget, because nested forms double the tree at each level.
pub(super) fn copy(expr: &Expr) -> Parsed<Expr> {
    errors::within_budget(budget::spend_on_syntax(expr))?;
    Ok(expr.clone())
}

fn is_json(parser: &mut Parser, operand: Expr, negated: bool) -> Expr {
    let kinds = ["VALUE", "SCALAR", "ARRAY", "OBJECT"];
    let kind = kinds.into_iter().find(|kind| accept(parser, kind));
    let kind = text(kind.unwrap_or("VALUE"));
    let args = vec![unnamed(operand), unnamed(kind)];
    let call = call(Ident::with_span(Span::empty(), "IS_JSON"), args, Vec::new());
    prefixed(negated.then_some(UnaryOperator::Not), call)
}

fn prefixed(op: Option<UnaryOperator>, operand: Expr) -> Expr {
    let Some(op) = op else { return operand };
    let expr = Box::new(operand);
    Expr::UnaryOp { op, expr }
}

/// `(left op right)`
pub(super) fn nested(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    let (left, right) = (Box::new(left), Box::new(right));
    Expr::Nested(Box::new(Expr::BinaryOp { left, op, right }))
}

/// The ends of a symmetric one may come in either order.
fn between(
    dialect: &dyn Dialect,
    parser: &mut Parser,
    operand: &Expr,
    symmetric: bool,
    negated: bool,
) -> Parsed<Expr> {
    let precedence = dialect.prec_value(Precedence::Between);
    let low = parser.parse_subexpr(precedence)?;
    parser.expect_keyword_is(Keyword::AND)?;
    let high = parser.parse_subexpr(precedence)?;
    let ends = |low: Expr, high: Expr| {
        copy(operand).map(|operand| Expr::Between {
            expr: Box::new(operand),
            negated,
            low: Box::new(low),
            high: Box::new(high),
        })
    };
    if !symmetric {
        return ends(low, high);
    }
    let op = if negated {
        BinaryOperator::And
    } else {
        BinaryOperator::Or
    };
    Ok(nested(
        ends(copy(&low)?, copy(&high)?)?,
        op,
        ends(high, low)?,
    ))
}

/// `(a - b) DAY [TO SECOND]`: what lies between two points in time, as an interval. In the tree a call of `__difference`.
pub(crate) fn difference(parser: &mut Parser) -> Option<Parsed<Expr>> {
    const UNITS: [&str; 8] = [
        "YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND",
    ];
    let behind = closing(parser)? + 1;
    let unit = UNITS.iter().find(|unit| is_word_at(parser, behind, unit))?;
    if parser.peek_nth_token_ref(behind + 1).token == Token::LParen {
        return None;
    }
    parser.advance_token();
    let inner = match parser.parse_expr() {
        Ok(inner) => inner,
        Err(error) => return Some(Err(error)),
    };
    let Expr::BinaryOp {
        left,
        op: BinaryOperator::Minus,
        right,
    } = inner
    else {
        return Some(words::expected(
            parser,
            "a subtraction of two date or time values",
        ));
    };
    parser.advance_token();
    parser.advance_token();
    if accept(parser, "TO") {
        parser.advance_token();
    }
    let args = vec![unnamed(*left), unnamed(*right), unnamed(text(unit))];
    let name = Ident::with_span(Span::empty(), "__difference");
    Some(Ok(call(name, args, Vec::new())))
}

/// How many tokens ahead the parenthesis closes that opens here, if there is a minus in it.
fn closing(parser: &Parser) -> Option<usize> {
    /// A difference is no longer than this.
    const FAR: usize = 200;
    let (mut depth, mut minus) = (0usize, false);
    for ahead in 0..FAR {
        match parser.peek_nth_token_ref(ahead).token {
            Token::LParen => depth += 1,
            Token::RParen if depth == 1 => return minus.then_some(ahead),
            Token::RParen => depth = depth.checked_sub(1)?,
            Token::Minus if depth == 1 => minus = true,
            Token::EOF => return None,
            _ => {}
        }
    }
    None
}

/// The function's name and the opening parenthesis.
fn open(parser: &mut Parser) -> Parsed<Ident> {
    let name = words::identifier(parser)?;
    parser.expect_token(&Token::LParen)?;
    Ok(name)
}

/// `json, path` and the opening of every JSON function over a text.
fn json_and_path(parser: &mut Parser) -> Parsed<(Ident, Vec<FunctionArg>)> {
    let name = open(parser)?;
    let json = parser.parse_expr()?;
    parser.expect_token(&Token::Comma)?;
    let path = parser.parse_expr()?;
    Ok((name, vec![unnamed(json), unnamed(path)]))
}

/// `JSON_VALUE(json, path [RETURNING type] [NULL | ERROR | DEFAULT value ON EMPTY] [... ON ERROR])`
fn json_value(parser: &mut Parser) -> Parsed<Expr> {
    let (name, mut args) = json_and_path(parser)?;
    returning(parser, &mut args)?;
    while !parser.consume_token(&Token::RParen) {
        let (word, default) = if accept(parser, "DEFAULT") {
            ("DEFAULT", Some(parser.parse_expr()?))
        } else {
            (behavior(parser, &["NULL", "ERROR"])?, None)
        };
        let event = event(parser)?;
        args.push(clause(event, text(word)));
        if let Some(default) = default {
            args.push(clause(&format!("DEFAULT_{event}"), default));
        }
    }
    Ok(call(name, args, Vec::new()))
}

/// `JSON_QUERY(json, path [RETURNING type] [WITH ... WRAPPER] [NULL | ERROR | EMPTY ARRAY | EMPTY OBJECT ON EMPTY] [... ON ERROR])`
fn json_query(parser: &mut Parser) -> Parsed<Expr> {
    let (name, mut args) = json_and_path(parser)?;
    returning(parser, &mut args)?;
    let wrappers = [
        ("WITHOUT", "WITHOUT"),
        ("WITH CONDITIONAL", "CONDITIONAL"),
        ("WITH UNCONDITIONAL", "UNCONDITIONAL"),
        ("WITH", "UNCONDITIONAL"),
    ];
    if let Some(wrapper) = words::choose(parser, wrappers) {
        accept(parser, "ARRAY");
        words::expect(parser, "WRAPPER")?;
        args.push(clause("WRAPPER", text(wrapper)));
    }
    while !parser.consume_token(&Token::RParen) {
        let words = ["NULL", "ERROR", "EMPTY ARRAY", "EMPTY OBJECT"];
        let word = behavior(parser, &words)?;
        args.push(clause(event(parser)?, text(word)));
    }
    Ok(call(name, args, Vec::new()))
}

/// `JSON_EXISTS(json, path [TRUE | FALSE | UNKNOWN | ERROR ON ERROR])`
fn json_exists(parser: &mut Parser) -> Parsed<Expr> {
    let (name, mut args) = json_and_path(parser)?;
    if !parser.consume_token(&Token::RParen) {
        let word = behavior(parser, &["TRUE", "FALSE", "UNKNOWN", "ERROR"])?;
        words::expect(parser, "ON ERROR")?;
        args.push(clause("ON_ERROR", text(word)));
        parser.expect_token(&Token::RParen)?;
    }
    Ok(call(name, args, Vec::new()))
}

/// `JSON_OBJECT([[KEY] key VALUE value | key : value], ... [NULL | ABSENT ON NULL])`
fn json_object(parser: &mut Parser) -> Parsed<Expr> {
    json_constructor(parser, |parser| {
        // KEY may also be a column.

        if is_word_at(parser, 0, "KEY") && !is_word_at(parser, 1, "VALUE") {
            accept(parser, "KEY");
        }
        let key = parser.parse_expr()?;
        if !parser.consume_token(&Token::Colon) {
            words::expect(parser, "VALUE")?;
        }
        Ok(FunctionArg::ExprNamed {
            name: key,
            arg: FunctionArgExpr::Expr(parser.parse_expr()?),
            operator: FunctionArgOperator::Value,
        })
    })
}

/// A call whose arguments can be followed by a clause ON NULL.
fn json_constructor(
    parser: &mut Parser,
    argument: fn(&mut Parser) -> Parsed<FunctionArg>,
) -> Parsed<Expr> {
    let name = open(parser)?;
    let mut args = Vec::new();
    loop {
        let clauses = [
            ("NULL ON NULL", JsonNullClause::NullOnNull),
            ("ABSENT ON NULL", JsonNullClause::AbsentOnNull),
        ];
        let on_null = words::choose(parser, clauses).map(FunctionArgumentClause::JsonNullClause);
        if on_null.is_some() || parser.peek_token_ref().token == Token::RParen {
            parser.expect_token(&Token::RParen)?;
            return Ok(call(name, args, Vec::from_iter(on_null)));
        }
        if !args.is_empty() {
            parser.expect_token(&Token::Comma)?;
        }
        args.push(argument(parser)?);
    }
}

fn returning(parser: &mut Parser, args: &mut Vec<FunctionArg>) -> Parsed<()> {
    if accept(parser, "RETURNING") {
        let field = types::parse_type(parser)?;
        let written = text(&field.logical_type.to_string());
        args.push(clause("RETURNING", written));
    }
    Ok(())
}

/// One of these, as it is written here.
fn behavior<'w>(parser: &mut Parser, choices: &[&'w str]) -> Parsed<&'w str> {
    match choices.iter().find(|words| accept(parser, words)) {
        Some(words) => Ok(words),
        None => parser.expected(
            &format!("one of {}", choices.join(", ")),
            parser.peek_token(),
        ),
    }
}

/// `ON EMPTY` or `ON ERROR`
fn event(parser: &mut Parser) -> Parsed<&'static str> {
    if accept(parser, "ON EMPTY") {
        return Ok("ON_EMPTY");
    }
    words::expect(parser, "ON ERROR").map(|()| "ON_ERROR")
}

/// `TRIM([[BOTH | LEADING | TRAILING] [characters] FROM] text)`
fn trim(parser: &mut Parser) -> Parsed<Expr> {
    open(parser)?;
    let places = [
        ("BOTH", TrimWhereField::Both),
        ("LEADING", TrimWhereField::Leading),
        ("TRAILING", TrimWhereField::Trailing),
    ];
    let place = words::choose(parser, places);
    let mut what = None;
    if place.is_none() || !accept(parser, "FROM") {
        let first = parser.parse_expr()?;
        if !accept(parser, "FROM") {
            parser.expect_token(&Token::RParen)?;
            return Ok(trimmed(first, None, None));
        }
        what = Some(Box::new(first));
    }
    let operand = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(trimmed(operand, place, what))
}

fn trimmed(operand: Expr, place: Option<TrimWhereField>, what: Option<Box<Expr>>) -> Expr {
    Expr::Trim {
        expr: Box::new(operand),
        trim_where: place,
        trim_what: what,
        trim_characters: None,
    }
}

/// `POSITION(part IN text [FROM start])`, or with commas.
fn position(parser: &mut Parser) -> Parsed<Expr> {
    let name = open(parser)?;
    let part = parser.parse_subexpr(FlinkDialect.prec_value(Precedence::Between))?;
    let mut args = vec![part];
    if accept(parser, "IN") {
        args.push(parser.parse_expr()?);
        if accept(parser, "FROM") {
            args.push(parser.parse_expr()?);
        }
    } else if parser.consume_token(&Token::Comma) {
        args.extend(parser.parse_comma_separated(Parser::parse_expr)?);
    }
    parser.expect_token(&Token::RParen)?;
    Ok(dialect::call(name, args, None))
}

/// `DECIMAL '1.50'` is `1.50`.
fn decimal(parser: &mut Parser) -> Parsed<Expr> {
    parser.advance_token();
    let token = parser.peek_token();
    let written = words::string(parser, "a number in single quotes")?;
    let written = written.trim();
    let number = written.strip_prefix(['+', '-']).unwrap_or(written);
    let digits = number.replacen('.', "", 1);
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return parser.expected("a decimal number such as '1.50'", token);
    }
    let number = Expr::Value(Value::Number(number.to_owned(), false).with_span(token.span));
    let sign = written.starts_with('-').then_some(UnaryOperator::Minus);
    Ok(prefixed(sign, number))
}

/// Whether a name or a parenthesis follows INTERVAL, possibly after a sign.
fn has_computed_count(parser: &Parser) -> bool {
    let is_signed = parser.peek_nth_token_ref(1).token == Token::Minus;
    let count = &parser.peek_nth_token_ref(1 + usize::from(is_signed)).token;
    match count {
        Token::Word(_) => !reserved::is_reserved(count),
        other => *other == Token::LParen,
    }
}

/// `INTERVAL n DAY` and `INTERVAL (n + 1) DAY` are multiples of `INTERVAL '1' DAY`.
fn computed_interval(parser: &mut Parser) -> Parsed<Expr> {
    let span = parser.next_token().span;
    let is_negative = parser.consume_token(&Token::Minus);
    let one = if is_negative { "-1" } else { "1" };
    let count = if parser.consume_token(&Token::LParen) {
        let count = parser.parse_expr()?;
        parser.expect_token(&Token::RParen)?;
        Expr::Nested(Box::new(count))
    } else {
        let names = words::dotted(parser)?;
        match <[Ident; 1]>::try_from(names) {
            Ok([name]) => Expr::Identifier(name),
            Err(names) => Expr::CompoundIdentifier(names),
        }
    };
    let one = Value::SingleQuotedString(one.to_owned()).with_span(span);
    let unit = Expr::Interval(Interval {
        value: Box::new(Expr::Value(one)),
        leading_field: Some(parser.parse_date_time_field()?),
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    });
    Ok(nested(count, BinaryOperator::Multiply, unit))
}

/// `CASE x WHEN a, b THEN r` is `CASE x WHEN a THEN r WHEN b THEN r`.
fn case(parser: &mut Parser) -> Parsed<Expr> {
    let case_token = AttachedToken(parser.peek_token());
    words::expect(parser, "CASE")?;
    let operand = if are_words(parser, &["WHEN"]) {
        None
    } else {
        Some(Box::new(parser.parse_expr()?))
    };
    let mut conditions = Vec::new();
    while accept(parser, "WHEN") {
        let alternatives = match operand {
            Some(_) => parser.parse_comma_separated(Parser::parse_expr)?,
            None => vec![parser.parse_expr()?],
        };
        words::expect(parser, "THEN")?;
        let result = parser.parse_expr()?;
        for condition in alternatives {
            let result = copy(&result)?;
            conditions.push(CaseWhen { condition, result });
        }
    }
    if conditions.is_empty() {
        return words::expected(parser, "WHEN");
    }
    let else_result = match accept(parser, "ELSE") {
        true => Some(Box::new(parser.parse_expr()?)),
        false => None,
    };
    let end_token = AttachedToken(parser.expect_keyword(Keyword::END)?);
    Ok(Expr::Case {
        case_token,
        end_token,
        operand,
        conditions,
        else_result,
    })
}

fn unnamed(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

fn clause(name: &str, value: Expr) -> FunctionArg {
    FunctionArg::Named {
        name: Ident::new(name),
        arg: FunctionArgExpr::Expr(value),
        operator: FunctionArgOperator::RightArrow,
    }
}

fn call(name: Ident, args: Vec<FunctionArg>, clauses: Vec<FunctionArgumentClause>) -> Expr {
    dialect::call_with(name, args, clauses, None)
}
