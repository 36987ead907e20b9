//! Gives an application that crashes shared task managers its own.

use std::sync::Arc;

use weir_application::reconcile::{Command, Request};
use weir_provisioner::Culprit;

use crate::application::{Applications, submit};
use crate::cluster::members::Tenant;
use crate::cluster::provisioning;

/// The culprit already runs apart. This makes that durable and visible.
pub(super) async fn isolate(applications: Arc<Applications>, Culprit { owner, crashes }: Culprit) {
    let reason = format!(
        "task managers that ran it crashed {crashes} times, the last time with no other job on \
         the task manager"
    );
    let Some(record) = applications.term.view().application(&owner) else {
        tracing::warn!(job = %owner, "running the job on its own task managers: {reason}");
        return;
    };
    let has_room = {
        let members = applications.cluster.members();
        let slots = members.slots_claimed_by(&owner);
        let tenant = Tenant {
            is_dedicated: true,
            ..provisioning::tenant(&record)
        };
        provisioning::check(&applications.cluster, &members, tenant, slots)
    };
    let request = Request {
        request_id: String::new(),
        requested_by: "provisioner".to_owned(),
        reason: reason.clone(),
        precondition: None,
        command: Command::Isolate,
    };
    let isolated = match has_room {
        Ok(()) => submit(&applications, &owner, request, None, |_| Ok(()))
            .await
            .map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    match isolated {
        Ok(_) => {
            tracing::warn!(application = %owner, "moved the application to its own task managers: {reason}")
        }
        Err(error) => {
            tracing::warn!(application = %owner, "cannot isolate the application, although {reason}: {error}")
        }
    }
}
