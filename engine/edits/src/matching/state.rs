//! The rules for a stateful operator that continues one of the snapshot.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::Field;
use weir_common::impact::Rule;
use weir_dataflow::Result;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::LogicalType;
use weir_expr::functions::attempt::FAILURE_COLUMN;
use weir_layout::compare::{changes, check_operator};
use weir_layout::tables::{Stored, has_undescribed_entries, running_calls, stored_calls};
use weir_layout::types::sql_type;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, JoinKind};

use super::columns::{Origin, identified};
use super::doubts::{self, OVERFLOW_REMAINS};
use super::late_rows::waits_for_time;
use super::pairing::StatePair;
use super::previous::Old;
use super::rename::{rename_packed, renamed};
use super::{Context, Findings, arguments, differences};
use crate::change::{Change, WAY_TO_DROP};
use crate::definition::{Cause, Doubt, Past, Retyping};
use crate::meaning::aggregate;
use crate::stage::Stage;
use crate::subject::Subject;
use crate::template::{TableNames, Template, position, table_names};
use crate::wording::{is_generated, label, spelled_out};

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
    old: &'c Old<'c>,
    findings: Findings,
    refusals: Vec<String>,
}

pub(super) fn compare(
    context: &Context<'_>,
    stage: &mut Stage<'_>,
    old: &Old<'_>,
    pair: &StatePair<'_>,
    new: &v1::OperatorDescription,
) -> Result<Findings> {
    let mut stored = renamed(old, &pair.template, new)?;
    if let (true, [input], [origins]) = (
        stage.is_materializer(),
        stage.inputs.as_slice(),
        pair.columns.as_slice(),
    ) {
        rename_packed(&mut stored, input, origins)?;
    }
    doubts::mark(context, stage, &pair.feeds, &pair.columns)?;
    let mut check = Check {
        stage,
        old,
        findings: Findings::default(),
        refusals: Vec::new(),
    };
    check.columns(pair)?;
    if let Some((description, edits)) = arguments::renamed(&stored, new) {
        stored = description;
        check.edited_arguments(&edits);
    }
    check.feeds(context, pair);
    check.doubted_rows(context, pair);
    check.parameters(context);
    check.accumulators(&stored, new)?;
    check.added_accumulators(&stored, new)?;
    let Check {
        stage,
        mut findings,
        mut refusals,
        ..
    } = check;
    let was = |text: &str| spelled_out(text, &old.stage);
    let is = |text: &str| spelled_out(text, stage);
    match check_operator(&stored, new) {
        Err(refusal) => findings.incompatible = Some(is(&refusal)),
        Ok(migration) if migration.is_identity() => {}
        Ok(_) => findings.migration = Some(changes(&stored, new, [&was, &is])),
    }
    if is_opaque(&stage.kind) && findings.migration.is_some() {
        refusals.push("its distinct, collected or matched values cannot be migrated".to_owned());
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
    findings.renamed = Some(stored);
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
            self.findings.object_to(doubt, consequence);
        }
    }

    fn doubted_rows(&mut self, context: &Context<'_>, pair: &StatePair<'_>) {
        let continued = pair.feeds.of(self.stage).filter(|(.., old)| old.is_some());
        let mut doubts: Vec<(Doubt, bool)> = continued
            .flat_map(|(_, feed, _)| {
                feed.doubts
                    .iter()
                    .map(|doubt| (doubt.clone(), feed.is_updating))
            })
            .collect();
        let parts = self.old.subject.parts.iter().zip(&pair.subject.parts);
        let own = parts.filter_map(|((_, was), (_, is))| doubts::between(context, was, is));
        doubts.extend(own.map(|doubt| (doubt, self.stage.has_updating_input())));
        for (doubt, is_updating) in doubts {
            self.doubt(doubt, is_updating);
        }
    }

    fn parameters(&mut self, context: &Context<'_>) {
        let retracts =
            context.flow.is_updating(self.stage.index) || self.stage.has_updating_input();
        for difference in differences::of_stages(context, &self.old.stage, self.stage) {
            if difference.has_rule(Rule::Watermark) {
                self.findings.late_rows.insert(difference.reason);
            } else {
                self.doubt(difference.doubt(), retracts);
            }
        }
    }

    /// An operator fails on stored values whose type the migration does not see, and on a NULL in a column that is NOT NULL.
    fn retyped(&mut self, column: &Column, was: &Field) {
        let is = self.stage.inputs[column.input].fields[column.at].clone();
        let [from, to] = [was, &is].map(LogicalType::from_field);
        let is_encoded = is_opaque(&self.stage.kind)
            || (was.data_type().is_nested() && from != Some(LogicalType::Variant));
        if is_encoded && Retyping::of(from.as_ref(), to.as_ref()) != Retyping::Same {
            let label = &column.label;
            (self.refusals).push(format!(
                "column {label} has another type, which cannot be migrated"
            ));
        }
        let required = |field: &Field| {
            usize::from(!field.is_nullable()) + sql_type(field).matches("NOT NULL").count()
        };
        if required(was) < required(&is) {
            let reason = format!("column {} could be or contain NULL before", column.label);
            self.doubt(Doubt::new(Cause::Redefinition, reason), true);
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

    fn feeds(&mut self, context: &Context<'_>, pair: &StatePair<'_>) {
        let (stage, name) = (&*self.stage, &self.stage.operator.name);
        let removed = pair.feeds.removed.iter();
        let mut refiltered =
            Vec::from_iter(removed.map(|(input, _)| stage.inputs[*input].is_updating()));
        let (mut limitations, mut has_new_filter) = (Vec::new(), !refiltered.is_empty());
        for (_, feed, old) in pair.feeds.of(stage) {
            let has_past = context.continuing.contains(&feed.from);
            match old {
                Some(old) if old.conditions == feed.conditions => {}
                Some(old) => {
                    has_new_filter |= !feed.conditions.is_subset(&old.conditions);
                    refiltered.push(feed.is_updating);
                }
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
            limitations.push(if has_new_filter {
                format!("the filter before '{name}' applies only to new rows")
            } else {
                format!("'{name}' lacks the earlier rows that the removed filter has rejected")
            });
        }
        self.findings.limitations.append(&mut limitations);
    }

    /// Checks the stored input columns, and notes what each of them holds in the rows of the state.
    fn columns(&mut self, pair: &StatePair<'_>) -> Result<()> {
        let (old, own) = (self.old, Template::new(self.stage, position)?);
        for (input, origins) in pair.columns.iter().enumerate() {
            // Later stages see an edited column as another one.
            let place = |at: usize| match origins[at] {
                Origin::Same(from) => Some(from),
                Origin::Changed(_) | Origin::New => None,
            };
            let columns = identified([&*self.stage, &old.stage], input, place);
            self.stage.inputs[input].columns = columns;
            for (at, origin) in origins.iter().enumerate() {
                let column = Column::new(self.stage, &own, &pair.subject, (input, at));
                let was_used = |from| {
                    Column::new(&old.stage, &old.template, &old.subject, (input, from)).is_used
                };
                match *origin {
                    Origin::Same(from) if column.is_used => {
                        self.retyped(&column, &old.stage.inputs[input].fields[from]);
                        self.doubted_values(&column);
                    }
                    Origin::Changed(from) if column.is_used && was_used(from) => {
                        let name = self.stage.inputs[input].fields[at].name();
                        self.findings.changes.push(Change::Expression {
                            column: if is_generated(name) {
                                "without an alias".to_owned()
                            } else {
                                column.label.clone()
                            },
                            was: old.stage.inputs[input].columns[from].text().to_owned(),
                            is: self.stage.inputs[input].columns[at].text().to_owned(),
                        });
                        self.edited(&column);
                    }
                    Origin::New if column.is_whole && !self.is_aggregation() => self.added(&column),
                    _ => {}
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

    /// Whether a retraction with another value in this column would miss its row. Unless `is_certain`, the user may know better.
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

    /// The column has another expression.
    fn edited(&mut self, column: &Column) {
        let (name, label) = (self.stage.operator.name.clone(), &column.label);
        if self.breaks_retractions(column, false) {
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
        if column.input == 1 && self.stage.kind.loads_table() {
            self.findings.object(format!(
                "the stored rows of its table have no value for the new column {label}, so later rows would be joined with NULL"
            ));
        }
        if !input.columns[column.at].past.is_missing() {
            self.findings.gaps.push(format!(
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

    fn edited_arguments(&mut self, edits: &[(String, String)]) {
        let name = self.stage.operator.name.clone();
        self.limit(format!(
            "the edited aggregates of '{name}' continue from their earlier values"
        ));
        self.stage.calls = vec![Past::Kept; calls(&self.stage.kind).len()];
        let change = |(was, is): &(String, String)| Change::Argument {
            was: spelled_out(was, &self.old.stage),
            is: spelled_out(is, self.stage),
        };
        let changes = Vec::from_iter(edits.iter().map(change));
        self.findings.changes.extend(changes);
    }

    /// An accumulator that the state does not have starts empty.
    fn accumulators(
        &mut self,
        old: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) -> Result<()> {
        let names = |description: &v1::OperatorDescription| -> Result<BTreeSet<String>> {
            let tables = table_names(&description.tables)?.into_iter();
            let named = |table: TableNames| {
                let is_accumulators = ["groups", "past"].contains(&table.name.as_str());
                table
                    .columns
                    .into_iter()
                    .filter(move |_| is_accumulators)
                    .chain([table.name])
            };
            Ok(tables.flat_map(named).collect())
        };
        let (mut stored, wanted, name) = (names(old)?, names(new)?, &new.operator_name);
        // Over an updating input, MIN has a table of all values, under the name that its column has otherwise.
        let is_table = |description: &v1::OperatorDescription, name: &str| {
            description.tables.iter().any(|table| table.name == name)
        };
        let mut kept = stored.intersection(&wanted);
        if let Some(moved) = kept.find(|kept| is_table(old, kept) != is_table(new, kept)) {
            self.refusals.push(format!(
                "'{}' has other state now, because the input became updating or append-only",
                spelled_out(moved, self.stage)
            ));
            return Ok(());
        }
        // The earlier rows have not failed, so an empty accumulator of failures is right.
        let of_failures = wanted.iter().filter(|name| name.contains(FAILURE_COLUMN));
        stored.extend(of_failures.cloned());
        let Some(added) = wanted.difference(&stored).next() else {
            return Ok(());
        };
        if retraction(self.stage, 0) != Retraction::None {
            let added = spelled_out(added, self.stage);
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
            let added = spelled_out(added, self.stage);
            let dropped = spelled_out(dropped, &self.old.stage);
            self.findings.object(format!(
                "'{added}' is new, and would replace the state of '{dropped}'; {WAY_TO_DROP}"
            ));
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
            .map(|call| aggregate(&input.columns, call).text().to_owned())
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
            (self.findings.gaps).push(format!("{text} covers only new rows"));
        }
        Ok(())
    }

    /// Remembers which edit has added each accumulator, so that no later call combines accumulators that have counted different rows.
    fn added_accumulators(
        &mut self,
        renamed: &v1::OperatorDescription,
        new: &v1::OperatorDescription,
    ) -> Result<()> {
        let (old, calls) = (self.old.description, calls(&self.stage.kind));
        let (Some(input), false) = (self.stage.inputs.first(), calls.is_empty()) else {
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
                    self.refusals.push(format!("{} needs accumulators that have counted different rows since an earlier edit", text.text()));
                }
            }
        }
        let numbered = names(new)?.into_iter().map(|name| {
            let edit = stored.get(&name).copied().unwrap_or(last.saturating_add(1));
            (name, edit)
        });
        self.findings.added_accumulators = numbered.filter(|(_, edit)| *edit > 0).collect();
        let becomes_updating = input.is_updating() && !self.old.stage.has_updating_input();
        // A count that has missed rows would decide that a group is empty.
        if becomes_updating
            && let Some((partial, _)) = (stored.iter()).find(|(name, edit)| {
                **edit > 0 && self.findings.added_accumulators.contains_key(*name)
            })
        {
            self.refusals.push(format!(
                "its input became updating, but '{}' has counted only the rows since an earlier edit",
                spelled_out(partial, self.stage)
            ));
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
    /// The state depends on it.
    is_used: bool,
}

impl Column {
    /// `template` names the columns of the stage by their positions.
    fn new(
        stage: &Stage<'_>,
        template: &Template,
        subject: &Subject,
        (input, at): (usize, usize),
    ) -> Self {
        let token = position(input, at);
        let is_in_subject =
            subject.columns.contains(&(input, at)) || template.detail.contains(&token);
        let is_whole = at >= stage.inputs[input].key_count()
            || template.names().any(|name| name.starts_with(&token));
        Self {
            input,
            at,
            label: label(stage, input, at),
            is_in_subject,
            is_whole,
            is_used: is_whole
                || is_in_subject
                || template.names().any(|name| name.contains(&token)),
        }
    }
}

/// Whether it stores values that its description leaves out.
fn is_opaque(kind: &Kind) -> bool {
    matches!(kind, Kind::MatchRecognize(_))
        || matches!(kind, Kind::WindowAggregate(spec) if has_undescribed_entries(spec))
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
    let Some(own) = stage.inputs.get(input).filter(|input| input.is_updating()) else {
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
