//! Deletes the rows that shares replace, wherever they are in the version that is committed to.

use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::datatypes::Fields;
use iceberg::spec::{DataFileFormat, Schema, Struct};

use crate::catalog::error::{Fallible, refuse};
use crate::change::Change;
use crate::contents::Entry;
use crate::index::{Found, Index};
use crate::shape::Shape;
use crate::share::Share;
use crate::target::Target;
use crate::types::arrow_field;

/// After this, a commit starts to convert no further equality delete file. Later commits convert the rest.
const CONVERSION_TIME: Duration = Duration::from_secs(10);

/// Refuses a table whose manifests show that its keys cannot be read.
pub(crate) async fn check(target: &Target) -> Fallible<()> {
    let contents = target.cache.contents(&target.table).await?;
    let mut files = contents.data.values().chain(contents.deletes());
    match files.find(|file| matches!(file.format, DataFileFormat::Avro | DataFileFormat::Orc)) {
        Some(file) => refuse(format!(
            "file {} is not in Parquet format; rewrite the table in Parquet, or name Iceberg's runtime jar in ADD JAR",
            file.url()
        )),
        None => Ok(()),
    }
}

/// Adds the shares in their order.
pub(crate) async fn apply(
    change: &mut Change<'_>,
    index: &mut Index,
    shares: &[&Share],
) -> Fallible<()> {
    let (target, table) = (change.target, &change.version.table);
    let (files, contents) = (&target.files, target.cache.contents(table).await?);
    let (mut added, mut found) = (Vec::new(), Found::new());
    let mut key = &[][..];
    // The cache has the bounds of the job's key, which a restored share need not have.
    let bounded = target.layout.key_ids();
    for share in shares {
        let mut changes = change.add_share(share)?;
        if let Some(upsert) = &share.upsert {
            if key != upsert.key {
                key = &upsert.key;
                let fields = key_fields(key, table.metadata().current_schema())?;
                index.prepare(fields, |url| contents.data.contains_key(url));
            }
            if let Some(deleted) = &upsert.deleted {
                let shape = Shape::of_share(share, table.metadata())?;
                let file = shape.data_file(deleted, Struct::empty())?;
                changes.push(Arc::new(Entry::new(&file, &shape, key)));
            }
            let mut data = Vec::from_iter(contents.data.values().chain(&added));
            data.retain(|data| key != bounded || changes.iter().any(|file| file.overlaps(data)));
            index.find(files, &changes, &data, &mut found).await?;
        }
        added.extend(changes.into_iter().take(share.files.len()));
    }

    // Iceberg's Flink connector writes equality deletes, which many engines cannot read.
    let (started, schema) = (Instant::now(), table.metadata().current_schema());
    // Bounds leave out NULL.
    let is_required = |id: &i32| schema.field_by_id(*id).is_some_and(|field| field.required);
    let has_bounds = key == bounded && key.iter().all(is_required);
    let convertible = contents
        .deletes()
        .filter(|delete| delete.is_equality_delete() && delete.equality_ids == key);
    for delete in convertible.take_while(|_| started.elapsed() < CONVERSION_TIME) {
        let mut data = Vec::from_iter(contents.data.values());
        data.retain(|data| delete.applies_to(data) && (!has_bounds || delete.overlaps(data)));
        let changes = std::slice::from_ref(delete);
        index.find(files, changes, &data, &mut found).await?;
        change.remove(delete);
    }
    change.delete_rows(&contents, found.into_values()).await
}

/// In the current types, to which those of all files convert.
fn key_fields(ids: &[i32], schema: &Schema) -> Fallible<Fields> {
    let columns = schema.as_struct();
    let field = |id: &i32| match columns
        .field_by_id(*id)
        .and_then(|field| arrow_field(field))
    {
        Some(field) => Ok(field.with_nullable(true)),
        None => refuse(format!("the key column with ID {id} was dropped")),
    };
    ids.iter().map(field).collect()
}
