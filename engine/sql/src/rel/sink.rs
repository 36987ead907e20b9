//! A relation with the table that it is written to.

use std::collections::BTreeSet;
use std::sync::Arc;

use weir_connectors_api::Accepts;
use weir_proto::v1::Jar;

use super::rank::{self, RankKind};
use super::{Column, Rel, RelOp, RelRef, keys, text};

/// A table that is written to, and what is written.
pub(crate) struct SinkPlan {
    /// Columns are those of the sink, in order.
    pub rel: RelRef,
    pub table: String,
    pub connector: String,
    pub options: std::collections::BTreeMap<String, String>,
    /// The sink's columns; `.1` is a metadata column's key.
    pub columns: Vec<(Column, Option<String>)>,
    pub primary_key: Vec<usize>,
    pub accepts: Accepts,
    /// As the connector describes it.
    pub gathered_by: Option<Vec<usize>>,
    pub moves_keys: bool,
    /// The sink spreads a changelog by key, and its readers apply the changes by that key.
    pub partitions_changelog: bool,
    /// `rel` ends with what leaves one row for each key.
    pub materialized: bool,
    /// Set if the connector runs in the JVM.
    pub jar: Option<Jar>,
    /// Set if a selected column has the name of another column of the sink.
    pub warning: Option<String>,
}

impl SinkPlan {
    /// Whether the sink replaces and deletes rows by its PRIMARY KEY.
    pub fn is_keyed(&self) -> bool {
        // Connectors such as Iceberg's accept all changes, and still apply them by key.
        let is_jar = self.jar.is_some() && self.accepts == Accepts::All;
        (self.accepts == Accepts::Upsert || is_jar) && !self.primary_key.is_empty()
    }

    /// Whether the sink, or else whoever reads its changelog, applies the changes by the PRIMARY KEY.
    pub fn applies_by_key(&self) -> bool {
        self.is_keyed() || (self.partitions_changelog && !self.primary_key.is_empty())
    }

    /// The key by which a changelog is partitioned if the table declares none.
    pub fn unique_key(&self) -> Option<Vec<usize>> {
        if !self.partitions_changelog || !self.primary_key.is_empty() {
            return None;
        }
        keys::upsert_keys(&self.rel).into_iter().next()
    }

    /// A sink that is updated by the key of the changelog itself has no use for `-U` rows.
    pub fn needs_update_before(&self) -> bool {
        let wanted = BTreeSet::from_iter(&self.primary_key);
        let keys = keys::upsert_keys(&self.rel);
        self.accepts == Accepts::All
            || self.moves_keys
            || !(self.is_keyed() && keys.iter().any(|key| BTreeSet::from_iter(key) == wanted))
    }
}

/// The first operation from the sink that makes updates of insertions.
pub(crate) fn updating_node(rel: &Rel) -> String {
    let below = rel.inputs().into_iter().find(|input| input.updating);
    match (&rel.op, below) {
        (RelOp::GroupAggregate(group), _) => {
            let keys = text::names(&group.keys, &group.input.columns);
            format!("GroupAggregate(groupBy=[{keys}])")
        }
        (RelOp::Rank(rank), _) => {
            let keys = text::names(&rank.partition, &rank.input.columns);
            match rank::kind(rank) {
                RankKind::Deduplicate { .. } => {
                    format!("Deduplicate(keep=[LastRow], key=[{keys}])")
                }
                _ => format!("Rank(rankType=[{}], partitionBy=[{keys}])", rank.function),
            }
        }
        (RelOp::Scan(scan), _) => format!("TableSourceScan(table=[{}])", scan.table.name),
        (_, Some(below)) => updating_node(below),
        _ => "Calc".to_owned(),
    }
}

/// The sink of a bare query: its rows go to whoever asked.
pub(crate) fn collect(query: RelRef) -> SinkPlan {
    SinkPlan {
        table: "collect".to_owned(),
        connector: "collect".to_owned(),
        options: std::collections::BTreeMap::new(),
        columns: query
            .columns
            .iter()
            .map(|column| (column.clone(), None))
            .collect(),
        primary_key: Vec::new(),
        accepts: Accepts::All,
        gathered_by: None,
        moves_keys: false,
        partitions_changelog: false,
        materialized: false,
        jar: None,
        warning: None,
        rel: Arc::clone(&query),
    }
}
