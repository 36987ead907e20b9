//! The properties that are derived for the graphs of earlier releases are those that the planner records.

use weir_connectors::CONNECTORS;
use weir_proto::v1;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};
use weir_tests::sql::case::{Expected, read_all};
use weir_tests::sql::run::script_to_plan;

/// The jobs of the statements before the first one that needs a cluster or a service.
fn graphs(script: &str) -> Vec<v1::JobGraph> {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let statements = parse_script(script).unwrap();
    let results = statements
        .iter()
        .map_while(|statement| session.execute(statement).ok());
    results
        .filter_map(|result| match result {
            StatementResult::Job(job) => Some(job.graph),
            StatementResult::Query(query) => Some(query.graph),
            _ => None,
        })
        .collect()
}

#[test]
fn derived_and_recorded_properties_agree_on_all_cases() {
    let mut cases = read_all().unwrap();
    cases.retain(|case| matches!(case.expected, Expected::Rows(_)));
    let (mut planned, mut differences) = (0, Vec::new());
    for case in &cases {
        let jdbc = "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://localhost/cases'";
        let graphs = graphs(&script_to_plan(case).replace("$JDBC", jdbc));
        planned += usize::from(!graphs.is_empty());
        // Only a cluster that stores the properties accepts a graph of version 5.
        for graph in graphs.iter().filter(|graph| graph.format_version < 5) {
            for vertex in &graph.vertices {
                let derived = weir_job::released::properties(graph, vertex);
                for (operator, derived) in vertex.chain.iter().zip(derived) {
                    let recorded = operator.properties.as_ref().unwrap();
                    if *recorded != derived {
                        let (case, operator) = (&case.name, &operator.name);
                        differences
                            .push(format!("{case}: {operator}\n  {recorded:?}\n  {derived:?}"));
                    }
                }
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(
        planned * 10 > cases.len() * 9,
        "only {planned} of {} cases were planned",
        cases.len()
    );
}
