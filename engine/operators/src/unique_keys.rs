//! Keeps the rows out of an aggregation on which JSON_OBJECTAGG would fail, and sends them to the dead-letter table.
//!
//! The function collects keys and values, and a later operator builds the object. That is too late to leave one row out.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::hash::Hash;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use weir_dataflow::agg::CallPlan;
use weir_dataflow::{Batch, Error, OperatorInfo, Result};
use weir_proto::v1;
use weir_proto::v1::aggregate_call::UniqueKeys as Scope;

use crate::accumulator::AggregatePlan;
use crate::failed_rows::FailedRows;
use crate::state::{AggregateTable, BatchKeys, State};

/// A key of a JSON object, with the index of its call.
pub type ObjectKey = (usize, String);
pub type ObjectKeys = HashSet<ObjectKey>;

pub enum KeyError {
    Null,
    Duplicate(String),
}

impl fmt::Display for KeyError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => write!(formatter, "a key of JSON_OBJECTAGG must not be NULL"),
            Self::Duplicate(key) => write!(formatter, "JSON_OBJECTAGG already has the key '{key}'"),
        }
    }
}

struct Call {
    primitive: usize,
    argument: usize,
    filter: Option<usize>,
    needs_value: bool,
}

/// The JSON_OBJECTAGG calls of one operator.
pub struct UniqueKeys {
    calls: Vec<Call>,
    failed: FailedRows,
}

fn invalid() -> Error {
    Error::Config("the job graph has an invalid JSON_OBJECTAGG".to_owned())
}

impl Call {
    /// The key of one pair: `None` if the object leaves the pair out, and `Some(None)` if the key is NULL.
    fn key<'a>(&self, pairs: &'a ArrayRef, index: usize) -> Result<Option<Option<&'a str>>> {
        let [keys, values] = pairs.as_struct_opt().ok_or_else(invalid)?.columns() else {
            return Err(invalid());
        };
        let keys = keys.as_string_opt::<i32>().ok_or_else(invalid)?;
        let is_member = !self.needs_value || values.is_valid(index);
        Ok(is_member.then(|| keys.is_valid(index).then(|| keys.value(index))))
    }
}

impl UniqueKeys {
    /// `None` if there is nothing to check, or no dead-letter table.
    pub fn of(
        calls: &[v1::AggregateCall],
        plan: &AggregatePlan,
        info: &OperatorInfo,
    ) -> Result<Option<Self>> {
        let checked = calls.iter().zip(&plan.declared.parts.calls);
        let checked = checked.filter(|(call, _)| call.unique_keys() != Scope::Unspecified);
        let calls = checked.map(|(call, planned)| match (planned, &call.arguments[..]) {
            (CallPlan::List(primitive), [argument]) => Ok(Call {
                primitive: *primitive,
                argument: *argument as usize,
                filter: call.filter.map(|column| column as usize),
                needs_value: call.unique_keys() == Scope::OfRowsWithValue,
            }),
            _ => Err(invalid()),
        });
        let calls = calls.collect::<Result<Vec<_>>>()?;
        let is_needed = !calls.is_empty() && info.row_problems.diverts_errors();
        Ok(is_needed.then(|| Self {
            calls,
            failed: FailedRows::new(info),
        }))
    }

    /// The keys that a row adds.
    pub fn of_row(
        &self,
        rows: &RecordBatch,
        row: usize,
    ) -> Result<std::result::Result<ObjectKeys, KeyError>> {
        let column = |index: usize| rows.columns().get(index).ok_or_else(invalid);
        let mut keys = ObjectKeys::new();
        for (index, call) in self.calls.iter().enumerate() {
            if let Some(filter) = call.filter {
                let filter = column(filter)?.as_boolean_opt().ok_or_else(invalid)?;
                if filter.is_null(row) || !filter.value(row) {
                    continue;
                }
            }
            match call.key(column(call.argument)?, row)? {
                Some(Some(key)) => keys.extend([(index, key.to_owned())]),
                Some(None) => return Ok(Err(KeyError::Null)),
                None => {}
            }
        }
        Ok(Ok(keys))
    }

    /// The keys that a group has in some tables.
    pub fn stored<'a>(
        &self,
        tables: impl IntoIterator<Item = &'a AggregateTable>,
        (group, hash): (&[u8], u64),
        state: &mut State<'_>,
    ) -> Result<ObjectKeys> {
        let primitives = Vec::from_iter(self.calls.iter().map(|call| call.primitive));
        let mut keys = ObjectKeys::new();
        for table in tables {
            let lists = table.peek(group, hash, &primitives, state)?;
            for (index, (call, list)) in self.calls.iter().zip(lists).enumerate() {
                let pairs = list.as_list_opt::<i32>().ok_or_else(invalid)?.value(0);
                for pair in 0..pairs.len() {
                    let key = call.key(&pairs, pair)?.flatten();
                    keys.extend(key.map(|key| (index, key.to_owned())));
                }
            }
        }
        Ok(keys)
    }

    /// Reports the rows that cannot be added to their objects, and marks the others. `objects_of` names the objects of a row, and
    /// `load` is given such a name and a row that has it.
    pub fn check<Object: Hash + Eq + Copy>(
        &self,
        rows: &RecordBatch,
        objects_of: impl Fn(usize) -> Vec<Object>,
        mut load: impl FnMut(Object, usize) -> Result<ObjectKeys>,
    ) -> Result<BooleanArray> {
        let (mut taken, mut failures) = (HashMap::<Object, ObjectKeys>::new(), Vec::new());
        for row in 0..rows.num_rows() {
            let objects = objects_of(row);
            if objects.is_empty() {
                continue;
            }
            for object in &objects {
                if let Entry::Vacant(entry) = taken.entry(*object) {
                    entry.insert(load(*object, row)?);
                }
            }
            let added = self.of_row(rows, row)?.and_then(|keys| {
                let mut existing = objects.iter().filter_map(|object| taken.get(object));
                existing.try_for_each(|existing| check_disjoint(&keys, existing))?;
                Ok(keys)
            });
            match added {
                Ok(keys) => {
                    for object in objects {
                        taken.entry(object).or_default().extend(keys.clone());
                    }
                }
                Err(error) => failures.push((row, error)),
            }
        }
        Ok(self.report(rows, &failures))
    }

    /// [`Self::check`] for rows that have one object each, which consists of their group in all `tables`. Returns the other rows.
    pub fn admit(
        &self,
        batch: &Batch,
        groups: &BatchKeys,
        tables: &[&AggregateTable],
        state: &mut State<'_>,
    ) -> Result<Batch> {
        let admitted = self.check(
            batch.data(),
            |row| vec![groups.encoded.get(row)],
            |group, row| self.stored(tables.iter().copied(), (group, groups.hashes[row]), state),
        )?;
        batch.filter(&admitted)
    }

    /// Marks the rows that have not failed.
    pub fn report(&self, rows: &RecordBatch, failures: &[(usize, KeyError)]) -> BooleanArray {
        self.failed.report(rows, failures);
        let mut admitted = vec![true; rows.num_rows()];
        for (row, _) in failures {
            admitted[*row] = false;
        }
        admitted.into()
    }
}

pub fn check_disjoint(left: &ObjectKeys, right: &ObjectKeys) -> std::result::Result<(), KeyError> {
    match left.intersection(right).min() {
        Some((_, key)) => Err(KeyError::Duplicate(key.clone())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
