//! Enters a job into the ledger, and keeps that bounded.

use std::collections::BTreeSet;

use prost::Message as _;
use weir_common::impact::Rule;
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_dataflow::state::{FIRST_SPLITS_LIST, SPLITS_LIST};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::inputs::{self, Source, Start};
use super::reading::{find_sink, is_of_table, readers};
use crate::checkpoint::Checkpoint;
use crate::location::{Table, has_other_identity, is_same_data, is_spelled_alike};

/// Every change of an application writes its ledger to the Raft log.
const POSITION_BYTES_MAX: usize = 64 << 10;
/// Of removed sources, and of removed sinks.
const REMOVED_MAX: usize = 100;
const IDENTITIES_MAX: usize = 200;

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

/// For a job that takes over its state.
pub(super) fn extended(
    ledger: &v1::Ledger,
    start: Start<'_>,
    version: u64,
    identities: &[v1::TableData],
    connectors: ConnectorRegistry,
) -> Result<v1::Ledger> {
    let sources = inputs::sources(start, identities, connectors)?;
    Ok(Entry {
        start,
        version,
        identities,
        connectors,
    }
    .added_to(ledger, &sources))
}

/// For a job whose state is built from its input. `start.state` only has the positions of the sources that it removes.
pub(super) fn rebuilt(
    ledger: &v1::Ledger,
    start: Start<'_>,
    version: u64,
    identities: &[v1::TableData],
    connectors: ConnectorRegistry,
) -> Result<v1::Ledger> {
    let sources = inputs::sources(
        Start {
            state: None,
            ..start
        },
        identities,
        connectors,
    )?;
    let mut ledger = Entry {
        start,
        version,
        identities,
        connectors,
    }
    .added_to(ledger, &sources);
    for source in &mut ledger.sources {
        source.is_in_state = !source.is_removed;
    }
    Ok(ledger)
}

/// The way from one input of a source to one destination of a sink.
struct Feed<'a> {
    id: u32,
    input: &'a v1::TableData,
    output: &'a v1::TableData,
}

struct Entry<'a> {
    start: Start<'a>,
    version: u64,
    identities: &'a [v1::TableData],
    connectors: ConnectorRegistry,
}

impl Entry<'_> {
    fn added_to(&self, before: &v1::Ledger, sources: &[Source<'_>]) -> v1::Ledger {
        let mut ledger = v1::Ledger {
            uncommitted: None,
            ..before.clone()
        };
        let mut read = BTreeSet::new();
        let mut feeds = Vec::new();
        for source in sources {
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
        for entry in ledger
            .sources
            .iter_mut()
            .filter(|entry| !read.contains(&entry.id))
        {
            if !std::mem::replace(&mut entry.is_removed, true) {
                entry.positions = self.last_positions(entry);
            }
            entry.is_in_state &= self.start.state.is_some();
        }
        let written = self.add_sinks(&mut ledger, sources);
        for index in 0..ledger.sinks.len() {
            let is_own = |feed: &&Feed<'_>| {
                ledger.sinks[index]
                    .data
                    .as_ref()
                    .is_some_and(|own| is_same_data(own, feed.output))
            };
            let own = Vec::from_iter(feeds.iter().filter(is_own));
            let replaced = own.iter().flat_map(|feed| readers(&ledger, feed.input));
            let replaced = BTreeSet::from_iter(replaced.map(|entry| entry.id));
            let sink = &mut ledger.sinks[index];
            sink.inputs.retain(|id| !replaced.contains(id));
            sink.former_inputs.retain(|id| !replaced.contains(id));
            sink.former_inputs
                .extend(sink.inputs.extract_if(.., |id| read.contains(id)));
            sink.inputs
                .extend(BTreeSet::from_iter(own.iter().map(|feed| feed.id)));
        }
        prune(&mut ledger, read.len(), written);
        ledger
    }

    /// Moves its entry to the end, and returns the ID.
    fn add_source(
        &self,
        ledger: &mut v1::Ledger,
        source: &Source<'_>,
        data: &v1::TableData,
    ) -> u32 {
        let known = readers(ledger, data)
            .find(|entry| is_of_table(entry, &data.table))
            .map(|entry| (entry.id, entry.data.clone()));
        let (id, former) = known.unwrap_or_else(|| {
            ledger.last_source_id += 1;
            (ledger.last_source_id, None)
        });
        ledger.sources.retain(|entry| entry.id != id);
        ledger.sources.push(v1::LedgerSource {
            id,
            data: Some(with_identity(data, former.as_ref())),
            connector: source.spec.connector.clone(),
            query_digest: source.query_digest.clone(),
            version: self.version,
            is_removed: false,
            positions: None,
            is_in_state: true,
        });
        id
    }

    /// Moves their entries to the end, and returns their number.
    fn add_sinks(&self, ledger: &mut v1::Ledger, sources: &[Source<'_>]) -> usize {
        let mut count = 0;
        for operator in self
            .start
            .graph
            .vertices
            .iter()
            .flat_map(|vertex| &vertex.chain)
        {
            let Some(Kind::Sink(sink)) = &operator.kind else {
                continue;
            };
            for data in Table::of_sink(sink, self.connectors).data(self.identities) {
                let mut entry = find_sink(ledger, &data).cloned().unwrap_or_else(|| {
                    let mut restored = sources.iter().filter(|source| source.takes_state);
                    v1::LedgerSink {
                        may_lack_rows: restored
                            .any(|source| source.outputs.iter().any(|output| output.data == data)),
                        ..Default::default()
                    }
                });
                ledger.sinks.retain(|other| other.data != entry.data);
                entry.may_lack_rows |= self.may_reject(operator, sink)
                    || entry
                        .data
                        .as_ref()
                        .is_some_and(|former| may_have_moved(former, &data));
                entry.data = Some(with_identity(&data, entry.data.as_ref()));
                ledger.sinks.push(entry);
                count += 1;
            }
        }
        count
    }

    /// The counters of a job do not outlive a crash, so it counts what the sink is allowed to do.
    fn may_reject(&self, operator: &v1::Operator, sink: &v1::Sink) -> bool {
        let is_tolerance = |(key, value): (&String, &String)| {
            let declared =
                self.connectors
                    .declared_option(&sink.connector, sink.jar.is_some(), key);
            declared.is_some_and(|declared| {
                declared.write.rule() == Some(Rule::Tolerance)
                    && declared.default != Some(value.as_str())
            })
        };
        operator.dead_letters() != v1::DeadLetters::Unspecified
            || sink.options.iter().any(is_tolerance)
    }

    /// `None` unless the latest state has one position for the input.
    fn last_positions(&self, entry: &v1::LedgerSource) -> Option<v1::KeptPositions> {
        let manifest = self.start.state.filter(|_| self.start.is_latest)?;
        let (name, checkpoint) = (&entry.data.as_ref()?.name, Checkpoint::new(manifest));
        let mut readers = manifest
            .descriptions
            .iter()
            .filter(|old| old.origins.contains(name))
            .filter(|old| {
                old.definition
                    .as_ref()
                    .is_none_or(|definition| is_of_table(entry, &definition.table))
            });
        let (Some(reader), None) = (readers.next(), readers.next()) else {
            return None;
        };
        let items = |list| checkpoint.items(&reader.operator_uid, list);
        // A connector in a jar keeps its positions in the JVM's state.
        let all = Some(items(SPLITS_LIST)).filter(|items| !items.is_empty())?;
        let last = self.connectors.positions_of(&entry.connector, name, &all)?;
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
    let mut room = POSITION_BYTES_MAX;
    for entry in ledger.sources.iter_mut().rev() {
        let bytes = entry
            .positions
            .as_ref()
            .map_or(0, |positions| positions.encoded_len());
        match room.checked_sub(bytes) {
            Some(left) => room = left,
            None => entry.positions = None,
        }
    }
}
