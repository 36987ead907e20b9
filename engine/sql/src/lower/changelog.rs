//! Changelog conversion and normalization as operators.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::identity::meaning;
use super::{Lowering, encode, exchange};
use crate::error::Result;
use crate::rel::operator::Node;
use crate::rel::{ChangelogConversion, KeyedChanges, Rel, RelRef};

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
        let spec = v1::ChangelogNormalize {
            key_columns: keys.clone(),
            emit_update_before: true,
            state_ttl_ms: self.state_ttl_ms(),
            input_retracts: changes != KeyedChanges::Upserts,
            keeps_all: changes == KeyedChanges::SeveralRows,
            forwards_unknown: changes == KeyedChanges::OneRow,
        };
        let meaning = meaning::normalize(key, &input.columns);
        let inputs = exchange(&inputs, 0, &keys);
        let kind = Kind::ChangelogNormalize(spec);
        Ok(self.keyed(rel, kind, "ChangelogNormalize", meaning, inputs))
    }
}
