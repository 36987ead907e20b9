//! CloudWatch logging options and VPC configurations, which are only stored.

use serde_json::{Value, json};

use super::Definition;
use super::stored::{StoredLoggingOption, StoredVpc};
use crate::msf::error::{Error, Exception};
use crate::msf::model::{LoggingOption, LoggingOptionUpdate, Vpc, VpcUpdate};

/// AWS derives the ID from the subnets.
const VPC_ID: &str = "vpc-00000000";

impl Definition {
    /// As in AWS, an ID starts with the version that adds the item.
    fn new_id(&self, items: usize) -> String {
        format!("{}.{}", self.base.number + 1, items + 1)
    }

    pub fn logging_options(&self) -> Value {
        json!(self.stored.logging_options)
    }

    pub fn add_logging_option(&mut self, option: LoggingOption) {
        let option = StoredLoggingOption {
            id: self.new_id(self.stored.logging_options.len()),
            log_stream_arn: option.log_stream_arn,
        };
        self.stored.logging_options.push(option);
    }

    pub fn update_logging_option(&mut self, update: LoggingOptionUpdate) -> Result<(), Error> {
        let index = self.find_logging_option(&update.id.0)?;
        if let Some(arn) = update.log_stream_arn {
            self.stored.logging_options[index].log_stream_arn = arn;
        }
        Ok(())
    }

    pub fn delete_logging_option(&mut self, id: &str) -> Result<(), Error> {
        let index = self.find_logging_option(id)?;
        self.stored.logging_options.remove(index);
        Ok(())
    }

    fn find_logging_option(&self, id: &str) -> Result<usize, Error> {
        let index = self
            .stored
            .logging_options
            .iter()
            .position(|it| it.id == id);
        index.ok_or_else(|| self.not_found("CloudWatch logging option", id))
    }

    pub fn last_vpc(&self) -> Value {
        json!(self.stored.vpcs.last())
    }

    pub fn add_vpc(&mut self, vpc: Vpc) {
        let vpc = StoredVpc {
            id: self.new_id(self.stored.vpcs.len()),
            vpc_id: VPC_ID.to_owned(),
            subnet_ids: vpc.subnet_ids.0,
            security_group_ids: vpc.security_group_ids.0,
        };
        self.stored.vpcs.push(vpc);
    }

    pub(super) fn update_vpc(&mut self, update: VpcUpdate) -> Result<(), Error> {
        let index = self.find_vpc(&update.vpc_configuration_id.0)?;
        let vpc = &mut self.stored.vpcs[index];
        if let Some(subnets) = update.subnet_id_updates {
            vpc.subnet_ids = subnets.0;
        }
        if let Some(groups) = update.security_group_id_updates {
            vpc.security_group_ids = groups.0;
        }
        Ok(())
    }

    pub fn delete_vpc(&mut self, id: &str) -> Result<(), Error> {
        let index = self.find_vpc(id)?;
        self.stored.vpcs.remove(index);
        Ok(())
    }

    fn find_vpc(&self, id: &str) -> Result<usize, Error> {
        let index = self.stored.vpcs.iter().position(|it| it.id == id);
        index.ok_or_else(|| self.not_found("VPC configuration", id))
    }

    fn not_found(&self, what: &str, id: &str) -> Error {
        Exception::ResourceNotFound.with(format!(
            "application '{}' has no {what} '{id}'; DescribeApplication lists the IDs",
            self.spec.name
        ))
    }
}
