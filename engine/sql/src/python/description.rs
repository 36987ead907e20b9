//! Reads and checks the description of a function.

use std::fmt;

use serde_json::Value;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::{self, python_function::Kind};

use crate::error::{Result, SqlError};
use crate::parse::types::parse_type_text;

/// Which kind of worker runs a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    Python,
    Java,
}

impl Language {
    pub fn of(function: &v1::PythonFunction) -> Self {
        if function.is_java() {
            Self::Java
        } else {
            Self::Python
        }
    }
}

impl fmt::Display for Language {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Python => "Python",
            Self::Java => "Java",
        })
    }
}

/// A description with its types parsed.
#[derive(Debug, PartialEq)]
pub(crate) struct Signature {
    pub function: v1::PythonFunction,
    /// Of the leading arguments; `None` accepts any type.
    pub arguments: Vec<Option<LogicalType>>,
    /// Always nullable, because a call that is skipped gives NULL.
    pub result: LogicalField,
}

impl Signature {
    pub fn of(function: v1::PythonFunction) -> Result<Self> {
        if function.kind() == Kind::Unspecified {
            return Err(SqlError::new("its kind is unknown to this version of Weir"));
        }
        let argument = |text: &String| match text.is_empty() {
            true => Ok(None),
            false => parse_type("argument", text).map(Some),
        };
        let arguments = function.argument_types.iter().map(argument);
        Ok(Self {
            arguments: arguments.collect::<Result<_>>()?,
            result: LogicalField::nullable(parse_type("result", &function.result_type)?),
            function,
        })
    }

    pub fn name(&self) -> &str {
        &self.function.name
    }

    pub fn language(&self) -> Language {
        Language::of(&self.function)
    }

    /// For messages: "Java function 'f'".
    pub fn label(&self) -> String {
        format!("{} function '{}'", self.language(), self.name())
    }

    pub fn is_table_function(&self) -> bool {
        self.function.kind() == Kind::Table
    }

    pub fn is_aggregate(&self) -> bool {
        matches!(
            self.function.kind(),
            Kind::Aggregate | Kind::PandasAggregate
        )
    }

    pub fn check_argument_count(&self, given: usize) -> Result<()> {
        let min = self.function.min_arguments as usize;
        let max = self.function.max_arguments.map(|max| max as usize);
        let (expected, last) = match max {
            _ if given >= min && max.is_none_or(|max| given <= max) => return Ok(()),
            Some(max) if max == min => (min.to_string(), min),
            Some(max) => (format!("{min} to {max}"), max),
            None => (format!("at least {min}"), min),
        };
        let noun = if last == 1 { "argument" } else { "arguments" };
        Err(SqlError::new(format!(
            "Python function '{}' takes {expected} {noun}, not {given}",
            self.name()
        )))
    }
}

fn parse_type(role: &str, text: &str) -> Result<LogicalType> {
    let invalid = |reason: &str| SqlError::new(format!("invalid {role} type '{text}': {reason}"));
    match parse_type_text(text).map(|field| field.logical_type) {
        Ok(LogicalType::Null) => Err(invalid("NULL is not a column type")),
        Ok(of) if of.contains(&LogicalType::Uuid) => Err(invalid(
            "functions do not support UUID; use STRING, and CAST it in the query",
        )),
        Ok(logical_type) => Ok(logical_type),
        Err(error) => Err(invalid(&error.message)),
    }
}

/// Reads what the Python package prints about one function. The name and code are left empty.
///
/// ```json
/// {"kind": "scalar", "argument_types": ["BIGINT", null], "min_arguments": 2, "max_arguments": 2,
///  "result_type": "STRING", "deterministic": true, "fingerprint": "9f2c..."}
/// ```
///
/// Only `kind` and `result_type` are required.
///
/// # Errors
/// A malformed description or an invalid type.
pub fn parse_description(json: &Value) -> Result<v1::PythonFunction> {
    let kind = match json["kind"].as_str() {
        Some("scalar") => Kind::Scalar,
        Some("arrow") => Kind::Arrow,
        Some("pandas") => Kind::Pandas,
        Some("async") => Kind::Async,
        Some("table") => Kind::Table,
        Some("aggregate") => Kind::Aggregate,
        Some("pandas_aggregate") => Kind::PandasAggregate,
        _ => return Err(malformed("kind")),
    };
    let types = |value: &Value| {
        let texts: Vec<Option<String>> = serde_json::from_value(value.clone()).ok()?;
        Some(texts.into_iter().map(Option::unwrap_or_default).collect())
    };
    let count = |value: &Value| u32::try_from(value.as_u64()?).ok();
    let result_type = json["result_type"].as_str().map(str::to_owned);
    let function = v1::PythonFunction {
        kind: kind.into(),
        argument_types: optional(json, "argument_types", types)?.unwrap_or_default(),
        min_arguments: optional(json, "min_arguments", count)?.unwrap_or(0),
        max_arguments: optional(json, "max_arguments", count)?,
        result_type: result_type.ok_or_else(|| malformed("result_type"))?,
        non_deterministic: optional(json, "deterministic", Value::as_bool)? == Some(false),
        fingerprint: json["fingerprint"].as_str().unwrap_or_default().to_owned(),
        ..v1::PythonFunction::default()
    };
    Ok(Signature::of(function)?.function)
}

fn optional<T>(json: &Value, key: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Option<T>> {
    match &json[key] {
        Value::Null => Ok(None),
        value => read(value).map(Some).ok_or_else(|| malformed(key)),
    }
}

fn malformed(key: &str) -> SqlError {
    SqlError::new(format!("the function's description has no valid '{key}'"))
        .hint("use the same version of the `weir` Python package and the `weir` binary")
}
