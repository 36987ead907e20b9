//! Tags and annotations, which Weir stores without interpreting them.

use std::collections::BTreeMap;

use super::Refusal;
use super::draft::Draft;

const TAGS_MAX: usize = 50;
const TAG_KEY_CHARS_MAX: usize = 128;
const TAG_VALUE_CHARS_MAX: usize = 256;
const VERSION_ANNOTATION_BYTES_MAX: usize = 32 << 10;
/// For an application and for each snapshot.
const ANNOTATION_BYTES_MAX: usize = 4 << 10;
/// Marks the annotations of a version that its snapshots get.
const SNAPSHOT_PREFIX: &str = "snapshot.";

type Map = BTreeMap<String, String>;

/// See `UpdateMetadataRequest`. Removals apply first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetadataChange {
    /// Empty for the application itself.
    pub snapshot: String,
    pub set_tags: Map,
    pub remove_tags: Vec<String>,
    pub set_annotations: Map,
    pub remove_annotations: Vec<String>,
}

impl Draft {
    pub(super) fn change_metadata(&mut self, change: &MetadataChange) -> Result<(), Refusal> {
        if change.snapshot.is_empty() {
            let annotations = &mut self.state.annotations;
            let (set, remove) = (&change.set_annotations, &change.remove_annotations);
            edit(annotations, set, remove);
            check_annotations(annotations)?;
            edit(&mut self.state.tags, &change.set_tags, &change.remove_tags);
            return check_tags(&self.state.tags);
        }
        if !change.set_annotations.is_empty() || !change.remove_annotations.is_empty() {
            let message = "the annotations of a snapshot cannot be changed";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        let Some(snapshot) = self.snapshot_mut(&change.snapshot) else {
            return Err(Refusal::no_snapshot(&self.name, &change.snapshot));
        };
        edit(&mut snapshot.tags, &change.set_tags, &change.remove_tags);
        check_tags(&snapshot.tags)
    }
}

fn edit(map: &mut Map, set: &Map, remove: &[String]) {
    for key in remove {
        map.remove(key);
    }
    map.extend(set.clone());
}

pub fn check_tags(tags: &Map) -> Result<(), Refusal> {
    if tags.len() > TAGS_MAX {
        return Err(Refusal::TooManyTags(tags.len(), TAGS_MAX));
    }
    for (key, value) in tags {
        let problem = if !(1..=TAG_KEY_CHARS_MAX).contains(&key.chars().count()) {
            format!("a key must have 1 to {TAG_KEY_CHARS_MAX} characters")
        } else if value.chars().count() > TAG_VALUE_CHARS_MAX {
            format!("a value must have at most {TAG_VALUE_CHARS_MAX} characters")
        } else if key.chars().chain(value.chars()).any(char::is_control) {
            "it must not contain control characters".to_owned()
        } else {
            continue;
        };
        let shown: String = key.chars().take(TAG_KEY_CHARS_MAX).collect();
        let shown = shown.escape_debug();
        return Err(Refusal::Invalid(format!("tag '{shown}': {problem}")));
    }
    Ok(())
}

pub fn check_version_annotations(annotations: &Map) -> Result<(), Refusal> {
    check_size(annotations, VERSION_ANNOTATION_BYTES_MAX)?;
    check_annotations(&for_snapshots(annotations))
}

pub(super) fn check_annotations(annotations: &Map) -> Result<(), Refusal> {
    check_size(annotations, ANNOTATION_BYTES_MAX)
}

fn check_size(annotations: &Map, max: usize) -> Result<(), Refusal> {
    let sizes = annotations
        .iter()
        .map(|(key, value)| key.len() + value.len());
    match sizes.sum::<usize>() {
        bytes if bytes > max => Err(Refusal::Limit(format!(
            "the annotations take {bytes} bytes, and the limit is {max}"
        ))),
        _ => Ok(()),
    }
}

/// The annotations of a version that its snapshots get.
pub(super) fn for_snapshots(annotations: &Map) -> Map {
    let mut inherited = annotations.clone();
    inherited.retain(|key, _| key.starts_with(SNAPSHOT_PREFIX));
    inherited
}
