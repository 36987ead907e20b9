//! The names that users and their scripts depend on. Each fixture is a list with one item per
//! line. Items may be added, but none may disappear.

mod cli;
mod cluster;
mod grpc;
mod http;
mod options;
mod resources;
mod source;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::compatibility::release::{checkout, fixtures, lines, write_lines};

type Items = BTreeSet<String>;

/// Lists the items of the binary under test, given the root of its source.
type List = fn(&Path) -> Items;

/// Returns those of the released items that no longer work.
type Missing = fn(&Items, &Path) -> Items;

/// Lists up to three times, because some keys of a running job come and go.
fn unlisted(list: List, released: &Items, source: &Path) -> Items {
    let mut missing = released.clone();
    for _ in 0..3 {
        missing = &missing - &list(source);
        if missing.is_empty() {
            break;
        }
    }
    missing
}

macro_rules! lists {
    ($($name:ident: $list:path $(, $missing:path)?;)*) => {
        const LISTS: &[(&str, List, Missing)] =
            &[$((stringify!($name), $list, lists!(@missing $list $(, $missing)?)),)*];

        $(#[test] fn $name() {
            let files = fixtures(concat!("interface/", stringify!($name), ".txt"));
            check(&files, lists!(@missing $list $(, $missing)?), &checkout());
        })*
    };
    (@missing $list:path) => { |released, source| unlisted($list, released, source) };
    (@missing $list:path, $missing:path) => { $missing };
}

lists! {
    application_file: resources::application_file;
    application_output: cluster::application_output;
    cli: cli::list, cli::rejected;
    configuration: options::configuration, options::rejected_configuration;
    connector_options: options::connector_options;
    functions: options::functions;
    grpc: grpc::list;
    helm_values: source::helm_values;
    http_routes: http::list, http::missing;
    json_output: cluster::json_output;
    kubernetes_resources: resources::kubernetes;
    metric_names: source::metric_names;
    metric_series: cluster::metric_series, cluster::missing_metric_series;
    python_names: source::python_names;
    settings: options::settings, options::rejected_settings;
}

/// Checks the lists of several releases at once, because most of their items are the same.
fn check(files: &[PathBuf], missing: Missing, source: &Path) {
    let mut released = Items::new();
    for file in files {
        let items = lines(file);
        assert!(!items.is_empty(), "{} is empty", file.display());
        released.extend(items);
    }
    let missing = missing(&released, source);
    assert!(missing.is_empty(), "lost {missing:#?} of {files:#?}");
}

pub fn record(fixture: &Path, source: &Path) {
    for (name, list, _) in LISTS {
        write_lines(&fixture.join(format!("{name}.txt")), list(source));
    }
}

pub fn verify(fixture: &Path, source: &Path) {
    for (name, _, missing) in LISTS {
        check(&[fixture.join(format!("{name}.txt"))], *missing, source);
    }
}
