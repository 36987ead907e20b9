//! The list of this crate's connectors, and `http`. Flink's names for it have only one of its two uses.

use weir_connectors_api::{
    ConnectorFactory, Factories, LocalPath, Location, LookupFactory, OptionClass, Options,
    SecretOption, SinkFactory,
};
use weir_dataflow::Error;

use crate::client::{PUBLIC_HEADERS, certificate_paths};
use crate::{lookup, option_classes, search, webhook};

/// The connectors of this crate.
pub const FACTORIES: Factories = &[
    &Factory("http"),
    &Factory("http-async-sink"),
    &Factory("http-sink"),
    &Factory("rest-lookup"),
    &search::Factory("elasticsearch-7"),
    &search::Factory("elasticsearch-8"),
    &search::Factory("opensearch"),
    &search::Factory("opensearch-2"),
    &search::Factory("opensearch-3"),
];

/// A service can expect its key in any header or query parameter, so only the standard headers and placeholders are shown.
const SECRETS: &[SecretOption] = &[
    SecretOption::Group {
        name: "header.",
        except: PUBLIC_HEADERS,
    },
    SecretOption::Value("security.oidc.token.request"),
    SecretOption::Url("url", |_, value| !is_placeholder(value)),
];

fn is_placeholder(value: &str) -> bool {
    let name = value
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    name.is_some_and(|name| !name.contains(['}', '"']))
}

struct Factory(&'static str);

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        self.0
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        [
            option_classes::HTTP,
            weir_connectors_batching::OPTION_CLASSES,
        ]
        .concat()
    }

    /// The URL is only its address, because targets are shown and a URL's path can be secret.
    fn location(&self, options: &Options) -> Location {
        let url = options.get("url").map(|url| ("url", url.trim().to_owned()));
        Location {
            target: Some("the HTTP endpoint".to_owned()),
            addresses: url.into_iter().collect(),
            ..Location::new(None, options)
        }
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        matches!(self.0, "http" | "rest-lookup").then_some(&lookup::Factory)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        (self.0 != "rest-lookup").then_some(&webhook::Factory)
    }

    fn refuse_source(&self) -> Option<Error> {
        Some(Error::Config(format!(
            "connector '{}' does not support table scans: use a lookup join (FOR SYSTEM_TIME AS OF)",
            self.0
        )))
    }

    fn secrets(&self) -> Vec<SecretOption> {
        let path = self.sink().map(|_| SecretOption::Path("url"));
        SECRETS.iter().copied().chain(path).collect()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        certificate_paths(key, value)
    }
}
