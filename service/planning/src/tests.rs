//! Requests against a service in memory.

mod changes;
mod checks;
mod dead_letters;
mod diff;
mod fields;
mod ledger;
mod local;
mod model;
mod programs;
mod refusals;
mod resume;
mod service;

use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;

use crate::error::Result;

pub const CONNECTORS: ConnectorRegistry = ConnectorRegistry::new(
    &[
        weir_connectors_builtin::FACTORIES,
        weir_connectors_filesystem::FACTORIES,
    ],
    weir_connectors_formats::FORMATS,
);

const COUNT: &str = "SELECT a, COUNT(*) FROM t GROUP BY a";
const OTHER_KEY: &str = "SELECT b, COUNT(*) FROM t GROUP BY b";
const FILTERED: &str = "SELECT a, COUNT(*) FROM t WHERE b > 0 GROUP BY a";
/// Keeps the state of [`COUNT`], and changes what is computed from it.
const DOUBLED: &str = "SELECT a, 2 * COUNT(*) FROM t GROUP BY a";

fn script(query: &str) -> String {
    format!(
        "CREATE TABLE t (a INT, b INT) WITH ('connector' = 'filesystem', 'path' = 's3://data/in', 'format' = 'json', 'source.monitor-interval' = '1 s');
         CREATE TABLE o (a INT, n BIGINT, PRIMARY KEY (a) NOT ENFORCED) WITH ('connector' = 'print');
         INSERT INTO o {query};"
    )
}

/// A deployment of the application `orders`.
fn request(query: &str) -> v1::DeployApplicationRequest {
    v1::DeployApplicationRequest {
        spec: Some(v1::ApplicationSpec {
            name: "orders".to_owned(),
            code: "orders.sql".to_owned(),
            ..Default::default()
        }),
        code: script(query).into_bytes(),
        ..Default::default()
    }
}

fn edited(
    mut request: v1::DeployApplicationRequest,
    edit: impl FnOnce(&mut v1::DeployApplicationRequest),
) -> v1::DeployApplicationRequest {
    edit(&mut request);
    request
}

fn spec(request: &mut v1::DeployApplicationRequest) -> &mut v1::ApplicationSpec {
    request.spec.as_mut().unwrap()
}

fn restore(kind: v1::restore::Kind, source: &str) -> v1::Restore {
    v1::Restore {
        kind: kind.into(),
        source: source.to_owned(),
        ..Default::default()
    }
}

fn refusal<T>(result: Result<T>) -> weir_common::problem::Problem {
    let Err(error) = result else {
        panic!("the request was accepted")
    };
    error.into()
}
