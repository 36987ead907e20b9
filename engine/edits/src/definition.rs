//! A column as an expression over source columns, with all aliases resolved.
//!
//! Definitions are stored in snapshots and compared as text, so their form must not change. They
//! do not depend on which operator computes which part, nor on casts that only widen a value.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use weir_common::key_group::hash_key;
use weir_dataflow::schema::decode_schema;
use weir_expr::coerce::KNOWN_AS;
use weir_expr::functions::{NEGATE, without_wrapping};
use weir_proto::v1;
use weir_proto::v1::expression_node::literal::Value;
use weir_proto::v1::expression_node::{Binary, Case, Kind, Literal, Unary};

use crate::fingerprint::Fingerprints;
use crate::text::{decimal_type, field_position};

/// Longer texts end in a hash, because resolving aliases can double the length at each operator.
const CHARACTERS_MAX: usize = 200;

/// A wider ROW, AND or OR is treated as one value.
const PARTS_MAX: usize = 4096;

type Text = Option<Arc<str>>;

/// How a column is computed. A text is `None` if it is unknown.
#[derive(Debug, Clone, Default)]
pub(crate) struct Definition {
    /// The form of `OperatorDescription.definitions`.
    pub literal: Text,
    /// The form of `OperatorDefinition`. It does not change with edits that keep all values, such as CAST to TRY_CAST.
    pub canonical: Text,
    parts: Option<(Combination, Arc<[Definition]>)>,
    /// Set only while a job is compared with a snapshot, as is `is_refined`.
    pub past: Past,
    /// It depends on a source column whose type has become more precise, so the same record now gives another value.
    pub is_refined: bool,
    /// Also set only during a comparison.
    pub doubt: Option<Doubt>,
    /// A digest of the types of its arithmetic since the last stage; 0 if there is none. Integers affect only its upper half.
    pub arithmetic: u64,
    /// Counts its casts to strings of limited length since the last stage: in the lower half those that cut, in the upper one the implicit ones.
    pub cuts: u64,
    /// The user-defined functions that it depends on.
    pub functions: Fingerprints,
    /// Its type, if it is a number. The nodes of operators do not name theirs.
    number: Option<DataType>,
}

/// Why an earlier record may give another result now, although the definition is the same. Only the user knows whether one does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub reason: Arc<str>,
    pub cause: Cause,
}

/// In ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// Needs no permission: earlier rows are still retracted correctly.
    Coverage,
    /// Needs no permission: it affects only results that were wrong before the edit.
    Overflow,
    Rounding,
    Decoding,
    /// A table has other data.
    Location,
    /// The column probably holds something else, as after an edit of its expression.
    Redefinition,
}

impl Doubt {
    pub fn new(reason: String) -> Self {
        Self {
            reason: reason.into(),
            cause: Cause::Decoding,
        }
    }

    /// Whether the retraction of an earlier row can differ from that row.
    pub fn affects_retractions(&self) -> bool {
        self.cause != Cause::Coverage
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Combination {
    And,
    Or,
    Row,
}

/// What a column holds in results that come from the restored state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Past {
    /// What its definition says.
    #[default]
    Computed,
    /// The value that it had before the edit.
    Kept,
    /// NULL, because the state does not have it.
    Null,
    /// Something else that is computed without the missing values.
    Partial,
}

impl Past {
    pub fn is_missing(self) -> bool {
        matches!(self, Self::Null | Self::Partial)
    }
}

impl Definition {
    /// The canonical text; empty if it is unknown.
    pub fn text(&self) -> &str {
        self.canonical.as_deref().unwrap_or_default()
    }

    pub fn of_type(self, data_type: &DataType) -> Self {
        Self {
            number: data_type.is_numeric().then(|| data_type.clone()),
            ..self
        }
    }

    /// Notes an operation whose result can overflow or is rounded to fit this type.
    pub fn note_arithmetic(&mut self, result: &DataType) {
        let width = result.primitive_width().unwrap_or(0);
        let operation = match result {
            // Its precision grows with that of the operands.
            DataType::Decimal128(_, scale) => format!("scale {scale}"),
            _ if result.is_integer() => format!("integer {width}"),
            _ if result.is_floating() => format!("float {width}"),
            _ => return,
        };
        let shift = if result.is_integer() { u32::BITS } else { 0 };
        self.arithmetic = self
            .arithmetic
            .wrapping_add(hash_key(operation.as_bytes()) << shift);
    }

    /// A column that `OperatorDescription.definitions` does not describe.
    pub fn only_canonical(text: &str) -> Self {
        Self {
            literal: None,
            ..named(text)
        }
    }

    /// Adds what tells the column from a similar one, such as the partition of an OVER window.
    pub fn qualified(self, by: impl IntoIterator<Item = Self>) -> Self {
        let all = std::iter::once(self.clone()).chain(by);
        Self {
            canonical: call("OF", all).canonical,
            ..self
        }
    }

    /// The same values under another name.
    pub fn marked(&self, mark: &str) -> Self {
        Self {
            past: self.past,
            ..call(mark, [self.clone()])
        }
    }

    /// As [`Self::marked`], but the literal text stays.
    pub fn marked_canonically(self, mark: &str) -> Self {
        Self {
            canonical: self.marked(mark).canonical,
            ..self
        }
    }

    /// A shortened text may hide the mark.
    pub fn may_be_marked(&self, mark: &str) -> bool {
        self.text().contains(mark) || self.text().chars().nth(CHARACTERS_MAX).is_some()
    }

    /// The fields, if it is `ROW(...)`.
    pub fn fields(&self) -> Option<&[Self]> {
        self.parts_of(Combination::Row)
    }

    pub fn with_fields(self, fields: Vec<Self>) -> Self {
        self.combining(Combination::Row, fields)
    }

    pub fn conjuncts(&self) -> &[Self] {
        self.parts_of(Combination::And)
            .unwrap_or(std::slice::from_ref(self))
    }

    pub fn disjuncts(&self) -> &[Self] {
        self.parts_of(Combination::Or)
            .unwrap_or(std::slice::from_ref(self))
    }

    fn parts_of(&self, wanted: Combination) -> Option<&[Self]> {
        let (combination, parts) = self.parts.as_ref()?;
        (*combination == wanted).then_some(parts)
    }

    fn combining(self, combination: Combination, parts: Vec<Self>) -> Self {
        let parts = (parts.len() <= PARTS_MAX).then(|| (combination, parts.into()));
        Self { parts, ..self }
    }
}

fn shortened(text: &str) -> Arc<str> {
    match text.char_indices().nth(CHARACTERS_MAX) {
        None => text.into(),
        Some((end, _)) => format!("{}...#{:016x}", &text[..end], hash_key(text.as_bytes())).into(),
    }
}

/// A definition with this text.
pub(crate) fn named(text: &str) -> Definition {
    let text = Some(shortened(text));
    Definition {
        literal: text.clone(),
        canonical: text,
        ..Definition::default()
    }
}

/// A definition whose texts `format` makes of those of the operands.
fn derived(operands: &[Definition], format: impl Fn(&[&str]) -> String) -> Definition {
    let text = |form: fn(&Definition) -> &Text| {
        let texts = operands.iter().map(|operand| form(operand).as_deref());
        Some(shortened(&format(&texts.collect::<Option<Vec<_>>>()?)))
    };
    let is_partial = operands.iter().any(|operand| operand.past.is_missing());
    Definition {
        literal: text(|operand| &operand.literal),
        canonical: text(|operand| &operand.canonical),
        parts: None,
        past: if is_partial {
            Past::Partial
        } else {
            Past::Computed
        },
        is_refined: operands.iter().any(|operand| operand.is_refined),
        doubt: operands
            .iter()
            .filter_map(|operand| operand.doubt.as_ref())
            .max_by_key(|doubt| doubt.cause)
            .cloned(),
        arithmetic: operands
            .iter()
            .map(|operand| operand.arithmetic)
            .fold(0, u64::wrapping_add),
        cuts: operands
            .iter()
            .map(|operand| operand.cuts)
            .fold(0, u64::wrapping_add),
        functions: operands
            .iter()
            .flat_map(|operand| operand.functions.clone())
            .collect(),
        number: None,
    }
}

/// `function(arguments)`
pub(crate) fn call(function: &str, arguments: impl IntoIterator<Item = Definition>) -> Definition {
    let arguments: Vec<Definition> = arguments.into_iter().collect();
    derived(&arguments, |texts| {
        format!("{function}({})", texts.join(", "))
    })
}

/// The column of a UNION ALL. The canonical form does not depend on the order of the branches.
pub(crate) fn union(branches: &[Definition]) -> Definition {
    let Some(first) = branches.first() else {
        return Definition::default();
    };
    let all = call("UNION", branches.iter().cloned());
    let is_same = |same: fn(&Definition, &Definition) -> bool| {
        branches.iter().all(|branch| same(branch, first))
    };
    let mut distinct = branches.to_vec();
    distinct.sort_by(|a, b| a.canonical.cmp(&b.canonical));
    distinct.dedup_by(|a, b| a.canonical == b.canonical);
    let is_one = distinct.len() == 1;
    Definition {
        literal: if is_same(|a, b| a.literal == b.literal) {
            first.literal.clone()
        } else {
            all.literal
        },
        canonical: if is_one {
            first.canonical.clone()
        } else {
            call("UNION", distinct).canonical
        },
        parts: first.parts.clone().filter(|_| is_one),
        past: if is_same(|a, b| a.past == b.past) {
            first.past
        } else {
            all.past
        },
        number: first.number.clone(),
        ..all
    }
}

/// The definition of an expression, given those of its input columns by position.
pub(crate) fn of_expression(expr: Option<&v1::Expr>, input: &[Definition]) -> Definition {
    let expression = expr.and_then(|expr| expr.expression.as_ref());
    expression
        .and_then(|expression| evaluate(expression, input))
        .unwrap_or_default()
}

fn evaluate(expression: &v1::Expression, input: &[Definition]) -> Option<Definition> {
    let types = if expression.types.is_empty() {
        None
    } else {
        Some(decode_schema(&expression.types).ok()?)
    };
    let type_at = |at: u32| Some(types.as_deref()?.fields().get(at as usize)?.data_type());
    let mut stack: Vec<Definition> = Vec::new();
    for node in &expression.nodes {
        let first = stack.len().checked_sub(node.operands as usize)?;
        let mut operands = stack.split_off(first);
        stack.push(match node.kind.as_ref()? {
            Kind::Column(column) => input.get(column.index as usize)?.clone(),
            Kind::Literal(literal) => {
                named(&literal_text(literal, types.as_deref()?)?).of_type(type_at(literal.r#type)?)
            }
            Kind::Cast(cast) => operands
                .pop()?
                .of_type(type_at(cast.r#type).unwrap_or(&DataType::Null)),
            Kind::Unary(operator) => {
                let name = Unary::try_from(*operator).ok()?.as_str_name();
                let number = operands.first().and_then(|operand| operand.number.clone());
                let mut result = call(name.trim_start_matches("UNARY_"), operands);
                result.number = number.filter(|_| *operator == Unary::Negate as i32);
                if let Some(integer) = result.number.clone().filter(DataType::is_integer) {
                    result.note_arithmetic(&integer);
                }
                result
            }
            Kind::Binary(operator) => binary(Binary::try_from(*operator).ok()?, &operands),
            Kind::Case(case) => case_of(case, &operands),
            Kind::InList(list) if list.negated => call("NOT_IN", operands),
            Kind::InList(_) => call("IN", operands),
            Kind::Call(function) => {
                let returned = type_at(function.r#type)?;
                let name = without_wrapping(&function.function);
                let mut result = function_call(name, operands).of_type(returned);
                if depends_on_type(name, returned) {
                    result.note_arithmetic(returned);
                }
                // The casts that make a division exact leave no other trace.
                if function.function == "__divide" && returned.is_integer() {
                    result.marked_canonically("TRUNCATED")
                } else {
                    result
                }
            }
        });
    }
    stack.pop()
}

/// Whether a wider result type can give another value.
fn depends_on_type(function: &str, result: &DataType) -> bool {
    match function {
        "__plus" | "__minus" | "__times" | NEGATE => true,
        "__divide" => !result.is_integer(),
        _ => function.eq_ignore_ascii_case("ABS") && result.is_integer(),
    }
}

fn binary(operator: Binary, operands: &[Definition]) -> Definition {
    let mut whole = infix(symbol(operator), operands);
    let can_overflow = matches!(operator, Binary::Plus | Binary::Minus | Binary::Multiply);
    if (can_overflow || matches!(operator, Binary::Divide | Binary::Modulo))
        && let Some(number) = operands.iter().find_map(|operand| operand.number.as_ref())
    {
        whole.number = Some(number.clone());
        if can_overflow || !number.is_integer() {
            // A flattened chain equals a nested one.
            for _ in 1..operands.len() {
                whole.note_arithmetic(number);
            }
        }
    }
    let flat = |parts: fn(&Definition) -> &[Definition]| {
        let all = operands.iter().flat_map(parts);
        all.take(PARTS_MAX + 1).cloned().collect()
    };
    match operator {
        Binary::And => whole.combining(Combination::And, flat(Definition::conjuncts)),
        Binary::Or => whole.combining(Combination::Or, flat(Definition::disjuncts)),
        _ => whole,
    }
}

/// As a filter, `CASE WHEN a THEN b ELSE FALSE END` is `a AND b`. The optimizer copies conditions in that form.
fn case_of(case: &Case, operands: &[Definition]) -> Definition {
    let mut whole = call("CASE", operands.iter().cloned());
    whole.number = operands.last().and_then(|result| result.number.clone());
    match operands {
        [condition, result, otherwise] if !case.has_value && otherwise.text() == "FALSE" => {
            let parts = [condition, result]
                .into_iter()
                .flat_map(Definition::conjuncts);
            let parts = parts
                .filter(|part| part.text() != "TRUE")
                .cloned()
                .collect();
            whole.combining(Combination::And, parts)
        }
        _ => whole,
    }
}

fn function_call(function: &str, operands: Vec<Definition>) -> Definition {
    // The texts of earlier releases do not tell implicit casts from explicit ones.
    let cut = if function == "__implicit_cast" {
        1 << u32::BITS
    } else {
        1
    };
    let function = if weir_expr::cast::is_cast(function) {
        "__cast"
    } else {
        function
    };
    let plain = || {
        call(
            &function.trim_start_matches('_').to_uppercase(),
            operands.iter().cloned(),
        )
    };
    match (function, operands.as_slice()) {
        ("__plus", _) => infix("+", &operands),
        ("__minus", _) => infix("-", &operands),
        ("__times", _) => infix("*", &operands),
        ("__divide", _) => infix("/", &operands),
        ("__concat", _) => infix("||", &operands),
        (KNOWN_AS, [identity, ..]) => identity.clone(),
        (weir_expr::cast::SIZED, [value, to, ..]) => Definition {
            cuts: value.cuts.wrapping_add(hash_key(to.text().as_bytes())),
            ..value.clone()
        },
        ("ROW", _) => plain().with_fields(operands.clone()),
        ("__cast" | "__try_cast", [value, from, to, zone @ ..]) => Definition {
            literal: plain().literal,
            cuts: value
                .cuts
                .wrapping_add(if has_length(to.text()) { cut } else { 0 }),
            ..cast(value, from.text(), to, zone)
        },
        ("__field", [row, name]) => match field_of(row, name.text()) {
            Some(field) => Definition {
                literal: plain().literal,
                ..field.clone()
            },
            None => plain(),
        },
        _ => plain(),
    }
}

fn has_length(sql_type: &str) -> bool {
    sql_type.contains("CHAR(") || sql_type.contains("BINARY(")
}

/// The source type is left out, so that a column can be widened.
fn cast(value: &Definition, from: &str, to: &Definition, zone: &[Definition]) -> Definition {
    let digits = decimal_type(from).zip(decimal_type(to.text()));
    if digits
        .is_some_and(|((from, from_scale), (to, to_scale))| from <= to && from_scale == to_scale)
    {
        return value.clone();
    }
    // 1 and 1.0 are different strings.
    let is_float = ["'FLOAT'", "'DOUBLE'"].contains(&from);
    let cast = call(
        if is_float { "CAST_FLOAT" } else { "CAST" },
        [value, to].into_iter().chain(zone).cloned(),
    );
    Definition {
        past: if value.past == Past::Null {
            Past::Null
        } else {
            cast.past
        },
        ..cast
    }
}

fn field_of<'a>(row: &'a Definition, name: &str) -> Option<&'a Definition> {
    row.fields()?.get(field_position(name)?)
}

/// Combines the operands from left to right, so a flattened chain equals a nested one.
fn infix(symbol: &str, operands: &[Definition]) -> Definition {
    let combine = |left, right| {
        derived(&[left, right], |texts| {
            format!("({} {symbol} {})", texts[0], texts[1])
        })
    };
    operands.iter().cloned().reduce(combine).unwrap_or_default()
}

fn symbol(operator: Binary) -> &'static str {
    match operator {
        Binary::Equal => "=",
        Binary::NotEqual => "<>",
        Binary::Less => "<",
        Binary::LessOrEqual => "<=",
        Binary::Greater => ">",
        Binary::GreaterOrEqual => ">=",
        Binary::Plus => "+",
        Binary::Minus => "-",
        Binary::Multiply => "*",
        Binary::Divide => "/",
        other => other.as_str_name().trim_start_matches("BINARY_"),
    }
}

/// A number has the same text in every numeric type, because its type follows the other operand's.
fn literal_text(literal: &Literal, types: &Schema) -> Option<String> {
    let data_type = types.fields().get(literal.r#type as usize)?.data_type();
    Some(match (&literal.value, data_type) {
        (None, _) => "NULL".to_owned(),
        (Some(Value::Boolean(value)), _) => value.to_string().to_uppercase(),
        (Some(Value::Integer(value)), _) => value.to_string(),
        (Some(Value::FloatBits(bits)), DataType::Float32) => {
            f32::from_bits(u32::try_from(*bits).ok()?).to_string()
        }
        (Some(Value::FloatBits(bits)), _) => f64::from_bits(*bits).to_string(),
        (Some(Value::Decimal(bytes)), DataType::Decimal128(_, scale)) => {
            decimal(i128::from_be_bytes(bytes[..].try_into().ok()?), *scale)
        }
        (Some(Value::Text(text)), _) => format!("'{}'", text.replace('\'', "''")),
        (Some(Value::Binary(bytes) | Value::Decimal(bytes)), _) => {
            format!("#{:016x}", hash_key(bytes))
        }
        (Some(Value::Arrow(stream)), _) => collection(stream)?,
    })
}

/// The value as text, because the bytes of an Arrow stream depend on the library's version.
fn collection(stream: &[u8]) -> Option<String> {
    let mut batches = arrow::ipc::reader::StreamReader::try_new(stream, None).ok()?;
    let batch = batches.next()?.ok()?;
    let column = batch.columns().first().filter(|_| batch.num_rows() > 0)?;
    arrow::util::display::array_value_to_string(column, 0).ok()
}

fn decimal(unscaled: i128, scale: i8) -> String {
    let scale = usize::from(scale.unsigned_abs());
    let digits = format!("{:0>width$}", unscaled.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if unscaled < 0 { "-" } else { "" };
    match fraction.trim_end_matches('0') {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_do_not_depend_on_their_scale() {
        assert_eq!(decimal(200, 2), "2");
        assert_eq!(decimal(-1500, 3), "-1.5");
        assert_eq!(decimal(5, 2), "0.05");
    }

    #[test]
    fn repeated_doubling_stays_short_and_keeps_differences() {
        let doubled = |leaf: &str| {
            let start = infix("+", &[named(&"a".repeat(300)), named(leaf)]);
            (0..100)
                .fold(start, |x, _| infix("+", &[x.clone(), x]))
                .literal
        };
        assert!(doubled("x").unwrap().len() < 2 * CHARACTERS_MAX);
        assert_eq!(doubled("x"), doubled("x"));
        assert_ne!(doubled("x"), doubled("y"));
    }
}
