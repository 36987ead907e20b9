//! A connection of Weir's own client to one broker: TLS, authentication, one request after the other.

use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    ApiKey, RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use rustls::pki_types::ServerName;
use weir_dataflow::{Error, Result};

use super::external;
use super::properties::ClientSettings;
use super::security::{Sasl, authenticate};

/// To connect, and to send.
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// No answer to these requests is larger, and what TLS or HTTP say to a client that speaks neither looks like a larger one.
const ANSWER_BYTES_MAX: usize = 320 << 20;
/// Marks errors that another try may not meet.
const CONNECTION: &str = "connection: ";

/// An error of the connection or of a broker that is not ready.
pub fn connection_error(message: impl std::fmt::Display) -> Error {
    external(format!("{CONNECTION}{message}"))
}

/// Whether another try may do better.
pub fn is_connection_error(error: &Error) -> bool {
    matches!(error, Error::External { message, .. } if message.starts_with(CONNECTION))
}

/// Connects to brokers.
#[derive(Debug, Clone)]
pub struct Connector {
    client: ClientSettings,
    tls: Arc<OnceLock<Option<Arc<rustls::ClientConfig>>>>,
}

trait Stream: Read + Write + Send {}
impl<S: Read + Write + Send> Stream for S {}

/// See the module. Requests are answered in the order in which they were sent.
pub struct Connection {
    /// For errors.
    address: String,
    client_id: StrBytes,
    stream: Box<dyn Stream>,
    /// Number of the last request, and of the last one that was answered.
    sent: i32,
    answered: i32,
}

impl Connector {
    pub fn new(client: ClientSettings) -> Self {
        Self {
            client,
            tls: Arc::default(),
        }
    }

    /// `address`: HOST:PORT
    pub fn connect(&self, address: &str) -> Result<Connection> {
        let context = |error: std::io::Error| connection_error(format!("{address}: {error}"));
        let socket = reach(address).map_err(context)?;
        socket
            .set_read_timeout(Some(self.client.answer_timeout))
            .map_err(context)?;
        socket
            .set_write_timeout(Some(IO_TIMEOUT))
            .map_err(context)?;
        socket.set_nodelay(true).map_err(context)?;
        let mut connection = Connection {
            address: address.to_owned(),
            client_id: StrBytes::from_string(self.client.id.clone()),
            stream: self.encrypt(address, socket)?,
            sent: 0,
            answered: 0,
        };
        if let Some(sasl) = self.client.security.sasl() {
            connection.authenticate(sasl)?;
        }
        Ok(connection)
    }

    fn encrypt(&self, address: &str, socket: TcpStream) -> Result<Box<dyn Stream>> {
        let config = match self.tls.get() {
            Some(config) => config.clone(),
            None => {
                let config = self.client.security.tls_client()?;
                self.tls.get_or_init(|| config).clone()
            }
        };
        let Some(config) = config else {
            return Ok(Box::new(socket));
        };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let broken = |error: &dyn std::fmt::Display| external(format!("{address}: TLS: {error}"));
        let name = ServerName::try_from(host).map_err(|error| broken(&error))?;
        let session =
            rustls::ClientConnection::new(config, name).map_err(|error| broken(&error))?;
        Ok(Box::new(rustls::StreamOwned::new(session, socket)))
    }
}

/// A name may stand for several addresses, of which some may be dead, or of a protocol on which nobody listens ("localhost" is `::1` first).
fn reach(address: &str) -> std::io::Result<TcpStream> {
    let mut last = std::io::Error::new(std::io::ErrorKind::NotFound, "no such host");
    for target in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&target, IO_TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}

impl Connection {
    fn authenticate(&mut self, sasl: &Sasl) -> Result<()> {
        let mechanism = StrBytes::from_static_str(sasl.mechanism());
        let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let answer: SaslHandshakeResponse = self.call(ApiKey::SaslHandshake, &handshake, 1)?;
        if ResponseError::try_from_code(answer.error_code).is_some() {
            let known: Vec<&str> = answer.mechanisms.iter().map(|name| &**name).collect();
            return Err(external(format!(
                "{} does not support SASL mechanism {}; enabled mechanisms: {known:?}; check \
                 'properties.sasl.mechanism'",
                self.address,
                sasl.mechanism()
            )));
        }
        authenticate(sasl, |message| {
            let request =
                SaslAuthenticateRequest::default().with_auth_bytes(Bytes::copy_from_slice(message));
            let answer: SaslAuthenticateResponse =
                self.call(ApiKey::SaslAuthenticate, &request, 1)?;
            match ResponseError::try_from_code(answer.error_code) {
                None => Ok(answer.auth_bytes.to_vec()),
                Some(error) => Err(Error::Config(format!(
                    "kafka: SASL authentication failed at {}: {}; check 'properties.sasl.*'",
                    self.address,
                    answer
                        .error_message
                        .map_or(error.to_string(), |text| text.to_string())
                ))),
            }
        })
    }

    /// One request and its answer.
    pub fn call<Q: Encodable, A: Decodable + HeaderVersion>(
        &mut self,
        key: ApiKey,
        request: &Q,
        version: i16,
    ) -> Result<A> {
        self.send(key, request, version)?;
        self.receive(key, version)
    }

    /// Sends a request; its answer is taken by [`Self::receive`].
    pub fn send<Q: Encodable>(&mut self, key: ApiKey, request: &Q, version: i16) -> Result<()> {
        self.sent = self.sent.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(key as i16)
            .with_request_api_version(version)
            .with_correlation_id(self.sent)
            .with_client_id(Some(self.client_id.clone()));
        // The length comes first.
        let mut message = BytesMut::zeroed(size_of::<i32>());
        header
            .encode(&mut message, key.request_header_version(version))
            .and_then(|()| request.encode(&mut message, version))
            .map_err(|error| self.broken(key, &error))?;
        let length = i32::try_from(message.len() - size_of::<i32>())
            .map_err(|error| self.broken(key, &error))?;
        message[..size_of::<i32>()].copy_from_slice(&length.to_be_bytes());
        self.stream
            .write_all(&message)
            .and_then(|()| self.stream.flush())
            .map_err(|error| self.cut(&error))
    }

    /// The answer to the oldest request that has none yet.
    pub fn receive<A: Decodable + HeaderVersion>(
        &mut self,
        key: ApiKey,
        version: i16,
    ) -> Result<A> {
        let mut length = [0; 4];
        let read = self.stream.read_exact(&mut length);
        read.map_err(|error| self.cut(&error))?;
        let length = usize::try_from(i32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if length > ANSWER_BYTES_MAX {
            return Err(self.broken(
                key,
                &"the response is not a Kafka message; check the port and \
                'properties.security.protocol'",
            ));
        }
        let mut answer = Vec::with_capacity(length);
        let read = (&mut self.stream)
            .take(length as u64)
            .read_to_end(&mut answer);
        match read {
            Ok(read) if read == length => {}
            Ok(_) => return Err(self.cut(&std::io::ErrorKind::UnexpectedEof.into())),
            Err(error) => return Err(self.cut(&error)),
        }
        let mut answer = Bytes::from(answer);
        let header = ResponseHeader::decode(&mut answer, A::header_version(version))
            .map_err(|error| self.broken(key, &error))?;
        self.answered = self.answered.wrapping_add(1);
        if header.correlation_id != self.answered || !answer.has_remaining() {
            return Err(self.broken(
                key,
                &"the response's correlation ID does not match the request",
            ));
        }
        A::decode(&mut answer, version).map_err(|error| self.broken(key, &error))
    }

    fn broken(&self, key: ApiKey, error: &dyn std::fmt::Display) -> Error {
        external(format!("{}: {key:?}: {error}", self.address))
    }

    fn cut(&self, error: &std::io::Error) -> Error {
        let message = format!("{}: {error}", self.address);
        match error.kind() {
            // What TLS says of a certificate.
            std::io::ErrorKind::InvalidData => external(message),
            // As the system says that the socket's time is over.
            std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut => {
                connection_error(format!(
                    "{}: request timed out ('properties.request.timeout.ms')",
                    self.address
                ))
            }
            _ => connection_error(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_name_is_reached_by_any_of_its_addresses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(reach(&format!("localhost:{port}")).is_ok());
    }
}
