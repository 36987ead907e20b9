//! CREATE FUNCTION and DROP FUNCTION, after their first word.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Location;

use super::errors;
use super::words::{self, Parsed, accept, is_word_at};
use crate::error::SqlError;
use crate::statement::{CreateFunction, DropFunction, FunctionCode, FunctionScope};

/// Consumes `[TEMPORARY [SYSTEM]] FUNCTION`, if it comes next.
pub(super) fn scope(parser: &mut Parser) -> Option<FunctionScope> {
    let scopes = [
        ("FUNCTION", FunctionScope::Permanent),
        ("TEMPORARY FUNCTION", FunctionScope::Temporary),
        ("TEMPORARY SYSTEM FUNCTION", FunctionScope::TemporarySystem),
    ];
    words::choose(parser, scopes)
}

/// `[IF NOT EXISTS] name AS 'code' [LANGUAGE name] [USING JAR 'path', ...]`
pub(super) fn create(parser: &mut Parser, scope: FunctionScope) -> Parsed<CreateFunction> {
    let if_not_exists = accept(parser, "IF NOT EXISTS");
    let name = words::object_name(parser)?;
    words::expect(parser, "AS")?;
    let place = parser.peek_token_ref().span.start;
    let written = words::string(parser, "a class name or 'module.function' in single quotes")?;
    // Flink's default is Java.
    let code = if !accept(parser, "LANGUAGE") || accept(parser, "JAVA") || accept(parser, "SCALA") {
        java(parser, written)?
    } else if accept(parser, "PYTHON") {
        python(parser, written, place)?
    } else {
        return words::expected(parser, "PYTHON, JAVA or SCALA");
    };
    Ok(CreateFunction {
        scope,
        if_not_exists,
        name,
        code,
    })
}

fn java(parser: &mut Parser, class_name: String) -> Parsed<FunctionCode> {
    let jars = if accept(parser, "USING") {
        parser.parse_comma_separated(jar)?
    } else {
        Vec::new()
    };
    Ok(FunctionCode::Java { class_name, jars })
}

/// `JAR 'path'`
pub(super) fn jar(parser: &mut Parser) -> Parsed<String> {
    words::expect(parser, "JAR")?;
    words::string(parser, "a JAR path in single quotes")
}

fn python(parser: &Parser, import_path: String, place: Location) -> Parsed<FunctionCode> {
    if !is_import_path(&import_path) {
        let error = SqlError::new(format!("'{import_path}' is not a Python import path"))
            .hint("use 'module.function', and list the module's file in 'python.files'");
        return errors::refuse(error.at_location(place));
    }
    if is_word_at(parser, 0, "USING") {
        let error = SqlError::new("USING does not apply to Python functions")
            .hint("list the function's files in 'python.files'");
        return errors::refuse(error.at_location(parser.peek_token_ref().span.start));
    }
    Ok(FunctionCode::Python(import_path))
}

fn is_import_path(text: &str) -> bool {
    let is_name = |part: &str| {
        part.starts_with(|ch: char| !ch.is_numeric())
            && part.chars().all(|ch| ch.is_alphanumeric() || ch == '_')
    };
    text.contains('.') && text.split('.').all(is_name)
}

/// `[IF EXISTS] name`
pub(super) fn drop(parser: &mut Parser, scope: FunctionScope) -> Parsed<DropFunction> {
    Ok(DropFunction {
        scope,
        if_exists: accept(parser, "IF EXISTS"),
        name: words::object_name(parser)?,
    })
}
