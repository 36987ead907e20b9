//! A table that several parts of a job read is read once: its scans become one that delivers what all of them need.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion_expr::Expr;

use super::merge;
use crate::budget;
use crate::catalog::Table;
use crate::rel::expr::{conjunction, conjuncts};
use crate::rel::inputs::{self, input_ref, replace_inputs};
use crate::rel::walk::with_inputs;
use crate::rel::{Column, Rel, RelOp, RelRef, Scan, guard};

/// Rewrites the queries of a job.
pub(crate) fn share_scans(rels: &mut [RelRef]) {
    let mut found = Vec::new();
    for rel in rels.iter() {
        collect(rel, &mut found);
    }
    let shared: Vec<RelRef> = found.iter().filter_map(|scans| union(scans)).collect();
    if shared.is_empty() {
        return;
    }
    for rel in rels.iter_mut() {
        *rel = merge(&replace(rel, &shared));
    }
}

/// The different scans of each table.
fn collect(rel: &RelRef, found: &mut Vec<Vec<RelRef>>) {
    if budget::is_exhausted() {
        return;
    }
    if let Some(scan) = scan_of(rel) {
        let is_known = |known: &RelRef| scan_of(known).is_some_and(|other| same_scan(scan, other));
        let of_table = |scans: &&mut Vec<RelRef>| scans.iter().any(|rel| reads(rel, &scan.table));
        let scans = found.iter_mut().find(of_table);
        match scans {
            Some(scans) if scans.iter().any(is_known) => {}
            Some(scans) => scans.push(rel.clone()),
            None => found.push(vec![rel.clone()]),
        }
    }
    for input in rel.inputs() {
        collect(input, found);
    }
}

/// Whether a relation is a scan of the table. Its name is not enough: other databases may have it, too, a hint changes options, and every
/// VALUES is called so.
fn reads(rel: &Rel, table: &Table) -> bool {
    budget::charge(1);
    scan_of(rel).is_some_and(|scan| *scan.table == *table)
}

fn same_scan(a: &Scan, b: &Scan) -> bool {
    budget::charge(1 + a.read.len() / 8);
    a.filter == b.filter && a.read == b.read && a.projection == b.projection
}

fn scan_of(rel: &Rel) -> Option<&Scan> {
    match &rel.op {
        // What is looked up is not read.
        RelOp::Scan(scan) if !scan.looked_up => Some(scan),
        _ => None,
    }
}

/// A scan with the columns of all of these, for rows that one of them at least wants. `None` if there is nothing to share.
fn union(scans: &[RelRef]) -> Option<RelRef> {
    let (first, others) = scans
        .split_first()
        .filter(|(_, others)| !others.is_empty())?;
    let mut whole = Rel::clone(first);
    if let RelOp::Scan(into) = &mut whole.op {
        into.filter = wanted(into, first);
    }
    for other in others {
        if let (RelOp::Scan(into), Some(scan)) = (&mut whole.op, scan_of(other)) {
            let places = add_columns(into, &mut whole.columns, scan, other);
            let moved = wanted(scan, other).map(|filter| move_to(&filter, &places));
            into.filter = into.filter.take().zip(moved).map(|(a, b)| a.or(b));
        }
    }
    Some(Arc::new(whole))
}

/// The filter of a scan without its errors, which would take a row from the other readers, too. Each reader repeats its own filter.
fn wanted(scan: &Scan, rel: &Rel) -> Option<Expr> {
    let filter = scan.filter.as_ref()?;
    let (early, checks) = guard::all_in_two(conjuncts(filter), &rel.columns);
    // Rebuilding a conjunction can change its nesting, and with that its text.
    if checks.is_empty() {
        return Some(filter.clone());
    }
    conjunction(early)
}

/// Adds what is missing, and says where each of the scan's columns is.
fn add_columns(into: &mut Scan, columns: &mut Vec<Column>, scan: &Scan, rel: &Rel) -> Vec<usize> {
    let mut places = Vec::with_capacity(scan.projection.len());
    let known_columns = places_by_name(columns.iter());
    let known_reads = places_by_name(into.read.iter().map(|(column, _)| column));
    let read_place = |(column, _): &(Column, _)| known_reads.get(&column.name).copied();
    let read = scan
        .read
        .iter()
        .map(|it| read_place(it).unwrap_or(usize::MAX));
    let mut read: Vec<usize> = read.collect();
    for (expr, column) in scan.projection.iter().zip(&rel.columns) {
        let known = known_columns.get(&column.name).copied();
        places.push(known.unwrap_or_else(|| {
            for index in inputs::read_by([expr]) {
                if read[index] == usize::MAX {
                    into.read.push(scan.read[index].clone());
                    read[index] = into.read.len() - 1;
                }
            }
            into.projection.push(move_to(expr, &read));
            columns.push(column.clone());
            columns.len() - 1
        }));
    }
    places
}

/// Where each name first occurs.
fn places_by_name<'a>(columns: impl Iterator<Item = &'a Column>) -> HashMap<String, usize> {
    let mut places = HashMap::new();
    for (place, column) in columns.enumerate() {
        budget::charge(1);
        places.entry(column.name.clone()).or_insert(place);
    }
    places
}

fn move_to(expr: &Expr, places: &[usize]) -> Expr {
    replace_inputs(expr, |index| input_ref(places[index]))
}

/// Each scan of a shared table becomes a projection of the shared scan.
fn replace(rel: &RelRef, shared: &[RelRef]) -> RelRef {
    if budget::is_exhausted() {
        return rel.clone();
    }
    if let Some(scan) = scan_of(rel)
        && let Some(whole) = shared.iter().find(|whole| reads(whole, &scan.table))
    {
        let known = places_by_name(whole.columns.iter());
        let place = |column: &Column| known.get(&column.name).copied().unwrap_or_default();
        let places: Vec<usize> = rel.columns.iter().map(place).collect();
        let filter = scan.filter.as_ref().map(|filter| move_to(filter, &places));
        let projection = places.into_iter().map(input_ref).collect();
        let columns = rel.columns.clone();
        return Rel::calc(whole.clone(), conjunction(filter), projection, columns);
    }
    let inputs = rel.inputs().into_iter().map(|input| replace(input, shared));
    with_inputs(rel, inputs.collect())
}
