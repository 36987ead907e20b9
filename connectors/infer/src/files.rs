//! Infers a table from files.

use weir_connectors_api::OptionReader;
use weir_connectors_filesystem::{ListedFile, Listing};
use weir_connectors_formats::container::Container;
use weir_dataflow::{Error, Result, SlotWaker};

use crate::declared::{self, Nanoseconds};
use crate::sampler::{Sampler, Trial};
use crate::table::{Table, identifier};
use crate::text::{self, Head};

const FILES_PER_MIB: usize = 8;
/// Avro and Parquet files are downloaded whole, so no further one is opened after this many bytes.
const CONTAINER_BYTES_PER_MIB: u64 = 64 << 20;

pub fn infer(table: &mut Table, sampler: &Sampler) -> Result<Trial> {
    let options = sampler.resolved(table)?;
    let context = sampler.context(table, SlotWaker::none());
    let listing = Listing::open(&OptionReader::new(table.connector, &options), &context)?;
    let all = listing.files();
    let Some(first) = all.first() else {
        return Err(Error::Data(
            "there is no data to sample: the files are missing or empty, or their names start with '.' or '_'".to_owned(),
        ));
    };
    if table.option("format").is_none() {
        match first.head(4)?.as_slice() {
            b"PAR1" => table.propose("format", "parquet"),
            b"Obj\x01" => table.propose("format", "avro"),
            _ => {}
        }
    }
    let container = match table.option("format") {
        Some(_) => sampler.format(table)?.container(),
        None => None,
    };
    let files = spread(&all, FILES_PER_MIB * usize::from(sampler.sample_mib));
    let sampled = match container {
        Some(container) => from_schemas(table, &container, &files, sampler)?,
        None => from_text(table, &files, sampler)?,
    };
    if sampled < all.len() {
        table.note(format!(
            "Inferred from {sampled} of {} files. The others may differ.",
            all.len()
        ));
    }
    for key in first.partition_keys() {
        if !table.has_column(&key) && all.iter().all(|file| file.partition_keys().contains(&key)) {
            table.partition_keys.push(key);
        } else {
            table.note(format!(
                "The directory key {} is not a partition column, because a column has its name or some files lack it.",
                identifier(&key)
            ));
        }
    }
    sampler.validate(table)?;
    let mut bounded = table.clone();
    bounded.options.remove("source.monitor-interval");
    // A field of a text file takes at least two bytes, so this covers the sample.
    Ok(sampler.read(&bounded, |rows| rows.num_rows() * rows.num_columns() * 2))
}

/// Up to `limit` evenly spaced items, including the first and the last.
fn spread<T: Copy>(all: &[T], limit: usize) -> Vec<T> {
    let count = all.len().min(limit);
    (0..count)
        .map(|index| all[index * (all.len() - 1) / (count - 1).max(1)])
        .collect()
}

/// Returns how many files it has read.
fn from_text(table: &mut Table, files: &[ListedFile<'_>], sampler: &Sampler) -> Result<usize> {
    let (mut heads, mut left) = (Vec::new(), sampler.sample_bytes());
    for (index, file) in files.iter().enumerate() {
        let limit = left / (files.len() - index);
        let bytes = file.head(limit)?;
        left -= bytes.len();
        heads.push(Head {
            url: file.url(),
            is_whole: bytes.len() < limit,
            bytes,
        });
    }
    if heads.iter().any(|head| !head.is_whole) {
        table.note("Inferred from the start of the data. Later records may need wider types, or have other fields, which are not read.");
    }
    let texts = text::decode(table, heads)?;
    text::infer(table, &texts)?;
    Ok(files.len())
}

/// Returns how many files it has read.
fn from_schemas(
    table: &mut Table,
    container: &Container,
    files: &[ListedFile<'_>],
    sampler: &Sampler,
) -> Result<usize> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    let mut nanoseconds = Nanoseconds::Keep;
    for file in files {
        let schema = container.schema_of(file.container()?);
        let schema = schema
            .map_err(|error| Error::Data(format!("cannot read file {}: {error}", file.url())))?;
        if schema.exceeds_nanoseconds {
            nanoseconds = Nanoseconds::Truncate;
        }
        rows.push(schema.row);
        bytes += file.size_bytes();
        if bytes > CONTAINER_BYTES_PER_MIB * u64::from(sampler.sample_mib) {
            break;
        }
    }
    let rows = Vec::from_iter(&rows);
    let lossless = match container {
        Container::Avro(_) => {
            declared::infer_avro(table, &rows);
            "avro.lossless"
        }
        Container::Parquet(_) => {
            declared::infer(table, &rows, nanoseconds);
            "parquet.lossless"
        }
    };
    // Later files can have other types.
    if nanoseconds == Nanoseconds::Keep {
        table.propose(lossless, "true");
    } else {
        table.note("Digits of timestamps beyond their column's precision are cut off.");
    }
    Ok(rows.len())
}
