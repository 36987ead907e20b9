//! The certificates of a process. The files are read for each new connection, so a renewal needs no restart.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientCertVerifierBuilder, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::TransportError;

const ALPN_HTTP1: &[u8] = b"http/1.1";
const ALPN_HTTP2: &[u8] = b"h2";

/// The CA, certificate chain and private key of a process.
#[derive(Clone)]
pub struct TlsMaterial(Arc<Shared>);

struct Shared {
    files: Files,
    server_name: Option<String>,
    loaded: Mutex<Loaded>,
}

struct Files {
    ca: PathBuf,
    identity: Option<IdentityFiles>,
}

struct IdentityFiles {
    certificate: PathBuf,
    key: PathBuf,
}

#[derive(PartialEq, Eq)]
struct Pem {
    ca: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

struct Loaded {
    pem: Pem,
    configs: Configs,
    /// Why the files are unusable at present, so that each reason is logged once.
    problem: Option<String>,
}

#[derive(Clone)]
pub(super) struct Configs {
    pub(super) client: Arc<ClientConfig>,
    /// Absent without a certificate.
    pub(super) servers: Option<Servers>,
}

#[derive(Clone)]
pub(super) struct Servers {
    pub(super) mutual: Arc<ServerConfig>,
    /// Also accepts clients without a certificate.
    pub(super) optional: Arc<ServerConfig>,
    /// For HTTP/1.1. It asks for no certificate, because browsers would prompt for one.
    pub(super) web: Arc<ServerConfig>,
}

impl TlsMaterial {
    /// Reads and validates the files. `server_name` is the name to expect in server certificates instead of the host that is called.
    pub fn read(
        ca: &Path,
        certificate: &Path,
        key: &Path,
        server_name: Option<String>,
    ) -> Result<Self, TransportError> {
        let identity = IdentityFiles {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
        };
        Self::load(ca, Some(identity), server_name)
    }

    /// Like [`Self::read`], for a client that verifies servers but has no certificate.
    pub fn read_ca(ca: &Path, server_name: Option<String>) -> Result<Self, TransportError> {
        Self::load(ca, None, server_name)
    }

    /// Like [`Self::read`], for an HTTPS server, which verifies no certificates.
    pub fn read_identity(certificate: &Path, key: &Path) -> Result<Self, TransportError> {
        Self::read(certificate, certificate, key, None)
    }

    fn load(
        ca: &Path,
        identity: Option<IdentityFiles>,
        server_name: Option<String>,
    ) -> Result<Self, TransportError> {
        let ca = ca.to_owned();
        let files = Files { ca, identity };
        let pem = files.read()?;
        let loaded = Loaded {
            configs: files.parse(&pem)?,
            pem,
            problem: None,
        };
        Ok(Self(Arc::new(Shared {
            files,
            server_name,
            loaded: Mutex::new(loaded),
        })))
    }

    pub(super) fn server_name(&self) -> Option<&str> {
        self.0.server_name.as_deref()
    }

    /// The configurations for a new connection.
    pub(super) async fn current(&self) -> std::io::Result<Configs> {
        let shared = Arc::clone(&self.0);
        Ok(tokio::task::spawn_blocking(move || shared.reload()).await?)
    }
}

impl Shared {
    /// Keeps the previous certificates while the files are unusable, as they are halfway through a renewal.
    fn reload(&self) -> Configs {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        let reloaded = self.files.read().and_then(|pem| {
            if pem != loaded.pem {
                loaded.configs = self.files.parse(&pem)?;
                loaded.pem = pem;
                tracing::info!("reloaded the TLS certificates");
            }
            Ok(())
        });
        let problem = reloaded.err().map(|error| error.to_string());
        if problem != loaded.problem
            && let Some(problem) = &problem
        {
            tracing::warn!("keeping the previous TLS certificates: {problem}");
        }
        loaded.problem = problem;
        loaded.configs.clone()
    }
}

impl Files {
    fn read(&self) -> Result<Pem, TransportError> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|error| TransportError::Read(path.to_owned(), error))
        };
        let ca = read(&self.ca)?;
        let (certificate, key) = match &self.identity {
            Some(identity) => (read(&identity.certificate)?, read(&identity.key)?),
            None => (Vec::new(), Vec::new()),
        };
        Ok(Pem {
            ca,
            certificate,
            key,
        })
    }

    fn parse(&self, pem: &Pem) -> Result<Configs, TransportError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.ca, &pem.ca)?);
        if roots.is_empty() {
            return Err(invalid(&self.ca, &"expected a valid CA certificate"));
        }
        let roots = Arc::new(roots);
        #[expect(deprecated, reason = "ring is the only provider in the binary")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(&self.ca, &error))?
            .with_root_certificates(Arc::clone(&roots));
        let Some(identity) = &self.identity else {
            return Ok(Configs::new(client.with_no_client_auth(), None));
        };
        let chain = certificates(&identity.certificate, &pem.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&pem.key).map_err(|error| {
            let problem = format!("expected an unencrypted private key in PEM format: {error}");
            invalid(&identity.key, &problem)
        })?;
        let unusable = |error: rustls::Error| {
            let problem = format!("cannot be used with {}: {error}", identity.key.display());
            invalid(&identity.certificate, &problem)
        };
        let server = |verifier: Arc<dyn ClientCertVerifier>, protocol: &[u8]| {
            let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
                .with_safe_default_protocol_versions()
                .map_err(unusable)?
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain.clone(), key.clone_key())
                .map_err(unusable)?;
            server.alpn_protocols = vec![protocol.to_vec()];
            Ok::<_, TransportError>(Arc::new(server))
        };
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let build = |verifier: ClientCertVerifierBuilder| {
            verifier.build().map_err(|error| invalid(&self.ca, &error))
        };
        let servers = Servers {
            mutual: server(build(verifier.clone())?, ALPN_HTTP2)?,
            optional: server(build(verifier.allow_unauthenticated())?, ALPN_HTTP2)?,
            web: server(WebPkiClientVerifier::no_client_auth(), ALPN_HTTP1)?,
        };
        let client = client.with_client_auth_cert(chain, key).map_err(unusable)?;
        Ok(Configs::new(client, Some(servers)))
    }
}

impl Configs {
    fn new(mut client: ClientConfig, servers: Option<Servers>) -> Self {
        client.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
        // A resumed session would skip the check of the server's certificate.
        client.resumption = rustls::client::Resumption::disabled();
        Self {
            client: Arc::new(client),
            servers,
        }
    }
}

fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TransportError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if found.is_empty() => {
            Err(invalid(path, &"expected a certificate in PEM format"))
        }
        found => found.map_err(|error| invalid(path, &error)),
    }
}

fn invalid(path: &Path, problem: &dyn std::fmt::Display) -> TransportError {
    TransportError::Tls(format!("{}: {problem}", path.display()))
}
