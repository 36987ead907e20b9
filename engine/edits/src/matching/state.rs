//! The rules for a stateful operator that continues one of the snapshot.

use std::collections::{BTreeMap, BTreeSet};

use weir_dataflow::Result;
use weir_dataflow::schema::decode_schema;
use weir_layout::compare::check_operator;
use weir_layout::tables::{Stored, has_undescribed_entries, running_calls, stored_calls};
use weir_layout::types::{casts, widens};
use weir_layout::wording::{is_generated, plain, spelled_out};
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, JoinKind};

use super::columns::Relation;
use super::doubts::OVERFLOW_REMAINS;
use super::late_rows::waits_for_time;
use super::pairing::Pair;
use super::rename::{rename_packed, renamed};
use super::{Context, Findings, Objection, arguments, differences};
use crate::change::Change;
use crate::change::WAY_TO_DROP;
use crate::definition::{Cause, Doubt, Past};
use crate::identity::{Template, label, position, table_names};
use crate::meaning::aggregate;
use crate::stage::Stage;

/// What an operator does with the retraction of a row from before the edit.
#[derive(PartialEq, Eq)]
enum Retraction {
    /// Its input has none.
    None,
    /// It finds the stored row by the upsert key in these columns.
    ByKey(Vec<u32>),
    /// It needs the values that the row had.
    ByValue,
}

/// The findings for one stage, and the reasons against keeping its state.
struct Check<'c, 's> {
    stage: &'c mut Stage<'s>,
    findings: Findings,
    refusals: Vec<String>,
}

pub(super) fn compare(
    context: &Context<'_>,
    stage: &mut Stage<'_>,
    pair: &Pair<'_>,
    new: &v1::OperatorDescription,
) -> Result<Findings> {
    let (Some(old), Some(template)) = (pair.old, &pair.template) else {
        return Ok(Findings::default());
    };
    let mut old = renamed(old, template, new, context.has_definitions())?;
    if let (true, [input], [origins]) = (
        stage.is_materializer(),
        stage.inputs.as_slice(),
        pair.columns.as_slice(),
    ) {
        rename_packed(&mut old, input, origins)?;
    }
    differences::mark_feeds(stage, &pair.feeds, new, |index| context.step_name(index));
    let mut check = Check {
        stage,
        findings: Findings::default(),
        refusals: Vec::new(),
    };
    check.columns(pair)?;
    if let Some((description, edits)) = arguments::renamed(&old, new) {
        old = description;
        check.edited_arguments(edits);
    }
    check.feeds(context, pair);
    check.doubted_rows(pair);
    check.parameters(context, &old, new);
    check.accumulators(&old, new)?;
    check.added_accumulators(pair, &old, new)?;
    if !context.has_definitions() {
        check.precisions(&old, new)?;
    }
    let is_opaque =
        matches!(&check.stage.kind, Kind::WindowAggregate(spec) if has_undescribed_entries(spec));
    let Check {
        mut findings,
        mut refusals,
        ..
    } = check;
    match check_operator(&old, new) {
        Err(refusal) => findings.incompatible = Some(refusal),
        Ok(migration) => findings.migrates = !migration.is_identity(),
    }
    if is_opaque && findings.migrates {
        refusals
            .push("the distinct or collected values of a session cannot be migrated".to_owned());
    }
    if findings.incompatible.is_none() && !refusals.is_empty() {
        let (name, uid) = (&new.operator_name, &new.operator_uid);
        let role = if stage.is_materializer() {
            ", which keeps the rows of each key of a sink"
        } else {
            ""
        };
        findings.incompatible = Some(format!(
            "operator '{name}' (uid {uid}){role}: {}",
            refusals.join("; ")
        ));
    }
    findings.renamed = Some(old);
    Ok(findings)
}

impl Check<'_, '_> {
    fn limit(&mut self, clause: String) {
        self.findings.limitations.push(clause);
    }

    fn doubt(&mut self, doubt: Doubt, breaks_retractions: bool) {
        let name = self.stage.operator.name.clone();
        self.limit(format!(
            "'{name}' keeps its results for earlier rows, although {}",
            doubt.reason
        ));
        let breaks_retractions = breaks_retractions && doubt.affects_retractions();
        if breaks_retractions && doubt.cause == Cause::Overflow {
            self.limit(OVERFLOW_REMAINS.to_owned());
        } else if breaks_retractions || doubt.cause == Cause::Redefinition {
            let consequence = if breaks_retractions {
                "so retractions may not match the rows that it got"
            } else {
                "so the state may hold the values of another column"
            };
            self.findings
                .objections
                .push(Objection::doubting(name, doubt, consequence));
        }
    }

    fn doubted_rows(&mut self, pair: &Pair<'_>) {
        let continued = pair.feeds.of(self.stage).filter(|(.., old)| old.is_some());
        let mut doubts: Vec<(Doubt, bool)> = continued
            .flat_map(|(_, feed, _)| {
                feed.doubts
                    .iter()
                    .map(|doubt| (doubt.clone(), feed.is_updating))
            })
            .collect();
        let is_updating = self.stage.feeds().any(|(_, feed)| feed.is_updating);
        doubts.extend(
            self.stage
                .doubts
                .drain(..)
                .map(|doubt| (doubt, is_updating)),
        );
        for (doubt, is_updating) in doubts {
            self.doubt(doubt, is_updating);
        }
    }

    fn parameters(
        &mut self,
        context: &Context<'_>,
        old: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) {
        let retracts = context.flow.is_updating(self.stage.index)
            || self.stage.feeds().any(|(_, feed)| feed.is_updating);
        for difference in differences::of_operator(old, new) {
            if difference.rule == v1::parameters::Rule::Watermark {
                self.findings.late_rows.insert(difference.reason);
            } else {
                self.doubt(difference.doubt(), retracts);
            }
        }
    }

    fn doubted_values(&mut self, column: &Column) {
        let is_passed = passes_unstored_rows(self.stage, column.input);
        let own = &mut self.stage.inputs[column.input].columns[column.at].doubt;
        // Later stages get the stored values back, so their retractions match.
        let doubt = if is_passed { own.clone() } else { own.take() };
        if let Some(doubt) = doubt {
            self.doubt(doubt, self.breaks_retractions(column, true));
        }
    }

    fn feeds(&mut self, context: &Context<'_>, pair: &Pair<'_>) {
        let (stage, name) = (&*self.stage, &self.stage.operator.name);
        let is_updating = |number: usize| {
            stage
                .inputs
                .get(number)
                .is_some_and(|input| input.feeds.iter().any(|feed| feed.is_updating))
        };
        let mut refiltered: Vec<bool> = pair
            .feeds
            .removed
            .iter()
            .map(|old| is_updating(old.input as usize))
            .collect();
        refiltered.extend(pair.has_other_filters.then_some(false));
        let mut limitations = Vec::new();
        for (_, feed, old) in pair.feeds.of(stage) {
            let has_past = context.continuing.contains(&feed.from);
            match old {
                Some(old) if old.filters == feed.conditions() && !feed.has_refined_filter() => {}
                Some(old) if old.filters == feed.conditions() && !feed.is_updating => {
                    limitations.push(format!("the filter before '{name}' sees the new precision only in new rows"));
                }
                Some(_) => refiltered.push(feed.is_updating),
                None if has_past && feed.is_updating => self.refusals.push(
                    "its new UNION branch would retract rows that the job has read before, and that it never got".to_owned(),
                ),
                None if has_past || waits_for_time(&stage.kind) => {
                    limitations.push(format!("the new UNION branch of '{name}' adds only new rows"));
                }
                None => {}
            }
        }
        if refiltered.contains(&true) {
            self.refusals.push("a filter on its updating input changed, so retractions would not match the rows that it got".to_owned());
        } else if !refiltered.is_empty() {
            self.findings.changes.push(Change::Filter);
            limitations.push(format!(
                "the filter before '{name}' applies only to new rows"
            ));
        }
        self.findings.limitations.append(&mut limitations);
    }

    /// Checks the stored input columns, and notes what each of them holds in the rows of the state.
    fn columns(&mut self, pair: &Pair<'_>) -> Result<()> {
        let own = Template::by_position(self.stage)?;
        let stored = || {
            own.tables
                .iter()
                .flat_map(|table| table.columns.iter().chain([&table.name]))
        };
        let inputs = self.stage.inputs.len();
        for (number, origins) in pair.columns.iter().enumerate() {
            for (at, origin) in origins.iter().enumerate() {
                let (input, token) = (&self.stage.inputs[number], position(number, at));
                let is_packed = at >= input.key_count();
                let column = Column {
                    input: number,
                    at,
                    label: if is_packed
                        || (is_generated(input.fields[at].name())
                            && !input.columns[at].text().is_empty())
                    {
                        plain(input.columns[at].text())
                    } else {
                        label(input.fields[at].name(), number, inputs)
                    },
                    is_in_subject: own.subject.contains(&token),
                    is_whole: is_packed || stored().any(|name| name.starts_with(&token)),
                };
                let is_used = column.is_whole
                    || column.is_in_subject
                    || stored().any(|name| name.contains(&token));
                match &origin.relation {
                    Relation::Same(was) => {
                        let definition = &mut self.stage.inputs[number].columns[at];
                        if let Some(was) = was {
                            definition.canonical.clone_from(&was.canonical);
                        }
                        if is_used && definition.is_refined {
                            self.other_values(&column, true);
                        } else if is_used {
                            self.doubted_values(&column);
                        }
                    }
                    Relation::Changed(was) if is_used && was_used(pair, &origin.old_name) => {
                        self.findings.changes.push(Change::Expression {
                            column: if is_generated(input.fields[at].name()) {
                                "without an alias".to_owned()
                            } else {
                                column.label.clone()
                            },
                            was: was.clone(),
                            is: input.columns[at].text().to_owned(),
                        });
                        self.other_values(&column, false);
                    }
                    Relation::New if column.is_whole && !self.is_aggregation() => {
                        self.added(&column)
                    }
                    Relation::Changed(_) | Relation::New => {}
                }
            }
        }
        Ok(())
    }

    fn is_aggregation(&self) -> bool {
        matches!(
            self.stage.kind,
            Kind::GroupAggregate(_) | Kind::WindowAggregate(_)
        ) && !self.stage.is_materializer()
    }

    /// Whether the subject has the columns of an order, which may differ in a retraction that is found by key.
    fn is_ranked(&self) -> bool {
        matches!(self.stage.kind, Kind::Rank(_) | Kind::OverAggregate(_))
    }

    /// Whether a retraction with another value in this column would miss its row.
    fn breaks_retractions(&self, column: &Column, is_certain: bool) -> bool {
        let has_old_values = self.stage.inputs[column.input].columns[column.at].past == Past::Kept;
        match retraction(self.stage, column.input) {
            Retraction::None => false,
            _ if has_old_values => false,
            Retraction::ByKey(key) => {
                key.contains(&(column.at as u32))
                    || (is_certain && column.is_in_subject && !self.is_ranked())
            }
            Retraction::ByValue => is_certain || !self.is_aggregation(),
        }
    }

    /// The same record now gives another value in a column. Unless `is_certain`, the user may know better.
    fn other_values(&mut self, column: &Column, is_certain: bool) {
        let (name, label) = (self.stage.operator.name.clone(), &column.label);
        if self.breaks_retractions(column, is_certain) {
            self.refusals.push(format!(
                "column {label} of its updating input has other values now, so retractions would not match the stored ones"
            ));
        }
        self.limit(format!(
            "'{name}' keeps the earlier values of column {label}"
        ));
        let past = if passes_unstored_rows(self.stage, column.input) {
            Past::Computed
        } else {
            Past::Kept
        };
        self.stage.inputs[column.input].columns[column.at].past = past;
        if self.is_aggregation() {
            self.stage.calls = vec![Past::Kept; calls(&self.stage.kind).len()];
        }
    }

    fn added(&mut self, column: &Column) {
        let (name, label) = (self.stage.operator.name.clone(), &column.label);
        let input = &self.stage.inputs[column.input];
        if !input.fields[column.at].is_nullable() {
            self.refusals.push(format!(
                "new column {label} is NOT NULL, but the stored rows have no value for it; declare it nullable"
            ));
        }
        let is_matched = input.columns[column.at].past == Past::Null;
        let is_mismatched = match retraction(self.stage, column.input) {
            Retraction::None => false,
            Retraction::ByKey(key) => key.contains(&(column.at as u32)) && !is_matched,
            Retraction::ByValue => !is_matched,
        };
        if is_mismatched {
            self.refusals.push(format!(
                "the stored rows have no value for the new column {label}, so their retractions would not match them"
            ));
        }
        if !input.columns[column.at].past.is_missing() {
            self.limit(format!(
                "column {label} is NULL in the rows that '{name}' has stored"
            ));
        }
        let is_consistent = is_matched || !passes_unstored_rows(self.stage, column.input);
        self.stage.inputs[column.input].columns[column.at].past = if is_consistent {
            Past::Null
        } else {
            Past::Partial
        };
    }

    fn edited_arguments(&mut self, edits: Vec<Change>) {
        let name = self.stage.operator.name.clone();
        self.limit(format!(
            "the edited aggregates of '{name}' continue from their earlier values"
        ));
        self.stage.calls = vec![Past::Kept; calls(&self.stage.kind).len()];
        self.findings.changes.extend(edits);
    }

    /// An accumulator that the state does not have starts empty.
    fn accumulators(
        &mut self,
        old: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) -> Result<()> {
        let names = |description: &v1::OperatorDescription| -> Result<BTreeSet<String>> {
            let tables = table_names(&description.tables)?.into_iter();
            let named = |table: v1::operator_definition::Table| {
                let is_accumulators = ["groups", "past"].contains(&table.name.as_str());
                table
                    .columns
                    .into_iter()
                    .filter(move |_| is_accumulators)
                    .chain([table.name])
            };
            Ok(tables.flat_map(named).collect())
        };
        let (stored, wanted, name) = (names(old)?, names(new)?, &new.operator_name);
        // Over an updating input, MIN has a table of all values, under the name that its column has otherwise.
        let is_table = |description: &v1::OperatorDescription, name: &str| {
            description.tables.iter().any(|table| table.name == name)
        };
        let mut kept = stored.intersection(&wanted);
        if let Some(moved) = kept.find(|kept| is_table(old, kept) != is_table(new, kept)) {
            self.refusals.push(format!(
                "'{}' has other state now, because the input became updating or append-only",
                spelled_out(moved, new)
            ));
            return Ok(());
        }
        let Some(added) = wanted.difference(&stored).next() else {
            return Ok(());
        };
        if retraction(self.stage, 0) != Retraction::None {
            let added = spelled_out(added, new);
            self.refusals.push(format!(
                "'{added}' is new, and its input is updating, so it would get retractions of rows that it never counted"
            ));
            return Ok(());
        }
        let (calls, Some(input)) = (calls(&self.stage.kind), self.stage.inputs.first()) else {
            return Ok(());
        };
        if calls.is_empty() {
            self.limit(format!("the new function of '{name}' covers only new rows"));
            return Ok(());
        }
        if let (Some(added), Some(dropped)) = (
            wanted.difference(&stored).last(),
            stored.difference(&wanted).last(),
        ) {
            let (added, dropped) = (spelled_out(added, new), spelled_out(dropped, old));
            self.findings.objections.push(Objection {
                operator: name.clone(),
                reason: format!(
                    "'{added}' is new, and would replace the state of '{dropped}'; {WAY_TO_DROP}"
                ),
                change: None,
            });
        }
        let output = decode_schema(&self.stage.operator.output_schema)?;
        let first_result = match &self.stage.kind {
            Kind::GroupAggregate(spec) => Some(spec.key_columns.len()),
            Kind::WindowAggregate(spec) => Some(spec.key_columns.len()),
            _ => None,
        };
        let states = stored_calls(&calls, &input.schema, |name| stored.contains(name))?;
        let texts: Vec<String> = calls
            .iter()
            .map(|call| plain(aggregate(&input.columns, call).text()))
            .collect();
        self.stage.calls.resize(calls.len(), Past::Computed);
        for (number, (state, text)) in states.into_iter().zip(texts).enumerate() {
            let result = first_result.and_then(|first| output.fields().get(first + number));
            self.stage.calls[number] = match state {
                Stored::Whole => continue,
                Stored::Nothing => Past::Null,
                Stored::Zero | Stored::Mixed => Past::Partial,
            };
            if state == Stored::Mixed {
                self.refusals.push(format!(
                    "{text} is new, but shares an accumulator that has counted earlier rows"
                ));
            } else if state == Stored::Nothing && result.is_some_and(|field| !field.is_nullable()) {
                self.refusals.push(format!(
                    "{text} is new and NOT NULL, but existing groups have no value for it; declare its argument nullable"
                ));
            }
            self.limit(format!("{text} covers only new rows"));
        }
        Ok(())
    }

    /// Remembers which edit has added each accumulator, so that no later call combines accumulators that have counted different rows.
    fn added_accumulators(
        &mut self,
        pair: &Pair<'_>,
        renamed: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) -> Result<()> {
        let calls = calls(&self.stage.kind);
        let (Some(old), Some(input), false) =
            (pair.old, self.stage.inputs.first(), calls.is_empty())
        else {
            return Ok(());
        };
        let names = |description: &v1::OperatorDescription| -> Result<Vec<String>> {
            let tables = table_names(&description.tables)?.into_iter();
            Ok(tables
                .flat_map(|table| table.columns.into_iter().chain([table.name]))
                .collect())
        };
        let edit_of = |name: &String| old.added_accumulators.get(name).copied().unwrap_or(0);
        let stored: BTreeMap<String, u32> = names(renamed)?
            .into_iter()
            .zip(names(old)?.iter().map(edit_of))
            .collect();
        let last = stored.values().copied().max().unwrap_or(0);
        for edit in BTreeSet::from_iter(stored.values().copied().filter(|edit| *edit < last)) {
            let is_older = |name: &str| stored.get(name).is_some_and(|own| *own <= edit);
            for (state, call) in stored_calls(&calls, &input.schema, is_older)?
                .into_iter()
                .zip(&calls)
            {
                if state == Stored::Mixed {
                    let text = aggregate(&input.columns, call);
                    self.refusals.push(format!("{} needs accumulators that have counted different rows since an earlier edit", plain(text.text())));
                }
            }
        }
        let numbered = names(new)?.into_iter().map(|name| {
            let edit = stored.get(&name).copied().unwrap_or(last.saturating_add(1));
            (name, edit)
        });
        self.findings.added_accumulators = numbered.filter(|(_, edit)| *edit > 0).collect();
        Ok(())
    }

    /// Without the types of the sources, only stored columns show that values have become more precise.
    fn precisions(
        &mut self,
        old: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) -> Result<()> {
        let is_updating = (0..self.stage.inputs.len())
            .any(|input| retraction(self.stage, input) == Retraction::ByValue);
        for table in &new.tables {
            let Some(stored) = old.tables.iter().find(|old| old.name == table.name) else {
                continue;
            };
            let (stored, wanted) = (
                decode_schema(&stored.schema)?,
                decode_schema(&table.schema)?,
            );
            for field in wanted.fields() {
                let was = stored
                    .field_with_name(field.name())
                    .map(|was| was.data_type());
                if !was.is_ok_and(|was| {
                    was != field.data_type()
                        && casts(was, field.data_type())
                        && !widens(was, field.data_type())
                }) {
                    continue;
                }
                let what = format!("'{}' of '{}'", field.name(), table.name);
                self.limit(format!(
                    "'{}' keeps the earlier precision of {what}",
                    new.operator_name
                ));
                if is_updating {
                    self.refusals.push(format!("{what} is more precise now, so retractions would not match the stored values"));
                }
            }
        }
        Ok(())
    }
}

/// An input column, and what the operator does with it.
struct Column {
    input: usize,
    at: usize,
    label: String,
    is_in_subject: bool,
    /// Its values are stored as they are.
    is_whole: bool,
}

/// A snapshot without definitions lists only such columns.
fn was_used(pair: &Pair<'_>, old_name: &str) -> bool {
    let definition = pair.old.and_then(|old| old.definition.as_ref());
    definition
        .filter(|_| !pair.feeds.old.is_empty())
        .is_none_or(|old| {
            let mut names = old
                .tables
                .iter()
                .flat_map(|table| table.columns.iter().chain([&table.name]));
            old.subject.contains(old_name) || names.any(|name| name.contains(old_name))
        })
}

/// The calls that have accumulators.
fn calls(kind: &Kind) -> Vec<v1::AggregateCall> {
    match kind {
        Kind::GroupAggregate(spec) => spec.aggregates.clone(),
        Kind::WindowAggregate(spec) => spec.aggregates.clone(),
        Kind::OverAggregate(spec)
            if spec.preceding.is_none() && spec.order.is_none() && spec.batch.is_none() =>
        {
            running_calls(spec)
        }
        _ => Vec::new(),
    }
}

fn retraction(stage: &Stage<'_>, input: usize) -> Retraction {
    let Some(own) = stage
        .inputs
        .get(input)
        .filter(|input| input.feeds.iter().any(|feed| feed.is_updating))
    else {
        return Retraction::None;
    };
    let listed = |key: &Vec<u32>| Some(key.clone()).filter(|key| !key.is_empty());
    let row_key = |key: &Option<v1::RowKey>| key.as_ref().map(|key| key.columns.clone());
    let key = match &stage.kind {
        Kind::Join(spec) => listed(if input == 0 {
            &spec.left_primary_key
        } else {
            &spec.right_primary_key
        }),
        Kind::MultiJoin(spec) => spec
            .inputs
            .get(input)
            .and_then(|input| listed(&input.primary_key)),
        Kind::Rank(spec) => row_key(&spec.upsert_key),
        Kind::OverAggregate(spec) => row_key(&spec.upsert_key),
        Kind::GroupAggregate(spec) => row_key(&spec.row_key).map(|fields| {
            fields
                .iter()
                .map(|field| field + own.key_count() as u32)
                .collect()
        }),
        // Neither compares a retraction with a stored row.
        Kind::ChangelogNormalize(_) | Kind::TemporalJoin(_) => Some(Vec::new()),
        _ => None,
    };
    key.map_or(Retraction::ByValue, Retraction::ByKey)
}

/// Whether the operator can emit the retraction of an earlier row with the values of its input instead of stored ones.
fn passes_unstored_rows(stage: &Stage<'_>, input: usize) -> bool {
    match &stage.kind {
        // It does not store a row whose key is NULL.
        Kind::Join(spec) => {
            let (keys, own) = if input == 0 {
                (&spec.left_keys, JoinKind::Left)
            } else {
                (&spec.right_keys, JoinKind::Right)
            };
            let is_preserved = [own, JoinKind::Full, JoinKind::Anti].contains(&spec.kind());
            let fields = &stage.inputs[input].fields;
            is_preserved
                && keys.iter().any(|key| {
                    fields
                        .get(*key as usize)
                        .is_some_and(|field| field.is_nullable())
                })
        }
        Kind::TemporalJoin(_) => input == 0,
        _ => false,
    }
}
