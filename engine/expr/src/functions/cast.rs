//! `__cast(value, from, to[, zone])` and its variants: the types stand as SQL text, since an expression that travels loses what Arrow
//! does not know of a type.

use arrow::array::ArrayRef;
use datafusion_common::{Result, exec_err, internal_datafusion_err, plan_err};
use weir_dataflow::types::LogicalType;

use super::call::Call;
use super::function::Function;
use super::params::{Argument, Param, Returns};
use crate::cast::{Casting, Excess, SIZED};
use crate::type_text;
use crate::value::zone::Zone;

const PARAMS: &[Param] = &[Param::Any, Param::Text, Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    macro_rules! named {
        ($name:literal) => {
            Function::new($name, PARAMS, Returns::Rule(target), |call| {
                cast(call, $name)
            })
            .optional(1)
        };
    }
    vec![
        named!("__cast"),
        named!("__try_cast"),
        named!("__legacy_cast"),
        named!("__implicit_cast"),
        named!("__floor_cast"),
        named!("__ceiling_cast"),
        named!("__equal_cast"),
        Function::new(SIZED, PARAMS, Returns::Argument(0), sized)
            .optional(1)
            .strict(),
    ]
}

pub(super) fn target(arguments: &[Argument]) -> Result<LogicalType> {
    match arguments[2].text().and_then(type_text::parse) {
        Some(target) => Ok(target),
        None => plan_err!("__cast requires a type name as its third argument"),
    }
}

fn named_type(call: &Call, index: usize) -> Result<LogicalType> {
    let text = call.literal(index)?;
    type_text::parse(text).ok_or_else(|| internal_datafusion_err!("unknown type '{text}'"))
}

fn casting(function: &str) -> Result<Casting> {
    Casting::of(function).ok_or_else(|| internal_datafusion_err!("{function} is not a cast"))
}

/// `__sized(value, type, type[, key])`. With the name of a key, it fails instead of cutting.
fn sized(call: &Call) -> Result<ArrayRef> {
    let (values, own, cutting) = (call.array(0)?, named_type(call, 2)?, casting(SIZED)?);
    let cut = cutting.cast(&values, &own, &own)?;
    let keeping = Casting {
        excess: Excess::Keep,
        ..cutting
    };
    if call.len() > 3 && *cut != *keeping.cast(&values, &own, &own)? {
        return exec_err!(
            "a value of the key '{}' is longer than its column declares, and cutting it to {own} \
             could give two rows one key; declare that column without a length",
            call.literal(3)?
        );
    }
    Ok(cut)
}

fn cast(call: &Call, function: &str) -> Result<ArrayRef> {
    let (from, to) = (named_type(call, 1)?, named_type(call, 2)?);
    let zone = match call.len() {
        4.. => zone(call.literal(3)?)?,
        _ => Zone::Utc,
    };
    let casting = casting(function)?;
    let casting = Casting {
        zone,
        reads_iso: call.reads_iso,
        ..casting
    };
    casting.cast(&call.array(0)?, &from, &to)
}

/// A time zone by its name.
pub(super) fn zone(name: &str) -> Result<Zone> {
    match Zone::parse(name) {
        Some(zone) => Ok(zone),
        None => plan_err!("unknown time zone '{name}'"),
    }
}
