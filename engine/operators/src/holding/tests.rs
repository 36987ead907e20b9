//! Random changes of a table `(k, v)` pass through each kind of operator, with restores and rescales between the batches.
//! An operator fails where `v` is 0. The model knows only the final table.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use bytes::Bytes;
use datafusion_expr::Operator as Binary;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{BinaryExpr, Column, lit};
use proptest::prelude::*;
use weir_dataflow::held::lifecycle::{self, Agreement, HELD_LIST};
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::testing::{Harness, HarnessSnapshot};
use weir_dataflow::{Operator, OperatorInfo, OperatorStates, Result};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::jar::JarSink;
use crate::testing::{
    Cluster, Fixture, fold, group_spec, integers, join_spec, multi_join_spec, order_by, over_calls,
    parse, sorted,
};

const KEYS: i64 = 6;

struct Case {
    name: &'static str,
    fixture: Fixture,
    /// The input has no `-U` rows, and the output is applied by its first column.
    has_upserts: bool,
    /// The input rows for a row of the table.
    input: fn(i64, i64) -> Vec<String>,
    /// The output rows for a row that does not fail.
    output: fn(i64, i64) -> Vec<String>,
    /// The dead letters for a row that fails.
    letters: usize,
}

fn column(index: usize) -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new("n", index))
}

fn quotient() -> Arc<dyn PhysicalExpr> {
    Arc::new(BinaryExpr::new(lit(12_i64), Binary::Divide, column(1)))
}

fn encoded(expr: &Arc<dyn PhysicalExpr>) -> v1::Expr {
    weir_expr::codec::encode(expr, "12 / v").unwrap()
}

fn is_positive() -> Option<v1::Expr> {
    let test: Arc<dyn PhysicalExpr> = Arc::new(BinaryExpr::new(quotient(), Binary::Gt, lit(0_i64)));
    Some(encoded(&test))
}

fn plain(k: i64, v: i64) -> Vec<String> {
    vec![format!("{k} {v}")]
}

fn calc(name: &'static str, has_upserts: bool) -> Case {
    let named = |expr| v1::NamedExpr {
        name: "n".to_owned(),
        expr: Some(encoded(&expr)),
    };
    let spec = v1::Calc {
        projection: vec![named(column(0)), named(quotient())],
        ..Default::default()
    };
    Case {
        name,
        fixture: Fixture::new(Kind::Calc(spec), &[integers(2)], integers(2)),
        has_upserts,
        input: plain,
        output: |k, v| plain(k, 12 / v),
        letters: 1,
    }
}

fn sink(name: &'static str, has_upserts: bool) -> Case {
    let field = Field::new("n", DataType::Int64, false);
    let table: SchemaRef = Arc::new(Schema::new(vec![field; 2]));
    let spec = v1::Sink {
        schema: encode_schema(&table),
        not_null: vec![0, 1],
        ..Default::default()
    };
    Case {
        name,
        fixture: Fixture::new(Kind::Sink(spec), &[integers(2)], table),
        has_upserts,
        input: |k, v| match v {
            0 => vec![format!("{k} null")],
            _ => plain(k, v),
        },
        output: plain,
        letters: 1,
    }
}

/// Every other input has the row `(k, 7)` twice.
fn joins() -> [Case; 2] {
    let join = v1::Join {
        condition: is_positive(),
        ..join_spec(v1::JoinKind::Inner, true)
    };
    let multi_join = v1::MultiJoin {
        condition: is_positive(),
        ..multi_join_spec(true)
    };
    [
        Case {
            name: "join",
            fixture: Fixture::new(Kind::Join(join), &vec![integers(2); 2], integers(4)),
            has_upserts: false,
            input: plain,
            output: |k, v| vec![format!("{k} {v} {k} 7"); 2],
            letters: 2,
        },
        Case {
            name: "multi-way join",
            fixture: Fixture::new(
                Kind::MultiJoin(multi_join),
                &vec![integers(2); 3],
                integers(6),
            ),
            has_upserts: false,
            input: plain,
            output: |k, v| vec![format!("{k} {v} {k} 7 {k} 7"); 4],
            letters: 4,
        },
    ]
}

/// Two of these overflow.
fn summand(v: i64) -> i64 {
    if v == 0 { i64::MAX } else { v }
}

fn sums() -> [Case; 2] {
    let group = group_spec(&["SUM 1"], true);
    let over = v1::OverAggregate {
        partition_columns: vec![0],
        calls: over_calls(&["SUM 1"]),
        order: Some(order_by(0, false)),
        input_retracts: true,
        emit_update_before: true,
        ..Default::default()
    };
    [
        Case {
            name: "GROUP BY",
            fixture: Fixture::new(Kind::GroupAggregate(group), &[integers(2)], integers(2)),
            has_upserts: false,
            input: |k, v| vec![format!("{k} {}", summand(v)); 2],
            output: |k, v| plain(k, 2 * v),
            letters: 1,
        },
        Case {
            name: "OVER",
            fixture: Fixture::new(Kind::OverAggregate(over), &[integers(2)], integers(3)),
            has_upserts: false,
            input: |k, v| vec![format!("{k} {}", summand(v)); 2],
            output: |k, v| vec![format!("{k} {v} {}", 2 * v); 2],
            letters: 2,
        },
    ]
}

/// All subtasks of the operator, and what the runtime does with their held rows.
struct Job<'a> {
    case: &'a Case,
    has_table: bool,
    cluster: Cluster,
    infos: Vec<OperatorInfo>,
    changes: Vec<String>,
}

impl<'a> Job<'a> {
    fn start(case: &'a Case, has_table: bool) -> Self {
        let mut job = Self {
            case,
            has_table,
            cluster: case.fixture.cluster(&[0], 0),
            infos: Vec::new(),
            changes: Vec::new(),
        };
        let empty = HarnessSnapshot {
            keyed: Vec::new(),
            states: OperatorStates::default(),
            taken_ms: 0,
        };
        job.restore(&empty, 2);
        for input in 1..case.fixture.inputs.len() {
            let partners = Vec::from_iter((0..2 * KEYS).map(|row| format!("{} 7", row / 2)));
            job.push(input, &partners);
        }
        job
    }

    fn operator(&self) -> Box<dyn Operator> {
        match &self.case.fixture.kind {
            Kind::Sink(spec) => Box::new(JarSink::new(spec).unwrap()),
            _ => self.case.fixture.operator(),
        }
    }

    fn restore(&mut self, snapshot: &HarnessSnapshot, parallelism: u32) {
        let key = v1::RowKey { columns: vec![0] };
        let mut spec = v1::Operator {
            holding: Some(v1::Holding {
                upsert_key: self.case.has_upserts.then_some(key),
                needs_every_row: false,
            }),
            ..Default::default()
        };
        if self.has_table {
            spec.set_dead_letters(v1::DeadLetters::Dropped);
        }
        self.cluster.subtasks.clear();
        self.infos.clear();
        for subtask in 0..parallelism {
            let mut context = self.case.fixture.context(subtask, parallelism);
            context.info.row_problems = RowProblems::default().of_operator(&spec);
            context.restored = snapshot.states.clone();
            lifecycle::restore(&context).unwrap();
            self.infos.push(context.info.clone());
            let harness = Harness::restore(self.operator(), context, snapshot).unwrap();
            self.cluster.subtasks.push(harness);
        }
    }

    /// The inputs do not agree at this snapshot, as at an unaligned checkpoint.
    fn restart(&mut self, parallelism: u32) {
        let (mut keyed, mut lists) = (Vec::new(), Vec::new());
        for (subtask, info) in self.cluster.subtasks.iter_mut().zip(&self.infos) {
            let snapshot = subtask.snapshot().unwrap();
            keyed.extend(snapshot.keyed);
            lists.extend(snapshot.states.into_inner());
            lists.extend(lifecycle::snapshot(info).unwrap().into_inner());
        }
        let snapshot = HarnessSnapshot {
            keyed,
            states: OperatorStates::from_parts(lists),
            taken_ms: 0,
        };
        self.restore(&snapshot, parallelism);
    }

    fn push(&mut self, input: usize, rows: &[String]) {
        let batch = parse(&integers(2), &rows.join("\n"));
        self.cluster.push_to(input, &batch);
        for subtask in &mut self.cluster.subtasks {
            subtask.finish_batch().unwrap();
        }
        self.changes.extend(self.cluster.rows());
    }

    /// Returns the number of dead letters.
    fn end(&self) -> Result<usize> {
        for info in &self.infos {
            lifecycle::decide(info, Agreement::End)?;
        }
        let mut findings: Vec<Bytes> = Vec::new();
        for _ in 0..3 {
            let previous = std::mem::take(&mut findings);
            for info in &self.infos {
                findings.extend_from_slice(lifecycle::audit(info, &previous, true)?.get(HELD_LIST));
            }
        }
        let mut letters = 0;
        for info in &self.infos {
            assert!(info.row_problems.held().unwrap().is_empty());
            letters += info.row_problems.take_dead_letters().len();
        }
        Ok(letters)
    }

    fn result(&self) -> Vec<String> {
        if !self.case.has_upserts {
            return fold(&self.changes);
        }
        let mut rows = BTreeMap::new();
        for change in &self.changes {
            let (kind, row) = change.split_once(' ').unwrap();
            let (key, _) = row.split_once(' ').unwrap();
            if kind == "-D" {
                rows.remove(key);
            } else {
                rows.insert(key, row.to_owned());
            }
        }
        sorted(rows.into_values().collect())
    }
}

/// Sets or deletes some keys in one batch, and may restart at another parallelism afterwards.
type Step = (Vec<(i64, Option<i64>)>, Option<u32>);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let change = (0..KEYS, prop::option::weighted(0.8, 0..4_i64));
    let step = (
        prop::collection::vec(change, 1..6),
        prop::option::weighted(0.4, 1..4_u32),
    );
    prop::collection::vec(step, 1..8)
}

fn check(case: &Case, steps: &[Step], has_table: bool) {
    let mut job = Job::start(case, has_table);
    let mut table = BTreeMap::new();
    for (changes, restart) in steps {
        let mut rows = Vec::new();
        for (k, v) in changes {
            let mut put = |kind: &str, v: i64| {
                let inputs = (case.input)(*k, v).into_iter();
                rows.extend(inputs.map(|row| format!("{kind} {row}")));
            };
            match (table.remove(k), *v) {
                (None, None) => {}
                (None, Some(new)) => put("+I", new),
                (Some(old), None) => put("-D", old),
                (Some(old), Some(new)) => {
                    if !case.has_upserts {
                        put("-U", old);
                    }
                    put("+U", new);
                }
            }
            table.extend(v.map(|v| (*k, v)));
        }
        job.push(0, &rows);
        if let Some(parallelism) = restart {
            job.restart(*parallelism);
        }
    }
    let name = case.name;
    let failing = table.values().filter(|v| **v == 0).count();
    let ended = job.end();
    if failing > 0 && !has_table {
        assert!(ended.unwrap_err().is_fatal(), "{name}");
        return;
    }
    assert_eq!(ended.unwrap(), failing * case.letters, "{name}");
    let passing = table.iter().filter(|(_, v)| **v != 0);
    let expected = passing.flat_map(|(k, v)| (case.output)(*k, *v));
    assert_eq!(job.result(), sorted(expected.collect()), "{name}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn only_the_rows_that_stay_are_errors(steps in steps()) {
        let row_by_row = [
            calc("Calc", false),
            calc("Calc over upserts", true),
            sink("sink", false),
            sink("sink of upserts", true),
        ];
        for case in row_by_row.into_iter().chain(joins()).chain(sums()) {
            check(&case, &steps, false);
            check(&case, &steps, true);
        }
    }
}

#[test]
fn the_retraction_of_a_dead_letter_does_no_harm() {
    let case = calc("Calc", false);
    let mut job = Job::start(&case, true);
    job.push(0, &["+I 1 0".to_owned()]);
    assert_eq!(job.end().unwrap(), 1);
    job.push(0, &["-U 1 0".to_owned(), "+U 1 4".to_owned()]);
    assert_eq!(job.end().unwrap(), 0);
    assert_eq!(job.changes, ["+U 1 3"]);
}

#[test]
fn a_failing_retraction_of_a_row_that_was_not_held_is_an_error() {
    let case = calc("Calc", false);
    let mut job = Job::start(&case, false);
    let pushed = job.cluster.subtasks[0].push(0, parse(&integers(2), "-D 1 0"));
    assert!(pushed.unwrap_err().is_fatal());
}

#[test]
fn a_pair_is_cancelled_after_a_dead_letter_table_is_added_or_removed() {
    for case in joins() {
        for had_table in [false, true] {
            let mut job = Job::start(&case, had_table);
            job.push(0, &["+I 1 0".to_owned()]);
            job.has_table = !had_table;
            job.restart(2);
            job.push(0, &["-D 1 0".to_owned()]);
            assert_eq!(job.end().unwrap(), 0, "{}", case.name);
        }
    }
}
