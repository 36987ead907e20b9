//! Mutations of the clauses of a query.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::{IndexedMutRandom, IndexedRandom, SliceRandom};
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderByKind, Select, SelectItem, SetExpr, SetOperator,
    SetQuantifier,
};
use weir_sql::quoted_name;

use super::expressions::AGGREGATES;
use super::scope::Scope;
use super::script::Script;
use super::syntax::{
    each_own_expr, each_query, each_select, item_expr, item_name, list, parse_query, parse_select,
    print, raw, reverse,
};

/// Changes a random SELECT of the query or its views.
pub fn in_select(
    script: &mut Script,
    random: &mut SmallRng,
    change: impl FnOnce(&mut Select, &mut Script, &mut SmallRng) -> Option<()>,
) -> Option<()> {
    let mut selects = Vec::new();
    script.each_tree(&mut |query| each_select(query, &mut |select| selects.push(select.clone())));
    let place = random.random_range(0..selects.len().max(1));
    let changed = selects.get_mut(place)?;
    change(changed, script, random)?;
    let mut places = 0..;
    script.each_tree(&mut |query| {
        each_select(query, &mut |select| {
            if places.next() == Some(place) {
                select.clone_from(changed);
            }
        });
    });
    Some(())
}

pub fn new_name(random: &mut SmallRng) -> String {
    format!("n{}", random.random_range(10..100))
}

fn grouping_keys(select: &mut Select) -> Option<&mut Vec<Expr>> {
    match &mut select.group_by {
        GroupByExpr::Expressions(keys, _) => Some(keys),
        GroupByExpr::All(_) => None,
    }
}

fn is_aggregation(select: &mut Select) -> bool {
    let mut is_aggregation = grouping_keys(select).is_none_or(|keys| !keys.is_empty());
    each_own_expr(&mut select.projection, &mut |expr| {
        is_aggregation |= matches!(expr, Expr::Function(call)
            if call.over.is_none() && AGGREGATES.contains(&call.name.to_string().as_str()));
    });
    is_aggregation
}

fn push_item(select: &mut Select, value: &str, random: &mut SmallRng) {
    select.projection.push(SelectItem::ExprWithAlias {
        expr: raw(value),
        alias: Ident::new(new_name(random)),
    });
}

/// Selects a value. An aggregation groups by it or aggregates it.
pub fn select_value(select: &mut Select, value: &str, random: &mut SmallRng) -> Option<()> {
    if !is_aggregation(select) {
        push_item(select, value, random);
    } else if random.random() {
        grouping_keys(select)?.push(raw(value));
        push_item(select, value, random);
    } else {
        push_item(
            select,
            &format!("{}({value})", AGGREGATES.choose(random)?),
            random,
        );
    }
    Some(())
}

pub fn add_item(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    let value = if is_aggregation(select) {
        scope.aggregate(random)?
    } else {
        scope.value(random)?
    };
    push_item(select, &value, random);
    Some(())
}

/// Adds a column to the result, and leaves its rows and its other columns as they are.
pub fn add_output(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let SetExpr::Select(mut select) = (*script.query.body).clone() else {
        return None;
    };
    select.distinct.is_none().then_some(())?;
    let scope = Scope::new(&mut select, script);
    add_item(&mut select, &scope, random)?;
    *script.query.body = SetExpr::Select(select);
    Some(())
}

pub fn remove_item(select: &mut Select, _: &Scope, random: &mut SmallRng) -> Option<()> {
    let items = &mut select.projection;
    (items.len() > 1).then(|| drop(items.remove(random.random_range(0..items.len()))))
}

/// With their names, or without. It prefers two of one type.
pub fn exchange_items(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    let mut items = Vec::from_iter(&mut select.projection);
    items.shuffle(random);
    let (first, others) = items.split_first_mut()?;
    let type_of = |item: &SelectItem| scope.type_of(&item_name(item)?.value);
    let weight = |other: &&mut SelectItem| {
        if type_of(other) == type_of(first) {
            8
        } else {
            1
        }
    };
    let second = others.choose_weighted_mut(random, weight).ok()?;
    if random.random() {
        std::mem::swap(*first, *second);
    } else {
        std::mem::swap(item_expr(first)?, item_expr(second)?);
    }
    Some(())
}

pub fn change_filter(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    let (filter, condition) = if is_aggregation(select) && random.random() {
        (
            &mut select.having,
            format!("{} > 1", scope.aggregate(random)?),
        )
    } else {
        (&mut select.selection, scope.condition(random)?)
    };
    *filter = match (filter.take(), ["AND", "OR", ""].choose(random)?) {
        (None, _) => Some(raw(condition)),
        (Some(_), &"") => None,
        (Some(old), connective) => Some(raw(format!("({}) {connective} {condition}", print(&old)))),
    };
    Some(())
}

pub fn change_grouping(select: &mut Select, scope: &Scope, random: &mut SmallRng) -> Option<()> {
    if !is_aggregation(select) {
        select.distinct = select.distinct.take().xor(Some(Distinct::Distinct));
        return Some(());
    }
    let keys = grouping_keys(select)?;
    match random.random_range(0..3) {
        0 => keys.reverse(),
        1 => {
            let key = keys.pop()?;
            select
                .projection
                .retain_mut(|item| item_expr(item).is_none_or(|expr| *expr != key));
        }
        _ => {
            let key = scope.value(random)?;
            keys.push(raw(&key));
            if random.random() {
                push_item(select, &key, random);
            }
        }
    }
    Some(())
}

/// A set operation, or the direction of an ORDER BY.
pub fn change_query_clause(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let mut is_changed = false;
    script.each_tree(&mut |query| {
        each_query(
            query,
            &mut |query| match (&mut *query.body, &mut query.order_by) {
                _ if is_changed => {}
                (
                    SetExpr::SetOperation {
                        left,
                        op,
                        set_quantifier,
                        right,
                    },
                    _,
                ) => {
                    match random.random_range(0..4) {
                        0 => std::mem::swap(left, right),
                        1 => {
                            *op = *[
                                SetOperator::Union,
                                SetOperator::Except,
                                SetOperator::Intersect,
                            ]
                            .choose(random)
                            .unwrap()
                        }
                        2 if *set_quantifier == SetQuantifier::All => {
                            *set_quantifier = SetQuantifier::None
                        }
                        2 => *set_quantifier = SetQuantifier::All,
                        _ => *query.body = (**left).clone(),
                    }
                    is_changed = true;
                }
                (_, Some(order)) => {
                    if let OrderByKind::Expressions(keys) = &mut order.kind
                        && let Some(key) = keys.choose_mut(random)
                    {
                        reverse(&mut key.options);
                        is_changed = true;
                    }
                }
                _ => {}
            },
        );
    });
    is_changed.then_some(())
}

/// The query as the FROM clause of another one, and its columns there.
pub fn as_input(script: &Script, random: &mut SmallRng) -> Option<(String, Scope)> {
    let names = list(script.sink.names().map(|name| quoted_name(name)));
    let input = format!(
        "({}) AS {} ({names})",
        print(&script.query),
        new_name(random)
    );
    let mut select = parse_select(&format!("SELECT 1 FROM {input}"))?;
    Some((input, Scope::new(&mut select, script)))
}

/// Makes the query the input of an aggregation or a Top-N.
pub fn nest(script: &mut Script, random: &mut SmallRng) -> Option<()> {
    let (input, scope) = as_input(script, random)?;
    let names = list(script.sink.names().map(|name| quoted_name(name)));
    let [first, second, third] = [(); 3].map(|()| new_name(random));
    let key = &scope.columns.choose(random)?.text;
    script.query = parse_query(&if random.random_bool(0.7) {
        let computed = scope.value(random)?;
        let key = if random.random() { key } else { &computed };
        let calls = [scope.aggregate(random)?, scope.aggregate(random)?];
        format!(
            "SELECT {key} AS {first}, {} AS {second}, {} AS {third} FROM {input} GROUP BY {key}",
            calls[0], calls[1]
        )
    } else {
        format!(
            "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY {}, {names}) AS {first} FROM {input}) WHERE {first} <= 2",
            scope.columns.choose(random)?.text,
        )
    })?;
    Some(())
}
