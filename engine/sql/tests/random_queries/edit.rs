//! Random edits of a pipeline.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::expr::{Call, Condition, Scalar};
use super::query::{Join, Op, Query};
use super::sink::Pipeline;
use super::tables::TABLES;

const COLUMNS: &str = "k BIGINT, v BIGINT, s STRING";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edit {
    RenameAliases,
    ReorderTableColumns,
    ReorderSinkColumns,
    WidenValue,
    WidenKey,
    /// In one table, which adds or removes a cast in its joins.
    WidenOneKey,
    ChangeTtl,
    EnableMiniBatch,
    AddColumn,
    DropColumn,
    AddAggregate,
    /// Changes an expression, a filter, a join's kind or a rank's range, or adds a UNION branch.
    ChangeOperator,
}

use Edit::*;

const EDITS: [Edit; 15] = [
    WidenOneKey,
    RenameAliases,
    ReorderTableColumns,
    ReorderSinkColumns,
    WidenValue,
    WidenKey,
    ChangeTtl,
    EnableMiniBatch,
    AddColumn,
    AddColumn,
    DropColumn,
    AddAggregate,
    ChangeOperator,
    ChangeOperator,
    ChangeOperator,
];

impl Edit {
    /// Returns the edit and the new version. It may also change the old one.
    pub fn random(random: &mut SmallRng, old: &mut Pipeline) -> (Self, Pipeline) {
        loop {
            let (edit, mut new) = (*EDITS.choose(random).unwrap(), old.clone());
            if edit.apply(random, old, &mut new).is_some() {
                return (edit, new);
            }
        }
    }

    /// Whether the verdict must be "exact".
    pub fn is_exact(self) -> bool {
        matches!(
            self,
            RenameAliases | ReorderTableColumns | ReorderSinkColumns | EnableMiniBatch
        )
    }

    /// Whether the rows and their other columns stay the same.
    pub fn keeps_rows(self) -> bool {
        self != ChangeOperator
    }

    fn apply(self, random: &mut SmallRng, old: &mut Pipeline, new: &mut Pipeline) -> Option<()> {
        match self {
            RenameAliases => new.alias = 'x',
            ReorderTableColumns => {
                new.ddl = old.ddl.replace(COLUMNS, "v BIGINT, s STRING, k BIGINT")
            }
            ReorderSinkColumns => new.columns.reverse(),
            WidenValue => old.ddl = new.ddl.replace("v BIGINT", "v INT"),
            WidenKey => old.ddl = new.ddl.replace("k BIGINT", "k INT"),
            WidenOneKey => {
                let table = *Vec::from_iter(old.query.tables()).choose(random)?;
                let (narrow, wide) = (format!(" {table} (k INT"), format!(" {table} (k BIGINT"));
                if random.random() {
                    new.ddl = new.ddl.replace("k BIGINT", "k INT").replace(&narrow, &wide);
                }
                old.ddl = new.ddl.replace(&wide, &narrow);
            }
            ChangeTtl => {
                new.settings = format!(
                    "SET 'table.exec.state.ttl' = '{}';",
                    ["0", "6 d", "8 d"].choose(random)?
                )
            }
            EnableMiniBatch => new.settings += " SET 'table.exec.mini-batch.enabled' = 'true';",
            AddColumn => new
                .columns
                .push((0..old.query.types.len()).find(|column| !old.columns.contains(column))?),
            DropColumn => drop(
                new.columns.remove(
                    old.columns
                        .iter()
                        .rposition(|column| *column > 0 && !old.key.contains(column))?,
                ),
            ),
            AddAggregate => {
                let (Op::Aggregate { input, calls, .. } | Op::SortedOver { input, calls, .. }) =
                    &mut new.query.op
                else {
                    return None;
                };
                let call = Call::plain(random, &input.types);
                new.columns.push(new.query.types.len());
                new.query.types.push(call.of(&input.types));
                calls.push(call);
            }
            ChangeOperator => change_operator(random, &mut new.query)?,
        }
        Some(())
    }
}

/// The types of the columns stay.
fn change_operator(random: &mut SmallRng, query: &mut Query) -> Option<()> {
    let mut inputs = query.inputs_mut();
    if !inputs.is_empty() && random.random() {
        let input = inputs.swap_remove(random.random_range(0..inputs.len()));
        return change_operator(random, input);
    }
    let types = query.types.clone();
    // Only these columns are deterministic in a captured table.
    let usable = &types[..types.len().min(3)];
    let is_captured = query.tables().iter().any(|table| !TABLES.contains(table));
    match &mut query.op {
        _ if random.random_range(0..5) == 0 => {
            let filter = Condition::random(random, usable, 0);
            *query = query
                .clone()
                .project((0..types.len()).map(Scalar::Column).collect(), Some(filter));
        }
        Op::Select {
            filter: filter @ Some(_),
            ..
        } if random.random() => *filter = None,
        Op::Select { input, columns, .. } if !is_captured => {
            let (at, column) = (
                random.random_range(0..columns.len()),
                Scalar::random(random, &input.types),
            );
            columns[at] = Some(column).filter(|column| column.of(&input.types) == types[at])?;
        }
        Op::Aggregate { input, calls, .. } | Op::SortedOver { input, calls, .. } => {
            let call = Call::plain(random, &input.types);
            let old = calls
                .iter_mut()
                .find(|old| old.of(&input.types) == call.of(&input.types))?;
            *old = call;
        }
        Op::Join {
            kind: kind @ (Join::Inner | Join::Left),
            keys,
            ..
        } if !keys.is_empty() => {
            *kind = if *kind == Join::Inner {
                Join::Left
            } else {
                Join::Inner
            };
        }
        Op::TopN { range, .. } => range.1 += 1,
        Op::Deduplicate { last, .. } => *last = !*last,
        Op::Table(_) => {
            let other = Query::table(TABLES.choose(random)?);
            query.op = if random.random_range(0..3) == 0 {
                other.op
            } else {
                Op::Set {
                    operator: "UNION ALL",
                    sides: Box::new([query.clone(), other]),
                }
            };
        }
        _ => return None,
    }
    Some(())
}
