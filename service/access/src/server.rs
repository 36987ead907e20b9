//! Sets up access control for a job manager or task manager.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use futures::stream::BoxStream;
use ring::rand::{SecureRandom, SystemRandom};
use tokio::net::TcpListener;
use weir_common::config::{AuthConfig, Config, Role, TlsConfig};
use weir_common::private_files;
use weir_proto::transport::{self, ClientCertificates, Connection, Credentials, Token};

use crate::identity::Authenticator;
use crate::local_users::LocalUsers;
use crate::{AccessError, GrpcLayer, tls_material};

const CLUSTER_TOKEN_FILE: &str = "cluster-token";

/// What a gRPC server of the cluster needs to check its callers and to call the other members.
pub struct ServerAccess {
    /// For calls to other members.
    pub credentials: Credentials,
    /// By profile. They replace the token of `credentials` in calls to a profile's task managers.
    pub profile_tokens: BTreeMap<String, Token>,
    /// To be applied to the whole server.
    pub layer: GrpcLayer,
    clients: ClientCertificates,
}

impl ServerAccess {
    /// For a server of users and members that listens at `bind`.
    pub fn job_manager(
        config: &Config,
        tls: Option<&TlsConfig>,
        bind: SocketAddr,
    ) -> Result<Self, AccessError> {
        let auth = &config.auth;
        // While denials have no effect, the client certificate is the only protection.
        let clients = match auth.is_enforced() && auth.has_user_tokens() {
            true => ClientCertificates::Optional,
            false => ClientCertificates::Required,
        };
        if !config.profiles.is_empty() && !auth.is_enforced() {
            tracing::warn!(
                "profiles are configured without enforced authentication, so every caller and job can use all of them"
            );
        }
        let authenticator = Authenticator::new(auth)?.with_profiles(&config.profiles)?;
        Self::new(authenticator, auth, tls, bind, clients)
    }

    /// For a server of members only. It does not load the tokens of users.
    pub fn task_manager(
        auth: &AuthConfig,
        tls: Option<&TlsConfig>,
        bind: SocketAddr,
    ) -> Result<Self, AccessError> {
        let authenticator = Authenticator::without_user_tokens(auth)?;
        Self::new(authenticator, auth, tls, bind, ClientCertificates::Required)
    }

    fn new(
        authenticator: Authenticator,
        auth: &AuthConfig,
        tls: Option<&TlsConfig>,
        bind: SocketAddr,
        clients: ClientCertificates,
    ) -> Result<Self, AccessError> {
        check(auth, tls)?;
        let local_users = LocalUsers::new(auth, "gRPC", bind, tls.is_some())?;
        if let Some(warning) = warning(auth, tls.is_some(), bind) {
            tracing::warn!("{warning}");
        }
        Ok(Self {
            credentials: Credentials {
                tls: tls.map(tls_material).transpose()?,
                token: authenticator.cluster_token(),
            },
            profile_tokens: authenticator.profile_tokens(),
            layer: GrpcLayer::new(authenticator, local_users),
            clients,
        })
    }

    /// The connections to serve.
    pub fn incoming(
        &self,
        listener: TcpListener,
    ) -> BoxStream<'static, io::Result<Box<dyn Connection>>> {
        transport::incoming(listener, self.credentials.tls.clone(), self.clients)
    }
}

fn check(auth: &AuthConfig, tls: Option<&TlsConfig>) -> Result<(), AccessError> {
    if tls.is_some_and(|tls| tls.certificate.is_none()) {
        let problem = "job managers and task managers need tls.certificate and tls.key";
        return Err(AccessError::config("tls.certificate", problem));
    }
    if tls.is_none() && !auth.certificates.is_empty() {
        let problem = "client certificates need TLS; set tls.ca, tls.certificate and tls.key";
        return Err(AccessError::config("auth.certificates", problem));
    }
    if auth.is_enabled() && !identifies_members(auth) {
        let problem = "with authentication on, job managers and task managers need an identity; \
                       set this key to a file with the same token on all of them, or give their \
                       certificates the role 'member' in auth.certificates";
        return Err(AccessError::config("auth.cluster_token_file", problem));
    }
    Ok(())
}

fn identifies_members(auth: &AuthConfig) -> bool {
    auth.cluster_token_file.is_some() || auth.certificates.iter().any(|it| it.role == Role::Member)
}

fn warning(auth: &AuthConfig, tls: bool, bind: SocketAddr) -> Option<String> {
    if auth.is_enabled() && auth.permissive {
        return Some(
            "auth.permissive is set: denials are logged, but all calls are served".to_owned(),
        );
    }
    if tls {
        return None;
    }
    if auth.allow_anonymous {
        return Some(format!(
            "auth.allow_anonymous is set, so everyone who can connect to {bind} can run jobs"
        ));
    }
    (!bind.ip().to_canonical().is_loopback()).then(|| {
        format!(
            "gRPC listens on {bind} without TLS, so tokens are sent in plain text; set tls.ca, \
             tls.certificate and tls.key"
        )
    })
}

/// Gives the processes of a single machine a cluster token and one for each profile, if authentication is on and they have no identity.
///
/// The token is kept in `directory`, so that task managers can outlive a restart.
pub fn ensure_cluster_token(config: &mut Config, directory: &Path) -> Result<(), AccessError> {
    if !config.auth.is_enabled() {
        return Ok(());
    }
    if !identifies_members(&config.auth) {
        config.auth.cluster_token_file = Some(token_file(directory, CLUSTER_TOKEN_FILE)?);
    }
    for (name, profile) in &mut config.profiles.0 {
        if profile.token_file.is_none() {
            let file = format!("{CLUSTER_TOKEN_FILE}-{name}");
            profile.token_file = Some(token_file(directory, &file)?);
        }
    }
    Ok(())
}

fn token_file(directory: &Path, name: &str) -> Result<PathBuf, AccessError> {
    let path = directory.join(name);
    let created = create_token(directory, &path).and_then(|()| std::path::absolute(&path));
    created.map_err(|error| AccessError::ClusterToken { path, error })
}

fn create_token(directory: &Path, path: &Path) -> io::Result<()> {
    if path.try_exists()? {
        return Ok(());
    }
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(io::Error::other)?;
    private_files::create_directory(directory)?;
    private_files::write(path, (hex::encode(bytes) + "\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::identity::tests::auth;

    #[test]
    fn warns_about_an_exposed_port() {
        let (local, any) = ("127.0.0.1:1".parse().unwrap(), "[::]:1".parse().unwrap());
        let off = AuthConfig::default();
        let mut on = auth(r#"{"cluster_token_file": "token"}"#);
        assert_eq!(warning(&off, false, local), None);
        assert_eq!(warning(&off, true, any), None);
        assert_eq!(warning(&on, true, any), None);
        let open = auth(r#"{"allow_anonymous": true}"#);
        assert!(warning(&open, false, any).unwrap().contains("everyone"));
        assert!(warning(&on, false, any).unwrap().contains("plain text"));
        on.permissive = true;
        assert!(
            warning(&on, true, local)
                .unwrap()
                .contains("auth.permissive")
        );
    }

    #[test]
    fn generates_a_private_stable_cluster_token_only_when_needed() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        ensure_cluster_token(&mut config, directory.path()).unwrap();
        assert!(!config.auth.is_enabled());

        let generate = || {
            let mut config = config.clone();
            config.auth = auth(r#"{"tokens": [{"name": "a", "role": "admin", "file": "a"}]}"#);
            let error = check(&config.auth, None).unwrap_err().to_string();
            assert!(error.contains("auth.cluster_token_file"), "{error}");
            ensure_cluster_token(&mut config, directory.path()).unwrap();
            check(&config.auth, None).unwrap();
            let path = config.auth.cluster_token_file.unwrap();
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
            std::fs::read_to_string(path).unwrap()
        };
        assert_eq!(generate().trim().len(), 64);
        assert_eq!(generate(), generate());
    }
}
