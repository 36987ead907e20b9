//! AWS's exceptions, and the gRPC errors that each one stands for.

use http::StatusCode;
use serde_json::{Value, json};
use tonic::{Code, Status};
use weir_common::problem::{ErrorCode, Problem};

use super::advice::{RunMember, reworded};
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
            cause: None,
        }
    }

    fn of_cause(cause: ErrorCode) -> Option<Self> {
        use ErrorCode as Cause;
        Some(match cause {
            Cause::ApplicationExists
            | Cause::SnapshotExists
            | Cause::OtherOwner
            | Cause::WrongStatus
            | Cause::Busy
            | Cause::SnapshotNotReady
            | Cause::SnapshotInUse => Self::ResourceInUse,
            Cause::WrongVersion | Cause::RequestIdReused => Self::ConcurrentModification,
            Cause::WrongCreationTime => Self::InvalidArgument,
            Cause::TooManyTags => Self::TooManyTags,
            Cause::Limit => Self::LimitExceeded,
            Cause::InvalidCode => Self::CodeValidation,
            _ if cause.is_sql() => Self::CodeValidation,
            Cause::NoCode | Cause::IncompatibleState => Self::InvalidApplicationConfiguration,
            Cause::NoPreviousVersion => Self::InvalidRequest,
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
    /// The job manager's error, if it is one.
    cause: Option<Box<Problem>>,
}

impl Error {
    pub fn invalid(message: impl AsRef<str>) -> Self {
        Exception::InvalidArgument.with(message)
    }

    /// For operations whose model has `to` in place of `from`.
    pub fn replacing(self, from: Exception, to: Exception) -> Self {
        match self.exception == from {
            true => Self {
                cause: self.cause,
                ..to.with(self.message)
            },
            false => self,
        }
    }

    /// Appends a clause to the message.
    pub fn advising(mut self, advice: &str) -> Self {
        self.message = format!("{}; {advice}", self.message);
        let append = |text| format!("{text}; {advice}");
        self.cause = self.cause.map(|cause| Box::new(cause.wrapped(append)));
        self
    }

    /// With the remedies in the terms of this API.
    pub fn reworded(mut self, member: RunMember) -> Self {
        if let Some(cause) = self.cause.take() {
            let message = reworded(*cause, member).to_string();
            self.message = shortened(&message, MESSAGE_CHARACTERS_MAX);
        }
        self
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
        let problem = Problem::from(&status);
        let exception = Exception::of_cause(problem.code);
        let exception = exception.unwrap_or_else(|| Exception::of_code(status.code()));
        Self {
            cause: Some(Box::new(problem)),
            ..exception.with(status.message())
        }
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
        let status = Status::failed_precondition("no");
        assert_eq!(Error::from(status).exception, Exception::InvalidRequest);
        let status = Status::from(Problem::new(ErrorCode::WrongStatus, "no"));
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
