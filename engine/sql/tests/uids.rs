//! Savepoints find their operators by UID. Add cases to `uids.sql`, but never change a UID there.

#![allow(clippy::unwrap_used, clippy::panic)]

use weir_proto::v1::PythonFunction;
use weir_proto::v1::python_function::{Code, Kind};
use weir_sql::{StatementResult, parse_script};

use crate::plans::session;

/// The UID of a query's sink, which depends on those of all other operators.
fn identities(script: &str) -> String {
    let mut session = session(include_str!("nexmark.sql"));
    for (name, kind) in [("f", Kind::Scalar), ("g", Kind::Table)] {
        let function = PythonFunction {
            name: name.to_owned(),
            code: Some(Code::Pickled(vec![1])),
            kind: kind.into(),
            result_type: "BIGINT".to_owned(),
            ..Default::default()
        };
        session.register_python_function(function).unwrap();
    }
    let statements = parse_script(script).unwrap();
    let results = statements
        .iter()
        .map(|statement| session.execute(statement).unwrap());
    let Some(StatementResult::Query(query)) = Vec::from_iter(results).pop() else {
        panic!("{script} does not end with a query");
    };
    let sink = query.graph.vertices.last().unwrap().chain.last().unwrap();
    sink.uid.clone()
}

#[test]
fn operators_keep_their_uids() {
    let cases = Vec::from_iter(include_str!("uids.sql").split("-- ").skip(1));
    assert!(!cases.is_empty());
    for case in cases {
        let (uid, script) = case.split_once('\n').unwrap();
        assert_eq!(identities(script), uid, "{script}");
    }
}

/// Release 0.3 planned each pair alike.
#[test]
fn a_corrected_cast_keeps_the_uids() {
    let table = "CREATE TABLE t (v VARCHAR(3), ts TIMESTAMP(0)) WITH ('connector' = 'datagen');";
    for (query, new, old) in [
        (
            "SELECT $ AS k, MAX(ts) FROM t GROUP BY $",
            "CAST(v AS VARCHAR(3))",
            "v",
        ),
        (
            "SELECT $ AS k, COUNT(*) FROM t WHERE v <> 'a' GROUP BY $",
            "CAST(v AS VARCHAR(3))",
            "v",
        ),
        (
            "SELECT $ AS v, ts FROM (SELECT DISTINCT * FROM t)",
            "CAST(v AS VARCHAR(3))",
            "v",
        ),
        (
            "SELECT DISTINCT v FROM t WHERE ts <= $",
            "'2026-01-01 23:59:59.999'",
            "'2026-01-01 23:59:59'",
        ),
    ] {
        let [new, old] =
            [new, old].map(|part| identities(&format!("{table} {}", query.replace('$', part))));
        assert_eq!(new, old, "{query}");
    }
}
