//! Decides what each table that the new version writes receives from the replay.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, SchemaRef};
use weir_connectors_api::Accepts;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1::sink_gate::Mode;
use weir_proto::v1::{self, SinkContents};

use crate::backfill::error::{BackfillError, Result};
use crate::backfill::exactness::{
    follows_watermark, holds_rows, ignores_order, selects_by_order, sums_floats, windows,
};
use crate::backfill::plan::{Node, Plan, Vertices};
use crate::backfill::{Findings, Request};
use crate::checkpoint::Checkpoint;
use crate::location::Table;
use crate::parameters::is_text_format;

/// One INSERT.
#[derive(Clone)]
pub struct Writer<'a> {
    pub node: Node<'a, v1::Sink>,
    /// Of the table.
    pub schema: SchemaRef,
    /// Of the rows that arrive.
    pub input: SchemaRef,
    pub upstream: Vertices,
    is_keyed: bool,
    takes_changes: bool,
    is_updating: bool,
    is_transactional: bool,
    location: Table<'a>,
    /// The watermark decides which rows it has received.
    is_timed: bool,
}

/// The rows of one gate.
pub struct Route<'a> {
    /// Its sink writes what the gate emits.
    pub writer: Writer<'a>,
    /// Further INSERTs of the new version that share the gate.
    pub siblings: Vec<Writer<'a>>,
    /// The INSERTs of the previous version into the same table.
    pub previous: Vec<Writer<'a>>,
    pub mode: Mode,
    /// What the previous version has left in the table.
    pub contents: SinkContents,
    pub skips_unchanged: bool,
}

impl<'a> Writer<'a> {
    fn all(plan: Plan<'a>, request: &Request<'_>) -> Result<Vec<Self>> {
        let writer = |node: Node<'a, v1::Sink>| {
            let (sink, schema) = (node.spec, decode_schema(&node.spec.schema)?);
            let description = request.connectors.describe_sink(
                &sink.connector,
                &sink.options,
                &schema,
                &sink.primary_key,
            )?;
            let upstream = plan.upstream([node.vertex.id]);
            let is_timed = plan
                .operators_in(&upstream)
                .any(|node| follows_watermark(node.spec));
            Ok(Self {
                node,
                schema,
                input: plan.input_schema(node)?,
                upstream,
                is_timed,
                is_transactional: description.transactional,
                location: request.history.sink_table(sink),
                is_keyed: description.accepts == Accepts::Upsert && !sink.primary_key.is_empty(),
                takes_changes: description.accepts != Accepts::InsertOnly,
                is_updating: description.accepts != Accepts::InsertOnly && plan.is_updating(node),
            })
        };
        plan.sinks().map(writer).collect()
    }

    fn shares_table(&self, other: &Self) -> bool {
        self.location.overlaps(&other.location)
    }

    /// Whether both turn a row into the same record.
    fn writes_like(&self, other: &Self) -> bool {
        let essence = |writer: &Self| v1::Sink {
            table: String::new(),
            not_null: Vec::new(),
            unique_key: None,
            schema: Vec::new(),
            ..writer.node.spec.clone()
        };
        essence(self) == essence(other) && self.schema == other.schema
    }

    fn key(&self) -> Vec<(&str, &DataType)> {
        let columns = self.node.spec.primary_key.iter();
        let fields = columns.filter_map(|column| self.schema.fields().get(*column as usize));
        fields
            .map(|field| (field.name().as_str(), field.data_type()))
            .collect()
    }

    /// Whether this sink can replace and delete the rows that `previous` has written.
    fn continues_key(&self, previous: &Self) -> bool {
        let encoding = |writer: &Self| -> BTreeMap<String, String> {
            let mut options = writer.node.spec.options.clone();
            options.retain(|key, _| {
                writer.is_keyed && matches!(key.as_str(), "key.format" | "key.fields-prefix")
            });
            options
        };
        let [mut old, mut new] =
            [previous, self].map(|it| if it.is_keyed { it.key() } else { Vec::new() });
        let format = encoding(self);
        // Only a serialized key depends on the order of its columns.
        if format.is_empty() {
            old.sort_unstable();
            new.sort_unstable();
        }
        let is_text = format
            .get("key.format")
            .is_none_or(|name| is_text_format(name));
        let continues =
            |((old_name, old), (name, new)): (&(&str, &DataType), &(&str, &DataType))| {
                old_name == name && (old == new || (is_text && widens(old, new)))
            };
        format == encoding(previous)
            && old.len() == new.len()
            && old.iter().zip(&new).all(continues)
    }

    /// Whether this sink can retract the rows that `previous` has written.
    fn continues_columns(&self, previous: &Self) -> bool {
        let keeps_old = previous.schema.fields().iter().all(|old| {
            let new = self.schema.field_with_name(old.name());
            new.is_ok_and(|new| {
                widens(old.data_type(), new.data_type())
                    && (new.is_nullable() || !old.is_nullable())
            })
        });
        let mut required = self.schema.fields().iter().filter(|new| !new.is_nullable());
        keeps_old && required.all(|new| previous.schema.field_with_name(new.name()).is_ok())
    }
}

/// Whether every value of one type is also a value of the other.
pub fn widens(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(digits, scale), DataType::Decimal128(new_digits, new_scale)) => {
            scale == new_scale && digits <= new_digits
        }
        _ if from.is_signed_integer() && to.is_signed_integer() => {
            from.primitive_width() <= to.primitive_width()
        }
        _ => from == to,
    }
}

pub fn routes<'a>(
    request: &Request<'_>,
    previous: Plan<'a>,
    new: Plan<'a>,
    findings: &mut Findings,
) -> Result<Vec<Route<'a>>> {
    let (before, writers) = (Writer::all(previous, request)?, Writer::all(new, request)?);
    let mut routes: Vec<Route<'a>> = Vec::new();
    for writer in &writers {
        let shared = routes
            .iter_mut()
            .find(|route| route.compares() && route.writer.shares_table(writer));
        if let Some(route) = shared {
            route.siblings.push(writer.clone());
            continue;
        }
        let keeps_nothing = writer.node.spec.connector == "blackhole";
        let previous: Vec<_> = before
            .iter()
            .filter(|old| !keeps_nothing && old.shares_table(writer))
            .cloned()
            .collect();
        let mut all = writers
            .iter()
            .filter(|other| other.shares_table(writer))
            .chain(&previous);
        let is_updating = all.any(|other| other.is_updating);
        let left = previous
            .iter()
            .map(|old| request.history.contents(old.node.spec));
        let contents = left.min().unwrap_or(SinkContents::Complete);
        // A primary key lets the result replace the rows of a changelog that are not retracted.
        let has_inserts = writer.takes_changes && !is_updating && !previous.is_empty();
        // Sinks that are now one may have deleted each other's rows, which their replay does not repeat.
        let sinks = writers.iter().filter(|other| other.shares_table(writer));
        let is_known = contents == SinkContents::Complete && previous.len() <= sinks.count();
        let is_rewritten = (has_inserts || is_updating && !is_known)
            && !writer.node.spec.primary_key.is_empty()
            && previous.iter().all(|old| old.key() == writer.key());
        let mode = if keeps_nothing {
            Mode::Discard
        } else if writer.is_keyed || is_rewritten {
            Mode::Upsert
        } else if is_updating {
            Mode::Changelog
        } else if previous.is_empty() {
            Mode::Append
        } else {
            Mode::Discard
        };
        routes.push(Route {
            contents,
            writer: writer.clone(),
            siblings: Vec::new(),
            previous,
            mode,
            skips_unchanged: false,
        });
    }
    for route in &mut routes {
        route.check_table()?;
        route.judge(request, (previous, new), findings);
    }
    if routes.iter().any(|route| route.mode != Mode::Discard) {
        let is_complete =
            |route: &Route<'_>| !route.compares() || route.contents == SinkContents::Complete;
        let is_complete = routes.iter().all(is_complete);
        let is_letters = |route: &&mut Route<'a>| new.takes_dead_letters(route.writer.node.vertex);
        for route in routes.iter_mut().filter(is_letters) {
            route.add_letters(is_complete, findings);
        }
    }
    Ok(routes)
}

impl Route<'_> {
    /// Whether the gate keeps results, and not rows.
    pub fn compares(&self) -> bool {
        matches!(self.mode, Mode::Upsert | Mode::Changelog)
    }

    /// Whether the sink's rows must continue exactly where those of the previous version end.
    pub fn appends_to_previous(&self) -> bool {
        self.mode == Mode::Discard && !self.previous.is_empty()
    }

    /// Whether the watermark decides which rows of the new version reach the gate.
    pub fn is_timed(&self) -> bool {
        self.writer.is_timed || self.siblings.iter().any(|sibling| sibling.is_timed)
    }

    /// The same for the previous version.
    pub fn was_timed(&self) -> bool {
        self.previous.iter().any(|old| old.is_timed)
    }

    /// Whether a replay that fails while it writes leaves the table as it was.
    pub fn is_atomic(&self) -> bool {
        self.mode == Mode::Discard || self.writer.is_transactional
    }

    /// The vertices of the previous version whose rows the gate needs.
    pub fn replayed_vertices(&self) -> impl Iterator<Item = u32> {
        let needed = self.previous.iter().filter(|_| self.compares());
        needed.map(|writer| writer.node.vertex.id)
    }

    /// Whether the rows of a vertex of the new version reach the gate.
    pub fn is_fed_by(&self, vertex: u32) -> bool {
        self.siblings
            .iter()
            .chain([&self.writer])
            .any(|writer| writer.upstream.contains(&vertex))
    }

    /// Whether the rows of a vertex of the previous version have reached the table.
    pub fn was_fed_by(&self, vertex: u32) -> bool {
        self.previous
            .iter()
            .any(|writer| writer.upstream.contains(&vertex))
    }

    pub fn sentence(&self) -> String {
        let rows = match self.mode {
            Mode::Discard => "only the rows that follow the switch",
            Mode::Additions => "the dead letters that only the new version produces",
            _ if self.previous.is_empty() => {
                "the whole result, in addition to any rows that it has"
            }
            Mode::Upsert if !self.skips_unchanged => {
                "the whole result, and deletions of the keys that disappear"
            }
            _ => "the difference",
        };
        format!("table '{}' receives {rows}", self.writer.node.spec.table)
    }

    /// What the previous version's sinks have prepared, with the UID of the sink that takes it over.
    pub fn pending_output(
        &self,
        checkpoint: Checkpoint<'_>,
    ) -> Option<(String, v1::PendingOutput)> {
        let sinks = self.previous.iter().map(|old| &*old.node.operator.uid);
        let pending = checkpoint.pending_output(sinks)?;
        Some((self.writer.node.operator.uid.clone(), pending))
    }

    /// The columns that tell one dead letter from another. Operators have other names in a replay.
    pub fn letter_key(&self) -> Vec<u32> {
        let columns = (0..).zip(self.writer.schema.fields());
        let key = columns.filter(|(_, field)| field.name() != "source");
        key.map(|(index, _)| index).collect()
    }

    /// A row that the replay leaves out of a result must not vanish without a letter.
    fn add_letters(&mut self, is_complete: bool, findings: &mut Findings) {
        if !self.appends_to_previous() {
            return;
        }
        let table = &self.writer.node.spec.table;
        if self.letter_key().is_empty() {
            findings.limitations.insert(format!(
                "table '{table}' gets no dead letters for the replayed rows, because it has only the column 'source'"
            ));
            return;
        }
        if !is_complete {
            findings.warnings.insert(format!(
                "table '{table}' may miss or repeat the dead letter of a row on which the previous query fails too, because that query has not run on all rows"
            ));
        }
        self.mode = Mode::Additions;
    }

    fn check_table(&self) -> Result<()> {
        let (writer, table) = (&self.writer, self.writer.node.spec.table.clone());
        if !self.siblings.iter().all(|other| other.writes_like(writer)) {
            let feature = format!(
                "several INSERTs that update the target of table '{table}' with different columns or options"
            );
            return Err(BackfillError::Unsupported(feature));
        }
        let format = |writer: &Writer<'_>| {
            ["format", "value.format"].map(|key| writer.node.spec.options.get(key).cloned())
        };
        let can_retract =
            |old: &Writer<'_>| writer.continues_columns(old) && format(writer) == format(old);
        let reason = if !self.previous.iter().all(|old| writer.continues_key(old)) {
            "its primary key has changed"
        } else if self.mode == Mode::Changelog && !self.previous.iter().all(can_retract) {
            "its columns or its format have changed, so its rows cannot be retracted"
        } else {
            return Ok(());
        };
        Err(BackfillError::NeedsNewTable { table, reason })
    }

    /// Compares what the table has with what a replay of the previous version gives.
    fn judge(
        &mut self,
        request: &Request<'_>,
        (previous, new): (Plan<'_>, Plan<'_>),
        findings: &mut Findings,
    ) {
        let table = &self.writer.node.spec.table;
        if self.previous.is_empty() {
            return;
        }
        let upstream = previous.upstream(self.previous.iter().map(|old| old.node.vertex.id));
        let kinds = || previous.operators_in(&upstream).map(|node| node.spec);
        if self.mode == Mode::Discard {
            if !windows(new, &self.writer.upstream)
                .all(|window| windows(previous, &upstream).any(|old| old == window))
            {
                findings.inexact.insert(format!("the windows of table '{table}' change, so rows near the switch can be in no window or in two (a new table avoids this)"));
            }
            let holds_now = holds_rows(new, &self.writer.upstream);
            let differs = |old: &Writer<'_>| holds_rows(previous, &old.upstream) != holds_now;
            if self.previous.iter().all(differs) {
                findings.inexact.insert(format!(
                    "only one of the versions holds rows back until the watermark, so table '{table}' may miss or repeat the rows that wait at the switch"
                ));
            }
            return;
        }
        let is_complete = self.contents == SinkContents::Complete;
        if self.mode == Mode::Changelog && !is_complete {
            findings.inexact.insert(format!(
                "table '{table}' may have rows that the previous query does not produce over all input, and they cannot be retracted (a new table avoids this)"
            ));
        } else if self.mode == Mode::Changelog && request.options.allow_inexact {
            findings.limitations.insert(format!(
                "the retractions in table '{table}' may not match the rows that it has"
            ));
        } else if self.contents == SinkContents::Unknown {
            findings.limitations.insert(format!("table '{table}' keeps any keys that a replay of the previous version does not produce, such as those of earlier versions (a new table avoids this)"));
        }
        if self.mode == Mode::Changelog && previous.operators_in(&upstream).any(sums_floats) {
            findings.inexact.insert(format!(
                "a floating-point SUM or AVG can be rounded differently in a replay, so the rows of table '{table}' cannot be retracted reliably"
            ));
        }
        if self.mode == Mode::Changelog && self.was_timed() {
            findings.inexact.insert(format!("a replay can accept rows that were late, so the rows of table '{table}' cannot be retracted reliably"));
        }
        let is_ordered = !kinds().all(ignores_order);
        if kinds().any(selects_by_order) || (is_ordered && self.mode == Mode::Changelog) {
            findings.warnings.insert(format!(
                "the previous result in table '{table}' can depend on the order of arrival; a row that only an earlier order has produced, such as one of several that tie, is not deleted"
            ));
        }
        let is_same_writer = matches!(self.previous.as_slice(), [old]
            if old.writes_like(&self.writer) && !request.history.may_lack_rows(old.node.spec));
        self.skips_unchanged =
            is_complete && !is_ordered && is_same_writer && !request.options.allow_inexact;
    }
}
