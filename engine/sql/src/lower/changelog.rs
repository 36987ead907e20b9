//! Changelog conversion and normalization as operators.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::identity::meaning;
use super::{Lowering, encode, exchange};
use crate::error::Result;
use crate::rel::inputs::as_input_ref;
use crate::rel::operator::Node;
use crate::rel::walk::with_inputs;
use crate::rel::{ChangelogConversion, KeyedChanges, Rel, RelOp, RelRef, TimeAttribute, keys};

impl Lowering<'_> {
    /// In the chain of its input.
    pub(super) fn conversion(
        &mut self,
        rel: &Rel,
        conversion: &ChangelogConversion,
    ) -> Result<Node> {
        let inputs = self.lower(&conversion.input)?;
        let codes = conversion
            .codes
            .iter()
            .map(|(code, kind)| v1::changelog_conversion::Code {
                code: code.clone(),
                row_kind: *kind as u32,
            });
        let spec = v1::ChangelogConversion {
            from_codes: conversion.from.is_some(),
            code_column: encode::index(conversion.from.unwrap_or_default()),
            codes: codes.collect(),
        };
        let name = conversion.from.map_or("ToChangelog", |_| "FromChangelog");
        let meaning = meaning::conversion(conversion, &rel.columns);
        let kind = v1::operator::Kind::ChangelogConversion(spec);
        Ok(self.chained(rel, kind, name, meaning, &inputs))
    }

    pub(super) fn normalize(
        &mut self,
        rel: &Rel,
        input: &RelRef,
        key: &[usize],
        changes: KeyedChanges,
    ) -> Result<Node> {
        let inputs = self.lower(input)?;
        let keys = encode::indexes(key);
        // An expired row would be counted again at its next update, and never be deleted.
        let is_lasting = matches!(changes, KeyedChanges::Events | KeyedChanges::Versions);
        let has_versions = matches!(
            changes,
            KeyedChanges::Versions | KeyedChanges::UpsertVersions
        );
        let expires = !is_lasting && !has_versions && changes != KeyedChanges::LastingUpserts;
        let mut columns = input.columns.iter();
        let time = columns.position(|column| column.time == Some(TimeAttribute::Rowtime));
        let spec = v1::ChangelogNormalize {
            key_columns: keys.clone(),
            emit_update_before: true,
            state_ttl_ms: if expires { self.state_ttl_ms() } else { 0 },
            input_retracts: matches!(changes, KeyedChanges::OneRow | KeyedChanges::SeveralRows),
            keeps_all: changes == KeyedChanges::SeveralRows,
            forwards_unknown: matches!(changes, KeyedChanges::OneRow | KeyedChanges::Events),
            captured: is_lasting || changes == KeyedChanges::ExpiringEvents,
            emits_unchanged: is_lasting && self.state_ttl_ms() > 0,
            version_time_column: time.filter(|_| has_versions).map(encode::index),
        };
        let meaning = meaning::normalize(key, &input.columns);
        let inputs = exchange(&inputs, 0, &keys);
        let kind = Kind::ChangelogNormalize(spec);
        Ok(self.keyed(rel, kind, "ChangelogNormalize", meaning, inputs))
    }
}

/// A normalized table as its change events, if `columns` are of its key, so that no update changes them and each deletion has them.
/// Other columns must reach the consumer as they are, because they may be placeholders.
pub(super) fn events_by(rel: &RelRef, columns: &[usize]) -> Option<RelRef> {
    match &rel.op {
        RelOp::Calc(input, None, projection) => {
            let computed = projection.iter().enumerate();
            let of_key =
                computed.filter(|(at, expr)| columns.contains(at) || as_input_ref(expr).is_none());
            let below: Option<Vec<usize>> = of_key
                .map(|(_, expr)| keys::preserved_column(expr))
                .collect();
            Some(with_inputs(rel, vec![events_by(input, &below?)?]))
        }
        RelOp::ChangelogNormalize(
            input,
            key,
            KeyedChanges::Events | KeyedChanges::LastingUpserts,
        ) => {
            // The deletion of an unknown row may be forwarded, with NULLs.
            let is_required = |at: &usize| columns.contains(at) || !rel.columns[*at].field.nullable;
            let mut required = (0..rel.columns.len()).filter(is_required);
            required.all(|at| key.contains(&at)).then(|| input.clone())
        }
        _ => None,
    }
}
