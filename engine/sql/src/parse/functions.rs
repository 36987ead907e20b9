//! CREATE FUNCTION and DROP FUNCTION, after their first word.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Location;

use super::errors;
use super::words::{self, accept, is_word_at};
use crate::error::SqlError;
use crate::statement::{CreateFunction, DropFunction, FunctionScope};

type Parsed<T> = Result<T, ParserError>;

/// Consumes `[TEMPORARY [SYSTEM]] FUNCTION`, if it comes next.
pub(super) fn scope(parser: &mut Parser) -> Option<FunctionScope> {
    let scopes = [
        ("FUNCTION", FunctionScope::Permanent),
        ("TEMPORARY FUNCTION", FunctionScope::Temporary),
        ("TEMPORARY SYSTEM FUNCTION", FunctionScope::TemporarySystem),
    ];
    let (_, scope) = scopes
        .into_iter()
        .find(|(words, _)| accept(parser, words))?;
    Some(scope)
}

/// `[IF NOT EXISTS] name AS 'module.attribute' LANGUAGE PYTHON`
pub(super) fn create(
    parser: &mut Parser,
    scope: FunctionScope,
    start: Location,
) -> Parsed<CreateFunction> {
    let if_not_exists = accept(parser, "IF NOT EXISTS");
    let name = words::object_name(parser)?;
    words::expect(parser, "AS")?;
    let place = parser.peek_token_ref().span.start;
    let import_path = words::string(parser, "'module.function' in single quotes")?;
    language(parser, start)?;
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
    Ok(CreateFunction {
        scope,
        if_not_exists,
        name,
        import_path,
    })
}

/// Succeeds only for Python. Flink's default is Java.
fn language(parser: &mut Parser, start: Location) -> Parsed<()> {
    let language = match accept(parser, "LANGUAGE") {
        true => ["PYTHON", "JAVA", "SCALA"]
            .into_iter()
            .find(|it| accept(parser, it)),
        false => Some("JAVA"),
    };
    match language {
        Some("PYTHON") => Ok(()),
        Some(other) => errors::refuse(
            SqlError::new(format!(
                "CREATE FUNCTION in {other} is supported only in scripts that name a jar"
            ))
            .hint(
                "add USING JAR 'file.jar' and run the script with `weir sql`, `weir run` or \
                 `weir app deploy`; for a Python function, add LANGUAGE PYTHON",
            )
            .at_location(start),
        ),
        None => parser.expected("PYTHON, JAVA or SCALA", parser.peek_token()),
    }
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
