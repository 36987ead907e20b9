//! The authenticated sender of a request, and gRPC clients that act on their behalf.

use axum::extract::FromRequestParts;
use http::StatusCode;
use http::request::Parts;
use weir_access::{Identity, Principal};
use weir_common::limits::EXCHANGE_MESSAGE_BYTES;
use weir_proto::v1::application_service_client::ApplicationServiceClient;
use weir_proto::v1::catalog_service_client::CatalogServiceClient;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_proto::v1::monitor_service_client::MonitorServiceClient;
use weir_proto::v1::program_service_client::ProgramServiceClient;
use weir_proto::v1::sql_service_client::SqlServiceClient;

use crate::failover::FailoverChannel;

/// An extractor for handlers. It may outlive the request.
#[derive(Clone)]
pub struct Caller {
    pub(crate) identity: Identity,
    pub(crate) channel: FailoverChannel,
    pub(crate) base_url: String,
    pub(crate) region: Option<String>,
}

impl Caller {
    /// Without authentication, an admin named `anonymous`.
    pub fn principal(&self) -> &Principal {
        self.identity.principal()
    }

    /// The gateway's URL as this caller reaches it, without a trailing slash.
    pub fn base_url(&self) -> &str {
        &self.base_url
    }

    /// The region in the request's SigV4 signature, even if authentication is off.
    pub fn region(&self) -> Option<&str> {
        self.region.as_deref()
    }

    pub fn applications(&self) -> ApplicationServiceClient<FailoverChannel> {
        ApplicationServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub fn catalog(&self) -> CatalogServiceClient<FailoverChannel> {
        CatalogServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub fn jobs(&self) -> JobServiceClient<FailoverChannel> {
        JobServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub fn monitor(&self) -> MonitorServiceClient<FailoverChannel> {
        MonitorServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub fn programs(&self) -> ProgramServiceClient<FailoverChannel> {
        ProgramServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }

    pub fn sql(&self) -> SqlServiceClient<FailoverChannel> {
        SqlServiceClient::new(self.channel.clone())
            .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        let caller = parts.extensions.get::<Self>().cloned();
        caller.ok_or(StatusCode::UNAUTHORIZED)
    }
}
