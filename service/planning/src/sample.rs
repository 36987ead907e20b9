//! Plans the reads that give two versions of a job the same sample of their input.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use arrow::datatypes::{Field, FieldRef, Schema};
use weir_connectors_api::ConnectorRegistry;
use weir_connectors_api::replay::{RECORD_TIME_COLUMN, Replayable};
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_dataflow::types::METADATA_KEY;
use weir_edits::Table;
use weir_edits::backfill::uses_of_clock;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// Why the results of two versions cannot be compared. Its text is a clause.
#[derive(Debug, thiserror::Error)]
pub enum NotComparable {
    /// Either version is hosted.
    #[error("a Flink program, or SQL on Flink's operators, cannot run with its sinks replaced")]
    Hosted,
    /// Either version has a connector jar or a Java function.
    #[error("code in a jar could write or disturb a running reader, so it is not run")]
    Jar,
    /// One clause for each use.
    #[error("the results depend on when the job runs: {}", .0.join(", "))]
    Clock(Vec<String>),
    /// Names the table.
    #[error(
        "the versions define table '{0}' differently, and its connector cannot read the same rows twice"
    )]
    Unrepeatable(String),
    /// Names the table.
    #[error("lookup table '{0}' cannot be scanned")]
    Unscannable(String),
    /// A plan is malformed.
    #[error(transparent)]
    Plan(#[from] weir_dataflow::Error),
}

/// `is_input` leaves out the sources whose rows the plan itself has, such as those of VALUES.
///
/// # Errors
/// If the same input need not give the same rows, or cannot be read.
pub fn reads(
    (previous, new): (&v1::JobGraph, &v1::JobGraph),
    is_input: impl Fn(&v1::Source) -> bool,
    connectors: ConnectorRegistry,
) -> Result<Vec<v1::TableSample>, NotComparable> {
    check_code([previous, new])?;
    let mut samples: Vec<v1::TableSample> = Vec::new();
    for (graph, is_new) in [(new, true), (previous, false)] {
        for operator in graph.operators() {
            let (source, is_lookup) = match &operator.kind {
                Some(Kind::Source(source)) if is_input(source) => (source, false),
                Some(Kind::LookupJoin(v1::LookupJoin {
                    table: Some(table), ..
                })) => (table, true),
                _ => continue,
            };
            let sample = share(&mut samples, source, is_lookup)?;
            sample.must_decode |= is_new
                && operator.dead_letters() == v1::DeadLetters::Unspecified
                && !was_decoded(previous, source);
            let readers = if is_new {
                &mut sample.new_readers
            } else {
                &mut sample.previous_readers
            };
            readers.push(operator.uid.clone());
        }
    }
    // A list of topics can be cut from a longer one, but not the other way around.
    let names = |source: &v1::Source| Table::of_source(source, connectors).data(&[]).len();
    samples.sort_by_key(|sample| Reverse(sample.source.as_ref().map(names)));
    for index in 0..samples.len() {
        let (earlier, rest) = samples.split_at_mut(index);
        if let Some(sample) = rest.first_mut() {
            settle(sample, earlier, connectors)?;
        }
    }
    Ok(samples)
}

/// Adds [`RECORD_TIME_COLUMN`] to the sources whose systems date their records.
///
/// # Errors
/// If the graph is malformed.
pub fn add_record_times(
    graph: &mut v1::JobGraph,
    connectors: ConnectorRegistry,
) -> weir_dataflow::Result<()> {
    for operator in graph.operators_mut() {
        if let Some(Kind::Source(source)) = &mut operator.kind {
            add_time(source, RECORD_TIME_COLUMN, connectors)?;
        }
    }
    Ok(())
}

/// Adds a column with the time at which a row was written, if the connector tells that.
pub fn add_time(
    source: &mut v1::Source,
    column: &str,
    connectors: ConnectorRegistry,
) -> weir_dataflow::Result<()> {
    let (table, key) = (decode_schema(&source.table_schema)?, &source.primary_key);
    let all = connectors.describe_source(&source.connector, &source.options, &table, key)?;
    let is_time = |key: &str| ["timestamp", "file.modification-time"].contains(&key);
    if let Some((key, time)) = all.metadata.into_iter().find(|(key, _)| is_time(key)) {
        let time = Field::new(column, time.to_arrow(), true);
        let mut fields = decode_schema(&source.read_schema)?.fields().to_vec();
        fields.push(time.with_metadata([(METADATA_KEY.to_owned(), key)]).into());
        source.read_schema = encode_schema(&Schema::new(fields));
    }
    Ok(())
}

fn check_code(graphs: [&v1::JobGraph; 2]) -> Result<(), NotComparable> {
    if graphs.iter().any(|graph| graph.hosted.is_some()) {
        return Err(NotComparable::Hosted);
    }
    let has_jar = |graph: &v1::JobGraph| graph.java.is_some() || graph.has_hosted_vertices();
    if graphs.into_iter().any(has_jar) {
        return Err(NotComparable::Jar);
    }
    let operators = graphs.iter().flat_map(|graph| graph.operators());
    let uses = BTreeSet::from_iter(operators.flat_map(uses_of_clock));
    if uses.is_empty() {
        Ok(())
    } else {
        Err(NotComparable::Clock(Vec::from_iter(uses)))
    }
}

/// The sample that reads the table as `source` does, with the columns of that added.
fn share<'a>(
    samples: &'a mut Vec<v1::TableSample>,
    source: &v1::Source,
    is_lookup: bool,
) -> Result<&'a mut v1::TableSample, NotComparable> {
    let mut index = samples.len();
    for (at, sample) in samples.iter_mut().enumerate() {
        if let Some(read) = &mut sample.source
            && sample.is_lookup == is_lookup
            && decodes_alike(read, source)
            && let Some(schema) = united(read, source)?
        {
            (read.read_schema, index) = (schema, at);
            break;
        }
    }
    if index == samples.len() {
        let read = v1::Source {
            table: source.table.clone(),
            connector: source.connector.clone(),
            options: source.options.clone(),
            read_schema: source.read_schema.clone(),
            table_schema: source.table_schema.clone(),
            primary_key: source.primary_key.clone(),
            ..Default::default()
        };
        samples.push(v1::TableSample {
            source: Some(read),
            is_lookup,
            ..Default::default()
        });
    }
    Ok(&mut samples[index])
}

/// The deployed version has got past the records on which it fails.
fn was_decoded(previous: &v1::JobGraph, source: &v1::Source) -> bool {
    previous
        .sources()
        .any(|(_, old)| decodes_alike(old, source) && old.read_schema == source.read_schema)
}

fn decodes_alike(left: &v1::Source, right: &v1::Source) -> bool {
    left.connector == right.connector
        && left.options == right.options
        && left.table_schema == right.table_schema
        && left.primary_key == right.primary_key
}

/// The columns that either reads, in the order of the table. `None` if a name stands for two of them.
fn united(left: &v1::Source, right: &v1::Source) -> weir_dataflow::Result<Option<Vec<u8>>> {
    let mut fields: Vec<FieldRef> = decode_schema(&left.read_schema)?.fields().to_vec();
    for field in decode_schema(&right.read_schema)?.fields() {
        match fields.iter().find(|known| known.name() == field.name()) {
            Some(known) if known != field => return Ok(None),
            Some(_) => {}
            None => fields.push(field.clone()),
        }
    }
    let table = decode_schema(&left.table_schema)?;
    fields.sort_by_key(|field| table.index_of(field.name()).unwrap_or(usize::MAX));
    Ok(Some(encode_schema(&Schema::new(fields))))
}

/// Decides how a sample is read.
fn settle(
    sample: &mut v1::TableSample,
    earlier: &[v1::TableSample],
    connectors: ConnectorRegistry,
) -> Result<(), NotComparable> {
    let Some(source) = &mut sample.source else {
        return Ok(());
    };
    if sample.is_lookup {
        let (schema, key) = (decode_schema(&source.table_schema)?, &source.primary_key);
        let scan = connectors.describe_source(&source.connector, &source.options, &schema, key);
        let unscannable = |_| NotComparable::Unscannable(source.table.clone());
        return scan.map(drop).map_err(unscannable);
    }
    sample.is_replayed = connectors.replayable(source) == Replayable::Exactly;
    connectors.disable_side_effects(source);
    let table = Table::of_source(source, connectors);
    let leaders = (0..)
        .zip(earlier)
        .filter(|(_, other)| !other.is_lookup && other.repeats.is_none());
    for (index, leader) in leaders {
        let other = leader.source.as_ref();
        let Some(other) = other.filter(|other| other.connector == source.connector) else {
            continue;
        };
        let theirs = Table::of_source(other, connectors);
        if !table.overlaps(&theirs) || table.addition(&theirs).is_some() {
            continue;
        }
        // The positions of a generator mean nothing under other options.
        if !sample.is_replayed
            || !leader.is_replayed
            || (table.is_generated() && other.options != source.options)
        {
            return Err(NotComparable::Unrepeatable(source.table.clone()));
        }
        sample.repeats = Some(index);
        break;
    }
    Ok(())
}
