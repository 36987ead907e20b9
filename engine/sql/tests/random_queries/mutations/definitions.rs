//! Mutations of tables, names and settings.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedMutRandom, IndexedRandom, SliceRandom};
use sqlparser::ast::{Ident, Select, SelectItem};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_sql::statement::{ColumnDefinition, ColumnKind};

use super::clauses::{new_name, select_value};
use super::joins::unnest;
use super::scope::Scope;
use super::script::{Script, TWIN, fields, option};
use super::syntax::{alias, each_select, factors, mentions, print, renamed};
use super::types::{self, Family, each_field, random_type};

const SETTINGS: [(&str, &str); 7] = [
    ("table.exec.integer-overflow", "WRAP"),
    ("table.exec.legacy-cast-behaviour", "ENABLED"),
    ("table.exec.sink.upsert-materialize", "FORCE"),
    ("table.exec.source.cdc-events-duplicate", "false"),
    ("table.local-time-zone", "Asia/Kolkata"),
    ("table.optimizer.agg-phase-strategy", "ONE_PHASE"),
    ("table.optimizer.multi-join.enabled", "true"),
];

const FORMAT_OPTIONS: [(&str, &str); 4] = [
    ("ignore-parse-errors", "true"),
    ("ignore-parse-errors", "true"),
    ("lossless", "true"),
    ("lossless", "false"),
];

fn toggle(script: &mut Script, key: &str, value: &str) -> Option<()> {
    if script.settings.remove(key).is_none() {
        script.settings.insert(key.to_owned(), value.to_owned());
    }
    Some(())
}

pub fn change_setting(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let (key, value) = SETTINGS.choose(random)?;
    toggle(script, key, value)
}

/// Aggregations get or lose their local phase.
pub fn toggle_mini_batch(script: &mut Script, _: &mut SmallRng) -> Option<()> {
    toggle(script, "table.exec.mini-batch.enabled", "true")
}

/// Nothing expires during a case.
pub fn change_ttl(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let ttl = *["0", "6 d", "8 d"].choose(random)?;
    script
        .settings
        .insert("table.exec.state.ttl".to_owned(), ttl.to_owned());
    Some(())
}

pub fn change_format_option(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let (key, value) = FORMAT_OPTIONS.choose(random)?;
    for table in &mut script.tables {
        let key = format!("{}.{key}", option(table, "format")?);
        match table.options.iter().position(|(own, _)| *own == key) {
            Some(place) => drop(table.options.remove(place)),
            None => table.options.push((key, (*value).to_owned())),
        }
    }
    Some(())
}

pub fn remove_source_key(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    script.tables.choose_mut(random)?.primary_key.clear();
    Some(())
}

/// The physical columns of all tables in a random order, but usually first one that the script names.
fn source_columns<'a>(
    script: &'a mut Script,
    random: &mut SmallRng,
) -> Vec<(&'a String, &'a mut LogicalField)> {
    let queries = script.queries();
    let columns = script
        .tables
        .iter_mut()
        .flat_map(|table| &mut table.columns);
    let mut columns = Vec::from_iter(columns.filter_map(|column| match &mut column.kind {
        ColumnKind::Physical(field) => Some((&column.name.value, field)),
        _ => None,
    }));
    columns.shuffle(random);
    let named = columns
        .iter()
        .position(|(name, _)| mentions(&queries, name));
    if let Some(named) = named.filter(|_| random.random_bool(0.9)) {
        columns.swap(0, named);
    }
    columns
}

/// Of a column in one table, or in all that have it.
pub fn change_source_type(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let mut columns = source_columns(script, random).into_iter();
    let (name, field) = columns.next()?;
    let old = field.clone();
    types::change(field, random);
    if random.random() {
        for (_, same) in columns.filter(|other| other.0 == name && *other.1 == old) {
            same.clone_from(field);
        }
    }
    Some(())
}

/// In all columns that have it.
pub fn replace_source_type(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let columns = source_columns(script, random);
    let old = columns.first()?.1.logical_type.clone();
    let new = Family::of(&old).random_type(random);
    for (_, field) in columns {
        if field.logical_type == old {
            field.logical_type = new.clone();
        }
    }
    Some(())
}

/// Declares a column of any type, and selects it.
pub fn add_source_column(
    select: &mut Select,
    script: &mut Script,
    random: &mut SmallRng,
) -> Option<()> {
    let (name, logical_type) = (new_name(random), random_type(random, 1));
    for table in &mut script.tables {
        table.columns.push(ColumnDefinition {
            name: Ident::new(&name),
            kind: ColumnKind::Physical(LogicalField::nullable(logical_type.clone())),
            comment: None,
        });
    }
    let scope = Scope::new(select, script);
    let column = scope.columns.iter().find(|column| column.name == name)?;
    match &logical_type {
        LogicalType::Array(element) if random.random_bool(0.8) => {
            unnest(select, &column.text, &element.logical_type, random)
        }
        _ if random.random() => select_value(
            select,
            &scope.applied(&column.text, column.family, random),
            random,
        ),
        _ => select_value(select, &column.text, random),
    }
}

fn rename(script: &mut Script, from: &str, to: &str) -> Option<()> {
    let text = renamed(&(script.definitions() + &print(&script.query)), from, to);
    *script = Script::parse(&text, script.sink.clone())?;
    Some(())
}

/// Declares and reads another field of the records in place of a column or a nested field.
pub fn read_other_field(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let (queries, mut names) = (script.queries(), Vec::new());
    for (column, field) in script.tables.iter().flat_map(fields) {
        each_field(&column.value, field, &mut |name, _| {
            let weight = if name == column.value { 1 } else { 5 };
            names.extend(mentions(&queries, name).then(|| (name.to_owned(), weight)));
        });
    }
    let (name, _) = names.choose_weighted(random, |(_, weight)| *weight).ok()?;
    rename(script, name, &format!("{name}{TWIN}"))
}

pub fn rename_alias(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let mut names = Vec::new();
    script.each_tree(&mut |query| {
        each_select(query, &mut |select| {
            names.extend(select.projection.iter().filter_map(|item| match item {
                SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
                _ => None,
            }));
            names.extend(
                factors(select)
                    .into_iter()
                    .filter_map(alias)
                    .map(|alias| alias.name.value.clone()),
            );
        });
    });
    let tables = script.table_definitions();
    // The fields of a type are no aliases.
    let queries = script.queries();
    names.retain(|name| !mentions(&tables, name) && !queries.contains(&format!("`{name}` ")));
    let name = names.choose(random)?;
    rename(script, name, &format!("{name}_renamed"))
}

pub fn reorder_source_columns(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    // These select or store by position.
    let queries = script.queries().replace("(*)", "");
    if ["*", "TABLE", "MATCH_RECOGNIZE"]
        .iter()
        .any(|text| queries.contains(text))
    {
        return None;
    }
    script.tables.choose_mut(random)?.columns.shuffle(random);
    Some(())
}

pub fn reorder_sink_columns(script: &mut Script, _: &mut SmallRng) -> Option<()> {
    script.sink.first += 1;
    Some(())
}

pub fn move_sink(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    script.sink.location = new_name(random);
    Some(())
}

pub fn change_sink_type(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    types::change(&mut script.sink.columns.choose_mut(random)?.1, random);
    Some(())
}

pub fn change_sink_key(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let mut names = Vec::from_iter(script.sink.names().cloned());
    names.shuffle(random);
    names.truncate(random.random_range(1..4));
    (!script.sink.key.is_empty()).then(|| script.sink.key = names)
}

pub fn change_conflict_clause(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let clause = match script.sink.on_conflict {
        "" if random.random_bool(0.8) => " ON CONFLICT DO NOTHING",
        "" => " ON CONFLICT DO DEDUPLICATE",
        _ => "",
    };
    (!script.sink.key.is_empty()).then(|| script.sink.on_conflict = clause)
}
