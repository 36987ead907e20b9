//! Statements and table functions of Flink that are refused, each by its name.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::errors;
use super::words::{is_word, is_word_at};
use crate::error::SqlError;

/// Why a statement is refused.
#[derive(Debug, Clone, Copy)]
enum Why {
    /// It is not built; with what can be done instead, if there is something.
    Yet(&'static str),
    /// It is for batch jobs, and Flink refuses it in streaming mode.
    Batch,
}

use Why::{Batch, Yet};

/// First words, and what the statement is called. `_` stands for a name, without which the word before it could be that of a table.
const REFUSED: &[(&str, &str, Why)] = &[
    (
        "ALTER MATERIALIZED TABLE",
        "ALTER MATERIALIZED TABLE",
        Yet(""),
    ),
    (
        "ALTER FUNCTION",
        "ALTER FUNCTION",
        Yet("drop the function and create it again"),
    ),
    (
        "ALTER TEMPORARY",
        "ALTER FUNCTION",
        Yet("drop the function and create it again"),
    ),
    ("ALTER CATALOG", "ALTER CATALOG", Yet("")),
    ("ALTER MODEL", "ALTER MODEL", Yet("")),
    ("ALTER CONNECTION", "ALTER CONNECTION", Yet("")),
    (
        "CREATE OR ALTER MATERIALIZED TABLE",
        "CREATE OR ALTER MATERIALIZED TABLE",
        Yet(""),
    ),
    ("CREATE OR ALTER", "CREATE OR ALTER", Yet("")),
    (
        "CREATE MATERIALIZED TABLE",
        "CREATE MATERIALIZED TABLE",
        Yet(""),
    ),
    ("CREATE MODEL", "CREATE MODEL", Yet("")),
    ("CREATE TEMPORARY MODEL", "CREATE MODEL", Yet("")),
    ("CREATE CONNECTION", "CREATE CONNECTION", Yet("")),
    ("CREATE TEMPORARY CONNECTION", "CREATE CONNECTION", Yet("")),
    (
        "CREATE TEMPORARY SYSTEM CONNECTION",
        "CREATE CONNECTION",
        Yet(""),
    ),
    ("DROP CONNECTION", "DROP CONNECTION", Yet("")),
    ("DROP TEMPORARY CONNECTION", "DROP CONNECTION", Yet("")),
    (
        "DROP TEMPORARY SYSTEM CONNECTION",
        "DROP CONNECTION",
        Yet(""),
    ),
    (
        "DROP MATERIALIZED TABLE",
        "DROP MATERIALIZED TABLE",
        Yet(""),
    ),
    ("DROP MODEL", "DROP MODEL", Yet("")),
    ("DROP TEMPORARY MODEL", "DROP MODEL", Yet("")),
    ("SHOW CONNECTIONS", "SHOW CONNECTIONS", Yet("")),
    ("SHOW CREATE CONNECTION", "SHOW CREATE CONNECTION", Yet("")),
    ("SHOW CREATE MODEL", "SHOW CREATE MODEL", Yet("")),
    (
        "SHOW PROCEDURES",
        "SHOW PROCEDURES",
        Yet("no built-in catalog provides procedures"),
    ),
    (
        "SHOW MATERIALIZED TABLES",
        "SHOW MATERIALIZED TABLES",
        Yet(""),
    ),
    (
        "SHOW CREATE MATERIALIZED TABLE",
        "SHOW CREATE MATERIALIZED TABLE",
        Yet(""),
    ),
    ("DESCRIBE DATABASE", "DESCRIBE DATABASE", Yet("")),
    ("DESC DATABASE", "DESCRIBE DATABASE", Yet("")),
    ("DESCRIBE FUNCTION", "DESCRIBE FUNCTION", Yet("")),
    ("DESC FUNCTION", "DESCRIBE FUNCTION", Yet("")),
    ("DESCRIBE MODEL", "DESCRIBE MODEL", Yet("")),
    (
        "DESCRIBE MATERIALIZED TABLE",
        "DESCRIBE MATERIALIZED TABLE",
        Yet(""),
    ),
    ("DESC MODEL _", "DESCRIBE MODEL", Yet("")),
    ("DESCRIBE CONNECTION _", "DESCRIBE CONNECTION", Yet("")),
    ("DESC CONNECTION _", "DESCRIBE CONNECTION", Yet("")),
    (
        "USE MODULES",
        "USE MODULES",
        Yet("only the 'core' module is available"),
    ),
    ("ADD CUSTOM", "ADD", Yet("use ADD JAR")),
    (
        "LOAD MODULE",
        "LOAD MODULE",
        Yet("only the 'core' module is available"),
    ),
    (
        "UNLOAD MODULE",
        "UNLOAD MODULE",
        Yet("only the 'core' module is available"),
    ),
    ("ANALYZE TABLE", "ANALYZE TABLE", Batch),
    ("TRUNCATE TABLE", "TRUNCATE TABLE", Batch),
    (
        "CALL",
        "CALL",
        Yet("no built-in catalog provides procedures"),
    ),
    ("UPDATE", "UPDATE", Batch),
    ("DELETE FROM", "DELETE", Batch),
    ("MERGE INTO", "MERGE INTO", Batch),
    ("HELP", "HELP", Yet("")),
    ("CLEAR", "CLEAR", Yet("")),
    ("SOURCE", "SOURCE", Yet("")),
];

/// Fails if one of them begins here.
pub(crate) fn check(parser: &Parser) -> Result<(), ParserError> {
    for (first_words, name, why) in REFUSED {
        let is_next = |(ahead, word)| match word {
            "_" => matches!(parser.peek_nth_token_ref(ahead).token, Token::Word(_)),
            _ => is_word_at(parser, ahead, word),
        };
        if first_words.split(' ').enumerate().all(is_next) {
            let place = parser.peek_token_ref().span.start;
            let error = match why {
                Yet("") => SqlError::unsupported(name),
                Yet(instead) => SqlError::unsupported(name).hint(*instead),
                Batch => SqlError::refusing(format!("{name} is not supported in streaming mode"))
                    .hint("Flink supports it only in batch mode, and Weir does not support it yet"),
            };
            return errors::refuse(error.at_location(place));
        }
    }
    check_table_functions(parser)
}

/// Fails if the statement passes a table to a function for models or vectors.
fn check_table_functions(parser: &Parser) -> Result<(), ParserError> {
    let tokens = (parser.index()..).map(|index| parser.token_at(index));
    let tokens = tokens.take_while(|token| !matches!(token.token, Token::SemiColon | Token::EOF));
    let tokens =
        Vec::from_iter(tokens.filter(|token| !matches!(token.token, Token::Whitespace(_))));
    // `NAME ( TABLE t` or `NAME ( parameter => TABLE`
    for call in tokens
        .windows(5)
        .filter(|call| call[1].token == Token::LParen)
    {
        let argument = &call[if call[3].token == Token::RArrow { 4 } else { 2 }].token;
        let mut refused = ["ML_PREDICT", "ML_EVALUATE", "VECTOR_SEARCH"].into_iter();
        if is_word(argument, "TABLE")
            && let Some(name) = refused.find(|name| is_word(&call[0].token, name))
        {
            return errors::refuse(SqlError::unsupported(name).at_location(call[0].span.start));
        }
    }
    Ok(())
}
