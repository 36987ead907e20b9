//! A blocking connection to one broker: TLS, version negotiation, SASL, and one request at a time.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiVersionsRequest, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use weir_dataflow::Error;

use super::request::Request;
use super::{Attempt, Failure};
use crate::external;
use crate::failure::PASSING_REFUSALS;
use crate::properties::ClientSettings;
use crate::security::{Sasl, authenticate};

/// A TLS or HTTP server's reply to a Kafka request looks like a larger response.
const MAX_RESPONSE_BYTES: u32 = 100 << 20;

trait Stream: Read + Write + Send {}
impl<S: Read + Write + Send> Stream for S {}

pub struct Connection {
    address: String,
    client_id: StrBytes,
    stream: Box<dyn Stream>,
    correlation_id: i32,
    versions: Vec<ApiVersion>,
    /// When the SASL session must be renewed (KIP-368).
    renew_at: Option<Instant>,
}

impl Connection {
    /// Connects to `HOST:PORT` and logs in.
    pub fn open(address: &str, settings: &ClientSettings) -> Attempt<Self> {
        let socket = connect(address, settings.answer_timeout)
            .map_err(|error| Failure::Transient(format!("{address}: {error}")))?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let stream: Box<dyn Stream> = match settings.security.tls_connector()? {
            Some(tls) => {
                let stream = tls.connect(host.trim_matches(['[', ']']), socket);
                Box::new(stream.map_err(|error| Failure::Transient(error.to_string()))?)
            }
            None => Box::new(socket),
        };
        let mut connection = Self {
            address: address.to_owned(),
            client_id: StrBytes::from_string(settings.id.clone()),
            stream,
            correlation_id: 0,
            versions: Vec::new(),
            renew_at: None,
        };
        connection.versions = connection.send(&ApiVersionsRequest::default(), 0)?.api_keys;
        if let Some(sasl) = &settings.security.sasl {
            connection.log_in(sasl)?;
        }
        Ok(connection)
    }

    /// Logs in again if the session is about to expire. A broker refuses that once the principal has
    /// changed, as it does with each session of EKS Pod Identity, but accepts a new connection.
    pub fn renew(&mut self, settings: &ClientSettings) -> Attempt<()> {
        if let Some(sasl) = &settings.security.sasl
            && self.renew_at.is_some_and(|at| at <= Instant::now())
            && self.log_in(sasl).is_err()
        {
            let address = &self.address;
            tracing::debug!("kafka: {address} did not renew the login; reconnecting");
            *self = Self::open(address, settings)?;
        }
        Ok(())
    }

    fn log_in(&mut self, sasl: &Sasl) -> Attempt<()> {
        let started = Instant::now();
        let mechanism = StrBytes::from_static_str(sasl.mechanism());
        let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let response = self.call(&handshake)?;
        if response.error_code != 0 {
            let enabled: Vec<&str> = response.mechanisms.iter().map(|name| &**name).collect();
            return Err(Failure::Permanent(external(format!(
                "{} does not support SASL mechanism {}; enabled mechanisms: {enabled:?}; check \
                 'properties.sasl.mechanism'",
                self.address,
                sasl.mechanism()
            ))));
        }
        authenticate(sasl, |message| {
            let message = Bytes::copy_from_slice(message);
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message);
            let response = self.call(&request)?;
            if let Some(error) = ResponseError::try_from_code(response.error_code) {
                let reason = response.error_message.map(|text| text.to_string());
                let reason = reason.unwrap_or_else(|| error.to_string());
                if PASSING_REFUSALS.iter().any(|part| reason.contains(*part)) {
                    return Err(Failure::Transient(format!("{}: {reason}", self.address)));
                }
                return Err(Failure::Permanent(Error::Config(format!(
                    "kafka: SASL authentication failed at {}: {reason}; check 'properties.sasl.*'",
                    self.address
                ))));
            }
            let lifetime = u32::try_from(response.session_lifetime_ms).ok();
            let lifetime = lifetime.filter(|ms| *ms > 0);
            self.renew_at = lifetime.map(|ms| started + Duration::from_millis(ms.into()) * 4 / 5);
            Ok(response.auth_bytes.to_vec())
        })
    }

    /// Sends a request in the newest version that both sides support.
    pub fn call<Q: Request>(&mut self, request: &Q) -> Attempt<Q::Response> {
        let supported = self.versions.iter().find(|it| it.api_key == Q::KEY as i16);
        let Some(supported) = supported.filter(|it| it.min_version <= Q::MAX_VERSION) else {
            return Err(Failure::Permanent(Error::Config(format!(
                "kafka: exactly-once writes need Kafka 3.0 or later, but the broker at {} does \
                 not support {:?}; upgrade the brokers, or set 'sink.delivery-guarantee' = \
                 'at-least-once'",
                self.address,
                Q::KEY
            ))));
        };
        self.send(request, Q::MAX_VERSION.min(supported.max_version))
    }

    fn send<Q: Request>(&mut self, request: &Q, version: i16) -> Attempt<Q::Response> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(Q::KEY as i16)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(self.client_id.clone()));
        let mut message = BytesMut::new();
        header
            .encode(&mut message, Q::header_version(version))
            .and_then(|()| request.encode(&mut message, version))
            .map_err(|error| self.malformed(error))?;
        let mut response = self.exchange(&message).map_err(|error| {
            let reason = match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                    "the request timed out ('properties.request.timeout.ms')".to_owned()
                }
                ErrorKind::UnexpectedEof => "the broker closed the connection; if this persists, \
                    check the port and 'properties.security.protocol'"
                    .to_owned(),
                _ => error.to_string(),
            };
            match error.kind() {
                ErrorKind::InvalidData => self.malformed(reason),
                _ => Failure::Transient(format!("{}: {reason}", self.address)),
            }
        })?;
        let header = ResponseHeader::decode(&mut response, Q::Response::header_version(version))
            .map_err(|error| self.malformed(error))?;
        if header.correlation_id != self.correlation_id {
            return Err(self.malformed("the response belongs to another request"));
        }
        Q::Response::decode(&mut response, version).map_err(|error| self.malformed(error))
    }

    fn exchange(&mut self, message: &[u8]) -> std::io::Result<Bytes> {
        let length = u32::try_from(message.len()).map_err(std::io::Error::other)?;
        self.stream
            .write_all(&[&length.to_be_bytes(), message].concat())?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > MAX_RESPONSE_BYTES {
            let reason = "the response is not a Kafka message; check the port and \
                'properties.security.protocol'";
            return Err(std::io::Error::new(ErrorKind::InvalidData, reason));
        }
        let mut response = vec![0; length as usize];
        self.stream.read_exact(&mut response)?;
        Ok(response.into())
    }

    fn malformed(&self, error: impl std::fmt::Display) -> Failure {
        Failure::Permanent(external(format!("{}: {error}", self.address)))
    }
}

/// Tries each address of the host, because `localhost` may resolve to `::1` first.
fn connect(address: &str, timeout: Duration) -> std::io::Result<TcpStream> {
    let mut last = std::io::Error::new(ErrorKind::NotFound, "no such host");
    for target in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&target, timeout) {
            Ok(socket) => {
                socket.set_read_timeout(Some(timeout))?;
                socket.set_write_timeout(Some(timeout))?;
                socket.set_nodelay(true)?;
                return Ok(socket);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_host_is_reached_by_any_of_its_addresses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(connect(&format!("localhost:{port}"), Duration::from_secs(5)).is_ok());
    }
}
