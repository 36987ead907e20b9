//! AWS's exceptions, and the gRPC errors that each one stands for.

use http::StatusCode;
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::{Refusal, RefusalKind};

/// Messages quote the request, which can be large.
const MESSAGE_CHARACTERS_MAX: usize = 8192;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exception {
    CodeValidation,
    ConcurrentModification,
    InvalidApplicationConfiguration,
    InvalidArgument,
    InvalidRequest,
    LimitExceeded,
    ResourceInUse,
    ResourceNotFound,
    ServiceUnavailable,
    TooManyTags,
    UnsupportedOperation,
    // The rest is common to all AWS services.
    AccessDenied,
    InternalFailure,
    RequestTimeout,
    RequestTooLarge,
    Serialization,
    Signature(&'static str),
    UnknownOperation,
    UnrecognizedClient,
}

impl Exception {
    pub fn name(self) -> &'static str {
        match self {
            Self::CodeValidation => "CodeValidationException",
            Self::ConcurrentModification => "ConcurrentModificationException",
            Self::InvalidApplicationConfiguration => "InvalidApplicationConfigurationException",
            Self::InvalidArgument => "InvalidArgumentException",
            Self::InvalidRequest => "InvalidRequestException",
            Self::LimitExceeded => "LimitExceededException",
            Self::ResourceInUse => "ResourceInUseException",
            Self::ResourceNotFound => "ResourceNotFoundException",
            Self::ServiceUnavailable => "ServiceUnavailableException",
            Self::TooManyTags => "TooManyTagsException",
            Self::UnsupportedOperation => "UnsupportedOperationException",
            Self::AccessDenied => "AccessDeniedException",
            Self::InternalFailure => "InternalFailure",
            Self::RequestTimeout => "RequestTimeoutException",
            Self::RequestTooLarge => "RequestEntityTooLargeException",
            Self::Serialization => "SerializationException",
            Self::Signature(name) => name,
            Self::UnknownOperation => "UnknownOperationException",
            Self::UnrecognizedClient => "UnrecognizedClientException",
        }
    }

    pub fn with(self, message: impl AsRef<str>) -> Error {
        let status = match self {
            Self::AccessDenied | Self::Signature(_) | Self::UnrecognizedClient => {
                StatusCode::FORBIDDEN
            }
            Self::InternalFailure | Self::ServiceUnavailable => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        };
        Error {
            exception: self,
            status,
            message: shortened(message.as_ref(), MESSAGE_CHARACTERS_MAX),
        }
    }

    /// For the value of the metadata entry `weir-refusal`.
    fn of_cause(cause: &str) -> Option<Self> {
        Some(match cause {
            "application-exists" | "snapshot-exists" | "other-owner" | "wrong-status" | "busy"
            | "snapshot-not-ready" | "snapshot-in-use" => Self::ResourceInUse,
            "wrong-version" | "request-id-reused" => Self::ConcurrentModification,
            "wrong-creation-time" => Self::InvalidArgument,
            "too-many-tags" => Self::TooManyTags,
            "limit" => Self::LimitExceeded,
            "invalid-code" => Self::CodeValidation,
            "no-code" | "incompatible-state" => Self::InvalidApplicationConfiguration,
            "no-previous-version" => Self::InvalidRequest,
            _ => return None,
        })
    }

    fn of_code(code: Code) -> Self {
        match code {
            Code::InvalidArgument | Code::OutOfRange => Self::InvalidArgument,
            Code::NotFound => Self::ResourceNotFound,
            Code::AlreadyExists => Self::ResourceInUse,
            Code::Aborted => Self::ConcurrentModification,
            Code::FailedPrecondition => Self::InvalidRequest,
            Code::ResourceExhausted => Self::LimitExceeded,
            Code::Unimplemented => Self::UnsupportedOperation,
            Code::PermissionDenied => Self::AccessDenied,
            Code::Unauthenticated => Self::UnrecognizedClient,
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => {
                Self::ServiceUnavailable
            }
            Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => Self::InternalFailure,
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{}: {message}", .exception.name())]
pub struct Error {
    pub exception: Exception,
    pub status: StatusCode,
    pub message: String,
}

impl Error {
    pub fn invalid(message: impl AsRef<str>) -> Self {
        Exception::InvalidArgument.with(message)
    }

    /// For operations whose model has `to` in place of `from`.
    pub fn replacing(self, from: Exception, to: Exception) -> Self {
        match self.exception == from {
            true => to.with(self.message),
            false => self,
        }
    }

    pub fn body(&self) -> Value {
        let name = self.exception.name();
        match self.exception {
            Exception::TooManyTags => json!({"__type": name, "message": self.message}),
            _ => json!({"__type": name, "Message": self.message}),
        }
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        let cause = status.metadata().get("weir-refusal");
        let exception = cause.and_then(|it| Exception::of_cause(it.to_str().ok()?));
        let exception = exception.unwrap_or_else(|| Exception::of_code(status.code()));
        exception.with(status.message())
    }
}

impl From<&Refusal> for Error {
    fn from(refusal: &Refusal) -> Self {
        let exception = match refusal.kind {
            // AWS has no status 401.
            RefusalKind::Unauthenticated => {
                return Exception::UnrecognizedClient.with(&refusal.message);
            }
            RefusalKind::Signature(name) => Exception::Signature(name),
            RefusalKind::Denied => Exception::AccessDenied,
            RefusalKind::TooLarge => Exception::RequestTooLarge,
            RefusalKind::TooSlow => Exception::RequestTimeout,
            RefusalKind::TimedOut | RefusalKind::Overloaded => Exception::ServiceUnavailable,
            RefusalKind::UnknownRoute | RefusalKind::WrongMethod => Exception::UnknownOperation,
            RefusalKind::WrongContentType | RefusalKind::Malformed => Exception::Serialization,
        };
        Self {
            status: refusal.status(),
            ..exception.with(&refusal.message)
        }
    }
}

/// At most `characters` long, with an ellipsis if something is missing.
pub fn shortened(text: &str, characters: usize) -> String {
    match text.chars().nth(characters) {
        Some(_) => text.chars().take(characters - 1).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_a_refusal_takes_precedence_over_its_code() {
        let mut status = Status::failed_precondition("no");
        assert_eq!(
            Error::from(status.clone()).exception,
            Exception::InvalidRequest
        );
        (status.metadata_mut()).insert("weir-refusal", "wrong-status".parse().unwrap());
        let expected = json!({"__type": "ResourceInUseException", "Message": "no"});
        assert_eq!(Error::from(status).body(), expected);
    }

    #[test]
    fn clients_retry_only_what_can_succeed_later() {
        let status = |it: Status| Error::from(it).status.as_u16();
        assert_eq!(status(Status::unavailable("no leader")), 500);
        assert_eq!(status(Status::not_found("gone")), 400);
        assert_eq!(status(Status::permission_denied("viewer")), 403);
    }

    #[test]
    fn text_is_shortened_by_characters() {
        assert_eq!([shortened("äöü", 3), shortened("äöüß", 3)], ["äöü", "äö…"]);
    }
}
