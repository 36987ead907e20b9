//! The `--property` flag.

use anyhow::{Context, anyhow};
use weir_application::spec::{ApplicationFile, check_name};

/// The values of `--property` flags. `None` if there is none.
pub fn property_flags(items: &[String]) -> anyhow::Result<Option<weir_sql::Properties>> {
    let mut file = ApplicationFile::default();
    items
        .iter()
        .try_for_each(|item| set_property(&mut file, item))?;
    Ok((!items.is_empty()).then_some(file.properties))
}

pub fn set_property(file: &mut ApplicationFile, item: &str) -> anyhow::Result<()> {
    let expected = || format!("--property {item}: expected GROUP.KEY=VALUE");
    let (reference, value) = item.split_once('=').with_context(expected)?;
    // Group names may contain dots, so an existing property decides where the key begins.
    let existing = file.properties.iter().find_map(|(group, values)| {
        let key = reference.strip_prefix(group.as_str())?.strip_prefix('.')?;
        let group = reference.get(..group.len())?;
        values.contains_key(key).then_some((group, key))
    });
    let split = existing.or_else(|| reference.split_once('.'));
    let (group, key) = split.with_context(expected)?;
    check_name(group).map_err(|error| anyhow!("--property {reference}: {error}"))?;
    let values = file.properties.entry(group.to_owned()).or_default();
    values.insert(key.to_owned(), value.to_owned());
    Ok(())
}
