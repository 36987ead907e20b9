//! The signature of a call of a Java or Scala function, by Flink's type inference.

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::Expr;
use sha2::{Digest, Sha256};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1;
use weir_proto::v1::java_answer::Result as Outcome;
use weir_proto::v1::java_question::Subject;
use weir_proto::v1::python_function::{Code, Kind};

use crate::bind::call::implicit_cast;
use crate::bind::expr::coerce;
use crate::context::{ClassPath, PlanContext};
use crate::error::{Result, SqlError};
use crate::java::call_of;
use crate::parse::types::parse_type_text;
use crate::python::Signature;
use crate::rel::python::as_call;

const STRING: LogicalType = LogicalType::VarChar(u32::MAX);

/// Stands in an expression until its arguments are typed.
pub(in crate::bind) fn unresolved(name: &str, call: &v1::JavaCall) -> Signature {
    Signature {
        function: v1::PythonFunction {
            name: name.to_owned(),
            code: Some(Code::Java(call.clone())),
            ..Default::default()
        },
        arguments: Vec::new(),
        result: LogicalField::nullable(LogicalType::Null),
    }
}

/// What type inference can know about an argument.
pub(in crate::bind) fn argument(
    context: &PlanContext<'_>,
    value: &Expr,
    schema: &DFSchema,
) -> Result<v1::JavaArgument> {
    let (value, mut field) = coerce(context, value.clone(), schema)?;
    if field.logical_type.contains(&LogicalType::Variant) {
        return Err(
            SqlError::refusing("a Java function cannot take an argument of type VARIANT")
                .hint("convert it with JSON_STRING"),
        );
    }
    if field.logical_type.contains(&LogicalType::Uuid) {
        return Err(
            SqlError::refusing("a Java function cannot take an argument of type UUID")
                .hint("CAST it to STRING"),
        );
    }
    let is_null = matches!(&value, Expr::Literal(constant, _) if constant.is_null());
    // The plan makes every result nullable, which would rule out a primitive overload.
    if let Some((callee, _)) = as_call(&value)
        && call_of(&callee.function.function).is_some()
    {
        field.nullable = parse_type_text(&callee.function.function.result_type)?.nullable;
    }
    // The types of empty literals have no name that Flink can parse.
    match field.logical_type {
        LogicalType::Char(0) => field.logical_type = STRING,
        LogicalType::Binary(0) => field.logical_type = LogicalType::VarBinary(u32::MAX),
        _ => {}
    }
    Ok(v1::JavaArgument {
        r#type: field.to_string(),
        literal: literal(context, &value, &field.logical_type, schema),
        is_null,
    })
}

fn literal(
    context: &PlanContext<'_>,
    value: &Expr,
    logical_type: &LogicalType,
    schema: &DFSchema,
) -> Option<String> {
    match (value, logical_type) {
        (Expr::Literal(ScalarValue::Binary(bytes), _), _) => bytes.as_ref().map(hex::encode),
        // Its text would depend on the time zone.
        (_, LogicalType::TimestampLtz(_)) => None,
        (Expr::Literal(constant, _), _)
            if !constant.is_null() && !constant.data_type().is_nested() =>
        {
            let text = LogicalField::nullable(STRING);
            match implicit_cast(context, value.clone(), &text, schema) {
                Ok(Expr::Literal(ScalarValue::Utf8(text), _)) => text,
                _ => None,
            }
        }
        _ => None,
    }
}

/// The signature that replaces an [`unresolved`] one.
pub(in crate::bind) fn resolve(
    class_path: &ClassPath,
    written: &Signature,
    arguments: Vec<v1::JavaArgument>,
) -> Result<Signature> {
    let call = v1::JavaCall {
        arguments,
        ..call_of(&written.function).cloned().unwrap_or_default()
    };
    let subject = format!("cannot use {} ({})", written.label(), call.class_name);
    signature(class_path, written.name(), &call).map_err(|error| error.unlocated().about(subject))
}

fn signature(class_path: &ClassPath, name: &str, call: &v1::JavaCall) -> Result<Signature> {
    if class_path.paths.is_empty() {
        return Err(SqlError::new("the session has no jar")
            .hint("add USING JAR 'file.jar'; for a Python function, add LANGUAGE PYTHON"));
    }
    let found = match class_path.ask(Subject::Call(call.clone()), None)? {
        Some(Outcome::Signature(found)) if found.argument_types.len() == call.arguments.len() => {
            found
        }
        _ => {
            return Err(SqlError::new(
                "the JVM's answer has no signature for the call",
            ));
        }
    };
    let kind = if found.is_table_function {
        Kind::Table
    } else {
        Kind::Scalar
    };
    // A function that takes any type leaves an untyped NULL as it is.
    let declared = |text: String| if text == "NULL" { String::new() } else { text };
    Signature::of(v1::PythonFunction {
        name: name.to_owned(),
        code: Some(Code::Java(call.clone())),
        kind: kind.into(),
        argument_types: found.argument_types.into_iter().map(declared).collect(),
        result_type: found.result_type,
        non_deterministic: found.non_deterministic,
        fingerprint: fingerprint(call, &class_path.jars()?),
        ..Default::default()
    })
}

/// The function can use code from any of the jars. Their names do not matter.
fn fingerprint(call: &v1::JavaCall, jars: &[v1::Artifact]) -> String {
    let mut digest = Sha256::new();
    digest.update(&call.class_name);
    digest.update(&call.instance);
    for jar in jars {
        digest.update(&jar.sha256);
    }
    hex::encode(digest.finalize())
}
