//! Lists that are read from the source tree.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weir_tests::said::said;

use super::Items;
use crate::compatibility::python;
use crate::compatibility::release::read;

/// The dotted path and value of every leaf. Lists and empty maps are leaves.
pub fn leaves(value: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (key, value) in value.as_object().into_iter().flatten() {
        let inner = leaves(value);
        if inner.is_empty() {
            found.push((key.clone(), value));
        }
        let inner = inner.into_iter();
        found.extend(inner.map(|(path, leaf)| (format!("{key}.{path}"), leaf)));
    }
    found
}

/// The string literals of a Rust file without escaped quotes, up to its tests.
pub fn literals(path: &Path) -> Vec<String> {
    let text = read(path);
    let code = text.split("#[cfg(test)]").next().unwrap();
    let lines = code.lines().filter(|it| !it.trim_start().starts_with("//"));
    let literals = lines.flat_map(|line| line.split('"').skip(1).step_by(2));
    literals.map(str::to_owned).collect()
}

pub fn helm_values(source: &Path) -> Items {
    let text = read(&source.join("deploy/helm/weir/values.yaml"));
    let values: Value = weir_common::yaml::from_str(&text).unwrap();
    let mut paths = Items::new();
    for (path, _) in leaves(&values) {
        // With its parents, so that an empty map may gain defaults.
        paths.extend(
            path.match_indices('.')
                .map(|(end, _)| path[..end].to_owned()),
        );
        paths.insert(path);
    }
    paths
}

pub fn python_names(source: &Path) -> Items {
    let mut command = Command::new(python::interpreter());
    command.env("PYTHONPATH", python::package(source));
    let printed = said(command.args(["-c", include_str!("python_names.py")]));
    printed.fine().lines().map(str::to_owned).collect()
}

pub fn metric_names(source: &Path) -> Items {
    let names = literals(&source.join("common/src/metric_names.rs")).into_iter();
    names.filter(|name| name.starts_with("weir_")).collect()
}
