//! The time limit of each method, and whether a call of it may be repeated.

use std::sync::LazyLock;
use std::time::Duration;

use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};

/// The compression flag and the length that precede a gRPC message.
pub const FRAME_HEADER_BYTES: usize = 5;

/// A method of Weir's API.
pub struct Method(MethodDescriptor);

impl Method {
    /// For a path such as `/weir.v1.JobService/GetJob`.
    pub fn find(path: &str) -> Option<Self> {
        static POOL: LazyLock<Option<DescriptorPool>> =
            LazyLock::new(|| DescriptorPool::decode(weir_proto::DESCRIPTORS).ok());
        let (service, name) = path.strip_prefix('/')?.split_once('/')?;
        let service = POOL.as_ref()?.get_service_by_name(service)?;
        let method = service.methods().find(|method| method.name() == name);
        method.map(Self)
    }

    /// Without its service.
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// The type of its request.
    pub fn input(&self) -> MessageDescriptor {
        self.0.input()
    }

    /// The type of its response.
    pub fn output(&self) -> MessageDescriptor {
        self.0.output()
    }

    /// Whether it has one request and one response.
    pub fn is_unary(&self) -> bool {
        !self.0.is_client_streaming() && !self.0.is_server_streaming()
    }

    /// After this time, another job manager is asked. For a response that is a stream, it limits only its start.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(match self.0.name() {
            "GetJob" | "ListJobs" | "GetCluster" => 5,
            "UploadArtifact" => 3600,
            // These may start a task manager, download a runtime library and run a program's main().
            "DeployApplication" | "RescaleApplication" | "InspectJava" => 1800,
            // These may start a task manager.
            "InferTable" | "TestScript" | "ReadDeadLetters" => 600,
            // These wait for a savepoint.
            "TriggerSavepoint" | "StopJob" | "RescaleJob" => 600,
            "RecoverApplications" => 600,
            "SampleRows" => 120,
            _ if self.is_read() => 30,
            _ => 120,
        })
    }

    /// Whether a second call with this request has no further effect.
    pub fn is_idempotent(&self, frame: &[u8]) -> bool {
        let input = self.0.input();
        let names: &[&str] = match self.0.name() {
            "CancelBackfill" => &["operation_id"],
            _ => &["request_id", "trigger_id"],
        };
        let id = names.iter().find_map(|name| input.get_field_by_name(name));
        match (id, self.0.name()) {
            (Some(id), _) if !self.is_read() => {
                let message = frame.get(FRAME_HEADER_BYTES..).unwrap_or_default();
                DynamicMessage::decode(input, message).is_ok_and(|message| message.has_field(&id))
            }
            // These name the state that they want.
            (_, "CancelJob" | "RescaleJob" | "UpdateMetadata" | "RecoverApplications") => true,
            (_, "AddJobManager" | "RemoveJobManager") => true,
            // These change nothing.
            (_, "InferTable" | "TestScript" | "InspectJava") => true,
            // A session belongs to one job manager, and expires.
            _ => self.is_read() || self.0.parent_service().name() == "SqlService",
        }
    }

    fn is_read(&self) -> bool {
        let verbs = ["Get", "List", "Read", "Sample"];
        verbs.iter().any(|verb| self.0.name().starts_with(verb))
    }
}
