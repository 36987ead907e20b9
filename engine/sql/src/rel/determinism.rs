//! Finds retractions that may differ from the rows that they remove.

use std::collections::BTreeSet;

use datafusion_expr::Expr;
use weir_expr::tree;
use weir_proto::v1::JoinKind;

use super::inputs::references;
use super::sink::SinkPlan;
use super::{Column, Join, JoinShape, Rel, RelOp, Scan, guard, keys, text, walk};

/// Metadata that is the same in all changes of a row, by the end of its key.
const ORIGINS: [&str; 8] = [
    "topic",
    "partition",
    "database",
    "schema",
    "table",
    "database_name",
    "schema_name",
    "table_name",
];

/// A value that can differ between a row and its retraction.
pub(crate) struct Finding {
    pub advice: String,
    pub cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Function,
    Lookup,
    Metadata { is_stored: bool },
}

/// What the consumer of a relation compares.
#[derive(Clone)]
struct Compared {
    columns: BTreeSet<usize>,
    /// It ignores the retraction of a row that it never got.
    by_key: bool,
    /// It is an operator with state.
    is_stored: bool,
}

impl Compared {
    fn whole(rel: &Rel) -> Self {
        Self::stored(0..rel.columns.len(), false)
    }

    fn with_columns(&self, columns: BTreeSet<usize>) -> Self {
        Self { columns, ..*self }
    }
    fn stored(columns: impl IntoIterator<Item = usize>, by_key: bool) -> Self {
        Self {
            columns: columns.into_iter().collect(),
            by_key,
            is_stored: true,
        }
    }

    /// A join cannot name a key without columns, so it then compares whole rows.
    fn in_join(input: &Rel, join_key: &[usize]) -> Self {
        let compared = Self::in_partitions(input, join_key);
        if compared.columns.is_empty() {
            Self::stored(0..input.columns.len(), false)
        } else {
            compared
        }
    }

    /// By an operator that stores the input's rows in partitions.
    fn in_partitions(input: &Rel, partition: &[usize]) -> Self {
        match keys::key_in(input, partition) {
            Some(key) => Self::stored(key.iter().chain(partition).copied(), true),
            None => Self::stored(0..input.columns.len(), false),
        }
    }
}

/// Whether a retraction of the relation can have other values than the row that it removes.
pub(crate) fn can_differ(rel: &Rel) -> bool {
    let mut found = Vec::new();
    search(rel, &Compared::whole(rel), &mut found);
    rel.updating && !found.is_empty()
}

/// All findings for one sink.
pub(crate) fn findings(sink: &SinkPlan) -> Vec<Finding> {
    let by_key = sink.is_keyed();
    let all = 0..sink.rel.columns.len();
    let compared = match sink.connector.as_str() {
        // They look for no earlier row.
        "print" | "blackhole" => Compared::stored([], true),
        _ => Compared {
            columns: all
                .filter(|at| !by_key || sink.primary_key.contains(at))
                .collect(),
            by_key,
            is_stored: false,
        },
    };
    let mut found = Vec::new();
    search(&sink.rel, &compared, &mut found);
    // A changelog that only passes through is expected to show the metadata of each change.
    found.retain(|finding| finding.cause != Cause::Metadata { is_stored: false });
    found
}

fn search(rel: &Rel, compared: &Compared, found: &mut Vec<Finding>) {
    if let RelOp::Join(join) = &rel.op
        && join.shape == JoinShape::Regular
        && rel.updating
    {
        let columns = [&join.left.columns[..], &join.right.columns].concat();
        let condition = join.condition.as_ref().and_then(guard::as_written);
        found.extend(condition.and_then(|condition| volatile("ON", &condition, &columns)));
    }
    if let Some((input, key, fields)) = keys::kept_rows(rel) {
        let row_key = keys::of_kept_rows(rel);
        let is_compared = |at: &usize| row_key.as_ref().is_none_or(|key| key.contains(at));
        let names = rel.columns.iter().map(|column| column.name.as_str());
        let fields = (0..fields.len())
            .filter(is_compared)
            .map(|at| (&fields[at], "a column"));
        let mut compared = Compared::stored([], row_key.is_some());
        compared.columns = computed(key.iter().zip(names).chain(fields), input, found);
        return search(input, &compared, found);
    }
    let in_partitions = |input: &Rel, partition: &[usize], found: &mut Vec<Finding>| {
        search(input, &Compared::in_partitions(input, partition), found);
    };
    match &rel.op {
        RelOp::Scan(scan) if rel.updating => scanned(rel, scan, compared, found),
        RelOp::Calc(input, filter, projection) => {
            let selected = compared.columns.iter();
            let selected = selected.map(|at| (&projection[*at], rel.columns[*at].name.as_str()));
            let filter = filter.as_ref().and_then(guard::as_written);
            let filter = filter.iter().map(|filter| (filter, "WHERE"));
            let columns = computed(filter.chain(selected), input, found);
            search(input, &compared.with_columns(columns), found);
        }
        RelOp::Join(join) if join.shape == JoinShape::Regular => {
            let (left, right) = (&join.left, &join.right);
            search(left, &Compared::in_join(left, &join.left_keys), found);
            search(right, &Compared::in_join(right, &join.right_keys), found);
        }
        RelOp::Join(join) if join.shape.is_as_of() => {
            found.extend(looked_up(join, compared));
            let own = compared.columns.range(..join.left.columns.len());
            let columns = own.chain(&join.left_keys).copied().collect();
            search(&join.left, &compared.with_columns(columns), found);
            let keys = Compared::stored(join.right_keys.clone(), true);
            search(&join.right, &keys, found);
        }
        RelOp::Rank(rank) => in_partitions(&rank.input, &rank.partition, found),
        RelOp::Over(over) => in_partitions(&over.input, &over.partition, found),
        RelOp::ChangelogNormalize(input, key, _) => {
            search(input, &Compared::stored(key.clone(), true), found)
        }
        RelOp::Union { inputs } => inputs
            .iter()
            .for_each(|input| search(input, compared, found)),
        // It turns each change into a row of its own.
        RelOp::ChangelogConversion(conversion) => {
            search(&conversion.input, &Compared::stored([], true), found)
        }
        op => {
            if let RelOp::Unnest(unnest) = op {
                let condition = unnest.condition.iter().map(|condition| (condition, "ON"));
                computed(condition, rel, found);
            }
            if let RelOp::Python(python) = op
                && python.input.updating
            {
                let calls = python.calls.all().iter();
                let calls = calls.filter(|call| call.function.function.non_deterministic);
                found.extend(calls.map(|call| Finding {
                    cause: Cause::Function,
                    advice: format!(
                        "{} is non-deterministic, so a retraction may not match the original rows; \
                         call it before the operation that produces updates",
                        text::call(call, &python.input.columns)
                    ),
                }));
            }
            for input in rel.inputs() {
                search(input, &Compared::whole(input), found);
            }
        }
    }
}

/// Checks named expressions, and returns the input columns that they read.
fn computed<'a>(
    expressions: impl Iterator<Item = (&'a Expr, &'a str)>,
    input: &Rel,
    found: &mut Vec<Finding>,
) -> BTreeSet<usize> {
    let mut read = BTreeSet::new();
    for (expr, name) in expressions {
        read.extend(references(expr));
        if input.updating {
            found.extend(volatile(name, expr, &input.columns));
        }
    }
    read
}

/// The finding for an expression over updating rows, if it can have another value each time.
fn volatile(name: &str, expr: &Expr, columns: &[Column]) -> Option<Finding> {
    let is_clock =
        |node: &Expr| tree::is_call(node, "UNIX_TIMESTAMP") && tree::operands(node).is_empty();
    let sign = if matches!(name, "WHERE" | "ON") {
        ""
    } else {
        " ="
    };
    (expr.is_volatile() || tree::nodes(expr).any(is_clock)).then(|| Finding {
        cause: Cause::Function,
        advice: format!(
            "{name}{sign} {} is non-deterministic, so a retraction may not match the original row; \
             compute it before the operation that produces updates, or use it only in the outermost SELECT \
             list, beside a unique key such as a table's PRIMARY KEY",
            text::expr(expr, columns)
        ),
    })
}

fn scanned(rel: &Rel, scan: &Scan, compared: &Compared, found: &mut Vec<Finding>) {
    let mut used = compared.columns.clone();
    if let Some(filter) = &scan.filter {
        used.extend(references(filter));
        found.extend(volatile("WHERE", filter, &rel.columns));
    }
    let delivered = Vec::from_iter(scan.read.iter().map(|(column, _)| column.clone()));
    let mut read = BTreeSet::new();
    for at in used {
        let (column, expr) = (&rel.columns[at], &scan.projection[at]);
        found.extend(volatile(&column.name, expr, &delivered));
        if column.time.is_none() && compared.columns.contains(&at) {
            read.extend(references(expr));
        }
    }
    let varies = |key: &str| !ORIGINS.contains(&key.rsplit('.').next().unwrap_or(key));
    let metadata = read.iter().map(|at| &scan.read[*at]);
    let metadata = metadata.filter(|(column, key)| {
        key.as_deref().is_some_and(varies) && !scan.table.partitioned_by.contains(&column.name)
    });
    found.extend(metadata.map(|(column, _)| Finding {
        cause: Cause::Metadata {
            is_stored: compared.is_stored,
        },
        advice: format!(
            "the metadata column '{}' of '{}' differs between a row and its retraction; declare a \
             PRIMARY KEY, and for a connector from a jar set 'table.exec.source.cdc-events-duplicate' = 'true'",
            column.name, scan.table.name
        ),
    }));
}

fn looked_up(join: &Join, compared: &Compared) -> Option<Finding> {
    let width = join.left.columns.len();
    let has_table_columns = compared.columns.range(width..).next().is_some();
    // An inner join drops a retraction whose match is gone.
    let can_differ = join.shape.is_processing_time()
        && join.left.updating
        && (has_table_columns
            || join.kind == JoinKind::Inner
            || !keys::finds_one(join) && !compared.by_key);
    let scan = can_differ.then(|| walk::scans(vec![&join.right]).pop())??;
    Some(Finding {
        cause: Cause::Lookup,
        advice: format!(
            "the lookup in '{}' is non-deterministic, so a retraction may not match the original row; \
             put the lookup join before the operation that produces updates",
            scan.table.name
        ),
    })
}
