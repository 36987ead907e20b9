//! The requests that the tests send.

use crate::reconcile::{Command, Deploy};
use weir_proto::v1;

use super::jobs::Code;

pub fn deploy(code: Code, change: impl FnOnce(&mut v1::ApplicationSpec)) -> Deploy {
    let mut spec = v1::ApplicationSpec {
        description: code.name(),
        parallelism: 1,
        ..Default::default()
    };
    change(&mut spec);
    Deploy {
        version: Some(v1::ApplicationVersion {
            parallelism: spec.parallelism,
            spec: Some(spec),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub fn update(code: Code) -> Command {
    Command::Deploy(Box::new(deploy(code, |_| ())))
}

/// Without a plan, and with increasing version numbers, as the MSF API deploys.
pub fn deferred(mut deploy: Deploy) -> Deploy {
    deploy.version.as_mut().unwrap().code_sha256 = "code".to_owned();
    deploy.always_new_version = true;
    deploy
}

pub fn take(name: &str) -> Command {
    Command::Snapshot(Box::new(v1::ApplicationSnapshot {
        name: name.to_owned(),
        ..Default::default()
    }))
}

pub fn take_standalone(name: &str) -> Command {
    Command::Snapshot(Box::new(v1::ApplicationSnapshot {
        name: name.to_owned(),
        standalone: true,
        ..Default::default()
    }))
}

pub fn discard(name: &str) -> Command {
    Command::DeleteSnapshot {
        name: name.to_owned(),
        created_ms: 0,
        standalone: false,
    }
}

pub fn export(name: &str) -> Command {
    Command::ExportSnapshot {
        name: name.to_owned(),
        destination: "/exports/".to_owned(),
        is_canonical: false,
    }
}
