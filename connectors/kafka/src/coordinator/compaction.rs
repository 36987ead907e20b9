//! Asks whether a topic is compacted, which a librdkafka consumer does not tell.

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;

use super::Coordinators;

const TOPIC: i8 = 2;
const POLICY: &str = "cleanup.policy";

impl Coordinators {
    /// `None` if no broker says: reading a topic does not require the permission to describe its configuration.
    pub fn is_compacted(&self, topic: &str) -> Option<bool> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(StrBytes::from_string(topic.to_owned()))
            .with_configuration_keys(Some(vec![StrBytes::from_static_str(POLICY)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let response = self.call_any(&request).ok()?;
        let configs = &response.results.first()?.configs;
        let policy = configs.iter().find(|config| &*config.name == POLICY)?;
        Some(policy.value.as_ref()?.contains("compact"))
    }
}
