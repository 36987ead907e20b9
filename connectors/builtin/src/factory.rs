//! The factories of the built-in connectors.

use std::sync::Arc;

use arrow::datatypes::Schema;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    ConnectorFactory, Factories, LocalPath, Location, LookupContext, LookupFactory, LookupOptions,
    OptionClass, OptionReader, Options, Partitioning, SecretOption, SinkContext, SinkDescription,
    SinkFactory, SourceContext, SourceDescription, SourceFactory,
};
use weir_dataflow::{Error, LookupTable, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::{
    blackhole, collect, dataframe, datagen, http, nexmark, option_classes, print, savepoint,
};

const FAKER: &str = "faker";

/// The connectors of this crate.
pub const FACTORIES: Factories = &[
    &Blackhole,
    &Collect,
    &DataFrame,
    &Generator { name: "datagen" },
    &Generator { name: FAKER },
    &Http { name: "http" },
    &Http {
        name: "rest-lookup",
    },
    &Nexmark,
    &Print,
    &Savepoint,
];

struct Blackhole;

impl ConnectorFactory for Blackhole {
    fn name(&self) -> &'static str {
        "blackhole"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        Vec::new()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SinkFactory for Blackhole {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        blackhole::describe(options)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        _: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        blackhole::open(options)
    }
}

struct Collect;

impl ConnectorFactory for Collect {
    fn name(&self) -> &'static str {
        "collect"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::COLLECT.to_vec()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn is_listed(&self) -> bool {
        false
    }
}

impl SinkFactory for Collect {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        collect::describe(options)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        collect::open(options, &context)
    }
}

struct DataFrame;

impl ConnectorFactory for DataFrame {
    fn name(&self) -> &'static str {
        "dataframe"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::DATAFRAME.to_vec()
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn is_listed(&self) -> bool {
        false
    }
}

impl SourceFactory for DataFrame {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        dataframe::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        dataframe::open(options, &context)
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Approximately
    }
}

struct Generator {
    name: &'static str,
}

impl ConnectorFactory for Generator {
    fn name(&self) -> &'static str {
        self.name
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::GENERATOR.to_vec()
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn lookup(&self) -> Option<&dyn LookupFactory> {
        (self.name == FAKER).then_some(self)
    }

    /// Scripts for AWS have PARTITIONED BY, which has no effect on generated rows.
    fn partitioning(&self) -> Partitioning {
        Partitioning::InRecords
    }
}

impl SourceFactory for Generator {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        datagen::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        datagen::open(options, spec, context)
    }

    fn replayable(&self, spec: &v1::Source) -> Replayable {
        if self.name != FAKER && datagen::is_repeatable(spec) {
            Replayable::Exactly
        } else {
            Replayable::Approximately
        }
    }
}

impl LookupFactory for Generator {
    fn describe(&self, options: OptionReader<'_>, schema: &Schema, _: &[usize]) -> Result<()> {
        datagen::lookup::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        datagen::lookup::open(options, context)
    }
}

struct Http {
    name: &'static str,
}

impl ConnectorFactory for Http {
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
        Some(http::refuse_source(self.name))
    }

    fn secrets(&self) -> Vec<SecretOption> {
        http::SECRETS.to_vec()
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

impl LookupFactory for Http {
    fn describe(&self, options: OptionReader<'_>, schema: &Schema, keys: &[usize]) -> Result<()> {
        http::describe_lookup(options, schema, keys)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: &LookupContext,
    ) -> Result<(Arc<dyn LookupTable>, LookupOptions)> {
        http::open_lookup(options, context)
    }
}

struct Nexmark;

impl ConnectorFactory for Nexmark {
    fn name(&self) -> &'static str {
        "nexmark"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::NEXMARK.to_vec()
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }
}

impl SourceFactory for Nexmark {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        nexmark::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        nexmark::open(options, context)
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }
}

struct Print;

impl ConnectorFactory for Print {
    fn name(&self) -> &'static str {
        "print"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::PRINT.to_vec()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SinkFactory for Print {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        print::describe(options)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        print::open(options, &context)
    }
}

struct Savepoint;

impl ConnectorFactory for Savepoint {
    fn name(&self) -> &'static str {
        "savepoint"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::SAVEPOINT.to_vec()
    }

    fn location(&self, options: &Options) -> Location {
        Location::of_directory(options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        Vec::from_iter((key == "path").then(|| LocalPath::Snapshot(value.to_owned())))
    }
}

impl SourceFactory for Savepoint {
    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        savepoint::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        savepoint::open(options, context)
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Approximately
    }
}

#[cfg(test)]
pub(crate) const CONNECTORS: weir_connectors_api::ConnectorRegistry =
    weir_connectors_api::ConnectorRegistry::new(&[FACTORIES], weir_connectors_formats::FORMATS);
