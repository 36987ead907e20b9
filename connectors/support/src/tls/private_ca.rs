//! Verifies a server against certificates that the user has named, by OpenSSL's rules.
//!
//! The rules of the web PKI reject what psql and Java accept: a self-signed certificate that is its own CA, and a host name in
//! the common name.

use std::io;
use std::sync::Arc;

use openssl::error::ErrorStack;
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::{X509CheckFlags, X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509PurposeId, X509StoreContext, X509VerifyResult};
use rustls::client::danger::ServerCertVerified;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, OtherError};

/// OpenSSL's codes for a chain that ends at no trusted certificate.
const UNKNOWN_ISSUER: [i32; 5] = [2, 18, 19, 20, 21];
const IP_ADDRESS_MISMATCH: i32 = 64;
/// At least 112 bits: no SHA-1 signatures, and no RSA keys below 2048 bits.
const AUTHENTICATION_LEVEL: i32 = 2;

#[derive(Debug)]
pub(super) struct PrivateCa {
    trusted: Vec<X509>,
    checks_host: bool,
}

impl PrivateCa {
    pub(super) fn new(trusted: &[CertificateDer<'_>], checks_host: bool) -> io::Result<Self> {
        let trusted = trusted.iter().filter_map(|der| X509::from_der(der).ok());
        let trusted: Vec<X509> = trusted.collect();
        if trusted.is_empty() {
            return Err(io::Error::other("no valid certificate was found"));
        }
        Ok(Self {
            trusted,
            checks_host,
        })
    }

    /// `expect` adds the name that the certificate must have.
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        expect: impl FnOnce(&mut X509VerifyParam) -> Result<(), ErrorStack>,
    ) -> Result<X509VerifyResult, ErrorStack> {
        let mut parameters = X509VerifyParam::new()?;
        parameters.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
        parameters.set_purpose(X509PurposeId::SSL_SERVER)?;
        parameters.set_auth_level(AUTHENTICATION_LEVEL);
        parameters.set_hostflags(X509CheckFlags::NO_PARTIAL_WILDCARDS);
        if self.checks_host {
            expect(&mut parameters)?;
        }
        let mut store = X509StoreBuilder::new()?;
        store.set_param(&parameters)?;
        for trusted in &self.trusted {
            store.add_cert(trusted.clone())?;
        }
        let mut chain = Stack::new()?;
        for intermediate in intermediates {
            chain.push(X509::from_der(intermediate)?)?;
        }
        let certificate = X509::from_der(certificate)?;
        X509StoreContext::new()?.init(&store.build(), &certificate, &chain, |context| {
            let is_valid = context.verify_cert()?;
            Ok(match context.error() {
                _ if is_valid => X509VerifyResult::OK,
                X509VerifyResult::OK => X509VerifyResult::APPLICATION_VERIFICATION,
                error => error,
            })
        })
    }

    pub(super) fn verify_server(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let text = name.to_str();
        let by_name = || {
            self.verify(certificate, intermediates, |parameters| {
                parameters.set_host(&text)
            })
        };
        let result = match text.parse() {
            Err(_) => by_name(),
            Ok(address) => match self.verify(certificate, intermediates, |parameters| {
                parameters.set_ip(address)
            }) {
                // As in psql, an address may stand in the common name if the certificate lists no addresses.
                Ok(result)
                    if result.as_raw() == IP_ADDRESS_MISMATCH && !lists_addresses(certificate) =>
                {
                    by_name()
                }
                result => result,
            },
        };
        let result = result.map_err(|_| CertificateError::BadEncoding)?;
        if result == X509VerifyResult::OK {
            Ok(ServerCertVerified::assertion())
        } else if UNKNOWN_ISSUER.contains(&result.as_raw()) {
            Err(CertificateError::UnknownIssuer.into())
        } else {
            Err(CertificateError::Other(OtherError(Arc::new(result))).into())
        }
    }
}

fn lists_addresses(certificate: &CertificateDer<'_>) -> bool {
    let names = X509::from_der(certificate)
        .ok()
        .and_then(|certificate| certificate.subject_alt_names());
    names.is_some_and(|names| names.iter().any(|name| name.ipaddress().is_some()))
}
