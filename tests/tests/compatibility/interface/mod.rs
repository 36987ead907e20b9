//! The names that users and their scripts depend on. Each fixture is a list with one item per
//! line. Items may be added, but none may disappear.

mod cli;
mod cluster;
mod grpc;
mod options;
mod source;

use std::collections::BTreeSet;
use std::path::Path;

use crate::compatibility::release::{checkout, fixtures, lines, write_lines};

type Items = BTreeSet<String>;

/// Lists the items of the binary under test, given the root of its source.
type List = fn(&Path) -> Items;

/// Returns those of the released items that no longer work.
type Missing = fn(&Items, &Path) -> Items;

fn unlisted(list: List, released: &Items, source: &Path) -> Items {
    released.difference(&list(source)).cloned().collect()
}

macro_rules! lists {
    ($($name:ident: $list:path $(, $missing:path)?;)*) => {
        const LISTS: &[(&str, List, Missing)] =
            &[$((stringify!($name), $list, lists!(@missing $list $(, $missing)?)),)*];

        $(#[test] fn $name() {
            for fixture in fixtures("interface") {
                let missing: Missing = lists!(@missing $list $(, $missing)?);
                check(&fixture, stringify!($name), missing, &checkout());
            }
        })*
    };
    (@missing $list:path) => { |released, source| unlisted($list, released, source) };
    (@missing $list:path, $missing:path) => { $missing };
}

lists! {
    cli: cli::list, cli::rejected;
    configuration: options::configuration, options::rejected_configuration;
    connector_options: options::connector_options;
    functions: options::functions;
    grpc: grpc::list;
    helm_values: source::helm_values;
    json_output: cluster::json_output;
    metric_names: source::metric_names;
    metric_series: cluster::metric_series, cluster::missing_metric_series;
    settings: options::settings, options::rejected_settings;
}

fn check(fixture: &Path, name: &str, missing: Missing, source: &Path) {
    let path = fixture.join(format!("{name}.txt"));
    let released: Items = lines(&path).into_iter().collect();
    assert!(!released.is_empty(), "{} is empty", path.display());
    let missing = missing(&released, source);
    assert!(missing.is_empty(), "{}: lost {missing:#?}", path.display());
}

pub fn record(fixture: &Path, source: &Path) {
    for (name, list, _) in LISTS {
        write_lines(&fixture.join(format!("{name}.txt")), list(source));
    }
}

pub fn verify(fixture: &Path, source: &Path) {
    for (name, _, missing) in LISTS {
        check(fixture, name, *missing, source);
    }
}
