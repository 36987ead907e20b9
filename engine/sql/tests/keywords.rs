//! Every word that Flink does not reserve can be a name.
#![allow(clippy::unwrap_used)]

use weir_sql::{Statement, parse_script};

/// `@` stands for the word.
const QUERIES: &str = "
    SELECT @ FROM @;
    SELECT a @ FROM t @ WHERE @.a = 1;
    SELECT @.@ FROM (SELECT a, 1 @ FROM t) @ JOIN @ u ON @.@ = u.@;
    SELECT @ + 1 FROM t, @ WHERE @ > 1 AND a IN (1, @) GROUP BY a, @ ORDER BY a, @ LIMIT 1;
    WITH @ AS (SELECT a AS @ FROM t) SELECT DISTINCT @ FROM @;
    SELECT SUM(@) FROM t @ JOIN db.@ u ON @.a = u.@;
    CREATE TABLE @ (@ INT)";

/// The syntax trees of the queries as text, in which keywords are in upper case.
fn parsed(word: &str) -> weir_sql::Result<String> {
    let statements = parse_script(&QUERIES.replace('@', word))?.into_iter();
    let queries = statements.map(|parsed| match parsed.statement {
        Statement::Query(query) => query.to_string(),
        _ => String::new(),
    });
    Ok(queries.collect())
}

#[test]
fn unreserved_words_are_names_of_tables_columns_and_aliases() {
    let expected = parsed("plain_name").unwrap();
    let lines = include_str!("unreserved_words.txt").lines().skip(1);
    for word in lines.flat_map(str::split_whitespace) {
        assert_eq!(parsed(word), Ok(expected.replace("plain_name", word)));
    }
}

#[test]
fn clauses_of_other_dialects_are_still_refused_by_name() {
    for (query, name) in [
        ("SELECT TOP 3 a FROM t", "TOP"),
        ("SELECT a FROM t SORT BY a", "SORT BY"),
        ("SELECT a FROM t CLUSTER BY a", "CLUSTER BY"),
    ] {
        let error = parse_script(query).unwrap_err();
        assert!(error.message.contains(name), "{query}: {error}");
    }
}
