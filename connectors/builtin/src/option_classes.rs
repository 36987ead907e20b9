//! The impact of each option on a job that continues from state.

use weir_common::impact::{Impact, Rule};
use weir_connectors_api::OptionClass;

pub(crate) const COLLECT: &[OptionClass] = &[OptionClass::operational(&["collect.*"])];

pub(crate) const DATAFRAME: &[OptionClass] = &[OptionClass::both(
    Impact::Identity(Rule::Unproved),
    &["data", "path"],
)];

pub(crate) const GENERATOR: &[OptionClass] = &[
    OptionClass::read(Rule::Unproved, &["fields.*", "number-of-rows"]),
    OptionClass::operational(&["rows-per-second"]),
];

pub(crate) const HTTP: &[OptionClass] = &[
    OptionClass::both(Impact::Identity(Rule::Unproved), &["url"]),
    OptionClass::read(Rule::Unproved, &["lookup-method=GET"]),
    OptionClass::read(
        Rule::FromNowOn,
        &[
            "gid.connector.http.source.lookup.header.*",
            "gid.connector.http.source.lookup.ignored-response-codes",
            "gid.connector.http.source.lookup.result-type",
            "gid.connector.http.source.lookup.success-codes",
            "http.source.lookup.header.*",
            "http.source.lookup.ignored-response-codes",
            "http.source.lookup.result-type",
            "http.source.lookup.success-codes",
        ],
    ),
    OptionClass::operational(&[
        "asyncPolling",
        "gid.connector.http.security.*",
        "gid.connector.http.source.lookup.connection.timeout",
        "gid.connector.http.source.lookup.request.*",
        "gid.connector.http.source.lookup.retry-codes",
        "gid.connector.http.source.lookup.use-raw-authorization-header",
        "http.security.*",
        "http.source.lookup.connection.timeout",
        "http.source.lookup.request.*",
        "http.source.lookup.retry-codes",
        "http.source.lookup.use-raw-authorization-header",
    ]),
];

pub(crate) const NEXMARK: &[OptionClass] = &[
    OptionClass::read(
        Rule::Unproved,
        &[
            "auction.*",
            "base-time",
            "bid.*",
            "events.num",
            "first-event.rate",
            "next-event.rate",
            "person.*",
            "seed=0",
        ],
    ),
    OptionClass::read(Rule::StartPosition, &["splits"]),
    OptionClass::operational(&["max-emit-speed", "rate.limited"]),
];

pub(crate) const PRINT: &[OptionClass] = &[OptionClass::operational(&[
    "print-identifier",
    "standard-error",
])];

pub(crate) const SAVEPOINT: &[OptionClass] = &[
    OptionClass::both(Impact::NAME, &["path"]),
    OptionClass::both(Impact::Identity(Rule::Unproved), &["operator", "table"]),
];
