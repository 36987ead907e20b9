//! One statement at the parser's place.

use sqlparser::ast::{Expr, Ident};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::script::Source;
use super::words::{self, Parsed, accept, is_word_at};
use super::{alter, create_table, errors, functions, refused, show, spaces};
use crate::error::SqlError;
use crate::statement::{
    CompilePlan, CreateView, Drop, Explain, ExplainTarget, Insert, JobStatement, OnConflict,
    PlanFile, Replace, Statement,
};

/// Words that a statement can begin with, for the error.
const FIRST_WORDS: &[&str] = &[
    "SELECT", "WITH", "VALUES", "INSERT", "CREATE", "REPLACE", "ALTER", "DROP", "SHOW", "DESCRIBE",
    "DESC", "EXPLAIN", "SET", "RESET", "USE", "EXECUTE", "BEGIN", "COMPILE",
];

/// The statement that begins here, up to its last token.
pub(crate) fn parse(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    refused::check(parser)?;
    let first = parser.peek_token();
    if first.token == Token::LParen {
        return Ok(Statement::Query(parser.parse_query()?));
    }
    let word = match &first.token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_ascii_uppercase(),
        _ => return parser.expected("a statement", first),
    };
    match word.as_str() {
        "SELECT" | "WITH" | "VALUES" => Ok(Statement::Query(parser.parse_query()?)),
        "INSERT" => Ok(Statement::Insert(insert(parser)?)),
        "CREATE" => create(parser, source),
        "REPLACE" => {
            words::expect(parser, "REPLACE TABLE")?;
            let table = create_table::parse(parser, source, false, Replace::MustBeThere)?;
            Ok(Statement::CreateTable(Box::new(table)))
        }
        "ALTER" => alter(parser, source),
        "DROP" => drop(parser),
        "SHOW" if accept(parser, "SHOW JOBS") => Ok(Statement::Jobs(JobStatement::Show)),
        "SHOW" => show::parse(parser).map(Statement::Show),
        "STOP" => stop_job(parser),
        "ADD" => jar(parser).map(Statement::AddJar),
        "REMOVE" => jar(parser).map(Statement::RemoveJar),
        "DESCRIBE" | "DESC" => {
            parser.advance_token();
            if accept(parser, "JOB") {
                let id = words::string(parser, "a job ID in single quotes")?;
                return Ok(Statement::Jobs(JobStatement::Describe(id)));
            }
            if accept(parser, "CATALOG") {
                let extended = accept(parser, "EXTENDED");
                let name = words::identifier(parser)?;
                return Ok(Statement::DescribeCatalog(name, extended));
            }
            accept(parser, "EXTENDED");
            Ok(Statement::Describe(words::object_name(parser)?))
        }
        "EXPLAIN" => explain(parser, source),
        "SET" => set(parser, source),
        "RESET" => reset(parser, source),
        "USE" => use_(parser),
        "EXECUTE" => execute(parser),
        "COMPILE" => compile(parser).map(Statement::CompilePlan),
        "BEGIN" => {
            words::expect(parser, "BEGIN STATEMENT SET")?;
            parser.expect_token(&Token::SemiColon)?;
            statement_set(parser).map(Statement::StatementSet)
        }
        other => {
            let error = SqlError::new(format!("syntax error: unknown statement '{other}'"));
            let error = error.did_you_mean(other, FIRST_WORDS.iter().copied());
            errors::refuse(error.at_location(first.span.start))
        }
    }
}

/// STOP JOB 'id' [WITH SAVEPOINT [WITH DRAIN]]
fn stop_job(parser: &mut Parser) -> Parsed<Statement> {
    words::expect(parser, "STOP JOB")?;
    let id = words::string(parser, "a job ID in single quotes")?;
    let savepoint = accept(parser, "WITH SAVEPOINT");
    let place = parser.peek_token_ref().span.start;
    let drain = accept(parser, "WITH DRAIN");
    if drain && !savepoint {
        let error = SqlError::unsupported("WITH DRAIN without WITH SAVEPOINT");
        return errors::refuse(error.at_location(place));
    }
    Ok(Statement::Jobs(JobStatement::Stop {
        id,
        savepoint,
        drain,
    }))
}

/// ADD JAR 'path', REMOVE JAR 'path'
fn jar(parser: &mut Parser) -> Parsed<String> {
    parser.advance_token();
    functions::jar(parser)
}

/// INSERT { INTO | OVERWRITE } t [(columns)] query [ON CONFLICT ...]
fn insert(parser: &mut Parser) -> Parsed<Insert> {
    let overwrite = accept(parser, "INSERT OVERWRITE");
    if !overwrite {
        words::expect(parser, "INSERT INTO")?;
    }
    accept(parser, "TABLE");
    let target = words::object_name(parser)?;
    let partition = match accept(parser, "PARTITION") {
        true => static_partition(parser)?,
        false => Vec::new(),
    };
    let list_follows = parser.peek_token_ref().token == Token::LParen
        && !words::is_any_at(parser, 1, &["SELECT", "WITH", "VALUES"])
        && parser.peek_nth_token_ref(1).token != Token::LParen;
    let columns = if list_follows {
        words::column_list(parser)?
    } else {
        Vec::new()
    };
    Ok(Insert {
        target,
        overwrite,
        columns,
        partition,
        options: Vec::new(),
        query: parser.parse_query()?,
        on_conflict: on_conflict(parser)?,
    })
}

/// ON CONFLICT DO { NOTHING | ERROR | DEDUPLICATE }, if it comes next.
fn on_conflict(parser: &mut Parser) -> Parsed<Option<OnConflict>> {
    if !accept(parser, "ON CONFLICT") {
        return Ok(None);
    }
    words::expect(parser, "DO")?;
    let actions = [
        ("NOTHING", OnConflict::Nothing),
        ("ERROR", OnConflict::Error),
        ("DEDUPLICATE", OnConflict::Deduplicate),
    ];
    match words::choose(parser, actions) {
        None => words::expected(parser, "NOTHING, ERROR or DEDUPLICATE"),
        action => Ok(action),
    }
}

/// (column = value, ...)
fn static_partition(parser: &mut Parser) -> Parsed<Vec<(Ident, Expr)>> {
    parser.expect_token(&Token::LParen)?;
    let partition = parser.parse_comma_separated(|parser| {
        let column = parser.parse_identifier()?;
        parser.expect_token(&Token::Eq)?;
        Ok((column, parser.parse_expr()?))
    })?;
    parser.expect_token(&Token::RParen)?;
    Ok(partition)
}

/// COMPILE [AND EXECUTE] PLAN 'file' [IF NOT EXISTS] FOR { INSERT ... | [EXECUTE] STATEMENT SET BEGIN ... END }
fn compile(parser: &mut Parser) -> Parsed<CompilePlan> {
    words::expect(parser, "COMPILE")?;
    let execute = accept(parser, "AND EXECUTE");
    words::expect(parser, "PLAN")?;
    let file = plan_file(parser)?;
    let if_not_exists = !execute && accept(parser, "IF NOT EXISTS");
    words::expect(parser, "FOR")?;
    let inserts = if accept(parser, "EXECUTE STATEMENT SET") || accept(parser, "STATEMENT SET") {
        words::expect(parser, "BEGIN")?;
        statement_set(parser)?
    } else {
        vec![insert(parser)?]
    };
    Ok(CompilePlan {
        file,
        if_not_exists,
        execute,
        inserts,
    })
}

fn plan_file(parser: &mut Parser) -> Parsed<PlanFile> {
    let location = parser.peek_token_ref().span.start;
    let path = words::string(parser, "a plan file path in single quotes")?;
    Ok(PlanFile { path, location })
}

/// EXECUTE STATEMENT SET BEGIN ... END, EXECUTE PLAN, EXECUTE INSERT, EXECUTE SELECT
fn execute(parser: &mut Parser) -> Parsed<Statement> {
    words::expect(parser, "EXECUTE")?;
    if accept(parser, "PLAN") {
        return plan_file(parser).map(Statement::ExecutePlan);
    }
    if accept(parser, "STATEMENT SET") {
        words::expect(parser, "BEGIN")?;
        return statement_set(parser).map(Statement::StatementSet);
    }
    if is_word_at(parser, 0, "INSERT") {
        return Ok(Statement::Insert(insert(parser)?));
    }
    if words::is_any_at(parser, 0, &["SELECT", "WITH", "VALUES"]) {
        return Ok(Statement::Query(parser.parse_query()?));
    }
    words::expected(parser, "STATEMENT SET, PLAN, INSERT or SELECT")
}

/// What follows BEGIN: INSERTs with a semicolon each, then END.
fn statement_set(parser: &mut Parser) -> Parsed<Vec<Insert>> {
    let mut inserts = Vec::new();
    loop {
        if accept(parser, "END") {
            if inserts.is_empty() {
                let place = parser.get_current_token().span.start;
                let error = SqlError::new("a statement set must contain at least one INSERT");
                return errors::refuse(error.at_location(place));
            }
            return Ok(inserts);
        }
        if !is_word_at(parser, 0, "INSERT") {
            return words::expected(parser, "INSERT or END");
        }
        inserts.push(insert(parser)?);
        parser.expect_token(&Token::SemiColon)?;
    }
}

fn create(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    words::expect(parser, "CREATE")?;
    if let Some(scope) = functions::scope(parser) {
        return functions::create(parser, scope).map(Statement::CreateFunction);
    }
    if accept(parser, "OR REPLACE TABLE") {
        let table = create_table::parse(parser, source, false, Replace::IfThere)?;
        return Ok(Statement::CreateTable(Box::new(table)));
    }
    for (words, temporary) in [
        ("OR REPLACE VIEW", false),
        ("OR REPLACE TEMPORARY VIEW", true),
    ] {
        if accept(parser, words) {
            let view = create_view(parser, source, temporary)?;
            return Ok(Statement::CreateView(CreateView {
                replaces: !view.if_not_exists,
                ..view
            }));
        }
    }
    if accept(parser, "CATALOG") {
        return spaces::create_catalog(parser).map(Statement::Space);
    }
    if accept(parser, "DATABASE") {
        return spaces::create_database(parser).map(Statement::Space);
    }
    let temporary = accept(parser, "TEMPORARY");
    if accept(parser, "TABLE") {
        let table = create_table::parse(parser, source, temporary, Replace::No)?;
        return Ok(Statement::CreateTable(Box::new(table)));
    }
    if accept(parser, "VIEW") {
        return create_view(parser, source, temporary).map(Statement::CreateView);
    }
    words::expected(parser, "TABLE, VIEW, CATALOG or DATABASE")
}

fn alter(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    words::expect(parser, "ALTER")?;
    if accept(parser, "TABLE") {
        return alter::table(parser, source).map(Statement::AlterTable);
    }
    if accept(parser, "VIEW") {
        return alter::view(parser, source).map(Statement::AlterView);
    }
    if accept(parser, "DATABASE") {
        return spaces::alter_database(parser).map(Statement::Space);
    }
    words::expected(parser, "TABLE, VIEW or DATABASE")
}

/// What follows CREATE [TEMPORARY] VIEW.
fn create_view(parser: &mut Parser, source: &Source<'_>, temporary: bool) -> Parsed<CreateView> {
    let if_not_exists = accept(parser, "IF NOT EXISTS");
    let name = words::object_name(parser)?;
    let columns = if parser.peek_token_ref().token == Token::LParen {
        words::column_list(parser)?
    } else {
        Vec::new()
    };
    let comment = create_table::comment(parser)?;
    words::expect(parser, "AS")?;
    let start = parser.peek_token_ref().span.start;
    let query = parser.parse_query()?;
    let text = source.definition(start, parser.peek_token_ref().span.start);
    Ok(CreateView {
        name,
        temporary,
        if_not_exists,
        replaces: false,
        columns,
        comment,
        query,
        text,
    })
}

fn drop(parser: &mut Parser) -> Parsed<Statement> {
    words::expect(parser, "DROP")?;
    if let Some(scope) = functions::scope(parser) {
        return functions::drop(parser, scope).map(Statement::DropFunction);
    }
    if accept(parser, "CATALOG") {
        return spaces::drop_catalog(parser).map(Statement::Space);
    }
    if accept(parser, "DATABASE") {
        return spaces::drop_database(parser).map(Statement::Space);
    }
    let temporary = accept(parser, "TEMPORARY");
    let Some(view) = words::choose(parser, [("TABLE", false), ("VIEW", true)]) else {
        return words::expected(parser, "TABLE, VIEW, CATALOG or DATABASE");
    };
    Ok(Statement::Drop(Drop {
        view,
        temporary,
        if_exists: accept(parser, "IF EXISTS"),
        name: words::object_name(parser)?,
    }))
}

fn explain(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    words::expect(parser, "EXPLAIN")?;
    let mut changelog_mode = false;
    let mut json_plan = false;
    let mut plan_advice = false;
    if !accept(parser, "PLAN FOR") {
        loop {
            let place = parser.peek_token_ref().span.start;
            if accept(parser, "CHANGELOG_MODE") {
                changelog_mode = true;
            } else if accept(parser, "JSON_EXECUTION_PLAN") {
                json_plan = true;
            } else if accept(parser, "PLAN_ADVICE") {
                plan_advice = true;
            } else if is_word_at(parser, 0, "ESTIMATED_COST") {
                let error = SqlError::unsupported("EXPLAIN ESTIMATED_COST");
                return errors::refuse(error.at_location(place));
            } else {
                break;
            }
            if !parser.consume_token(&Token::Comma) {
                break;
            }
        }
    }
    let target = if is_word_at(parser, 0, "INSERT") {
        ExplainTarget::Inserts(vec![insert(parser)?])
    } else if accept(parser, "EXECUTE STATEMENT SET") || accept(parser, "STATEMENT SET") {
        words::expect(parser, "BEGIN")?;
        ExplainTarget::Inserts(statement_set(parser)?)
    } else if let Some(replace) = create_table_verb(parser) {
        let table = create_table::parse(parser, source, false, replace)?;
        ExplainTarget::CreateTable(Box::new(table))
    } else {
        ExplainTarget::Query(parser.parse_query()?)
    };
    Ok(Statement::Explain(Explain {
        changelog_mode,
        json_plan,
        plan_advice,
        target,
    }))
}

fn create_table_verb(parser: &mut Parser) -> Option<Replace> {
    let verbs = [
        ("CREATE TABLE", Replace::No),
        ("CREATE OR REPLACE TABLE", Replace::IfThere),
        ("REPLACE TABLE", Replace::MustBeThere),
    ];
    words::choose(parser, verbs)
}

/// SET, SET 'key' = 'value', SET key = value
fn set(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    words::expect(parser, "SET")?;
    let token = parser.peek_token();
    let location = token.span.start;
    let key = match &token.token {
        Token::SemiColon | Token::EOF => return Ok(Statement::ShowSettings),
        Token::Word(_) => unquoted(parser, source, &Token::Eq),
        _ => words::string(parser, "a key in single quotes")?,
    };
    parser.expect_token(&Token::Eq)?;
    let value = match parser.peek_token_ref().token {
        Token::SingleQuotedString(_) | Token::UnicodeStringLiteral(_) => {
            words::string(parser, "a value in single quotes")?
        }
        Token::SemiColon | Token::EOF => {
            return words::expected(parser, "a value in single quotes");
        }
        _ => unquoted(parser, source, &Token::SemiColon),
    };
    Ok(Statement::Set {
        key,
        value,
        location,
    })
}

/// RESET, RESET 'key', RESET key
fn reset(parser: &mut Parser, source: &Source<'_>) -> Parsed<Statement> {
    words::expect(parser, "RESET")?;
    let token = parser.peek_token();
    let key = match &token.token {
        Token::SemiColon | Token::EOF => return Ok(Statement::Reset(None)),
        Token::Word(_) => unquoted(parser, source, &Token::SemiColon),
        _ => words::string(parser, "a key in single quotes")?,
    };
    Ok(Statement::Reset(Some((key, token.span.start))))
}

/// The text up to a token or the end of the statement: `parallelism.default`, `10s`.
fn unquoted(parser: &mut Parser, source: &Source<'_>, end: &Token) -> String {
    let start = parser.peek_token_ref().span.start;
    loop {
        let token = parser.peek_token_ref();
        if token.token == *end || matches!(token.token, Token::SemiColon | Token::EOF) {
            let text = source.between(start, token.span.start);
            return text.trim_end().to_owned();
        }
        parser.advance_token();
    }
}

/// USE CATALOG c, USE [c.]d
fn use_(parser: &mut Parser) -> Parsed<Statement> {
    words::expect(parser, "USE")?;
    let (catalog, database) = if accept(parser, "CATALOG") {
        (Some(words::identifier(parser)?), None)
    } else {
        (None, Some(words::object_name(parser)?))
    };
    Ok(Statement::Use { catalog, database })
}
