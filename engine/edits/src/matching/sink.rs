//! The rules for a sink that continues one of the snapshot. Its state is always kept; what matters are the rows that it has written.

use std::collections::BTreeSet;

use weir_common::impact::Rule;
use weir_dataflow::Result;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::columns::{Origin, origins};
use super::doubts::{self, OVERFLOW_REMAINS};
use super::feeds::FeedPairs;
use super::previous::Old;
use super::replacement::changed_sink_key;
use super::{Context, Findings, differences};
use crate::change::Change;
use crate::definition::{Cause, Definition, Doubt, Past, implies};
use crate::flow::Flow;
use crate::meaning::keeps_no_rows;
use crate::stage::{Feed, Input, Stage};

const STALE_ROWS: &str = "so rows that it has written would stay, even after their deletion";
const UNMATCHED: &str = "without a PRIMARY KEY a deletion would not match the row that was written";
pub(super) const UNWRITTEN: &str =
    "it has no PRIMARY KEY, and would get deletions of rows that were never written to it";

struct Check<'c> {
    sink: &'c v1::Sink,
    input: &'c Input,
    /// The input of the old sink.
    before: &'c Input,
    is_updating: bool,
    /// It is a changelog without a key, whose readers find the row that a deletion removes by all of its columns.
    needs_whole_rows: bool,
    findings: Findings,
}

pub(super) fn compare<'a>(
    context: &mut Context<'a>,
    stage: &mut Stage<'_>,
    old: &'a Old<'a>,
) -> Result<Findings> {
    let (Kind::Sink(was), [before], [input]) =
        (&old.stage.kind, &old.stage.inputs[..], &stage.inputs[..])
    else {
        return Ok(Findings::default());
    };
    let materializer = obsolete_materializer(context, stage, was, before);
    let obsolete = materializer.map(|old| old.uid().to_owned());
    context.matching.obsolete.extend(obsolete);
    let spliced = materializer.map(|old| past_materializer(before, &old.stage));
    let old_feeds = spliced.as_ref().unwrap_or(&before.feeds).iter();
    let feeds = FeedPairs::new(context, stage, old_feeds.map(|feed| (0, feed)), false);
    let origins = [origins(input, before, &feeds.of_input(stage, 0))];
    doubts::mark(context, stage, &feeds, &origins)?;
    let stage = &*stage;
    let (Kind::Sink(sink), [input]) = (&stage.kind, &stage.inputs[..]) else {
        return Ok(Findings::default());
    };
    let mut check = Check {
        sink,
        input,
        before,
        is_updating: input.is_updating(),
        needs_whole_rows: input.is_updating() && sink.primary_key.is_empty(),
        findings: Findings::default(),
    };
    if keeps_no_rows(sink) {
        return Ok(check.findings);
    }
    if context.targets(was) != context.targets(sink) {
        if (input.feeds.iter()).any(|feed| context.continuing.contains(&feed.from)) {
            check.limit("is at another location, which receives only new changes");
        }
        if context.deletes_whole_rows(stage) {
            let remedy = "if its rows have moved with it, pass '--allow-non-restored-state'";
            let reason = format!("its location is new, but {UNWRITTEN}; {remedy}");
            check.object(reason, None);
        }
        return Ok(check.findings);
    }
    if materializer.is_some_and(|old| keeps_first_rows(&old.stage)) {
        check.limit("keeps the first row of each key until that key gets another one");
    }
    check.parameters(context, stage, old);
    check.feeds(context, stage, &feeds);
    if feeds.old.iter().any(Option::is_some) {
        check.whole_rows();
        check.key(was, &origins[0]);
        for (at, origin) in origins[0].iter().enumerate() {
            check.column(at, *origin);
        }
    }
    Ok(check.findings)
}

impl Check<'_> {
    fn limit(&mut self, clause: &str) {
        self.findings
            .limitations
            .push(format!("table '{}' {clause}", self.sink.table));
    }

    /// An append-only sink without a key is not expected to revise its rows.
    fn is_revised(&self) -> bool {
        self.is_updating || self.before.is_updating() || !self.sink.primary_key.is_empty()
    }

    fn limit_if_revised(&mut self, clause: &str) {
        if self.is_revised() {
            self.limit(clause);
        }
    }

    fn object(&mut self, reason: String, change: Option<Change>) {
        self.findings.objections.push((reason, change));
    }

    /// `decides_rows`: it concerns a filter or what finds a row, so a deletion may miss that.
    fn doubt(&mut self, doubt: &Doubt, decides_rows: bool) {
        self.limit_if_revised(&format!(
            "keeps its rows until they change, although {}",
            doubt.reason
        ));
        let decides_rows = decides_rows && doubt.affects_retractions();
        if decides_rows && doubt.cause == Cause::Overflow {
            self.findings.limitations.push(OVERFLOW_REMAINS.to_owned());
        } else if decides_rows {
            let consequence = "so rows that it has written may stay, even after their deletion";
            self.findings.object_to(doubt.clone(), consequence);
        }
    }

    fn parameters(&mut self, context: &Context<'_>, stage: &Stage<'_>, old: &Old<'_>) {
        for difference in differences::of_stages(context, &old.stage, stage) {
            if difference.identifies_data() {
                let reason = &difference.reason;
                self.limit(&format!(
                    "may be at another location, which receives only new changes, because {reason}"
                ));
                if context.deletes_whole_rows(stage) {
                    let doubt = Doubt::new(Cause::Location, difference.reason);
                    let consequence = format!("and at another location {UNWRITTEN}");
                    self.findings.object_to(doubt, &consequence);
                }
            } else if difference.has_rule(Rule::LostOutput) {
                let reason = &difference.reason;
                self.limit(&format!("may lack earlier output, because {reason}"));
            } else {
                self.doubt(&difference.doubt(), self.is_updating);
            }
        }
    }

    fn whole_rows(&mut self) {
        let [was, is] = [self.before, self.input]
            .map(|input| BTreeSet::from_iter(input.fields.iter().map(|field| field.name())));
        if self.needs_whole_rows && was != is {
            let reason = format!("{}, and {UNMATCHED}", Change::Columns);
            self.object(reason, Some(Change::Columns));
            self.limit("keeps its earlier rows with the previous columns");
        }
    }

    fn feeds(&mut self, context: &Context<'_>, stage: &Stage<'_>, feeds: &FeedPairs<'_>) {
        for (_, feed, old) in feeds.of(stage) {
            match old {
                Some(old) => self.feed(context, old, feed),
                None if context.continuing.contains(&feed.from) => {
                    if self.needs_whole_rows && context.retracts_earlier_rows(feed) {
                        self.object(UNWRITTEN.to_owned(), None);
                    }
                    self.limit("receives only new changes from its new input");
                }
                None => {}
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

    fn feed(&mut self, context: &Context<'_>, old: &Feed, feed: &Feed) {
        for doubt in &feed.doubts {
            self.doubt(doubt, feed.is_updating);
        }
        if feed.conditions == old.conditions && feed.has_steps_of(old) {
            return;
        }
        let is_implied = |new: &Definition| old.filters.iter().any(|old| implies(old, new));
        let added = other_steps(context.flow, feed, old);
        // A LEFT lookup drops no row, and neither does the removal of any lookup.
        let is_narrower = !feed.filters.iter().all(is_implied)
            || added.iter().any(|kind| *kind != Some(v1::JoinKind::Left))
            || other_steps(&context.previous.flow, old, feed).contains(&None);
        if feed.is_updating && is_narrower {
            let reason = "a filter or join on its updating input is new or has changed";
            self.object(format!("{reason}, {STALE_ROWS}"), None);
            self.limit("keeps the rows that the new filter rejects");
            return;
        }
        if feed.is_updating && self.needs_whole_rows {
            let reason = format!("a filter or join passes more rows, but {UNWRITTEN}");
            self.object(reason, None);
        }
        self.limit_if_revised("applies the edited filter or join only to new changes");
    }

    /// A column of the key may get another name, but not that of another old column.
    fn key(&mut self, was: &v1::Sink, origins: &[Origin]) {
        let key = self.sink.primary_key.iter().map(|column| {
            let at = *column as usize;
            let Origin::Same(from) = *origins.get(at)? else {
                return None;
            };
            let mut fields = self.before.fields.iter();
            let namesake = fields.position(|old| old.name() == self.input.fields[at].name());
            let is_kept = namesake.is_none_or(|namesake| namesake == from);
            is_kept.then_some(from as u32)
        });
        if key.collect::<Option<BTreeSet<u32>>>() != Some(was.primary_key.iter().copied().collect())
        {
            if self.is_updating && !was.primary_key.is_empty() {
                self.object(format!("its PRIMARY KEY has other columns or values, {STALE_ROWS}; write to a new table"), None);
            }
            self.limit_if_revised("keeps the rows with the previous key");
        }
    }

    fn column(&mut self, at: usize, origin: Origin) {
        let (input, before) = (self.input, self.before);
        let (column, field) = (&input.columns[at], &input.fields[at]);
        let name = field.name();
        let is_nullable = field.is_nullable() && input.schema.field(at).is_nullable();
        if column.past == Past::Null && !is_nullable {
            let reason = "cannot be NULL, but the stored rows do not have it";
            self.object(format!("the value of column '{name}' {reason}"), None);
        }
        // The written rows have the values under their previous name.
        let namesake = before.fields.iter().position(|old| old.name() == name);
        let is_same = matches!(origin, Origin::Same(_));
        if is_same && let Some(doubt) = &column.doubt {
            let is_key = self.is_updating && self.sink.primary_key.contains(&(at as u32));
            self.doubt(doubt, is_key || self.needs_whole_rows);
        }
        if is_same && origin.place() == namesake {
            return;
        }
        if let Some(was) = namesake.map(|from| before.columns[from].text()) {
            let change = Change::Expression {
                column: format!("'{name}'"),
                was: was.to_owned(),
                is: column.text().to_owned(),
            };
            let is_changed = matches!(origin, Origin::Changed(_));
            if is_changed && self.is_updating && column.past.is_missing() && was != "NULL" {
                let loss = "which the state does not have, so its values would be lost";
                self.object(format!("{change}, {loss}"), Some(change));
            } else if self.needs_whole_rows {
                self.object(format!("{change}, and {UNMATCHED}"), Some(change));
            }
        }
        let table = &self.sink.table;
        let clause =
            format!("table '{table}' gets the new values of '{name}' only in rows that change");
        if self.needs_whole_rows {
            self.findings.limitations.push(clause);
        } else if self.is_revised() {
            self.findings.gaps.push(clause);
        }
    }
}

/// For each step of `feed` that `other` lacks, its kind if it is a lookup.
fn other_steps(flow: &Flow<'_>, feed: &Feed, other: &Feed) -> Vec<Option<v1::JoinKind>> {
    let mut known = Vec::from_iter(other.steps.iter().map(Definition::shape));
    let mut kinds = Vec::new();
    for (step, index) in feed.steps.iter().zip(&feed.step_operators) {
        let twin = known.iter().position(|shape| *shape == step.shape());
        match (twin, &flow.operator(*index).kind) {
            (Some(at), _) => _ = known.remove(at),
            (None, Some(Kind::LookupJoin(spec))) => kinds.push(Some(spec.kind())),
            (None, _) => kinds.push(None),
        }
    }
    kinds
}

/// The feeds of a sink's input as they would be without the materializer in front of it.
fn past_materializer(sink: &Input, materializer: &Stage<'_>) -> Vec<Feed> {
    let spliced = |(number, feed): (usize, &Feed)| {
        let stored = &materializer.inputs[number].columns;
        let column = |own: &Definition| {
            let at = stored.iter().position(|kept| kept.op() == own.op());
            at.map(|at| feed.columns[at].clone()).unwrap_or_default()
        };
        let own = sink.feeds.iter().flat_map(|feed| &feed.columns);
        Feed {
            columns: own.map(column).collect(),
            ..feed.clone()
        }
    };
    materializer.feeds().map(spliced).collect()
}

/// The operator that kept the rows of each key of a sink, if the job has none. The sink has the row that it would emit.
fn obsolete_materializer<'a>(
    context: &Context<'a>,
    stage: &Stage<'_>,
    was: &v1::Sink,
    before: &Input,
) -> Option<&'a Old<'a>> {
    let is_regrouped = |(_, feed): (usize, &Feed)| {
        let kind = &context.flow.operator(feed.from).kind;
        matches!(kind, Some(Kind::GroupAggregate(_)))
            && !context.predecessors.contains_key(&feed.from)
    };
    let [feed] = &before.feeds[..] else {
        return None;
    };
    if was.primary_key.is_empty()
        || feed.selectors().next().is_some()
        || stage.feeds().any(is_regrouped)
    {
        return None;
    }
    let mut olds = (context.unmatched()).filter(|old| !context.paired.contains(old.uid()));
    let old = olds.find(|old| old.stage.index == feed.from)?;
    let Kind::GroupAggregate(spec) = &old.stage.kind else {
        return None;
    };
    // A sink whose key is its whole row needs only a count.
    let keeps_keys = spec.aggregates.is_empty()
        && [spec.key_columns.len(), was.primary_key.len()] == [before.fields.len(); 2];
    (old.stage.is_materializer() || keeps_keys).then_some(old)
}

/// ON CONFLICT DO NOTHING
fn keeps_first_rows(materializer: &Stage<'_>) -> bool {
    matches!(&materializer.kind, Kind::GroupAggregate(spec) if spec.aggregates.iter().any(|call| call.function == "FIRST_VALUE"))
}
