//! What an error of an AWS client means for the one who called.

use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::display::DisplayErrorContext;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use weir_dataflow::Error;

/// What to do after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// A limit of the service: the same again, later and slower.
    Throttled,
    /// The network or the service: the same again. The call may have had its effect.
    Transient,
    /// The same again fails again.
    Fatal,
}

/// An error of a call, in the service's own words.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) class: Class,
    /// The service's name of the error ("ExpiredIteratorException"); empty if no answer came.
    pub(crate) code: String,
    pub(crate) message: String,
}

/// Names of errors by which the services say "too much": of a whole call, or of one record of it.
const THROTTLED: &[&str] = &[
    "EC2ThrottledException",
    "KMSThrottlingException",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "ThrottledException",
    "TooManyRequestsException",
];
/// The service failed: worth another attempt, whatever the HTTP status was.
const TRANSIENT: &[&str] = &[
    "InternalFailure",
    "InternalFailureException",
    "InternalServerError",
    "RequestTimeout",
    "RequestTimeoutException",
    "ResourceConflictException",
    "ResourceNotReadyException",
    "ServiceUnavailable",
    "ServiceUnavailableException",
];
/// The service does not take what it was given.
const ABOUT_CONTENT: &[&str] = &[
    "FunctionError",
    "InvalidArgumentException",
    "InvalidParameterValueException",
    "InvalidRequestContentException",
    "ItemCollectionSizeLimitExceededException",
    "RequestTooLargeException",
    "SerializationException",
    "ValidationException",
];
const BAD_CREDENTIALS: &[&str] = &[
    "IncompleteSignature",
    "IncompleteSignatureException",
    "InvalidClientTokenId",
    "InvalidSignatureException",
    "MissingAuthenticationToken",
    "MissingAuthenticationTokenException",
    "SignatureDoesNotMatch",
    "UnrecognizedClientException",
];
const FORBIDDEN: &[&str] = &["AccessDenied", "AccessDeniedException"];
const EXPIRED: &[&str] = &["ExpiredToken", "ExpiredTokenException"];

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.code.is_empty() {
            write!(f, "{}: ", self.code)?;
        }
        f.write_str(&self.message)
    }
}

impl Failure {
    pub(crate) fn of_call<E>(error: &SdkError<E, HttpResponse>) -> Self
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        match error {
            SdkError::ServiceError(answer) => {
                let status = answer.raw().status().as_u16();
                let code = answer.err().code().unwrap_or_default();
                let message = answer.err().message();
                let message =
                    message.map_or_else(|| format!("HTTP status {status}"), str::to_owned);
                Self {
                    class: class(code, status),
                    code: code.to_owned(),
                    message,
                }
            }
            // Without credentials no request is sent: SDK calls that a failure of construction or of dispatch.
            other => {
                let message = DisplayErrorContext(other).to_string();
                let unsent = matches!(other, SdkError::ConstructionFailure(_));
                Self {
                    class: match unsent || message.contains("CredentialsNotLoaded") {
                        true => Class::Fatal,
                        false => Class::Transient,
                    },
                    code: String::new(),
                    message,
                }
            }
        }
    }

    /// Of one record in the answer to a call that succeeded in part.
    pub(crate) fn of_record(code: &str, message: &str) -> Self {
        Self {
            class: class(code, 0),
            code: code.to_owned(),
            message: message.to_owned(),
        }
    }

    /// No answer came in time. The call may have had its effect.
    pub(crate) fn without_answer(timeout: std::time::Duration) -> Self {
        Self {
            class: Class::Transient,
            code: String::new(),
            message: format!("request timed out after {timeout:?}"),
        }
    }

    /// The credentials are good, but not for this call.
    pub(crate) fn is_forbidden(&self) -> bool {
        FORBIDDEN.contains(&self.code.as_str())
    }

    /// Whether a call was refused for the records in it: others may be taken.
    pub(crate) fn is_about_content(&self) -> bool {
        ABOUT_CONTENT.contains(&self.code.as_str())
    }

    /// Worth another attempt.
    pub(crate) fn is_retryable(&self) -> bool {
        self.class != Class::Fatal
    }

    /// The error that fails the job. `context`: what was attempted, with the name of stream, table or function and the region.
    pub(crate) fn into_error(self, system: &'static str, context: &str) -> Error {
        let mend = self.mend();
        let message = format!("{context}: {self}{mend}");
        // New credentials may be there at the next start.
        match self.class == Class::Fatal && !EXPIRED.contains(&self.code.as_str()) {
            true => Error::Config(format!("{system}: {message}")),
            false => Error::External { system, message },
        }
    }

    fn mend(&self) -> &'static str {
        let code = self.code.as_str();
        if BAD_CREDENTIALS.contains(&code) || self.message.contains("CredentialsNotLoaded") {
            "; check 'aws.credentials.provider' and the credentials that it loads"
        } else if FORBIDDEN.contains(&code) {
            "; grant the permission in the IAM policy of the user or role"
        } else if EXPIRED.contains(&code) {
            "; renew the expired credentials that 'aws.credentials.provider' loads"
        } else if code.contains("NotFound") {
            "; create it first, or correct its name or 'aws.region'"
        } else {
            ""
        }
    }
}

/// `status`: HTTP's, or 0.
fn class(code: &str, status: u16) -> Class {
    if THROTTLED.contains(&code) || status == 429 {
        Class::Throttled
    } else if TRANSIENT.contains(&code) || status >= 500 {
        Class::Transient
    } else {
        Class::Fatal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_told_apart() {
        let class = |code| Failure::of_record(code, "").class;
        assert_eq!(
            class("ProvisionedThroughputExceededException"),
            Class::Throttled
        );
        assert_eq!(class("InternalFailure"), Class::Transient);
        assert_eq!(class("ValidationException"), Class::Fatal);
        assert_eq!(super::class("", 503), Class::Transient);
        assert_eq!(super::class("", 429), Class::Throttled);
    }

    #[test]
    fn what_a_restart_cannot_mend_says_what_can() {
        let missing = Failure::of_record("ResourceNotFoundException", "Stream x not found");
        let error = missing.into_error("kinesis", "cannot read stream 'x' in us-east-1");
        assert!(error.is_fatal());
        assert_eq!(
            error.to_string(),
            "kinesis: cannot read stream 'x' in us-east-1: ResourceNotFoundException: Stream x not found; \
             create it first, or correct its name or 'aws.region'"
        );
        let expired = Failure::of_record("ExpiredTokenException", "expired");
        assert!(!expired.into_error("kinesis", "x").is_fatal());
    }
}
