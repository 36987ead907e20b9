//! The connectors of tests.

use weir_connectors_api::ConnectorRegistry;

pub(crate) const CONNECTORS: ConnectorRegistry = ConnectorRegistry::new(
    &[
        weir_connectors_builtin::FACTORIES,
        weir_connectors_filesystem::FACTORIES,
    ],
    weir_connectors_formats::FORMATS,
);
