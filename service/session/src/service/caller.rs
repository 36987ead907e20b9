//! The user of a session, on whose behalf it calls the gRPC API.

use std::sync::Arc;

use tonic::Status;
use weir_access::{Identity, LocalApi, Principal, Role};
use weir_client::Client;

use super::local::Local;
use crate::Cluster;

#[derive(Clone)]
pub struct Caller {
    pub principal: Principal,
    pub cluster: Cluster,
    /// Set if the session is in the user's own process.
    pub local: Option<Arc<Local>>,
}

impl Caller {
    pub fn new(api: &LocalApi, identity: Identity) -> Self {
        Self {
            principal: identity.principal().clone(),
            cluster: Cluster::new(Client::local(api.channel(identity))),
            local: None,
        }
    }

    /// Whether `SubmitJob` and `UpdateCatalog` are open to the user.
    pub fn is_operator(&self) -> bool {
        self.principal.has_role(Role::Operator) && !self.principal.is_limited()
    }

    /// `what` is to be run.
    pub fn check_operator(&self, what: &str) -> Result<(), Status> {
        if self.is_operator() {
            return Ok(());
        }
        self.principal.check_unlimited(&format!("run {what}"))?;
        let (name, role) = (&self.principal.name, self.principal.role);
        Err(Status::permission_denied(format!(
            "permission denied: {what} needs the role operator, but '{name}' has the role {role}"
        )))
    }
}
