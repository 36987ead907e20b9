//! Walks over the syntax tree.
//!
//! `sqlparser` compiles a walk of its whole grammar for each visitor type, which takes seconds per
//! type. These functions call every visitor through one of two types. `clippy.toml` forbids direct walks.

#![allow(clippy::disallowed_methods)]
// A hook that is not forwarded would never be called.
#![warn(clippy::missing_trait_methods)]

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, GroupByExpr, Ident, ObjectName, OrderBy, OrderByExpr, Query, Select, Statement,
    TableFactor, ValueWithSpan, Visit, VisitMut, Visitor, VisitorMut,
};

/// Calls the visitor for each part of `node`.
pub(crate) fn nodes<V: Visitor>(node: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut erased = Erased {
        visitor,
        outcome: ControlFlow::Continue(()),
    };
    let _ = node.visit(&mut Dynamic(&mut erased));
    erased.outcome
}

/// Like [`nodes`], for a visitor that changes the tree.
pub(crate) fn nodes_mut<V: VisitorMut>(
    node: &mut impl VisitMut,
    visitor: &mut V,
) -> ControlFlow<V::Break> {
    let mut erased = Erased {
        visitor,
        outcome: ControlFlow::Continue(()),
    };
    let _ = node.visit(&mut DynamicMut(&mut erased));
    erased.outcome
}

/// Calls `action` for each expression, before those inside it.
pub(crate) fn expressions<B>(
    node: &impl Visit,
    mut action: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Before<'a, B>(&'a mut dyn FnMut(&Expr) -> ControlFlow<B>);
    #[allow(clippy::missing_trait_methods)]
    impl<B> Visitor for Before<'_, B> {
        type Break = B;
        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }
    nodes(node, &mut Before(&mut action))
}

/// Whether any expression in the node passes the test.
pub(crate) fn any(node: &impl Visit, test: impl Fn(&Expr) -> bool) -> bool {
    let found = expressions(node, |expr| {
        if test(expr) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    found.is_break()
}

/// When a walk visits an expression, relative to those inside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Before,
    After,
}

/// Calls `action` twice for each expression that is not inside a nested query.
pub(crate) fn outside_queries(node: &impl Visit, mut action: impl FnMut(Order, &Expr)) {
    struct Outside<'a> {
        action: &'a mut dyn FnMut(Order, &Expr),
        depth: usize,
    }
    impl Outside<'_> {
        fn call(&mut self, order: Order, expr: &Expr) -> ControlFlow<()> {
            if self.depth == 0 {
                (self.action)(order, expr);
            }
            ControlFlow::Continue(())
        }
    }
    #[allow(clippy::missing_trait_methods)]
    impl Visitor for Outside<'_> {
        type Break = ();
        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            self.depth += 1;
            ControlFlow::Continue(())
        }
        fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            self.depth -= 1;
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            self.call(Order::Before, expr)
        }
        fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            self.call(Order::After, expr)
        }
    }
    let action = &mut action;
    let _ = nodes(node, &mut Outside { action, depth: 0 });
}

/// Calls `action` for each expression, after those inside it.
pub(crate) fn expressions_mut<B>(
    node: &mut impl VisitMut,
    mut action: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct After<'a, B>(&'a mut dyn FnMut(&mut Expr) -> ControlFlow<B>);
    #[allow(clippy::missing_trait_methods)]
    impl<B> VisitorMut for After<'_, B> {
        type Break = B;
        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }
    nodes_mut(node, &mut After(&mut action))
}

/// Keeps the value with which a visitor ends the walk, so that all visitors break with `()`.
struct Erased<'a, V, B> {
    visitor: &'a mut V,
    outcome: ControlFlow<B>,
}

impl<V, B> Erased<'_, V, B> {
    fn keep(&mut self, outcome: ControlFlow<B>) -> ControlFlow<()> {
        outcome.map_break(|value| self.outcome = ControlFlow::Break(value))
    }
}

struct Dynamic<'a>(&'a mut dyn Visitor<Break = ()>);
struct DynamicMut<'a>(&'a mut dyn VisitorMut<Break = ()>);

macro_rules! forward_hooks {
    ($($node:ty: $($hook:ident)*;)*) => {
        impl<V: Visitor> Visitor for Erased<'_, V, V::Break> {
            type Break = ();
            $($(fn $hook(&mut self, node: &$node) -> ControlFlow<()> {
                let outcome = self.visitor.$hook(node);
                self.keep(outcome)
            })*)*
        }

        impl<V: VisitorMut> VisitorMut for Erased<'_, V, V::Break> {
            type Break = ();
            $($(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                let outcome = self.visitor.$hook(node);
                self.keep(outcome)
            })*)*
        }

        impl Visitor for Dynamic<'_> {
            type Break = ();
            $($(fn $hook(&mut self, node: &$node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*)*
        }

        impl VisitorMut for DynamicMut<'_> {
            type Break = ();
            $($(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*)*
        }
    };
}

forward_hooks! {
    Query: pre_visit_query post_visit_query;
    GroupByExpr: pre_visit_group_by post_visit_group_by;
    OrderBy: pre_visit_order_by post_visit_order_by;
    OrderByExpr: pre_visit_order_by_expr post_visit_order_by_expr;
    Ident: pre_visit_ident post_visit_ident;
    Select: pre_visit_select post_visit_select;
    ObjectName: pre_visit_relation post_visit_relation;
    TableFactor: pre_visit_table_factor post_visit_table_factor;
    Expr: pre_visit_expr post_visit_expr;
    Statement: pre_visit_statement post_visit_statement;
    ValueWithSpan: pre_visit_value post_visit_value;
}
