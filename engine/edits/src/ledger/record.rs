//! Enters a job into the ledger, and keeps that bounded.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use weir_common::impact::Rule;
use weir_dataflow::Result;
use weir_dataflow::state::{FIRST_SPLITS_LIST, SPLITS_LIST};
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, SinkContents};

use super::History;
use super::inputs::{self, Source, Start, digest};
use super::reading::{find_sink, holds, is_of_table, readers};
use crate::checkpoint::Checkpoint;
use crate::flow::Flow;
use crate::location::{has_other_identity, is_spelled_alike};
use crate::skips;

/// Every change of an application writes its ledger to the Raft log.
const POSITION_BYTES_MAX: usize = 64 << 10;
/// Of removed sources, and of removed sinks.
const REMOVED_MAX: usize = 100;
const IDENTITIES_MAX: usize = 200;
const SKIPPED_MAX: usize = 200;

/// Adds what connection checks have reported to `ApplicationState.identities`.
pub fn remember(known: &mut Vec<v1::TableData>, reported: &[v1::TableData]) {
    for data in reported {
        if !known.contains(data) {
            known.retain(|other| !is_spelled_alike(other, data));
            known.push(data.clone());
        }
    }
    known.drain(..known.len().saturating_sub(IDENTITIES_MAX));
}

/// Gives the sources the entries of a snapshot's state. The sinks keep what they have received since.
pub(super) fn return_to(ledger: &mut v1::Ledger, snapshot: Option<v1::Ledger>) {
    for entry in &mut ledger.sources {
        // Without a ledger, the state may have any part of its rows.
        entry.positions.take_if(|_| snapshot.is_none());
        (entry.is_in_state, entry.was_read_further) = (snapshot.is_none(), snapshot.is_none());
        entry.is_removed |= snapshot.is_some();
    }
    let Some(snapshot) = snapshot else {
        ledger.has_unknown_past = true;
        return;
    };
    ledger.has_unknown_past |= snapshot.has_unknown_past;
    ledger.skipped = snapshot.skipped;
    let mut ids = BTreeMap::new();
    for mut entry in snapshot.sources {
        let (id, later) = take_source(ledger, &entry.data.clone().unwrap_or_default());
        ids.insert(std::mem::replace(&mut entry.id, id), id);
        entry.was_read_further |=
            later.is_some_and(|later| !entry.is_removed || later.positions != entry.positions);
        ledger.sources.push(entry);
    }
    for mut sink in snapshot.sinks {
        if (sink.data.iter()).all(|data| find_sink(ledger, data).is_none()) {
            for id in sink.inputs.iter_mut().chain(&mut sink.former_inputs) {
                *id = ids.get(id).copied().unwrap_or_default();
            }
            sink.set_contents(SinkContents::Unknown);
            ledger.sinks.push(sink);
        }
    }
}

/// Removes the entry through which a table has read the data. Without one, the ID is new.
fn take_source(ledger: &mut v1::Ledger, data: &v1::TableData) -> (u32, Option<v1::LedgerSource>) {
    let known = readers(ledger, data).find(|entry| is_of_table(entry, &data.table));
    let known = known.cloned();
    ledger.last_source_id += u32::from(known.is_none());
    let id = known.as_ref().map_or(ledger.last_source_id, |it| it.id);
    ledger.sources.retain(|entry| entry.id != id);
    (id, known)
}

/// The way from one input of a source to one destination of a sink.
struct Feed<'a> {
    id: u32,
    input: &'a v1::TableData,
    output: &'a v1::TableData,
}

/// A job that is entered into a ledger.
pub(super) struct Entry<'a> {
    pub history: &'a History,
    pub start: Start<'a>,
    pub version: u64,
    /// The most that is known of a sink once the job has run.
    pub contents: &'a dyn Fn(&v1::Sink) -> SinkContents,
}

impl Entry<'_> {
    /// `state` is `None` if the job builds it from its input. `start.state` then has the positions of the sources that it removes.
    pub fn added_to(
        &self,
        mut ledger: v1::Ledger,
        state: Option<&v1::Manifest>,
    ) -> Result<v1::Ledger> {
        let (history, mut start) = (self.history, self.start);
        start.state = state;
        let sources = inputs::sources(start, &history.identities, history.connectors)?;
        let skipped = (&ledger.skipped[..], &history.skipped[..]);
        let lacking = skips::lacking(skipped, (start.graph, state), history.connectors);
        let has_new_skip = state.is_some() && lacking.iter().any(|new| !skipped.0.contains(new));
        ledger.skipped = lacking;
        (ledger.serial, ledger.uncommitted) = (ledger.serial + 1, None);
        let mut read = BTreeSet::new();
        let mut feeds = Vec::new();
        for source in &sources {
            for input in &source.inputs {
                let id = self.add_source(&mut ledger, source, &input.data);
                read.insert(id);
                feeds.extend(source.outputs.iter().map(|output| Feed {
                    id,
                    input: &input.data,
                    output: &output.data,
                }));
            }
        }
        let entries = ledger.sources.iter_mut();
        for entry in entries.filter(|entry| !read.contains(&entry.id)) {
            if !std::mem::replace(&mut entry.is_removed, true) {
                entry.positions = self.last_positions(entry);
            }
            entry.is_in_state &= state.is_some();
        }
        let written = self.add_sinks(&mut ledger, &sources, has_new_skip);
        for index in 0..ledger.sinks.len() {
            let is_own = |feed: &&Feed<'_>| holds(&ledger.sinks[index], feed.output);
            let own = Vec::from_iter(feeds.iter().filter(is_own));
            let replaced = own.iter().flat_map(|feed| readers(&ledger, feed.input));
            let replaced = BTreeSet::from_iter(replaced.map(|entry| entry.id));
            let sink = &mut ledger.sinks[index];
            sink.inputs.retain(|id| !replaced.contains(id));
            sink.former_inputs.retain(|id| !replaced.contains(id));
            // It keeps the keys of an input that no longer feeds it.
            if !(own.is_empty() || (sink.inputs.is_empty() && sink.former_inputs.is_empty())) {
                sink.set_contents(SinkContents::Unknown);
            }
            sink.former_inputs
                .extend(sink.inputs.extract_if(.., |id| read.contains(id)));
            sink.inputs
                .extend(BTreeSet::from_iter(own.iter().map(|feed| feed.id)));
        }
        prune(&mut ledger, read.len(), written);
        Ok(ledger)
    }

    /// Sinks without transactions receive the job's rows even if it never takes a checkpoint. `own` is the job's ledger.
    pub fn note_attempt(&self, ledger: &mut v1::Ledger, own: &v1::Ledger) {
        let sinks = self.start.graph.sinks();
        let eager = sinks.filter(|sink| !self.history.connectors.is_transactional(sink));
        for data in eager.flat_map(|sink| self.history.data_of(sink)) {
            let known = find_sink(ledger, &data).cloned().unwrap_or_default();
            ledger.sinks.retain(|other| other.data != known.data);
            ledger
                .sinks
                .extend(find_sink(own, &data).map(|entry| v1::LedgerSink {
                    inputs: known.inputs,
                    former_inputs: known.former_inputs,
                    is_detached: true,
                    ..entry.clone()
                }));
        }
    }

    /// Moves its entry to the end, and returns the ID.
    fn add_source(
        &self,
        ledger: &mut v1::Ledger,
        source: &Source<'_>,
        data: &v1::TableData,
    ) -> u32 {
        let (id, known) = take_source(ledger, data);
        let former = known.and_then(|known| known.data);
        ledger.sources.push(v1::LedgerSource {
            id,
            data: Some(with_identity(data, former.as_ref())),
            connector: source.spec.connector.clone(),
            query_digest: source.query_digest.clone(),
            version: self.version,
            is_removed: false,
            positions: None,
            is_in_state: true,
            was_read_further: false,
        });
        id
    }

    /// Moves their entries to the end, and returns their number. The job `skips` a record that it may have read after its last checkpoint.
    fn add_sinks(&self, ledger: &mut v1::Ledger, sources: &[Source<'_>], skips: bool) -> usize {
        let (flow, mut written) = (Flow::new(self.start.graph), Vec::<v1::LedgerSink>::new());
        for operator in flow.indexes().map(|index| flow.operator(index)) {
            let Some(Kind::Sink(sink)) = &operator.kind else {
                continue;
            };
            for data in self.history.data_of(sink) {
                // Several INSERTs can write to one table.
                ledger
                    .sinks
                    .extend(written.extract_if(.., |entry| holds(entry, &data)));
                let ways = sources.iter().flat_map(|source| {
                    let own = source.outputs.iter().filter(|output| output.data == data);
                    own.map(move |output| (source, output))
                });
                let ways = Vec::from_iter(ways);
                let mut entry =
                    find_sink(ledger, &data)
                        .cloned()
                        .unwrap_or_else(|| v1::LedgerSink {
                            may_lack_rows: ways.iter().any(|(source, _)| source.takes_state),
                            contents: Some(SinkContents::Complete.into()),
                            ..Default::default()
                        });
                ledger.sinks.retain(|other| other.data != entry.data);
                entry.may_lack_rows |= self.may_reject(operator, sink)
                    || matches!(&entry.data, Some(former) if may_have_moved(former, &data));
                let inputs = ways.iter().flat_map(|(source, _)| &source.inputs);
                let names = BTreeSet::from_iter(
                    inputs.map(|input| format!("{} {}", input.data.table, input.data.name)),
                );
                let upstream = flow
                    .indexes()
                    .filter(|it| flow.sinks(*it).contains(sink.table.as_str()));
                let query_digest = digest(upstream.map(|index| flow.operator(index)), names);
                // No verdict has compared the query with the one that wrote the rows.
                let has_other_rows = entry.is_detached
                    && (entry.query_digest != query_digest || !entry.former_inputs.is_empty());
                let has_partial_keys = ways.iter().any(|(source, output)| {
                    source.takes_state && output.passes_empty_state && !output.keeps_keys
                });
                let has_skipped = skips && !self.history.connectors.is_transactional(sink);
                entry.set_contents(match (self.contents)(sink) {
                    _ if has_other_rows || has_partial_keys || has_skipped => SinkContents::Unknown,
                    // The edit concerns other tables.
                    SinkContents::Partial
                        if !entry.is_detached && entry.query_digest == query_digest =>
                    {
                        entry.contents()
                    }
                    most => entry.contents().min(most),
                });
                (entry.query_digest, entry.is_detached) = (query_digest, false);
                entry.data = Some(with_identity(&data, entry.data.as_ref()));
                written.push(entry);
            }
        }
        for removed in &mut ledger.sinks {
            removed.is_detached = true;
        }
        let count = written.len();
        ledger.sinks.append(&mut written);
        count
    }

    /// The counters of a job do not outlive a crash, so it counts what the sink is allowed to do.
    fn may_reject(&self, operator: &v1::Operator, sink: &v1::Sink) -> bool {
        let is_tolerance = |(key, value): (&String, &String)| {
            let connectors = self.history.connectors;
            let declared = connectors.declared_option(&sink.connector, sink.jar.is_some(), key);
            declared.is_some_and(|declared| {
                matches!(
                    declared.write.rule(),
                    Some(Rule::Tolerance | Rule::LostOutput)
                ) && declared.default != Some(value.as_str())
            })
        };
        operator.dead_letters() != v1::DeadLetters::Unspecified
            || sink.options.iter().any(is_tolerance)
    }

    /// `None` unless the state has one position for the input.
    fn last_positions(&self, entry: &v1::LedgerSource) -> Option<v1::KeptPositions> {
        let manifest = self.start.state?;
        let (name, checkpoint) = (&entry.data.as_ref()?.name, Checkpoint::new(manifest));
        let graph = v1::JobGraph::decode(&manifest.graph[..]).unwrap_or_default();
        let is_of_other_table = |uid: &str| {
            graph.operators().any(|operator| {
                matches!(&operator.kind, Some(Kind::Source(source)) if operator.uid == uid && !is_of_table(entry, &source.table))
            })
        };
        let readers = manifest.descriptions.iter();
        let mut readers = readers
            .filter(|old| old.origins.contains(name) && !is_of_other_table(&old.operator_uid));
        let (Some(reader), None) = (readers.next(), readers.next()) else {
            return None;
        };
        let items = |list| checkpoint.items(&reader.operator_uid, list);
        // A connector in a jar keeps its positions in the JVM's state.
        let all = Some(items(SPLITS_LIST)).filter(|items| !items.is_empty())?;
        let connectors = self.history.connectors;
        let last = connectors.positions_of(&entry.connector, name, &all)?;
        Some(v1::KeptPositions {
            last: Some(v1::SourcePositions { items: last }),
            first: Some(v1::SourcePositions {
                items: items(FIRST_SPLITS_LIST),
            }),
            outdated: Vec::new(),
        })
    }
}

/// A deployment without connection checks does not make Weir forget the identity.
fn with_identity(data: &v1::TableData, former: Option<&v1::TableData>) -> v1::TableData {
    let mut data = data.clone();
    if let Some(former) =
        former.filter(|former| data.identity.is_empty() && is_spelled_alike(former, &data))
    {
        data.identity.clone_from(&former.identity);
    }
    data
}

fn may_have_moved(former: &v1::TableData, data: &v1::TableData) -> bool {
    let is_proved = !data.identity.is_empty() && data.identity == former.identity;
    has_other_identity(former, data) || !(is_proved || is_spelled_alike(former, data))
}

/// The entries of the current job are the last ones, and stay.
fn prune(ledger: &mut v1::Ledger, sources: usize, sinks: usize) {
    let old_sources = ledger.sources.len().saturating_sub(sources + REMOVED_MAX);
    let old_sinks = ledger.sinks.len().saturating_sub(sinks + REMOVED_MAX);
    ledger.has_unknown_past |= old_sources + old_sinks > 0;
    let dropped = BTreeSet::from_iter(ledger.sources.drain(..old_sources).map(|entry| entry.id));
    ledger.sinks.drain(..old_sinks);
    for sink in &mut ledger.sinks {
        sink.inputs.retain(|id| !dropped.contains(id));
        sink.former_inputs.retain(|id| !dropped.contains(id));
    }
    (ledger.skipped).drain(..ledger.skipped.len().saturating_sub(SKIPPED_MAX));
    let mut room = POSITION_BYTES_MAX;
    for entry in ledger.sources.iter_mut().rev() {
        let bytes = entry.positions.as_ref().map_or(0, Message::encoded_len);
        match room.checked_sub(bytes) {
            Some(left) => room = left,
            None => entry.positions = None,
        }
    }
}
