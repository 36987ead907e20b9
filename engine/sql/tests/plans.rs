//! Whole queries against the texts of their plans. `WEIR_BLESS=1` writes the texts anew.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::collections::HashSet;
use std::path::Path;

use arrow::datatypes::Schema;
use weir_connectors::CONNECTORS;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::LogicalField;
use weir_proto::v1::{self, operator::Kind, window_aggregate::Phase};
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

const NEXMARK: &str = include_str!("nexmark.sql");

pub fn session(ddl: &str) -> Session {
    let mut session = Session::new(SessionDefaults {
        default_parallelism: 2,
        ..SessionDefaults::new(CONNECTORS)
    })
    .unwrap();
    for statement in parse_script(ddl).unwrap() {
        session.execute(&statement).unwrap();
    }
    session
}

pub fn run(session: &mut Session, sql: &str) -> Result<StatementResult, String> {
    let mut last = StatementResult::Ok(String::new());
    for statement in parse_script(sql).map_err(|error| error.to_string())? {
        last = session
            .execute(&statement)
            .map_err(|error| error.to_string())?;
    }
    Ok(last)
}

pub fn explain(session: &mut Session, sql: &str) -> String {
    match run(session, &format!("EXPLAIN CHANGELOG_MODE {sql}")) {
        Ok(StatementResult::Rows { rows, .. }) => {
            let lines: Vec<_> = rows.into_iter().flatten().flatten().collect();
            lines.join("\n") + "\n"
        }
        Ok(other) => panic!("EXPLAIN gave {other:?}"),
        Err(error) => panic!("{sql}\n{error}"),
    }
}

fn check(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("plans/{name}.txt"));
    if std::env::var_os("WEIR_BLESS").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(expected, text, "plan of {name}; WEIR_BLESS=1 accepts it");
}

#[test]
fn nexmark_queries_have_the_plans_we_know() {
    for (name, columns, query) in queries() {
        let mut session = session(NEXMARK);
        let sink = format!("CREATE TABLE out ({columns}) WITH ('connector' = 'blackhole')");
        run(&mut session, &sink).unwrap();
        let insert = format!("INSERT INTO out {query}");
        check(name, &explain(&mut session, &insert));
        match run(&mut session, &insert).unwrap() {
            StatementResult::Job(job) => check_graph(&job.graph),
            other => panic!("INSERT gave {other:?}"),
        }
    }
}

#[test]
fn other_queries_have_the_plans_we_know() {
    let mut session = session(NEXMARK);
    let minutes = "CREATE VIEW minutes AS SELECT window_start AS ws, window_end AS we, window_time AS wt, SUM(price) AS s \
        FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE)) \
        GROUP BY window_start, window_end, window_time";
    run(&mut session, minutes).unwrap();
    let mut text = String::new();
    for part in include_str!("shapes.sql").split("-- ").skip(1) {
        let (name, query) = part.split_once('\n').unwrap();
        let planned = match run(&mut session, query) {
            Ok(StatementResult::Query(planned)) => planned,
            other => panic!("{name}: {other:?}"),
        };
        check_graph(&planned.graph);
        let columns: Vec<_> = planned
            .schema
            .fields()
            .iter()
            .map(|field| {
                format!(
                    "{} {}",
                    field.name(),
                    LogicalField::from_field(field).unwrap()
                )
            })
            .collect();
        let plan = explain(&mut session, query);
        text.push_str(&format!("-- {name}\n{}\n{plan}", columns.join(", ")));
    }
    check("shapes", &text);
}

#[test]
fn processing_time_may_be_written_where_it_is_used() {
    let mut session = session(NEXMARK);
    for (query, part) in [
        (
            "SELECT auction, TUMBLE_START(PROCTIME(), INTERVAL '1' MINUTE), COUNT(*) FROM bid \
             GROUP BY auction, TUMBLE(PROCTIME(), INTERVAL '60' SECOND)",
            "size=60000 ms, processing time)]",
        ),
        (
            "SELECT auction, price FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY PROCTIME() DESC) AS n FROM bid) \
             WHERE n = 1",
            "keep=[LastRow]",
        ),
    ] {
        let plan = explain(&mut session, query);
        assert!(plan.contains(part), "{plan}");
    }
}

#[test]
fn windows_of_event_time_only_are_closed_by_a_watermark() {
    let mut session = session(NEXMARK);
    for (time, part) in [
        ("`dateTime`", "WindowAggregate(window=[attached]"),
        ("pt", "GroupAggregate("),
    ] {
        let counts = format!(
            "SELECT window_start, window_end, auction, COUNT(*) AS n \
             FROM TABLE(TUMBLE((SELECT *, PROCTIME() AS pt FROM bid), DESCRIPTOR({time}), INTERVAL '1' MINUTE)) \
             GROUP BY window_start, window_end, auction"
        );
        let query = format!(
            "SELECT window_start, window_end, MAX(n) FROM ({counts} UNION ALL {counts} HAVING COUNT(*) > 1) \
             GROUP BY window_start, window_end"
        );
        let plan = explain(&mut session, &query);
        assert!(plan.contains(part), "{plan}");
    }
}

#[test]
fn a_statement_set_reads_a_table_once() {
    let mut session = session(NEXMARK);
    let sinks = "CREATE TABLE a (id BIGINT, name STRING) WITH ('connector' = 'blackhole');
        CREATE TABLE b (n BIGINT, x STRING NOT NULL, m BIGINT) WITH ('connector' = 'blackhole');";
    run(&mut session, sinks).unwrap();
    let set = "STATEMENT SET BEGIN
        INSERT INTO a SELECT id, name FROM person;
        INSERT INTO b (m, x) SELECT auction, channel FROM bid WHERE price > 7;
        END";
    check("statement_set", &explain(&mut session, set));
}

#[test]
fn a_sink_that_gathers_rows_is_behind_an_exchange() {
    for (partitions, exchange, parallelism) in [
        ("PARTITIONED BY (channel)", "+- [hash channel] ", 2),
        ("", "+- [single] ", 1),
    ] {
        let mut session = session(NEXMARK);
        let lake = format!(
            "CREATE TABLE lake (price BIGINT, channel STRING) {partitions}
             WITH ('connector' = 'filesystem', 'path' = '/lake', 'format' = 'csv', 'auto-compaction' = 'true')"
        );
        run(&mut session, &lake).unwrap();
        let insert = "INSERT INTO lake SELECT price, channel FROM bid";
        let plan = explain(&mut session, insert);
        let lines: Vec<_> = plan.lines().collect();
        let end = format!(" parallelism={parallelism}");
        assert!(lines[0].ends_with(&end), "{plan}");
        assert!(lines[1].starts_with(exchange), "{plan}");
    }
}

#[test]
fn tables_may_have_a_parallelism_of_their_own() {
    let mut session = session(NEXMARK);
    let tables = "CREATE TABLE narrow (n BIGINT) WITH ('connector' = 'print', 'sink.parallelism' = '1');
        CREATE TABLE plain (n BIGINT) WITH ('connector' = 'print');
        CREATE TABLE made (n BIGINT) WITH ('connector' = 'datagen', 'scan.parallelism' = '1');
        CREATE TABLE totals (auction BIGINT, n BIGINT, PRIMARY KEY (auction) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = 't',
          'properties.bootstrap.servers' = 'b:1', 'key.format' = 'json', 'value.format' = 'json', 'sink.parallelism' = '3');";
    run(&mut session, tables).unwrap();
    let totals = "INSERT INTO totals SELECT auction, COUNT(*) FROM bid GROUP BY auction";
    let updates = "INSERT INTO narrow SELECT COUNT(*) FROM bid GROUP BY auction";
    for (insert, first, last, exchange) in [
        (
            "INSERT INTO narrow SELECT price FROM bid",
            2,
            1,
            v1::Partitioning::Rebalance,
        ),
        (
            "INSERT INTO plain SELECT n FROM made",
            1,
            2,
            v1::Partitioning::Rebalance,
        ),
        (totals, 2, 3, v1::Partitioning::Hash),
        (updates, 2, 1, v1::Partitioning::Global),
    ] {
        let Ok(StatementResult::Job(job)) = run(&mut session, insert) else {
            panic!("{insert}");
        };
        let widths: Vec<u32> = job.graph.vertices.iter().map(|v| v.parallelism).collect();
        assert_eq!(
            (widths.first(), widths.last()),
            (Some(&first), Some(&last)),
            "{insert}"
        );
        assert!(explain(&mut session, insert).contains("+- ["), "{insert}");
        let edge = job.graph.edges.last().unwrap();
        assert_eq!(edge.partitioning(), exchange, "{insert}");
    }
}

#[test]
fn a_table_with_another_key_than_the_query_gets_one_row_a_key() {
    let mut session = session(NEXMARK);
    let sink = "CREATE TABLE sellers (id BIGINT, name STRING, n BIGINT, PRIMARY KEY (id) NOT ENFORCED)
        WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://localhost/x', 'table-name' = 'sellers')";
    run(&mut session, sink).unwrap();
    let joined = "INSERT INTO sellers SELECT p.id, p.name, a.n FROM person p
        LEFT JOIN (SELECT seller, COUNT(*) AS n FROM auction GROUP BY seller) a ON p.id = a.seller";
    let added = "INSERT INTO sellers SELECT id, name, 1 FROM person";
    let first = format!("{added} ON CONFLICT DO NOTHING");
    let grouped = "INSERT INTO sellers SELECT seller, 'x', COUNT(*) FROM auction GROUP BY seller";
    // A seller whose dearest category changes moves from one partition to another.
    let top = |partition: &str| {
        format!(
            "INSERT INTO sellers SELECT seller, 'x', n FROM (
                SELECT *, ROW_NUMBER() OVER (PARTITION BY {partition} ORDER BY n DESC) AS place FROM (
                    SELECT seller, MAX(category) AS category, COUNT(*) AS n FROM auction GROUP BY seller))
            WHERE place <= 3"
        )
    };
    let (moving, staying) = (top("category"), top("seller"));
    for (insert, expected) in [
        (moving.as_str(), true),
        (staying.as_str(), false),
        (joined, true),
        (first.as_str(), true),
        (added, false),
        (grouped, false),
    ] {
        let plan = explain(&mut session, insert);
        assert_eq!(
            plan.contains("upsertMaterialize=[true]"),
            expected,
            "{plan}"
        );
        match run(&mut session, insert).unwrap() {
            StatementResult::Job(job) => check_graph(&job.graph),
            other => panic!("INSERT gave {other:?}"),
        }
    }
    let error = run(&mut session, &format!("{joined} ON CONFLICT DO ERROR")).unwrap_err();
    assert!(error.contains("DO ERROR is not supported yet"), "{error}");
    let strict = format!("SET 'table.exec.sink.require-on-conflict' = 'true'; {joined}");
    let error = run(&mut session, &strict).unwrap_err();
    assert!(error.contains("ON CONFLICT DO DEDUPLICATE"), "{error}");
    run(
        &mut session,
        "SET 'table.exec.sink.upsert-materialize' = 'NONE'",
    )
    .unwrap();
    assert!(!explain(&mut session, joined).contains("upsertMaterialize"));
}

/// The uid of the job's GROUP BY.
fn aggregate_uid(query: &str) -> String {
    let Ok(StatementResult::Query(planned)) = run(&mut session(NEXMARK), query) else {
        panic!("{query}");
    };
    let operators = planned
        .graph
        .vertices
        .iter()
        .flat_map(|vertex| &vertex.chain);
    let mut aggregates =
        operators.filter(|operator| matches!(operator.kind, Some(Kind::GroupAggregate(_))));
    aggregates.next().unwrap().uid.clone()
}

#[test]
fn state_is_found_again_after_an_edit_behind_it() {
    let uid = aggregate_uid("SELECT auction, SUM(price) FROM bid GROUP BY auction");
    let behind =
        "SELECT SUM(price) / 2, auction AS a FROM bid GROUP BY auction HAVING SUM(price) > 5";
    assert_eq!(uid, aggregate_uid(behind));
    // Somebody else reads the table too: the condition on event_type moves out of the source.
    let mut session = session(NEXMARK);
    let set = "CREATE TABLE a (id BIGINT, s BIGINT) WITH ('connector' = 'blackhole');
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO a SELECT id, reserve FROM auction;
        INSERT INTO a SELECT auction, SUM(price) FROM bid GROUP BY auction;
        END";
    let Ok(StatementResult::Job(job)) = run(&mut session, set) else {
        panic!("{set}");
    };
    let mut operators = job.graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    assert!(operators.any(|operator| operator.uid == uid));
    for other in [
        "SELECT bidder, SUM(price) FROM bid GROUP BY bidder",
        "SELECT auction, SUM(bidder) FROM bid GROUP BY auction",
        "SELECT auction, SUM(price) FROM bid WHERE price > 3 GROUP BY auction",
    ] {
        assert_ne!(uid, aggregate_uid(other), "{other}");
    }
}

#[test]
fn the_order_of_statements_decides_nothing_about_state() {
    let inserts = [
        "INSERT INTO a SELECT auction, SUM(price) FROM bid GROUP BY auction;",
        "INSERT INTO b SELECT bidder, COUNT(*) FROM bid WHERE price > 3 GROUP BY bidder;",
        "INSERT INTO c SELECT p.id, a.reserve FROM person p JOIN auction a ON p.id = a.seller;",
        "INSERT INTO a SELECT id, id FROM person;",
    ];
    let tables = ["a", "b", "c"].map(|name| {
        format!("CREATE TABLE {name} (id BIGINT, n BIGINT) WITH ('connector' = 'print');")
    });
    let uids = |order: &[usize]| {
        let set: String = order.iter().map(|at| inserts[*at]).collect();
        let script = format!("{} EXECUTE STATEMENT SET BEGIN {set} END;", tables.concat());
        let Ok(StatementResult::Job(job)) = run(&mut session(NEXMARK), &script) else {
            panic!("{script}");
        };
        let operators = job.graph.vertices.iter().flat_map(|vertex| &vertex.chain);
        let mut uids: Vec<_> = operators
            .map(|operator| (operator.name.clone(), operator.uid.clone()))
            .collect();
        uids.sort();
        uids
    };
    let all = uids(&[0, 1, 2, 3]);
    assert_eq!(all, uids(&[3, 2, 1, 0]));
    assert_eq!(all, uids(&[1, 3, 0, 2]));
}

#[test]
fn settings_reach_the_graph() {
    let set = "SET 'execution.checkpointing.interval' = '3 s';
        SET 'table.exec.state.ttl' = '1 h';
        SET 'table.exec.mini-batch.enabled' = 'true';
        SELECT auction, COUNT(*) FROM bid GROUP BY auction";
    let Ok(StatementResult::Query(planned)) = run(&mut session(NEXMARK), set) else {
        panic!("{set}");
    };
    let graph = planned.graph;
    assert_eq!(graph.checkpoint.unwrap().interval_ms, 3000);
    assert!(graph.bounded && planned.changelog);
    assert_eq!(planned.upsert_key, [0]);
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let aggregates: Vec<_> = operators
        .filter_map(|operator| match &operator.kind {
            Some(Kind::GroupAggregate(aggregate)) => {
                Some((aggregate.phase(), aggregate.state_ttl_ms))
            }
            _ => None,
        })
        .collect();
    assert_eq!(
        aggregates,
        [(Phase::Local, 3_600_000), (Phase::Global, 3_600_000)]
    );
}

#[test]
fn a_hint_reaches_joins_in_parentheses() {
    let sql = "SELECT /*+ STATE_TTL('a' = '1 h', 'b' = '2 h', 'p' = '3 h') */ a.id FROM auction AS a \
        JOIN (bid AS b JOIN person AS p ON b.bidder = p.id) ON a.id = b.auction";
    let Ok(StatementResult::Query(planned)) = run(&mut session(NEXMARK), sql) else {
        panic!("{sql}");
    };
    let vertices = planned.graph.vertices.iter();
    let kept = vertices
        .flat_map(|vertex| &vertex.chain)
        .filter_map(|operator| match &operator.kind {
            Some(Kind::Join(join)) => Some((join.left_ttl_ms, join.right_ttl_ms)),
            _ => None,
        });
    let mut kept: Vec<_> = kept.collect();
    kept.sort_unstable();
    // What the join in parentheses gives is no table of the hint.
    assert_eq!(kept, [(3_600_000, 0), (7_200_000, 10_800_000)]);
}

/// What a task manager relies on: edges go forward, uids are unique, every expression can be read again over the schema it is for.
fn check_graph(graph: &v1::JobGraph) {
    let mut uids = HashSet::new();
    for operator in graph.vertices.iter().flat_map(|vertex| &vertex.chain) {
        assert!(uids.insert(operator.uid.clone()), "{}", operator.name);
    }
    for edge in &graph.edges {
        assert!(edge.source_vertex < edge.target_vertex);
    }
    for vertex in &graph.vertices {
        let mut input = graph
            .edges
            .iter()
            .find(|edge| edge.target_vertex == vertex.id)
            .map(|edge| decode_schema(&edge.schema).unwrap());
        for operator in &vertex.chain {
            let output = match operator.output_schema.as_slice() {
                [] => None,
                bytes => Some(decode_schema(bytes).unwrap()),
            };
            check_operator(
                operator.kind.as_ref().unwrap(),
                input.as_deref(),
                output.as_deref(),
            );
            input = output;
        }
    }
}

fn check_operator(kind: &Kind, input: Option<&Schema>, output: Option<&Schema>) {
    match kind {
        Kind::Source(source) => {
            let read = decode_schema(&source.read_schema).unwrap();
            let output = output.unwrap();
            check_projection(&source.projection, &read, output);
            source
                .filter
                .iter()
                .for_each(|filter| decode(filter, output));
            let watermark = source.watermark.as_ref().unwrap();
            decode(watermark.expr.as_ref().unwrap(), output);
        }
        Kind::Calc(calc) => {
            check_projection(&calc.projection, input.unwrap(), output.unwrap());
            calc.filter
                .iter()
                .for_each(|filter| decode(filter, input.unwrap()));
        }
        _ => {}
    }
}

fn check_projection(exprs: &[v1::NamedExpr], input: &Schema, output: &Schema) {
    if exprs.is_empty() {
        return;
    }
    assert_eq!(exprs.len(), output.fields().len());
    for (named, field) in exprs.iter().zip(output.fields()) {
        let expr = named.expr.as_ref().unwrap();
        let physical = weir_expr::codec::decode(expr, input).unwrap();
        let data_type = physical.data_type(input).unwrap();
        assert_eq!(&data_type, field.data_type(), "{}", expr.text);
    }
}

fn decode(expr: &v1::Expr, schema: &Schema) {
    weir_expr::codec::decode(expr, schema).unwrap();
}

/// Name, columns of the sink, query.
fn queries() -> Vec<(&'static str, &'static str, &'static str)> {
    QUERIES
        .split("\n-- ")
        .map(|part| {
            let mut lines = part.trim_start_matches("-- ").splitn(3, '\n');
            let mut next = || lines.next().unwrap().trim();
            (next(), next(), next())
        })
        .collect()
}

const QUERIES: &str = include_str!("nexmark_queries.sql");
