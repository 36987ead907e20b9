//! The rules for a sink that continues one of the snapshot. Its state is always kept; what matters are the rows that it has written.

use std::collections::BTreeSet;

use weir_layout::compare::check_operator;
use weir_layout::describe::find;
use weir_layout::tables::PACKED_ROW;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::operator_definition::Feed as OldFeed;

use super::columns::{Relation, origins};
use super::doubts::OVERFLOW_REMAINS;
use super::feeds::FeedPairs;
use super::lineage::has_same_filters;
use super::replacement::changed_sink_key;
use super::{Context, Findings, Objection, differences};
use crate::change::Change;
use crate::definition::{Cause, Doubt, Past};
use crate::identity::table_names;
use crate::meaning::keeps_no_rows;
use crate::stage::{Input, Stage};
use crate::text::{implies, is_left_lookup, is_lookup};

const STALE_ROWS: &str = "so rows that it has written would stay, even after their deletion";

struct Check<'c> {
    sink: &'c v1::Sink,
    input: &'c Input,
    is_updating: bool,
    findings: Findings,
}

pub(super) fn compare<'a>(
    context: &mut Context<'a>,
    stage: &mut Stage<'_>,
    old: &'a v1::OperatorDescription,
    new: &v1::OperatorDescription,
) -> Findings {
    let findings = Findings {
        incompatible: check_operator(old, new).err(),
        ..Findings::default()
    };
    let materializer = obsolete_materializer(context, stage, old);
    context
        .matching
        .obsolete
        .extend(materializer.map(|old| old.operator_uid.clone()));
    let old_feeds = old
        .definition
        .as_ref()
        .map(|was| past_materializer(&was.feeds, materializer))
        .unwrap_or_default();
    let feeds = FeedPairs::new(context, stage, &old_feeds, false);
    differences::mark_feeds(stage, &feeds, new, |index| context.step_name(index));
    let stage = &*stage;
    let (Kind::Sink(sink), [input]) = (&stage.kind, stage.inputs.as_slice()) else {
        return findings;
    };
    let mut check = Check {
        sink,
        input,
        is_updating: input.feeds.iter().any(|feed| feed.is_updating),
        findings,
    };
    match (&old.definition, &new.definition) {
        _ if keeps_no_rows(sink) => {}
        (Some(was), Some(is)) if context.has_definitions() && was.targets != is.targets => {
            let mut feeds = input.feeds.iter();
            if feeds.any(|feed| context.continuing.contains(&feed.from)) {
                check.limit("is at another location, which receives only new changes");
            }
        }
        (Some(was), _) if context.has_definitions() => {
            check.parameters(old, new);
            check.feeds(context, stage, &feeds);
            check.columns(stage, was, &feeds);
        }
        _ if old.operator_uid != new.operator_uid && materializer.is_none() => {
            check.by_lineage(old, new)
        }
        _ => {
            if let Some(materializer) = materializer {
                check.without_materializer(has_same_filters(context.flow, stage, materializer));
            }
        }
    }
    check.findings
}

impl Check<'_> {
    fn limit(&mut self, clause: &str) {
        self.findings
            .limitations
            .push(format!("table '{}' {clause}", self.sink.table));
    }

    /// An append-only sink without a key is not expected to revise its rows.
    fn limit_if_revised(&mut self, clause: &str) {
        if self.is_updating || !self.sink.primary_key.is_empty() {
            self.limit(clause);
        }
    }

    fn object(&mut self, reason: String, change: Option<Change>) {
        let operator = format!("Sink: {}", self.sink.table);
        self.findings.objections.push(Objection {
            operator,
            reason,
            change,
        });
    }

    /// `decides_rows`: it concerns a filter or the key, so a deletion may miss its row.
    fn doubt(&mut self, doubt: &Doubt, decides_rows: bool) {
        self.limit_if_revised(&format!(
            "keeps its rows until they change, although {}",
            doubt.reason
        ));
        let decides_rows = decides_rows && doubt.affects_retractions();
        if decides_rows && doubt.cause == Cause::Overflow {
            self.findings.limitations.push(OVERFLOW_REMAINS.to_owned());
        } else if decides_rows {
            let operator = format!("Sink: {}", self.sink.table);
            let consequence = "so rows that it has written may stay, even after their deletion";
            self.findings.objections.push(Objection::doubting(
                operator,
                doubt.clone(),
                consequence,
            ));
        }
    }

    fn parameters(&mut self, old: &v1::OperatorDescription, new: &v1::OperatorDescription) {
        for difference in differences::of_operator(old, new) {
            if difference.identifies_data() {
                let reason = &difference.reason;
                self.limit(&format!(
                    "may be at another location, which receives only new changes, because {reason}"
                ));
            } else {
                self.doubt(&difference.doubt(), self.is_updating);
            }
        }
    }

    /// Without a key, readers find the row that a deletion removes by all of its columns.
    fn whole_rows(&mut self, before: &v1::operator_definition::Input) {
        let names = BTreeSet::from_iter(self.input.fields.iter().map(|field| field.name()));
        if self.is_updating
            && self.sink.primary_key.is_empty()
            && names != BTreeSet::from_iter(&before.names)
        {
            let reason = format!(
                "{}, and without a PRIMARY KEY a deletion would not match the row that was written",
                Change::Columns
            );
            self.object(reason, Some(Change::Columns));
            self.limit("keeps its earlier rows with the previous columns");
        }
    }

    /// For a snapshot without definitions, in which the filters belong to the materializer.
    fn without_materializer(&mut self, has_same_filters: Option<bool>) {
        let is_filtered = self
            .input
            .feeds
            .iter()
            .any(|feed| feed.is_updating && !feed.conditions().is_empty());
        match has_same_filters {
            Some(false) if is_filtered => {
                self.object(format!("a filter on its updating input is new or has changed, {STALE_ROWS}"), None);
                self.limit("keeps the rows that the new filter rejects");
            }
            Some(false) => self.limit("gets the edit only in rows that change"),
            None if is_filtered => self.limit("keeps the rows that its filter rejects if that was edited, which a snapshot of Weir 0.1.0 does not show"),
            Some(true) | None => {}
        }
    }

    fn feeds(&mut self, context: &Context<'_>, stage: &Stage<'_>, feeds: &FeedPairs<'_>) {
        for (_, feed, old) in feeds.of(stage) {
            let Some(old) = old else {
                if context.continuing.contains(&feed.from) {
                    self.limit("receives only new changes from its new input");
                }
                continue;
            };
            for doubt in feed.doubts.iter().filter(|_| !feed.has_refined_filter()) {
                self.doubt(doubt, feed.is_updating);
            }
            let conditions = feed.conditions();
            if conditions == old.filters && feed.steps == old.steps && !feed.has_refined_filter() {
                continue;
            }
            let is_implied = |new: &String| old.filters.iter().any(|old| implies(old, new));
            let is_narrower = !conditions.iter().all(is_implied)
                || feed.has_refined_filter()
                || feed
                    .steps
                    .iter()
                    .any(|step| !old.steps.contains(step) && !is_left_lookup(step))
                || old
                    .steps
                    .iter()
                    .any(|step| !feed.steps.contains(step) && !is_lookup(step));
            if feed.is_updating && is_narrower {
                self.object(
                    format!(
                        "a filter or join on its updating input is new or has changed, {STALE_ROWS}"
                    ),
                    None,
                );
                self.limit("keeps the rows that the new filter rejects");
            } else {
                self.limit_if_revised("applies the edited filter or join only to new changes");
            }
        }
        if !feeds.removed.is_empty() {
            let rereads = feeds
                .of(stage)
                .any(|(_, feed, old)| old.is_none() && context.rereading.contains(&feed.from));
            if rereads && self.sink.primary_key.is_empty() {
                self.object("its query now has a source of its own, which would read and write all rows again".to_owned(), None);
                self.limit("receives the earlier rows again");
            } else if self.is_updating {
                let reason = match changed_sink_key(context, stage) {
                    Some(change) => format!("{change}, {STALE_ROWS}; write to a new table"),
                    None => {
                        format!("the query that wrote to it is gone or starts empty, {STALE_ROWS}")
                    }
                };
                self.object(reason, None);
            }
            self.limit_if_revised("keeps the rows of the previous query");
        }
    }

    fn columns(&mut self, stage: &Stage<'_>, old: &v1::OperatorDefinition, feeds: &FeedPairs<'_>) {
        let (feeds, Some(before)) = (feeds.of_input(stage, 0), old.inputs.first()) else {
            return;
        };
        if feeds.is_empty() {
            return;
        }
        self.whole_rows(before);
        let (input, origins) = (self.input, origins(0, self.input, before, &feeds));
        let key = self.sink.primary_key.iter().map(|column| {
            let origin = origins
                .get(*column as usize)
                .filter(|origin| matches!(origin.relation, Relation::Same(_)));
            Some(origin?.place? as u32)
        });
        if key.collect::<Option<BTreeSet<u32>>>() != Some(old.primary_key.iter().copied().collect())
        {
            if self.is_updating && !old.primary_key.is_empty() {
                self.object(format!("its PRIMARY KEY has other columns or values, {STALE_ROWS}; write to a new table"), None);
            }
            self.limit_if_revised("keeps the rows with the previous key");
        }
        for ((at, column), origin) in (0..).zip(&input.columns).zip(&origins) {
            if let (Some(doubt), Relation::Same(_), false) =
                (&column.doubt, &origin.relation, column.is_refined)
            {
                self.doubt(
                    doubt,
                    self.is_updating && self.sink.primary_key.contains(&at),
                );
            }
        }
        for ((column, field), computed) in input
            .columns
            .iter()
            .zip(&input.fields)
            .zip(input.schema.fields())
        {
            if column.past == Past::Null && !(field.is_nullable() && computed.is_nullable()) {
                self.object(
                    format!(
                        "the value of column '{}' cannot be NULL, but the stored rows do not have it",
                        field.name()
                    ),
                    None,
                );
            }
        }
        for ((origin, field), column) in origins.iter().zip(&input.fields).zip(&input.columns) {
            let name = field.name();
            // The written rows have the values under their previous name.
            let has_moved = origin.place.is_some_and(|from| before.names[from] != *name);
            match &origin.relation {
                Relation::Same(_) if !has_moved && !column.is_refined => continue,
                Relation::Changed(was)
                    if self.is_updating && column.past.is_missing() && was != "NULL" =>
                {
                    let change = Change::Expression {
                        column: format!("'{name}'"),
                        was: was.clone(),
                        is: column.text().to_owned(),
                    };
                    self.object(
                        format!(
                            "{change}, which the state does not have, so its values would be lost"
                        ),
                        Some(change),
                    );
                }
                Relation::Changed(was) if self.is_updating && self.sink.primary_key.is_empty() => {
                    let change = Change::Expression {
                        column: format!("'{name}'"),
                        was: was.clone(),
                        is: column.text().to_owned(),
                    };
                    let reason = format!(
                        "{change}, and without a PRIMARY KEY a deletion would not match the row that was written"
                    );
                    self.object(reason, Some(change));
                }
                _ => {}
            }
            self.limit_if_revised(&format!(
                "gets the new values of '{name}' only in rows that change"
            ));
        }
    }

    /// A snapshot without definitions shows only that something has changed.
    fn by_lineage(&mut self, old: &v1::OperatorDescription, new: &v1::OperatorDescription) {
        let is_known = !old.unfiltered_lineage.is_empty() && !new.unfiltered_lineage.is_empty();
        let is_filtered = self
            .input
            .feeds
            .iter()
            .any(|feed| feed.is_updating && !feed.conditions().is_empty());
        if is_known && is_filtered && old.unfiltered_lineage != new.unfiltered_lineage {
            self.object(
                format!("a filter on its updating input is new or has changed, {STALE_ROWS}"),
                None,
            );
        }
        self.limit_if_revised("gets the edit only in rows that change");
    }
}

/// The old feeds as they would be without a materializer in front of the sink.
fn past_materializer(
    feeds: &[OldFeed],
    materializer: Option<&v1::OperatorDescription>,
) -> Vec<OldFeed> {
    let (Some(before), [own]) = (materializer.and_then(|old| old.definition.as_ref()), feeds)
    else {
        return feeds.to_vec();
    };
    let spliced = |feed: &OldFeed| OldFeed {
        columns: own.columns.clone(),
        ..feed.clone()
    };
    before.feeds.iter().map(spliced).collect()
}

/// The operator that kept the rows of each key of a sink, if the job has none. The planner leaves it out only if each key has
/// one row, and the sink has that already.
fn obsolete_materializer<'a>(
    context: &Context<'a>,
    stage: &Stage<'_>,
    old_sink: &v1::OperatorDescription,
) -> Option<&'a v1::OperatorDescription> {
    let (Kind::Sink(sink), [input]) = (&stage.kind, stage.inputs.as_slice()) else {
        return None;
    };
    let is_grouped = |from: usize| {
        matches!(
            &context.flow.operator(from).kind,
            Some(Kind::GroupAggregate(_))
        ) && !context.predecessors.contains_key(&from)
    };
    if sink.primary_key.is_empty() || input.feeds.iter().any(|feed| is_grouped(feed.from)) {
        return None;
    }
    let key = sink
        .primary_key
        .iter()
        .filter_map(|column| input.fields.get(*column as usize));
    let key: Vec<&String> = key.map(|field| field.name()).collect();
    let is_materializer = |old: &&v1::OperatorDescription| {
        let tables = table_names(&old.tables).unwrap_or_default();
        let Some(groups) = tables.first().filter(|groups| {
            groups
                .columns
                .iter()
                .take(key.len())
                .eq(key.iter().copied())
        }) else {
            return false;
        };
        let mut accumulators = groups.columns[key.len()..]
            .iter()
            .chain(tables[1..].iter().map(|table| &table.name));
        let keeps_rows = accumulators.clone().any(|name| name.contains(PACKED_ROW));
        let keeps_keys =
            key.len() == input.fields.len() && accumulators.all(|name| name == "COUNT(*)");
        let feeds = old_sink
            .definition
            .iter()
            .flat_map(|definition| &definition.feeds);
        (keeps_rows || keeps_keys) && feeds.clone().all(|feed| feed.from_uid == old.operator_uid)
    };
    let is_left = |old: &&v1::OperatorDescription| {
        // An operator of a later level may still take it.
        let is_wanted =
            old.definition.is_none() && find(context.wanted, &old.operator_uid).is_some();
        old.kind == "group-aggregate"
            && !is_wanted
            && !context.matching.obsolete.contains(&old.operator_uid)
    };
    // Those of other sinks can have the same key.
    let candidates = context.unmatched().filter(is_left).filter(is_materializer);
    candidates.min_by_key(|old| has_same_filters(context.flow, stage, old) != Some(true))
}
