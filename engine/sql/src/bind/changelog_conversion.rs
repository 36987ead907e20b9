//! TO_CHANGELOG and FROM_CHANGELOG in FROM, as Flink 2.3 has them (FLIP-564).

use sqlparser::ast::{Expr, FunctionArg, Ident, TableFactor};
use weir_dataflow::RowKind;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::expr::coerce;
use super::signature::{Signature, TvfInput, call, plain_arguments};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::{as_text, call_of, positional};
use crate::rel::expr::{self, column};
use crate::rel::inputs::input_ref;
use crate::rel::sink::updating_node;
use crate::rel::{ChangelogConversion, Column, KINDS, Rel, RelOp, RelRef, expr_schema, final_rows};

/// A call as it is written.
pub(super) struct Conversion {
    from: bool,
    pub input: TvfInput,
    code: Ident,
    codes: Vec<(String, RowKind)>,
    /// `error_handling => 'SKIP'`
    skips_unknown: bool,
}

impl Conversion {
    /// The call that a table in FROM is; `None` if it is something else.
    pub fn of(factor: &TableFactor) -> Option<Result<Self>> {
        let (name, args, _) = call(factor)?;
        let from = match name.value.to_ascii_uppercase().as_str() {
            "TO_CHANGELOG" => false,
            "FROM_CHANGELOG" => true,
            _ => return None,
        };
        let read = Self::read(from, name, args);
        Some(read.map_err(|error| error.at_name(name)))
    }

    fn read(from: bool, name: &Ident, args: &[FunctionArg]) -> Result<Self> {
        let function = if from {
            "FROM_CHANGELOG"
        } else {
            "TO_CHANGELOG"
        };
        let mut parameters = vec!["input", "op", "op_mapping"];
        parameters.extend(from.then_some("error_handling"));
        parameters.push("uid");
        let signature = Signature {
            name: function,
            parameters,
            usage: format!(
                "usage: {function}(input => TABLE t, op => DESCRIPTOR(column), op_mapping => \
                 MAP[...])"
            ),
        };
        let values = signature.assign(args)?;
        let lacking = || {
            SqlError::new(format!(
                "{function} is missing the required argument 'input'"
            ))
        };
        let data = values[0].ok_or_else(|| lacking().hint(signature.usage.clone()))?;
        let (input, partition_by) = signature.input("input", data)?;
        if let Some(first) = partition_by.first() {
            let error = SqlError::new(format!(
                "{function} does not support PARTITION BY, because it converts each row \
                 independently"
            ));
            return Err(error.at(first));
        }
        let code = match values[1] {
            Some(descriptor) => signature.descriptor("op", descriptor)?,
            None => Ident::with_span(name.span, "op"),
        };
        let codes = match values[2] {
            Some(map) => codes(from, &signature, map)?,
            None => KINDS.map(|(name, kind)| (name.to_owned(), kind)).to_vec(),
        };
        let skips_unknown = match values[3].filter(|_| from) {
            Some(mode) => match as_text(mode) {
                Some("FAIL") => false,
                Some("SKIP") => true,
                _ => return Err(signature.wrong("error_handling", "'FAIL' or 'SKIP'", mode)),
            },
            None => false,
        };
        Ok(Self {
            from,
            skips_unknown,
            input,
            code,
            codes,
        })
    }

    /// The relation that it makes of its input.
    pub fn plan(self, context: &PlanContext<'_>, mut input: RelRef) -> Result<RelRef> {
        let mut columns = Vec::from_iter(input.columns.iter().map(Column::without_time));
        let name = &self.code.value;
        let place = columns.iter().position(|column| column.name == *name);
        let from = match self.from {
            true => {
                let place = place.ok_or_else(|| {
                    SqlError::new(format!(
                        "The op column '{name}' does not exist in the input schema."
                    ))
                    .did_you_mean(name, columns.iter().map(|column| column.name.as_str()))
                    .at_location(self.code.span.start)
                })?;
                input = final_rows::if_batch(context.options, input);
                self.check_from(&input, &columns[place].field.logical_type)?;
                columns.remove(place);
                if self.skips_unknown {
                    let codes = self.codes.iter().map(|(code, _)| expr::text(code));
                    let is_known = input_ref(place).in_list(codes.collect(), false);
                    let (is_known, _) = coerce(context, is_known, &expr_schema(&input.columns)?)?;
                    input = Rel::filter(input, is_known);
                }
                Some(place)
            }
            false => {
                if place.is_some() {
                    let error = SqlError::new(format!(
                        "Field names must be unique. Found duplicates: [{name}]"
                    ));
                    return Err(error
                        .hint("choose another name for the operation column with op => DESCRIPTOR(...)")
                        .at_location(self.code.span.start));
                }
                let text = LogicalType::VarChar(u32::MAX);
                let code = LogicalField::not_null(text);
                columns.insert(0, column(&self.code.value, code));
                None
            }
        };
        let conversion = ChangelogConversion {
            input,
            from,
            codes: self.codes,
        };
        let op = RelOp::ChangelogConversion(conversion);
        Ok(Rel::new(op, columns, None))
    }

    fn check_from(&self, input: &RelRef, code: &LogicalType) -> Result<()> {
        let place = self.code.span.start;
        if !matches!(code, LogicalType::Char(_) | LogicalType::VarChar(_)) {
            return Err(SqlError::new(format!(
                "The op column '{}' must be of STRING type, but was '{code}'.",
                self.code.value
            ))
            .at_location(place));
        }
        if input.updating {
            return Err(SqlError::new(format!(
                "FROM_CHANGELOG doesn't support consuming update and delete changes which is produced by node {}",
                updating_node(input)
            ))
            .at_location(place));
        }
        let has = |wanted: RowKind| self.codes.iter().any(|(_, kind)| *kind == wanted);
        if has(RowKind::UpdateAfter) && !has(RowKind::UpdateBefore) {
            return Err(SqlError::new(
                "The 'op_mapping' must include UPDATE_BEFORE for retract mode. Upsert mode (without UPDATE_BEFORE) is not supported yet",
            )
            .at_location(place));
        }
        Ok(())
    }
}

/// MAP['kind, kind', 'code'] of TO_CHANGELOG, MAP['code, code', 'kind'] of FROM_CHANGELOG.
fn codes(from: bool, signature: &Signature, map: &Expr) -> Result<Vec<(String, RowKind)>> {
    let texts = call_of(map, "MAP").and_then(plain_arguments);
    let text = |arg| positional(arg).and_then(as_text).map(str::to_owned);
    let texts: Option<Vec<String>> = texts.and_then(|args| args.iter().map(text).collect());
    let texts = texts.filter(|texts| texts.len() % 2 == 0 && !texts.is_empty());
    let texts =
        texts.ok_or_else(|| signature.wrong("op_mapping", "MAP['text', 'text', ...]", map))?;
    let wrong = |message: String| {
        SqlError::new(format!(
            "Invalid target mapping for argument 'op_mapping'. {message}"
        ))
    };
    let mut found: Vec<(String, RowKind)> = Vec::new();
    for pair in texts.as_chunks::<2>().0 {
        let before: Vec<RowKind> = found.iter().map(|(_, kind)| *kind).collect();
        for key in pair[0].split(',').map(str::trim) {
            let (code, name) = if from {
                (key, pair[1].trim())
            } else {
                (pair[1].as_str(), key)
            };
            let kind = KINDS.iter().find(|(known, _)| *known == name);
            let (_, kind) = *kind.ok_or_else(|| {
                wrong(format!("Unknown change operation: '{name}'"))
                    .did_you_mean(name, KINDS.iter().map(|(known, _)| *known))
                    .at(map)
            })?;
            if before.contains(&kind) || (!from && found.iter().any(|(_, known)| *known == kind)) {
                let error = wrong(format!("Duplicate change operation: '{name}'"));
                return Err(error
                    .hint(
                        "to map several codes to one operation, list them in one key, separated \
                         by commas",
                    )
                    .at(map));
            }
            if from && found.iter().any(|(known, _)| known == code) {
                return Err(wrong(format!("Duplicate op code: '{code}'")).at(map));
            }
            found.push((code.to_owned(), kind));
        }
    }
    Ok(found)
}
