//! The role that each gRPC method needs. A method that is not listed here is denied.

use tonic::Status;
use weir_common::config::Role;

use crate::Principal;

/// How a method is limited and audited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Needs no identity.
    Public,
    /// Between members. Never limited, so that users cannot starve the cluster.
    Internal,
    /// Answers at once.
    Read,
    /// Waits for an event, or opens a stream.
    Wait,
    /// Shows the data of a job. Limited like `Wait`, and audited.
    Inspect,
    /// Audited.
    Change,
}

/// Whom a method is open to, apart from the role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Only principals without a limit on application names.
    Cluster,
    /// Principals that may access the application that the request names.
    Application,
    /// All principals. The handler leaves out what a principal may not see.
    Filtered,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    pub role: Role,
    pub class: Class,
    pub scope: Scope,
    /// Whether members may call it too.
    members: bool,
    /// Whether the task managers of a profile may call it. The handler keeps them to that profile's jobs.
    profile_members: bool,
    /// Whether it shows the shared catalog, which a presigned URL does not cover.
    catalog: bool,
    /// Whether the token for query results suffices.
    pub results: bool,
    /// The request is a stream, which must not be read ahead of the handler.
    pub is_upload: bool,
}

/// The rule for a path such as `/weir.v1.JobService/GetJob`.
pub fn rule(path: &str) -> Option<Rule> {
    use Class::{Change, Inspect, Internal, Public, Read, Wait};
    use Role::{Admin, Member, Operator, Viewer};
    use Scope::{Application, Cluster, Filtered};

    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let (role, class, scope) = match (service, method) {
        ("grpc.health.v1.Health", "Check" | "Watch") => (Viewer, Public, Filtered),
        ("grpc.reflection.v1.ServerReflection", "ServerReflectionInfo") => (Viewer, Wait, Filtered),
        ("weir.v1.JobService", _) => match method {
            "ListJobs" | "GetJob" | "GetCluster" => (Viewer, Read, Filtered),
            "ReceiveResults" => (Operator, Wait, Cluster),
            "GetJobOperation" => (Viewer, Read, Cluster),
            "SubmitJob"
            | "CancelJob"
            | "TriggerSavepoint"
            | "StopJob"
            | "RescaleJob"
            | "TriggerJobOperation" => (Operator, Change, Cluster),
            "AddJobManager" | "RemoveJobManager" => (Admin, Change, Cluster),
            _ => return None,
        },
        ("weir.v1.ApplicationService", _) => match method {
            "ListApplications" | "ListStandaloneSnapshots" => (Viewer, Read, Filtered),
            // It reads any path with the cluster's credentials.
            "ImportSnapshot" => (Operator, Change, Cluster),
            "GetApplication" | "GetHistory" | "ListSnapshots" | "GetCode" => {
                (Viewer, Read, Application)
            }
            "GetOperation" | "ReadLogs" => (Viewer, Wait, Application),
            // Audited, because they use the profile's secrets or run code.
            "InferTable" | "TestScript" => (Operator, Change, Application),
            "RecoverApplications" => (Admin, Change, Cluster),
            "DeployApplication"
            | "CancelBackfill"
            | "StartApplication"
            | "StopApplication"
            | "RollbackApplication"
            | "DeleteApplication"
            | "ResetEventTime"
            | "SkipRecord"
            | "RescaleApplication"
            | "UpdateMetadata"
            | "ExportSnapshot"
            | "CreateSnapshot"
            | "DeleteSnapshot" => (Operator, Change, Application),
            _ => return None,
        },
        ("weir.v1.ProgramService", _) => match method {
            // Each principal has its own uploads.
            "UploadArtifact" => (Operator, Change, Filtered),
            // Audited, because it runs code with the profile's secrets.
            "InspectJava" => (Operator, Change, Cluster),
            "CallProgram" => (Operator, Wait, Cluster),
            "GetProgramResult" => (Operator, Read, Cluster),
            _ => return None,
        },
        (
            "weir.v1.MonitorService",
            "ListCheckpoints" | "ListFailures" | "GetJobConfig" | "GetMetricHistory"
            | "ListRecentMetrics" | "GetClusterMemory",
        ) => (Viewer, Read, Filtered),
        // A session submits jobs and changes the catalog through this API as its user, so those calls have their own rules.
        ("weir.v1.SqlService", _) => match method {
            "OpenSession" | "GetSession" | "CloseSession" | "ExecuteStatement"
            | "CancelStatement" | "CloseStatement" | "SplitScript" => (Viewer, Read, Filtered),
            "GetStatement" | "FetchResults" | "CheckScript" | "CompleteStatement"
            | "BrowseCatalog" => (Viewer, Wait, Filtered),
            _ => return None,
        },
        (
            "weir.v1.InspectService",
            "SampleRows" | "GetStateTables" | "GetStacks" | "ReadDeadLetters",
        ) => (Operator, Inspect, Application),
        ("weir.v1.CatalogService", "GetCatalog") => (Viewer, Read, Filtered),
        ("weir.v1.CatalogService", "UpdateCatalog") => (Operator, Change, Cluster),
        (
            "weir.v1.RaftTransport"
            | "weir.v1.JobManagerControl"
            | "weir.v1.Presence"
            | "weir.v1.ResultService"
            | "weir.v1.TaskManagerControl"
            | "weir.v1.Exchange",
            _,
        ) => (Member, Internal, Cluster),
        _ => return None,
    };
    // An exactly-once Kafka sink asks whether the job that left a transaction behind has ended.
    let members = path == "/weir.v1.JobService/GetJob";
    Some(Rule {
        role,
        class,
        scope,
        members,
        profile_members: matches!(
            (service, method),
            ("weir.v1.JobManagerControl", _) | ("weir.v1.Presence", "Announce" | "FindEndedJobs")
        ),
        catalog: matches!(service, "weir.v1.CatalogService" | "weir.v1.SqlService"),
        results: service == "weir.v1.ResultService",
        is_upload: path == "/weir.v1.ProgramService/UploadArtifact",
    })
}

/// Whether users may call the method at `path`, given a sufficient role.
pub fn is_user_method(path: &str) -> bool {
    rule(path).is_some_and(|rule| rule.class != Class::Internal)
}

/// Whether the method at `path` waits for an event before it answers.
pub fn is_long_poll(path: &str) -> bool {
    rule(path).is_some_and(|rule| matches!(rule.class, Class::Wait | Class::Inspect))
}

/// The method's name without its service.
pub fn method_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

impl Rule {
    /// Checks everything that does not depend on the request's message.
    pub fn authorize(&self, principal: &Principal, method: &str) -> Result<(), Status> {
        if self.members && principal.role == Role::Member {
            return Ok(());
        }
        principal.check_role(self.role, method)?;
        if let Some(profile) = principal.member_profile().filter(|_| !self.profile_members) {
            return Err(Status::permission_denied(format!(
                "permission denied: the token of profile '{profile}' is not valid for {method}"
            )));
        }
        match self.scope == Scope::Cluster || (self.catalog && principal.exact_names) {
            true => principal.check_unlimited(&format!("call {method}")),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_methods_have_no_rule() {
        for path in [
            "",
            "/",
            "/weir.v1.JobService/DropEverything",
            "/weir.v1.JobService/GetJob/",
            "//weir.v1.JobService/GetJob",
            "/weir.v1.jobservice/GetJob",
            "/weir.v2.JobService/GetJob",
            "/grpc.health.v1.Health/../../weir.v1.JobService/CancelJob",
        ] {
            assert_eq!(rule(path), None, "{path}");
        }
    }
}
