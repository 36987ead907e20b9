//! Mutations of one expression.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use sqlparser::ast::BinaryOperator::{self, *};
use sqlparser::ast::{
    CastKind, DataType, DuplicateTreatment, Expr, FunctionArguments, Ident, ObjectName, Select,
    Value, WindowType,
};
use weir_sql::parse::types::cast_type;

use super::scope::{Scope, literal};
use super::script::Script;
use super::syntax::{column_name, each_own_expr, operands, print, raw, reverse};
use super::types::{self, Family};

pub const AGGREGATES: &[&str] = &[
    "SUM",
    "MIN",
    "MAX",
    "AVG",
    "COUNT",
    "FIRST_VALUE",
    "LAST_VALUE",
];

const FUNCTIONS: [&[&str]; 7] = [
    AGGREGATES,
    &["COALESCE", "IFNULL", "NULLIF", "GREATEST", "LEAST"],
    &["ROW_NUMBER", "RANK", "DENSE_RANK"],
    &["LAG", "LEAD"],
    &["FIRST", "LAST"],
    &["ABS", "SIGN", "HASH_CODE", "SQRT"],
    &["UPPER", "LOWER", "REVERSE", "MD5", "JSON_STRING"],
];

const OPERATORS: [&[BinaryOperator]; 3] = [
    &[Plus, Minus, Multiply, Divide],
    &[Eq, NotEq, Lt, LtEq, Gt, GtEq],
    &[And, Or],
];

type Walk<'a> = dyn FnMut(&mut dyn FnMut(&mut Expr)) + 'a;

/// Changes one of the expressions to which `change` applies, or else all that equal it, as a grouping key needs.
fn change_one(
    walk: &mut Walk<'_>,
    random: &mut SmallRng,
    change: impl Fn(&mut Expr, &mut SmallRng) -> Option<()>,
) -> Option<()> {
    let mut found = Vec::new();
    walk(&mut |expr| found.push((found.len(), expr.clone())));
    found.shuffle(random);
    let (place, old, new) = found.into_iter().find_map(|(place, old)| {
        let mut new = old.clone();
        change(&mut new, random)?;
        (new != old).then_some((place, old, new))
    })?;
    let is_everywhere = random.random_bool(if matches!(old, Expr::Value(_)) {
        0.3
    } else {
        0.6
    });
    let mut places = 0..;
    walk(&mut |expr| {
        if places.next() == Some(place) || (is_everywhere && *expr == old) {
            expr.clone_from(&new);
        }
    });
    Some(())
}

fn in_script(
    script: &mut Script,
    random: &mut SmallRng,
    change: impl Fn(&mut Expr, &mut SmallRng) -> Option<()>,
) -> Option<()> {
    change_one(&mut |visit| script.each_expr(visit), random, change)
}

pub fn change_literal(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        let Expr::Value(value) = expr else {
            return None;
        };
        let step = *[-10, -1, 1, 1, 10].choose(random)?;
        let near = |number: &str| {
            Some(
                number
                    .parse::<i64>()
                    .ok()?
                    .checked_add(step)?
                    .max(0)
                    .to_string(),
            )
        };
        let (family, neighbor) = match &value.value {
            Value::Number(number, _) => (Family::Number, near(number)),
            Value::SingleQuotedString(text) => {
                (Family::Text, near(text).map(|number| format!("'{number}'")))
            }
            Value::Boolean(_) => (Family::Truth, None),
            _ => (*[Family::Number, Family::Text].choose(random)?, None),
        };
        *expr = raw(match neighbor {
            Some(neighbor) if random.random_bool(0.7) => neighbor,
            _ if random.random_bool(0.25) => {
                format!("CAST(NULL AS {})", family.random_type(random))
            }
            _ => format!("({})", literal(family, random)),
        });
        Some(())
    })
}

pub fn change_function(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        match expr {
            Expr::Function(call) => {
                let name = call.name.to_string().to_uppercase();
                let similar = FUNCTIONS
                    .iter()
                    .find(|names| names.contains(&name.as_str()))?;
                call.name = ObjectName::from(Ident::new(*similar.choose(random)?));
            }
            Expr::BinaryOp { left, op, right } => {
                let other = OPERATORS
                    .iter()
                    .find(|similar| similar.contains(op))?
                    .choose(random)?;
                *expr = raw(format!(
                    "(({}) {other} ({}))",
                    print(&**left),
                    print(&**right)
                ));
            }
            Expr::IsNull(operand) => *expr = Expr::IsNotNull(operand.clone()),
            Expr::IsNotNull(operand) => *expr = Expr::IsNull(operand.clone()),
            Expr::In { negated, .. }
            | Expr::Between { negated, .. }
            | Expr::Like { negated, .. }
            | Expr::Exists { negated, .. } => *negated = !*negated,
            _ => return None,
        }
        Some(())
    })
}

/// Its DISTINCT, its FILTER, or the order or the partition of its window.
pub fn change_call_clause(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        let Expr::Function(call) = expr else {
            return None;
        };
        let is_aggregate = AGGREGATES.contains(&call.name.to_string().as_str());
        match (&mut call.over, &mut call.args) {
            (Some(WindowType::WindowSpec(window)), _) if random.random() => {
                drop(window.partition_by.pop()?)
            }
            (Some(WindowType::WindowSpec(window)), _) => {
                reverse(&mut window.order_by.first_mut()?.options);
            }
            _ if call.filter.is_some() => call.filter = None,
            (_, FunctionArguments::List(arguments)) if is_aggregate && random.random() => {
                let treatment = &mut arguments.duplicate_treatment;
                *treatment = treatment.xor(Some(DuplicateTreatment::Distinct));
            }
            (_, FunctionArguments::List(arguments)) if is_aggregate => {
                call.filter = Some(Box::new(raw(format!(
                    "{} > 1",
                    print(arguments.args.first()?)
                ))));
            }
            _ => return None,
        }
        Some(())
    })
}

pub fn change_cast(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        let Expr::Cast {
            kind, data_type, ..
        } = expr
        else {
            return None;
        };
        if random.random_bool(0.2) {
            *kind = if *kind == CastKind::Cast {
                CastKind::TryCast
            } else {
                CastKind::Cast
            };
            return Some(());
        }
        let mut field = cast_type(data_type).ok()?;
        types::change(&mut field, random);
        *data_type = DataType::Custom(ObjectName::from(Ident::new(field.to_string())), Vec::new());
        Some(())
    })
}

pub fn exchange_operands(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        let mut operands = operands(expr);
        operands.shuffle(random);
        let [first, second, ..] = operands.as_mut_slice() else {
            return None;
        };
        std::mem::swap(*first, *second);
        for operand in [first, second] {
            if matches!(operand, Expr::BinaryOp { .. }) {
                **operand = Expr::Nested(Box::new(operand.clone()));
            }
        }
        Some(())
    })
}

pub fn remove_function(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    in_script(script, random, |expr, random| {
        *expr = Expr::clone(operands(expr).choose(random)?);
        Some(())
    })
}

pub fn apply_function(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    change_one(
        &mut |visit| each_own_expr(select, visit),
        random,
        |expr, random| {
            let is_value = column_name(expr).is_some() || matches!(expr, Expr::Function(_));
            is_value.then(|| *expr = raw(scope.applied(&print(expr), scope.family(expr), random)))
        },
    )
}

/// Prefers the column with that name from another input.
fn other_column(expr: &Expr, scope: &Scope, random: &mut SmallRng) -> Option<Expr> {
    let (name, text) = (&column_name(expr)?.value, expr.to_string());
    let others = scope.columns.iter().filter(|column| column.text != text);
    let others = Vec::from_iter(others.filter(|column| column.family == scope.family(expr)));
    let other = others.choose_weighted(random, |column| if column.name == *name { 6 } else { 1 });
    Some(raw(&other.ok()?.text))
}

pub fn replace_column(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    change_one(
        &mut |visit| each_own_expr(select, visit),
        random,
        |expr, random| {
            *expr = other_column(expr, scope, random)?;
            Some(())
        },
    )
}

/// Throughout the SELECT, or only in its list.
pub fn exchange_columns(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    let mut named = Vec::new();
    each_own_expr(select, &mut |expr| {
        named.extend(column_name(expr).map(|_| expr.clone()))
    });
    let first = named.choose(random)?;
    let second = other_column(first, scope, random)?;
    let mut exchange = |expr: &mut Expr| {
        if expr == first {
            expr.clone_from(&second);
        } else if column_name(expr).is_some() && expr.to_string() == second.to_string() {
            expr.clone_from(first);
        }
    };
    if random.random() {
        each_own_expr(select, &mut exchange);
    } else {
        each_own_expr(&mut select.projection, &mut exchange);
    }
    Some(())
}
