//! An application version in MSF's terms.
//!
//! Whatever Weir has a field for is read from the spec, which other clients may replace. A change
//! touches only the fields that the request names.

mod code;
mod flink;
mod options;
mod runtime;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use weir_proto::v1;

use self::code::Code;
pub use self::runtime::Runtime;
pub use self::stored::Shared;
use self::stored::Stored;
use super::arn::ArnPrefix;
use super::constraint::{Arn, check_count};
use super::error::{Error, Exception};
use super::model::{Configuration, Encryption, Properties, SnapshotConfiguration, SnapshotMode};

const PROPERTIES_PER_GROUP_MAX: usize = 50;

#[derive(Debug, Clone)]
pub struct Definition {
    /// The version that this was read from. Empty for a new application.
    base: v1::ApplicationVersion,
    spec: v1::ApplicationSpec,
    code: Code,
    stored: Stored,
    shared: Shared,
    arn_prefix: ArnPrefix,
}

impl Definition {
    /// `region` applies to an application that this API has not changed yet.
    pub fn of(version: v1::ApplicationVersion, region: Option<&str>) -> Self {
        let shared = Shared::read(&version.annotations);
        Self {
            spec: version.spec.clone().unwrap_or_default(),
            code: Code::Unchanged,
            stored: Stored::read(&version.annotations),
            arn_prefix: (shared.arn_prefix.clone()).unwrap_or_else(|| ArnPrefix::new(region, None)),
            shared,
            base: version,
        }
    }

    /// An application with MSF's defaults.
    pub fn new(name: String, description: String, role: Arn, region: Option<&str>) -> Self {
        let mut definition = Self::of(v1::ApplicationVersion::default(), region);
        definition.spec = v1::ApplicationSpec {
            name,
            description,
            automatic_rollback: Some(false),
            ..Default::default()
        };
        definition.arn_prefix = ArnPrefix::new(region, Some(&role));
        definition.set_role(role);
        definition.reset_checkpoints();
        definition.reset_parallelism();
        definition
    }

    pub fn version(&self) -> &v1::ApplicationVersion {
        &self.base
    }

    pub fn arn_prefix(&self) -> &ArnPrefix {
        &self.arn_prefix
    }

    pub fn arn(&self) -> String {
        self.arn_prefix.application(&self.spec.name)
    }

    pub fn description(&self) -> Option<&str> {
        non_empty(&self.spec.description)
    }

    pub fn role(&self) -> Option<&Arn> {
        self.stored.role.as_ref()
    }

    pub fn set_role(&mut self, role: Arn) {
        self.stored.role = Some(role);
    }

    pub fn set_profile(&mut self, profile: String) {
        self.spec.profile = profile;
    }

    pub fn runtime(&self) -> Runtime {
        let versions = [&self.spec.flink_version, &self.base.flink_version];
        let runtime = versions.into_iter().find_map(|it| Runtime::for_version(it));
        runtime.or(self.shared.runtime).unwrap_or(Runtime::NEWEST)
    }

    pub fn set_runtime(&mut self, runtime: Runtime) {
        self.spec.flink_version = runtime.flink_version();
    }

    fn takes_automatic_snapshots(&self) -> bool {
        (self.spec.snapshots.as_ref()).is_none_or(|it| it.automatic != Some(false))
    }

    pub fn snapshot_mode(&self) -> SnapshotMode {
        match self.spec.snapshots.as_ref().is_some_and(|it| it.standalone) {
            true => SnapshotMode::EnhancedSnapshots,
            false => SnapshotMode::ApplicationSnapshotsLegacy,
        }
    }

    pub fn configure(&mut self, configuration: Configuration) -> Result<(), Error> {
        refuse_unsupported(&configuration)?;
        if let Some(properties) = configuration.environment_properties {
            self.set_properties(properties)?;
        }
        if let Some(code) = configuration.application_code_configuration {
            self.set_code(code)?;
        }
        self.set_flink(
            configuration
                .flink_application_configuration
                .unwrap_or_default(),
        )?;
        if let Some(snapshots) = configuration.application_snapshot_configuration {
            self.set_snapshots(&snapshots)?;
        }
        if let Some(rollback) = configuration.application_system_rollback_configuration {
            self.spec.automatic_rollback = Some(rollback.rollback_enabled);
        }
        if let Some(encryption) = configuration.application_encryption_configuration {
            Encryption::check(Some(&encryption), "ApplicationEncryptionConfiguration")?;
            self.shared.encryption = Some(encryption);
        }
        for vpc in configuration.vpc_configurations.into_iter().flatten() {
            self.add_vpc(vpc);
        }
        for update in configuration
            .vpc_configuration_updates
            .into_iter()
            .flatten()
        {
            self.update_vpc(update)?;
        }
        self.check_snapshot_mode()
    }

    fn set_properties(&mut self, properties: Properties) -> Result<(), Error> {
        let mut groups = BTreeMap::new();
        for group in properties.property_groups.0 {
            let (id, values) = (group.property_group_id.0, group.property_map);
            let invalid =
                |cause: &str| Error::invalid(format!("the property group '{id}' {cause}"));
            check_count(values.len(), 1, PROPERTIES_PER_GROUP_MAX, "properties")
                .map_err(|cause| invalid(&cause))?;
            let values = values
                .into_iter()
                .map(|(key, value)| (key.0, value.0))
                .collect();
            if groups
                .insert(id.clone(), v1::PropertyGroup { values })
                .is_some()
            {
                return Err(invalid("occurs twice"));
            }
        }
        self.spec.properties = groups;
        Ok(())
    }

    fn set_snapshots(&mut self, given: &SnapshotConfiguration) -> Result<(), Error> {
        let snapshots = self.spec.snapshots.get_or_insert_default();
        snapshots.automatic = Some(given.snapshots_enabled);
        match given.snapshot_mode {
            Some(SnapshotMode::EnhancedSnapshots) => snapshots.standalone = true,
            Some(SnapshotMode::ApplicationSnapshotsLegacy) if snapshots.standalone => {
                return Err(Error::invalid(
                    "SnapshotModeUpdate: an update cannot return to APPLICATION_SNAPSHOTS_LEGACY; \
                     use RollbackApplication",
                ));
            }
            _ => {}
        }
        Ok(())
    }

    fn check_snapshot_mode(&self) -> Result<(), Error> {
        let is_enhanced = self.snapshot_mode() == SnapshotMode::EnhancedSnapshots;
        if is_enhanced && self.runtime() < Runtime::FIRST_WITH_ENHANCED_SNAPSHOTS {
            return Err(Error::invalid(
                "SnapshotMode: ENHANCED_SNAPSHOTS needs the runtime FLINK-1_20 or later",
            ));
        }
        Ok(())
    }

    /// The request that stores this as a new version, and starts nothing.
    pub fn into_deployment(mut self) -> v1::DeployApplicationRequest {
        self.shared.runtime = Some(self.runtime());
        self.shared.arn_prefix = Some(self.arn_prefix.clone());
        let mut values = self.base.annotations.clone();
        self.stored.write(&mut values);
        self.shared.write(&mut values);
        let code_kind = self.code_kind().into();
        let has_functions = self
            .base
            .code
            .as_ref()
            .is_some_and(|code| !code.python_sha256.is_empty() || !code.jars.is_empty());
        let keeps_functions =
            has_functions && self.is_script() && !matches!(self.code, Code::Unchanged);
        let (code, code_from_version) = match self.code {
            Code::Unchanged if !self.base.code_sha256.is_empty() => (Vec::new(), self.base.number),
            Code::Unchanged | Code::InS3 => (Vec::new(), 0),
            Code::Inline(content) => (content, 0),
        };
        v1::DeployApplicationRequest {
            spec: Some(self.spec),
            annotations: Some(v1::Annotations { values }),
            code,
            code_from_version,
            code_kind,
            python_from_version: if keeps_functions { self.base.number } else { 0 },
            no_start: true,
            always_new_version: true,
            // As on MSF, the job retries until its tables are there.
            skip_connection_checks: true,
            ..Default::default()
        }
    }

    /// `ApplicationConfigurationDescription` without the parts that describe a running job.
    pub fn describe(&self, script: Option<&str>, current_parallelism: Option<u32>) -> Value {
        let groups = self
            .spec
            .properties
            .iter()
            .filter(|(_, it)| !it.values.is_empty());
        let groups =
            groups.map(|(id, it)| json!({"PropertyGroupId": id, "PropertyMap": it.values}));
        let groups: Vec<Value> = groups.collect();
        let vpcs = &self.stored.vpcs;
        json!({
            "ApplicationCodeConfigurationDescription": self.describe_code(script),
            "FlinkApplicationConfigurationDescription": self.describe_flink(current_parallelism),
            "EnvironmentPropertyDescriptions":
                (!groups.is_empty()).then(|| json!({"PropertyGroupDescriptions": groups})),
            "ApplicationSnapshotConfigurationDescription": {
                "SnapshotsEnabled": self.takes_automatic_snapshots(),
                "SnapshotMode": self.snapshot_mode(),
            },
            "ApplicationSystemRollbackConfigurationDescription": {
                "RollbackEnabled": self.spec.automatic_rollback.unwrap_or(true),
            },
            "ApplicationEncryptionConfigurationDescription": self.shared.encryption,
            "VpcConfigurationDescriptions": (!vpcs.is_empty()).then_some(vpcs),
        })
    }
}

fn refuse_unsupported(configuration: &Configuration) -> Result<(), Error> {
    let message = match configuration {
        it if it.sql_application_configuration.is_some() => {
            "SqlApplicationConfiguration is not supported; declare inputs and outputs with CREATE \
             TABLE in a Flink SQL script"
        }
        it if it.zeppelin_application_configuration.is_some() => {
            "ZeppelinApplicationConfiguration is not supported; use the dashboard's SQL editor or \
             the Python client in place of a Studio notebook"
        }
        _ => return Ok(()),
    };
    Err(Exception::UnsupportedOperation.with(message))
}

fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|it| !it.is_empty())
}
