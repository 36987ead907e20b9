//! CREATE TABLE: what follows `CREATE [TEMPORARY] TABLE`.

use std::collections::BTreeMap;

use sqlparser::ast::{Ident, ObjectName};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::script::Source;
use super::words::{self, Parsed, accept, are_words, is_word_at};
use super::{errors, reserved, types};
use crate::error::SqlError;
use crate::statement::{
    AsQuery, ColumnDefinition, ColumnKind, CreateTable, Distribution, Expression, LikeClause,
    LikeFeature, LikeStrategy, Replace, WatermarkDefinition,
};

/// A table without anything.
pub(crate) fn empty() -> CreateTable {
    CreateTable {
        name: ObjectName(Vec::new()),
        temporary: false,
        if_not_exists: false,
        columns: Vec::new(),
        watermark: None,
        primary_key: Vec::new(),
        key_name: None,
        comment: None,
        distribution: None,
        partitioned_by: Vec::new(),
        options: Vec::new(),
        like: None,
        query: None,
        replace: Replace::No,
    }
}

/// The table from its name (or IF NOT EXISTS) on.
pub(crate) fn parse(
    parser: &mut Parser,
    source: &Source<'_>,
    temporary: bool,
    replace: Replace,
) -> Parsed<CreateTable> {
    let if_not_exists = accept(parser, "IF NOT EXISTS");
    let mut table = CreateTable {
        name: words::object_name(parser)?,
        temporary,
        if_not_exists,
        replace,
        ..empty()
    };
    let order = match is_name_list(parser) {
        true => words::column_list(parser)?,
        false => Vec::new(),
    };
    if order.is_empty() && parser.consume_token(&Token::LParen) {
        loop {
            element(parser, source, &mut table)?;
            if !parser.consume_token(&Token::Comma) {
                break;
            }
        }
        words::end_of_list(parser)?;
    }
    table.comment = comment(parser)?;
    if accept(parser, "DISTRIBUTED") {
        table.distribution = Some(distribution(parser)?);
    }
    if accept(parser, "PARTITIONED BY") {
        table.partitioned_by = words::column_list(parser)?;
    }
    if are_words(parser, &["USING", "CONNECTION"]) {
        return unsupported(parser, "USING CONNECTION");
    }
    if accept(parser, "WITH") && !parser.consume_tokens(&[Token::LParen, Token::RParen]) {
        table.options = options(parser)?;
    }
    if accept(parser, "LIKE") {
        table.like = Some(like(parser)?);
    }
    if accept(parser, "AS") {
        if temporary {
            return unsupported(parser, "CREATE TEMPORARY TABLE ... AS query");
        }
        let query = parser.parse_query()?;
        table.query = Some(AsQuery { query, order });
    } else if !order.is_empty() || replace == Replace::MustBeThere {
        return words::expected(parser, "AS and a query");
    } else if if_not_exists && replace == Replace::IfThere {
        let error = SqlError::new("OR REPLACE cannot be combined with IF NOT EXISTS");
        return errors::refuse(error.at(&table.name));
    }
    Ok(table)
}

/// What follows DISTRIBUTED.
fn distribution(parser: &mut Parser) -> Parsed<Distribution> {
    let (mut algorithm, mut columns, mut buckets) = (None, Vec::new(), None);
    if accept(parser, "BY") {
        algorithm = ["HASH", "RANGE"]
            .into_iter()
            .find(|word| accept(parser, word));
        columns = words::column_list(parser)?;
    } else if !is_word_at(parser, 0, "INTO") {
        return words::expected(parser, "BY or INTO");
    }
    if accept(parser, "INTO") {
        let place = parser.peek_token_ref().span.start;
        buckets = Some(words::number(parser)?);
        if buckets == Some(0) {
            let error = SqlError::new("the number of buckets must be at least 1");
            return errors::refuse(error.at_location(place));
        }
        words::expect(parser, "BUCKETS")?;
    }
    Ok(Distribution {
        algorithm,
        columns,
        buckets,
    })
}

/// `(a, b)`: names without types.
fn is_name_list(parser: &Parser) -> bool {
    parser.peek_token_ref().token == Token::LParen
        && matches!(parser.peek_nth_token_ref(1).token, Token::Word(_))
        && matches!(
            parser.peek_nth_token_ref(2).token,
            Token::Comma | Token::RParen
        )
}

/// COMMENT 'text', if it comes next.
pub(crate) fn comment(parser: &mut Parser) -> Parsed<Option<String>> {
    accept(parser, "COMMENT")
        .then(|| words::string(parser, "a comment in single quotes"))
        .transpose()
}

fn unsupported<T>(parser: &Parser, what: &str) -> Parsed<T> {
    words::refuse(parser, SqlError::unsupported(what))
}

/// A column, a watermark or a constraint.
pub(crate) fn element(
    parser: &mut Parser,
    source: &Source<'_>,
    table: &mut CreateTable,
) -> Parsed<()> {
    if are_words(parser, &["WATERMARK", "FOR"]) {
        if table.watermark.is_some() {
            return words::refuse(parser, SqlError::new("a table can have only one WATERMARK"));
        }
        table.watermark = Some(watermark(parser, source)?);
        return Ok(());
    }
    if is_word_at(parser, 0, "CONSTRAINT") && !is_word_at(parser, 1, "CONSTRAINT") {
        parser.advance_token();
        table.key_name = Some(words::identifier(parser)?.value);
    }
    if accept(parser, "PRIMARY KEY") {
        let columns = words::column_list(parser)?;
        not_enforced(parser)?;
        return primary_key(table, columns);
    }
    if is_word_at(parser, 0, "UNIQUE") && parser.peek_nth_token_ref(1).token == Token::LParen {
        return unsupported(parser, "UNIQUE");
    }
    let name = words::identifier(parser)?;
    reserved::check(&name).map_err(errors::into_parser)?;
    let kind = column_kind(parser, source, table, &name)?;
    let comment = comment(parser)?;
    table.columns.push(ColumnDefinition {
        name,
        kind,
        comment,
    });
    Ok(())
}

fn watermark(parser: &mut Parser, source: &Source<'_>) -> Parsed<WatermarkDefinition> {
    words::expect(parser, "WATERMARK FOR")?;
    let column = words::identifier(parser)?;
    if parser.peek_token_ref().token == Token::Period {
        return unsupported(parser, "a watermark on a field of a ROW");
    }
    words::expect(parser, "AS")?;
    let expr = expression(parser, source)?;
    Ok(WatermarkDefinition { column, expr })
}

fn expression(parser: &mut Parser, source: &Source<'_>) -> Parsed<Expression> {
    let start = parser.peek_token_ref().span.start;
    let tree = parser.parse_expr()?;
    let mut text = source.definition(start, parser.peek_token_ref().span.start);
    // It may end with a comment, which must not swallow what is appended to the text.
    if text.contains("--") || text.contains("//") {
        text.push('\n');
    }
    Ok(Expression { tree, text })
}

fn primary_key(table: &mut CreateTable, columns: Vec<Ident>) -> Parsed<()> {
    if !table.primary_key.is_empty() {
        let error = SqlError::new("a table can have only one PRIMARY KEY");
        return errors::refuse(match columns.first() {
            Some(column) => error.at_location(column.span.start),
            None => error,
        });
    }
    table.primary_key = columns;
    Ok(())
}

/// Flink does not own the data: it refuses to promise what it can't check.
fn not_enforced(parser: &mut Parser) -> Parsed<()> {
    if accept(parser, "NOT ENFORCED") {
        return Ok(());
    }
    let error = SqlError::refusing("enforced PRIMARY KEY constraints are not supported")
        .hint("use PRIMARY KEY (...) NOT ENFORCED");
    words::refuse(parser, error)
}

fn column_kind(
    parser: &mut Parser,
    source: &Source<'_>,
    table: &mut CreateTable,
    name: &Ident,
) -> Parsed<ColumnKind> {
    if accept(parser, "AS") {
        return Ok(ColumnKind::Computed(Box::new(expression(parser, source)?)));
    }
    let field = types::parse_type(parser)?;
    if accept(parser, "METADATA") {
        let from = accept(parser, "FROM")
            .then(|| words::string(parser, "a metadata key in single quotes"))
            .transpose()?;
        return Ok(ColumnKind::Metadata {
            field,
            is_aliased: from.is_some(),
            key: from.unwrap_or_else(|| name.value.clone()),
            is_virtual: accept(parser, "VIRTUAL"),
        });
    }
    if accept(parser, "CONSTRAINT") {
        table.key_name = Some(words::identifier(parser)?.value);
    }
    if accept(parser, "PRIMARY KEY") {
        not_enforced(parser)?;
        primary_key(table, vec![name.clone()])?;
    }
    for refused in ["DEFAULT", "UNIQUE", "CHECK", "REFERENCES"] {
        if is_word_at(parser, 0, refused) {
            return unsupported(parser, &format!("{refused} on a column"));
        }
    }
    Ok(ColumnKind::Physical(field))
}

/// `('key' = 'value', ...)`. As in Flink, the last value of a repeated key counts.
pub(crate) fn options(parser: &mut Parser) -> Parsed<Vec<(String, String)>> {
    parser.expect_token(&Token::LParen)?;
    let mut options = BTreeMap::new();
    loop {
        let key = words::string(parser, "an option key in single quotes")?;
        parser.expect_token(&Token::Eq)?;
        let value = words::string(parser, "an option value in single quotes")?;
        options.insert(key, value);
        if !parser.consume_token(&Token::Comma) {
            break;
        }
    }
    words::end_of_list(parser)?;
    Ok(options.into_iter().collect())
}

/// `source [( { INCLUDING | EXCLUDING | OVERWRITING } feature ... )]`
fn like(parser: &mut Parser) -> Parsed<LikeClause> {
    let source = words::object_name(parser)?;
    let mut rules = BTreeMap::new();
    if parser.consume_token(&Token::LParen) {
        while !parser.consume_token(&Token::RParen) {
            let place = parser.peek_token_ref().span.start;
            let (feature, strategy) = like_rule(parser)?;
            if rules.insert(feature, strategy).is_some() {
                let error =
                    SqlError::new("each feature can appear only once in the options of LIKE");
                return errors::refuse(error.at_location(place));
            }
        }
    }
    Ok(LikeClause { source, rules })
}

fn like_rule(parser: &mut Parser) -> Parsed<(LikeFeature, LikeStrategy)> {
    let strategies = [
        ("INCLUDING", LikeStrategy::Including),
        ("EXCLUDING", LikeStrategy::Excluding),
        ("OVERWRITING", LikeStrategy::Overwriting),
    ];
    let Some(strategy) = words::choose(parser, strategies) else {
        return words::expected(parser, "INCLUDING, EXCLUDING, OVERWRITING or ')'");
    };
    let token = parser.peek_token();
    let word = words::identifier(parser)?.value.to_ascii_uppercase();
    let feature = match word.as_str() {
        "ALL" => LikeFeature::All,
        "CONSTRAINTS" => LikeFeature::Constraints,
        "DISTRIBUTION" => LikeFeature::Distribution,
        "GENERATED" => LikeFeature::Generated,
        "METADATA" => LikeFeature::Metadata,
        "OPTIONS" => LikeFeature::Options,
        "PARTITIONS" => LikeFeature::Partitions,
        "WATERMARKS" => LikeFeature::Watermarks,
        _ => {
            return parser.expected(
                "ALL, CONSTRAINTS, DISTRIBUTION, GENERATED, METADATA, OPTIONS, PARTITIONS or WATERMARKS",
                token,
            );
        }
    };
    Ok((feature, strategy))
}
