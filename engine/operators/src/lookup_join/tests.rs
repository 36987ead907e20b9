use std::future::Future;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::Poll;

use arrow::array::{AsArray, Int64Array, StringArray};
use arrow::datatypes::Int64Type;
use weir_dataflow::LookupFuture;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::testing::{Harness, schema};

use super::*;
use crate::testing::{parse, side_by_side};

/// Key k has k % 3 rows, if it is answered at all.
#[derive(Default)]
struct Table {
    /// The keys of each request.
    asked: Mutex<Vec<Vec<i64>>>,
    /// So many requests may be answered; `None`: all.
    allowed: Arc<Mutex<Option<usize>>>,
    broken: bool,
    /// A key whose record cannot be decoded.
    undecodable: Option<i64>,
}

struct Answer {
    allowed: Arc<Mutex<Option<usize>>>,
    rows: Option<Result<LookupRows>>,
}

impl Future for Answer {
    type Output = Result<LookupRows>;

    fn poll(mut self: Pin<&mut Self>, _: &mut std::task::Context<'_>) -> Poll<Self::Output> {
        let mut allowed = self.allowed.lock().unwrap();
        match &mut *allowed {
            Some(0) => return Poll::Pending,
            Some(left) => *left -= 1,
            None => {}
        }
        drop(allowed);
        Poll::Ready(self.rows.take().unwrap())
    }
}

fn side() -> SchemaRef {
    schema(&[("id", DataType::Int64), ("k", DataType::Int64)])
}

fn table() -> SchemaRef {
    schema(&[("v", DataType::Utf8), ("k", DataType::Int64)])
}

impl LookupTable for Table {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        let asked = keys.column(0).as_primitive::<Int64Type>().values().to_vec();
        self.asked.lock().unwrap().push(asked.clone());
        let (mut numbers, mut values, mut found) = (Vec::new(), Vec::new(), Vec::new());
        // Rows of several keys come in any order.
        for copy in 0..3 {
            for (number, key) in asked.iter().enumerate().filter(|(_, key)| copy < **key % 3) {
                numbers.push(number as u32);
                values.push(format!("v{copy}"));
                found.push(*key);
            }
        }
        let columns: Vec<ArrayRef> = vec![
            Arc::new(StringArray::from(values)),
            Arc::new(Int64Array::from(found)),
        ];
        let is_undecodable = self.undecodable.is_some_and(|key| asked.contains(&key));
        let rows = match self.broken {
            _ if is_undecodable => Err(Error::Data("bad record".to_owned())),
            true => Err(Error::External {
                system: "test",
                message: "is down".to_owned(),
            }),
            false => Ok(LookupRows {
                keys: numbers,
                rows: RecordBatch::try_new(table(), columns).unwrap(),
            }),
        };
        Box::pin(Answer {
            allowed: Arc::clone(&self.allowed),
            rows: Some(rows),
        })
    }

    fn max_keys(&self) -> usize {
        2
    }
}

fn open(kind: JoinKind, table_of: &Arc<Table>) -> Harness {
    open_with(kind, table_of, RowProblems::default())
}

fn open_with(kind: JoinKind, table_of: &Arc<Table>, problems: RowProblems) -> Harness {
    let spec = v1::LookupJoin {
        kind: kind.into(),
        table: Some(v1::Source {
            read_schema: encode_schema(&table()),
            ..v1::Source::default()
        }),
        left_keys: vec![1],
        table_keys: vec![1],
        capacity: 2,
        ..v1::LookupJoin::default()
    };
    let operator = LookupJoinOperator::new(spec, table_of.clone()).unwrap();
    let output = side_by_side(&[side(), table()]);
    let mut context = weir_dataflow::testing::open_context(vec![side()], output, 0, 1);
    context.info.row_problems = problems;
    Harness::open_with(Box::new(operator), context).unwrap()
}

#[test]
fn rows_stay_in_order_with_all_that_their_key_has() {
    let table = Arc::new(Table::default());
    let input = "1 5; 2 4; 3 null; 4 3; -D 5 5; 6 7";
    let mut harness = open(JoinKind::Left, &table);
    harness.push(0, parse(&side(), input)).unwrap();
    assert_eq!(
        harness.rows().unwrap(),
        [
            "+I 1 5 v0 5",
            "+I 1 5 v1 5",
            "+I 2 4 v0 4",
            "+I 3 null null null",
            "+I 4 3 null null",
            "-D 5 5 v0 5",
            "-D 5 5 v1 5",
            "+I 6 7 v0 7",
        ]
    );
    assert_eq!(*table.asked.lock().unwrap(), [vec![5, 4], vec![3, 7]]);
    let mut harness = open(JoinKind::Inner, &table);
    harness.push(0, parse(&side(), input)).unwrap();
    assert_eq!(harness.rows().unwrap().len(), 6);
}

#[test]
fn nothing_else_is_taken_while_answers_are_missing() {
    let table = Arc::new(Table::default());
    *table.allowed.lock().unwrap() = Some(0);
    let mut harness = open(JoinKind::Left, &table);
    let input: Vec<_> = (0..10).map(|k| format!("{k} {k}")).collect();
    harness.push(0, parse(&side(), &input.join("; "))).unwrap();
    for (answered, under_way) in [(0, 2), (1, 3), (2, 5)] {
        *table.allowed.lock().unwrap() = Some(answered);
        harness.advance().unwrap();
        assert_eq!(table.asked.lock().unwrap().len(), under_way);
        assert!(!harness.ready().unwrap());
        assert!(harness.rows().unwrap().is_empty());
    }
    *table.allowed.lock().unwrap() = None;
    harness.advance().unwrap();
    assert!(harness.ready().unwrap());
    assert_eq!(harness.rows().unwrap().len(), 13);
}

#[test]
fn a_failure_ends_the_attempt() {
    let table = Arc::new(Table {
        broken: true,
        ..Table::default()
    });
    let mut harness = open(JoinKind::Left, &table);
    let error = harness
        .push(0, parse(&side(), "1 1"))
        .unwrap_err()
        .to_string();
    assert_eq!(error, "test: is down");
}

#[test]
fn the_rows_that_ask_for_an_undecodable_record_are_dead_letters() {
    let table = Arc::new(Table {
        undecodable: Some(4),
        ..Table::default()
    });
    let input = || parse(&side(), "1 1; 2 4; 3 3; 4 4");
    assert!(open(JoinKind::Left, &table).push(0, input()).is_err());
    let problems = RowProblems::default().with_dead_letters(v1::DeadLetters::DroppedAndFailed);
    let mut harness = open_with(JoinKind::Left, &table, problems.clone());
    harness.push(0, input()).unwrap();
    assert_eq!(harness.rows().unwrap(), ["+I 1 1 v0 1", "+I 3 3 null null"]);
    let records = problems
        .take_dead_letters()
        .into_iter()
        .flat_map(|letter| letter.record);
    assert_eq!(
        Vec::from_iter(records),
        [r#"{"id":2,"k":4}"#, r#"{"id":4,"k":4}"#]
    );
}
