//! The AWS JSON 1.1 protocol.

use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::Value;
use uuid::Uuid;

use super::error::{Error, Exception};

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";
const TARGET_PREFIX: &str = "KinesisAnalytics_20180523.";

/// The operation that `X-Amz-Target` names.
pub fn operation(headers: &HeaderMap) -> Result<&str, Error> {
    let target = text(headers, "x-amz-target").unwrap_or_default();
    target.strip_prefix(TARGET_PREFIX).ok_or_else(|| {
        Exception::UnknownOperation.with(format!(
            "X-Amz-Target is '{target}', but must be {TARGET_PREFIX}OPERATION; this endpoint \
             serves only the kinesisanalyticsv2 API"
        ))
    })
}

/// The ID that AWS SDKs repeat in each retry of a call.
pub fn invocation(headers: &HeaderMap) -> Option<Uuid> {
    text(headers, "amz-sdk-invocation-id")?.parse().ok()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Reads an operation's input. Unknown members are ignored, as the protocol prescribes.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let malformed = |cause: String| {
        Exception::Serialization.with(format!("the request body is not a JSON object: {cause}"))
    };
    let body = match body.trim_ascii() {
        [] => b"{}".as_slice(),
        body @ [b'{', ..] => body,
        _ => return Err(malformed("it does not start with '{'".to_owned())),
    };
    let mut json = serde_json::Deserializer::from_slice(body);
    let input = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let cause = error.inner();
        if !cause.is_data() {
            return malformed(cause.to_string());
        }
        let position = format!(" at line {} column {}", cause.line(), cause.column());
        let cause = cause.to_string();
        let cause = cause.strip_suffix(&position).unwrap_or(&cause);
        match error.path().iter().next() {
            Some(_) => Error::invalid(format!("{}: {cause}", error.path())),
            None => Error::invalid(cause),
        }
    })?;
    json.end().map_err(|error| malformed(error.to_string()))?;
    Ok(input)
}

/// The protocol omits absent members.
pub fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// A timestamp: seconds since the epoch.
pub fn time(millis: i64) -> f64 {
    millis as f64 / 1000.0
}

/// A timestamp that identifies a resource when it is deleted. It has whole seconds, because
/// Terraform stores no more.
pub fn creation_time(millis: i64) -> i64 {
    millis.div_euclid(1000)
}

/// Checks a request's `member` against [`creation_time`].
pub fn check_creation_time(member: &str, given: f64, created_ms: i64) -> Result<(), Error> {
    let created = creation_time(created_ms);
    if (given - created as f64).abs() < 0.001 {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "{member}: {given} is not the time of creation, which is {created}"
    )))
}

pub fn respond(answer: Result<Value, Error>, request: Uuid) -> Response {
    let headers = [
        (header::CONTENT_TYPE.as_str(), CONTENT_TYPE.to_owned()),
        ("x-amzn-requestid", request.to_string()),
    ];
    match answer {
        Ok(output) => (StatusCode::OK, headers, output.to_string()).into_response(),
        Err(error) => {
            let name = [("x-amzn-errortype", error.exception.name())];
            (error.status, headers, name, error.body().to_string()).into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;
    use crate::msf::constraint::{Bounded, Name};

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Input {
        name: Name<4>,
        limits: Option<Vec<Bounded<1, 50>>>,
    }

    #[test]
    fn bad_input_names_the_member_and_the_rule() {
        use Exception::{InvalidArgument, Serialization};
        for (body, exception, message) in [
            ("", InvalidArgument, "missing field `Name`"),
            (r#"{"Name": "a b"}"#, InvalidArgument, "Name: must match"),
            (
                r#"{"Name": "abcde"}"#,
                InvalidArgument,
                "Name: must have 1 to 4",
            ),
            (r#"{"Name": 1}"#, InvalidArgument, "Name: invalid type"),
            (
                r#"{"Name": "a", "Limits": [1, 51]}"#,
                InvalidArgument,
                "Limits[1]: must be",
            ),
            (r#"["a"]"#, Serialization, "the request body is not"),
            (r#"{"Name": "a""#, Serialization, "the request body is not"),
            (
                r#"{"Name": "a"} x"#,
                Serialization,
                "the request body is not",
            ),
        ] {
            let error = parse::<Input>(body.as_bytes()).unwrap_err();
            assert_eq!(error.exception, exception, "{body}");
            assert!(error.message.starts_with(message), "{body}: {error}");
        }
    }

    #[test]
    fn unknown_and_null_members_are_ignored() {
        let input: Input = parse(br#"{"Name": "a", "Limits": null, "New": {}}"#).unwrap();
        assert_eq!((input.name.0.as_str(), input.limits.is_none()), ("a", true));
    }

    #[test]
    fn absent_members_are_omitted_at_any_depth() {
        let mut output = json!({"A": null, "B": [{"C": null, "D": 0}]});
        remove_nulls(&mut output);
        assert_eq!(output, json!({"B": [{"D": 0}]}));
    }

    #[test]
    fn only_the_reported_creation_time_is_accepted() {
        let accepts = |given| check_creation_time("Time", given, 1_700_000_000_900).is_ok();
        assert!(accepts(creation_time(1_700_000_000_900) as f64));
        assert!(!accepts(1_700_000_001.0) && !accepts(1_699_999_999.0));
    }
}
