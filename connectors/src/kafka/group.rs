//! The offsets of a consumer group. Weir keeps its own in snapshots: these are where a job may begin, and for people to look at.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    ApiKey, GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
    OffsetFetchResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use weir_dataflow::{Error, Result};

use super::external;
use super::protocol::{Admin, Kind, Step, is_passing};
use super::split::Split;

impl Admin {
    /// The offset that a group has of a partition, if it has one.
    ///
    /// # Errors
    /// [`Error::Config`] if the client may not use the group.
    pub fn committed(&self, group: &str, topic: &str, partition: i32) -> Result<Option<i64>> {
        let wanted = OffsetFetchRequestTopic::default()
            .with_name(name(topic))
            .with_partition_indexes(vec![partition]);
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
            .with_topics(Some(vec![wanted]));
        self.retry("fetch the offsets of consumer group", group, || {
            let answer: OffsetFetchResponse =
                self.to_coordinator(Kind::Group, group, ApiKey::OffsetFetch, &request, 5)?;
            let found = answer.topics.iter().flat_map(|topic| &topic.partitions);
            let found = found.map(|it| (it.error_code, it.committed_offset)).next();
            let (code, offset) = found.unwrap_or((0, -1));
            // Codes may be negative: an error that was passed over would be a group without offsets.
            let error = ResponseError::try_from_code(answer.error_code);
            match error.or_else(|| ResponseError::try_from_code(code)) {
                None => Ok(Step::Done((offset >= 0).then_some(offset))),
                Some(error) if is_passing(&error) => Ok(Step::Retry(error.to_string())),
                Some(ResponseError::GroupAuthorizationFailed) => Err(Error::Config(format!(
                    "kafka: not authorized to access consumer group '{group}'; check the ACLs"
                ))),
                Some(error) => Err(external(format!(
                    "failed to fetch the offsets of consumer group '{group}': {error}"
                ))),
            }
        })
    }

    /// Tells the group how far partitions are read. Tried once.
    pub fn commit_offsets(&self, group: &str, splits: &[Split]) -> Result<()> {
        let topics = splits.iter().map(|split| {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(split.partition)
                .with_committed_offset(split.next_offset)
                .with_committed_metadata(Some(StrBytes::from_static_str("")));
            OffsetCommitRequestTopic::default()
                .with_name(name(&split.topic))
                .with_partitions(vec![partition])
        });
        // No member of the group: -1.
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect());
        let answer: OffsetCommitResponse =
            self.to_coordinator(Kind::Group, group, ApiKey::OffsetCommit, &request, 7)?;
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let mut errors = partitions.filter_map(|it| ResponseError::try_from_code(it.error_code));
        match errors.next() {
            None => Ok(()),
            Some(error) => Err(external(error.to_string())),
        }
    }
}

fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}
