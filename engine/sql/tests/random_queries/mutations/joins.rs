//! Mutations of what a SELECT reads.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedMutRandom, IndexedRandom};
use sqlparser::ast::{Expr, Ident, Join, JoinConstraint, JoinOperator, Select, TableFactor};
use weir_dataflow::types::LogicalType;

use super::clauses::{add_item, as_input, new_name, select_value};
use super::scope::{Scope, columns_of};
use super::script::{Script, fields};
use super::syntax::{
    alias, column_name, each_expr, each_own_expr, factors, list, parse_factor, parse_query,
    parse_select, print, qualifier, raw,
};
use super::types::Family;

fn random_join<'a>(select: &'a mut Select, random: &mut SmallRng) -> Option<&'a mut Join> {
    select.from.choose_mut(random)?.joins.choose_mut(random)
}

fn condition(join: &mut Join) -> Option<&mut Expr> {
    use JoinOperator::*;
    match &mut join.join_operator {
        Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on)
        | FullOuter(on) => match on {
            JoinConstraint::On(condition) => Some(condition),
            _ => None,
        },
        _ => None,
    }
}

fn append_join(select: &mut Select, text: &str) -> Option<()> {
    let join = parse_select(&format!("SELECT * FROM t {text}"))?
        .from
        .pop()?
        .joins
        .pop()?;
    select.from.last_mut()?.joins.push(join);
    Some(())
}

/// Its kind, its sides, or the place of a condition.
pub fn change_join(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    match random.random_range(0..6) {
        0 => {
            let from = select.from.choose_mut(random)?;
            std::mem::swap(&mut from.relation, &mut from.joins.first_mut()?.relation);
        }
        1 => {
            let filter = print(&select.selection.take()?);
            let on = condition(random_join(select, random)?)?;
            *on = raw(format!("({}) AND ({filter})", print(on)));
        }
        2 => {
            let on = condition(random_join(select, random)?)?;
            *on = raw(format!("({}) AND {}", print(on), scope.condition(random)?));
        }
        3 => drop(select.from.choose_mut(random)?.joins.pop()?),
        _ => {
            use JoinOperator::{FullOuter, Inner, Left, Right};
            let join = random_join(select, random)?;
            let on = JoinConstraint::On(condition(join)?.clone());
            join.join_operator = [Inner, Left, Right, FullOuter].choose(random)?(on);
        }
    }
    Some(())
}

/// Joins the last input once more under another alias, and selects one column from both. A condition usually makes the two differ.
pub fn repeat_join(select: &mut Select, script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let new = new_name(random);
    let is_listed = select.from.len() > 1;
    let last = select.from.last_mut()?;
    let mut join = match last.joins.last() {
        Some(join) => join.clone(),
        None if is_listed => Join {
            relation: last.relation.clone(),
            global: false,
            join_operator: JoinOperator::CrossJoin(JoinConstraint::None),
        },
        None => return None,
    };
    let old = std::mem::replace(&mut alias(&mut join.relation)?.name, Ident::new(&new));
    each_expr(&mut join.join_operator, &mut |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && parts[0] == old
        {
            parts[0] = Ident::new(&new);
        }
    });
    let column = columns_of(&mut join.relation, script)
        .choose(random)?
        .clone();
    last.joins.push(join);
    let (scope, repeated) = (Scope::new(select, script), format!("{new}.{column}"));
    if random.random_bool(0.8) {
        let tested = scope.columns.iter().find(|own| own.text == repeated)?;
        let test = scope.condition_on(tested, random)?;
        let filter = match condition(select.from.last_mut()?.joins.last_mut()?) {
            Some(on) => on,
            None => select.selection.get_or_insert_with(|| raw("TRUE")),
        };
        *filter = raw(format!("({}) AND {test}", print(filter)));
    }
    select_value(select, &format!("{old}.{column}"), random)?;
    select_value(select, &repeated, random)
}

/// Makes the query the input of a regular join or a lookup, with a table of the script or a new one.
pub fn add_join(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let ((input, scope), new) = (as_input(script, random)?, new_name(random));
    let table = random.random_range(0..script.tables.len());
    let columns = Vec::from_iter(
        fields(&script.tables[table]).map(|(name, field)| (name.clone(), field.clone())),
    );
    let ((key, field), (value, _)) = (columns.choose(random)?, columns.choose(random)?);
    let own = &scope
        .column_of(Family::of(&field.logical_type), random)?
        .text;
    let name = if random.random() {
        script.declare_sibling(table, random)
    } else {
        script.tables[table].name.to_string()
    };
    let (kinds, time): (&[&str], _) = if random.random_bool(0.3) {
        (&["", "LEFT"], " FOR SYSTEM_TIME AS OF PROCTIME()")
    } else {
        (&["", "LEFT", "RIGHT", "FULL"], "")
    };
    let mut select = parse_select(&format!(
        "SELECT {own}, {new}.{value} FROM {input} {} JOIN {name}{time} AS {new} ON {own} = {new}.{key}",
        kinds.choose(random)?
    ))?;
    let scope = Scope::new(&mut select, script);
    for _ in 0..2 {
        add_item(&mut select, &scope, random)?;
    }
    script.query = parse_query(&print(&select))?;
    Some(())
}

/// Unnests an array and selects from its elements.
pub fn unnest(
    select: &mut Select,
    array: &str,
    element: &LogicalType,
    random: &mut SmallRng,
) -> Option<()> {
    let new = new_name(random);
    let names = match element {
        LogicalType::Row(fields) => fields.iter().map(|(name, _)| format!("`{name}`")).collect(),
        _ => vec![new_name(random)],
    };
    let is_named = matches!(element, LogicalType::Row(_)) && random.random();
    let columns = if is_named {
        String::new()
    } else {
        format!(" ({})", list(&names))
    };
    append_join(
        select,
        &format!("CROSS JOIN UNNEST({array}) AS {new}{columns}"),
    )?;
    select_value(select, &format!("{new}.{}", names.choose(random)?), random)
}

/// Reads another table as well, or instead.
pub fn change_table(select: &mut Select, script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let mut factors = factors(select);
    let factor = factors.choose_mut(random)?;
    let qualifier = qualifier(factor)?;
    let TableFactor::Table {
        name,
        version: None,
        ..
    } = factor
    else {
        return None;
    };
    let table = script.tables.iter().position(|table| table.name == *name)?;
    let other = if random.random_bool(0.8) {
        script.declare_sibling(table, random)
    } else {
        name.to_string()
    };
    **factor = parse_factor(&if random.random_bool(0.85) {
        format!("(SELECT * FROM {name} UNION ALL SELECT * FROM {other}) AS {qualifier}")
    } else {
        format!("{other} AS {qualifier}")
    })?;
    Some(())
}

/// Computes an expression below a join, in the one input that it reads.
pub fn move_below_join(select: &mut Select, _: &Scope, random: &mut SmallRng) -> Option<()> {
    let inputs = factors(select).len();
    let side = random.random_range(0..inputs.max(1));
    let input = qualifier(factors(select).get_mut(side).filter(|_| inputs > 1)?)?;
    let mut movable = Vec::new();
    each_own_expr(&mut select.projection, &mut |expr| {
        let mut is_movable = column_name(expr).is_none();
        each_expr(expr, &mut |part| {
            is_movable &=
                column_name(part).is_none() || part.to_string().starts_with(&format!("{input}."));
        });
        movable.extend(is_movable.then(|| expr.clone()));
    });
    let (moved, name) = (movable.choose(random)?, new_name(random));
    each_own_expr(&mut select.projection, &mut |expr| {
        if expr == moved {
            *expr = raw(format!("{input}.{name}"));
        }
    });
    let factor = factors(select).swap_remove(side);
    *factor = parse_factor(&format!(
        "(SELECT *, {} AS {name} FROM {}) AS {input}",
        print(moved),
        print(factor)
    ))?;
    Some(())
}
