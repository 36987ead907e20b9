use weir_proto::v1::{
    self,
    python_function::{Code, Kind},
};

use super::fake::{Fake, assert_refused, graph, operators, session, session_with};
use crate::java::functions_of;
use crate::session_tests::rows;

#[test]
fn a_session_lists_its_jars() {
    let script = "SET 'pipeline.jars' = 'b.jar;flink-json.jar'; ADD JAR 'c.jar'; ADD JAR 'b.jar';
        REMOVE JAR 'a.jar'; SHOW JARS";
    assert_eq!(rows(&mut session(), script), ["b.jar", "c.jar"]);
    assert_eq!(graph(&mut session(), "SELECT 1").java, None);
}

#[test]
fn each_call_has_its_own_signature() {
    let query = "SELECT same(s), same(COUNT(*)) FROM t GROUP BY same(s)";
    let graph = graph(&mut session(), query);
    let types = Vec::from_iter(functions_of(&graph).map(|function| function.result_type.as_str()));
    assert_eq!(types, ["STRING", "BIGINT NOT NULL"]);
    assert_eq!(graph.python, None);
    let java = graph.java.unwrap();
    assert_eq!((java.flink_version.as_str(), java.jars.len()), ("2.3", 1));
}

#[test]
fn a_nested_call_keeps_its_declared_nullability() {
    let graph = graph(&mut session(), "SELECT same(same(COUNT(*))) FROM t");
    let types = Vec::from_iter(functions_of(&graph).map(|function| function.result_type.as_str()));
    assert_eq!(types, ["BIGINT NOT NULL"; 2]);
}

#[test]
fn a_call_has_its_instance_and_literals() {
    let mut session = session();
    session.register_java_function("Own", "x.Same", vec![7]);
    let graph = graph(&mut session, "SELECT own(id, 'a', 1.5, X'0A', NULL) FROM t");
    let Some(Code::Java(call)) = &functions_of(&graph).next().unwrap().code else {
        panic!("not a Java call");
    };
    let literals = Vec::from_iter(
        call.arguments
            .iter()
            .map(|argument| argument.literal.as_deref()),
    );
    assert_eq!(literals, [None, Some("a"), Some("1.5"), Some("0a"), None]);
    assert!(call.arguments[4].is_null);
    assert_eq!(call.instance, [7_u8]);
}

#[test]
fn an_operator_has_one_language() {
    let mut session = session();
    let python = v1::PythonFunction {
        name: "py".to_owned(),
        code: Some(Code::Pickled(vec![1])),
        kind: Kind::Scalar.into(),
        result_type: "INT".to_owned(),
        ..Default::default()
    };
    session.register_python_function(python).unwrap();
    let query = "SELECT same(id), py(id), same(word) FROM t, LATERAL TABLE(words(s))";
    let graph = graph(&mut session, query);
    let names = operators(&graph).map(|operator| operator.name.as_str());
    let names = Vec::from_iter(names.filter(|name| name.starts_with(['J', 'P'])));
    assert_eq!(names, ["JavaCorrelate", "JavaCalc", "PythonCalc"]);
}

#[test]
fn a_rebuilt_jar_changes_only_the_fingerprint() {
    let [old, new] = ['1', '2'].map(|build| {
        let query = "SELECT same(s), COUNT(*) FROM t GROUP BY same(s)";
        graph(&mut session_with(Fake::built(build)), query)
    });
    let uids = |graph: &v1::JobGraph| {
        Vec::from_iter(operators(graph).map(|operator| operator.uid.clone()))
    };
    assert_eq!(uids(&old), uids(&new));
    let fingerprint =
        |graph: &v1::JobGraph| functions_of(graph).next().unwrap().fingerprint.clone();
    assert_ne!(fingerprint(&old), fingerprint(&new));
}

#[test]
fn wrong_calls_are_refused_by_name() {
    assert_refused(
        "SELECT words(s) FROM t",
        "column 8: 'words' is a table function",
    );
    assert_refused(
        "SELECT * FROM t, LATERAL TABLE(same(s))",
        "'same' is not a table function",
    );
    assert_refused(
        "SELECT middle(DISTINCT id) FROM t",
        "Java function 'middle' as an aggregate",
    );
    assert_refused(
        "REMOVE JAR 'a.jar'; SELECT same(1)",
        "(x.Same): the session has no jar",
    );
}
