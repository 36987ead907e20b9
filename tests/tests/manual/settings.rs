//! Checks the tables of docs/reference/settings.md against the declarations of the settings.

use weir_common::settings::{self, Declaration, DefaultValue, Kind};

use crate::manual::assert_no_problems;
use crate::manual::page::repository;

const PAGE: &str = "docs/reference/settings.md";

fn row(setting: &Declaration) -> String {
    let type_name = match setting.kind {
        Kind::Text | Kind::Jars | Kind::TimeZone => "String",
        Kind::Flag | Kind::Only("true" | "false", _) => "Boolean",
        Kind::Duration => "Duration",
        Kind::AtLeast(_) | Kind::Parallelism => "Integer",
        Kind::Float(_) | Kind::Share => "Number",
        Kind::Memory(_) => "Size",
        Kind::OneOf(_) | Kind::Only(..) | Kind::Built(..) => "Enum",
        Kind::Unbuilt => panic!("'{}' has no effect", setting.key),
    };
    let default = match setting.default {
        DefaultValue::Unset => "None".to_owned(),
        DefaultValue::Value(value) => format!("`{value}`"),
        DefaultValue::Derived(rule) => rule.to_owned(),
    };
    format!(
        "| `{}` | {type_name} | {default} | {} |",
        setting.key, setting.description
    )
}

/// The rows of all tables with this header.
fn rows(header: &str) -> Vec<String> {
    let text = std::fs::read_to_string(repository().join(PAGE)).unwrap();
    let tables = text.split("\n\n").filter(|block| block.starts_with(header));
    tables
        .flat_map(|table| table.lines().skip(2))
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_reference_has_exactly_the_declared_settings() {
    let documented = rows("| Key | Type | Default | Description |");
    let declared = Vec::from_iter(settings::all().map(row));
    let missing = declared.iter().filter(|row| !documented.contains(row));
    let unknown = documented.iter().filter(|row| !declared.contains(row));
    let missing = missing.map(|row| format!("{PAGE} lacks: {row}"));
    let unknown = unknown.map(|row| format!("{PAGE} has, but nothing declares: {row}"));
    assert_no_problems(&Vec::from_iter(missing.chain(unknown)));
}

#[test]
fn documented_older_keys_are_declared() {
    let documented = rows("| Older key | Current key |");
    assert!(!documented.is_empty());
    for row in documented {
        let [_, older, _, current, _] = Vec::from_iter(row.split('`'))[..] else {
            panic!("{row}");
        };
        assert_eq!(
            settings::find(older).map(|setting| setting.key),
            Some(current)
        );
    }
}
