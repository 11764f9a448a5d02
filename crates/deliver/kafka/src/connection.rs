//! An authenticated connection to one broker, with one request in flight.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use data_encoding::HEXLOWER;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, ApiVersionsResponse, RequestHeader, ResponseHeader,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use ring::rand::SystemRandom;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::error::ProduceError;
use crate::sasl::Credentials;
use crate::settings::{BrokerAddress, ProducerSettings};

/// The maximum size of a response. It holds the metadata of more than 50,000 partitions.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection. It must be dropped after a call has failed or has been cancelled.
pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    correlation_id: i32,
    versions: Vec<ApiVersion>,
}

impl Connection {
    pub async fn open(address: &BrokerAddress, settings: &ProducerSettings) -> io::Result<Self> {
        let socket = TcpStream::connect((address.host.as_str(), address.port)).await?;
        socket.set_nodelay(true)?;
        // Otherwise the kernel would keep transmitting an abandoned request, which could arrive after later records.
        socket.set_zero_linger()?;
        let stream: Box<dyn Stream> = match &settings.tls {
            Some(config) => {
                let name = ServerName::try_from(address.host.clone()).map_err(io::Error::other)?;
                let handshake = TlsConnector::from(Arc::clone(config)).connect(name, socket);
                Box::new(Box::pin(handshake).await.map_err(|error| {
                    io::Error::other(format!(
                        "TLS failed: {error}\nhint: check `tls` and `certificate_authorities`"
                    ))
                })?)
            }
            None => Box::new(socket),
        };
        let mut connection = Self {
            stream,
            correlation_id: 0,
            versions: Vec::new(),
        };
        let versions_response: ApiVersionsResponse = connection
            .call(ApiKey::ApiVersions, 0, &ApiVersionsRequest::default())
            .await?;
        connection.versions = versions_response.api_keys;
        if let Some(credentials) = &settings.sasl {
            connection.authenticate(credentials).await?;
        }
        Ok(connection)
    }

    /// Returns the highest version of a request, from `min` to `max`, that the broker supports.
    pub fn version(&self, key: ApiKey, min: i16, max: i16) -> io::Result<i16> {
        self.versions
            .iter()
            .find(|api| {
                api.api_key == key as i16 && api.min_version <= max && api.max_version >= min
            })
            .map(|api| api.max_version.min(max))
            .ok_or_else(|| {
                io::Error::other(format!(
                    "the broker supports no {key:?} request of version {min} to {max}"
                ))
            })
    }

    pub async fn call<R: Decodable>(
        &mut self,
        key: ApiKey,
        version: i16,
        request: &impl Encodable,
    ) -> io::Result<R> {
        self.correlation_id = self.correlation_id.checked_add(1).unwrap_or(0);
        let header = RequestHeader::default()
            .with_request_api_key(key as i16)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some("hookgate".into()));
        let mut frame = BytesMut::zeroed(4);
        header
            .encode(&mut frame, key.request_header_version(version))
            .and_then(|()| request.encode(&mut frame, version))
            .map_err(io::Error::other)?;
        let length = i32::try_from(frame.len() - 4).map_err(io::Error::other)?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&frame).await?;
        self.stream.flush().await?;
        drop(frame);

        let protocol_error = || {
            io::Error::other(
                "the response is not in Kafka's protocol\nhint: check the port and `tls`",
            )
        };
        let length = self.stream.read_u32().await? as usize;
        if length > MAX_RESPONSE_BYTES {
            return Err(protocol_error());
        }
        let mut frame = vec![0; length];
        self.stream.read_exact(&mut frame).await?;
        let mut frame = Bytes::from(frame);
        ResponseHeader::decode(&mut frame, key.response_header_version(version))
            .ok()
            .filter(|header| header.correlation_id == self.correlation_id)
            .and_then(|_| R::decode(&mut frame, version).ok())
            .ok_or_else(protocol_error)
    }

    async fn authenticate(&mut self, credentials: &Credentials) -> io::Result<()> {
        let name = credentials.mechanism.name();
        let request = SaslHandshakeRequest::default().with_mechanism(name.into());
        let version = self.version(ApiKey::SaslHandshake, 1, 1)?;
        let response: SaslHandshakeResponse =
            self.call(ApiKey::SaslHandshake, version, &request).await?;
        if let Some(error) = ResponseError::try_from_code(response.error_code) {
            return Err(io::Error::other(format!(
                "{name} is not enabled ({error})\nhint: check the port and `sasl_mechanism`"
            )));
        }
        let nonce = ring::rand::generate::<[u8; 16]>(&SystemRandom::new())
            .map_err(|_| io::Error::other("the system's random number generator failed"))?;
        let nonce = HEXLOWER.encode(&nonce.expose());
        let Some(scram) = credentials.scram(&nonce) else {
            return self
                .sasl_step(credentials.plain_message().into())
                .await
                .map(drop);
        };
        let challenge = self.sasl_step(scram.first_message().into()).await?;
        let (proof, server) = scram.respond(&challenge).ok_or_else(|| {
            io::Error::other(
                "the broker's SCRAM challenge is invalid\nhint: use 4096 to 16384 iterations",
            )
        })?;
        server.verify(&self.sasl_step(proof.into()).await?)
    }

    async fn sasl_step(&mut self, message: Bytes) -> io::Result<Bytes> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message);
        let version = self.version(ApiKey::SaslAuthenticate, 0, 1)?;
        let response: SaslAuthenticateResponse = self
            .call(ApiKey::SaslAuthenticate, version, &request)
            .await?;
        match ResponseError::try_from_code(response.error_code) {
            None => Ok(response.auth_bytes),
            Some(error) => Err(io::Error::other(format!(
                "authentication failed ({error})\nhint: check `user` and `password`"
            ))),
        }
    }
}

/// Runs an exchange with a timeout, and names the broker in its error.
pub(crate) async fn with_timeout<T>(
    limit: Duration,
    address: &BrokerAddress,
    exchange: impl Future<Output = io::Result<T>>,
) -> Result<T, ProduceError> {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    let reason = match tokio::time::timeout(limit, exchange).await {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) => {
            "the connection was closed\nhint: check whether this port requires TLS, a client certificate or SASL".to_owned()
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response within {limit:?}"),
    };
    Err(ProduceError::Unavailable(format!(
        "Kafka broker {address}: {reason}"
    )))
}
