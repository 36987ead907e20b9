//! `http`: rows of a service that is asked by HTTP, under the names and with the options of Flink's connector. It is not read as a whole, but looked
//! up in.

mod answers;
mod codes;
mod lookup;
mod options;
mod template;

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use weir_connectors_api::columns::check_metadata;
use weir_connectors_api::{
    ConnectorFactory, LocalPath, LookupContext, LookupFactory, LookupOptions, OptionClass,
    OptionReader, SecretOption,
};
use weir_dataflow::{Error, LookupTable, Result};
use weir_proto::v1;

use answers::Answers;
use lookup::Lookup;
use options::HttpOptions;
use template::Template;

use crate::option_classes;

/// A service can expect its key in any header or query parameter, so only the standard headers and placeholders are shown.
const SECRETS: &[SecretOption] = &[
    SecretOption::Group {
        name: "source.lookup.header.",
        except: &[
            "accept",
            "accept-encoding",
            "accept-language",
            "content-type",
            "user-agent",
        ],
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

const SYSTEM: &str = "http";

/// What is read otherwise than by key.
pub(crate) fn refuse_source(connector: &str) -> Error {
    Error::Config(format!(
        "connector '{connector}' does not support table scans: use a lookup join (FOR SYSTEM_TIME \
         AS OF)"
    ))
}

pub(crate) struct Factory {
    pub name: &'static str,
}

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        self.name
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::HTTP.to_vec()
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        Some(self)
    }

    fn refuse_source(&self) -> Option<Error> {
        Some(refuse_source(self.name))
    }

    fn secrets(&self) -> Vec<SecretOption> {
        SECRETS.to_vec()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        const FILES: [&str; 3] = [
            "security.cert.client",
            "security.cert.server",
            "security.key.client",
        ];
        let is_file = FILES.iter().any(|end| key.ends_with(end));
        Vec::from_iter(is_file.then(|| LocalPath::File(value.to_owned())))
    }
}

impl LookupFactory for Factory {
    fn describe(&self, reader: OptionReader<'_>, schema: &Schema, keys: &[usize]) -> Result<()> {
        let options = HttpOptions::read(reader)?;
        check_metadata(SYSTEM, schema, &[])?;
        Template::new(&options, schema, keys)?;
        Answers::new(&options, &SchemaRef::new(schema.clone()), keys)?;
        Ok(())
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        _: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        let options = HttpOptions::read(reader)?;
        let remembered = options.lookup.clone();
        let lookup = Lookup::open(options, &context.schema, &context.keys)?;
        Ok((Arc::new(lookup), remembered))
    }
}
