//! The names that users and their scripts depend on. Each file in `names/` lists one item per line, and a test fails when one
//! disappears. `WEIR_BLESS=1` rewrites the lists. `cli/src/command/names.rs` checks the list of commands.

mod cluster;
mod grpc;
mod http;
mod options;
mod resources;
mod source;

use std::collections::BTreeSet;
use std::path::Path;

use crate::compatibility::release::{checkout, lines, write_lines};

type Items = BTreeSet<String>;

/// Lists the items of the binary under test, given the root of its source.
type List = fn(&Path) -> Items;

/// Returns those of the listed items that no longer work.
type Missing = fn(&Items, &Path) -> Items;

/// Lists up to three times, because some keys of a running job come and go.
fn unlisted(list: List, listed: &Items, source: &Path) -> Items {
    let mut missing = listed.clone();
    for _ in 0..3 {
        missing = &missing - &list(source);
        if missing.is_empty() {
            break;
        }
    }
    missing
}

macro_rules! lists {
    ($($(#[$attribute:meta])* $name:ident: $list:path $(, $missing:path)?;)*) => {
        $(#[test] $(#[$attribute])* fn $name() {
            check(stringify!($name), $list, lists!(@missing $list $(, $missing)?));
        })*
    };
    (@missing $list:path) => { |listed, source| unlisted($list, listed, source) };
    (@missing $list:path, $missing:path) => { $missing };
}

lists! {
    application_file: resources::application_file;
    #[ignore = "long: make test-full"]
    application_output: cluster::application_output;
    configuration: options::configuration, options::rejected_configuration;
    connector_options: options::connector_options;
    functions: options::functions;
    grpc: grpc::list;
    helm_values: source::helm_values;
    http_routes: http::list, http::missing;
    #[ignore = "long: make test-full"]
    json_output: cluster::json_output;
    kubernetes_resources: resources::kubernetes;
    metric_names: source::metric_names;
    metric_series: cluster::metric_series, cluster::missing_metric_series;
    python_names: source::python_names;
    settings: options::settings, options::rejected_settings;
}

fn check(name: &str, list: List, missing: Missing) {
    let source = checkout();
    let file = source.join(format!(
        "tests/tests/compatibility/interface/names/{name}.txt"
    ));
    if std::env::var_os("WEIR_BLESS").is_some() {
        write_lines(&file, list(&source));
    }
    let listed = Items::from_iter(lines(&file));
    assert!(!listed.is_empty(), "{name}.txt is empty");
    let missing = missing(&listed, &source);
    assert!(
        missing.is_empty(),
        "lost {missing:#?}; if that is intended, remove them from {name}.txt and add an upgrade step to the changelog"
    );
}
