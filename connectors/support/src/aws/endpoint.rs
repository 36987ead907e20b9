//! Endpoints that a table names.

use aws_config::SdkConfig;
use aws_types::origin::Origin;

/// Sends all requests to `endpoint`, if there is one, whatever the environment and the profile say.
pub(super) fn with_endpoint(config: SdkConfig, endpoint: Option<&str>) -> SdkConfig {
    let Some(endpoint) = endpoint else {
        return config;
    };
    let mut builder = config.into_builder().endpoint_url(endpoint);
    // Clients prefer AWS_ENDPOINT_URL unless the URL is marked as set in code.
    builder.insert_origin("endpoint_url", Origin::shared_config());
    builder.build()
}
