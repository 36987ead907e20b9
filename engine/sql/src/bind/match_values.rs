//! What conditions and measures of MATCH_RECOGNIZE read of a match: taken out of their syntax trees, and found in the input.

use std::ops::ControlFlow;

use sqlparser::ast::{
    self, AccessExpr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Subscript, VisitorMut,
};
use weir_dataflow::agg::{ARRAY_AGG_IGNORE_NULLS, MATCH_ROWTIME, Variance};
use weir_dataflow::types::LogicalField;
use weir_expr::coerce::KNOWN_AS;
use weir_proto::v1::match_value::Pick;

use super::aggregate;
use super::call::{is_distinct, takes_unit};
use super::composite::{self, SORTED_ARRAY_AGG};
use super::expr::{Analyzer, index_of, name_in_front};
use super::scope::Scope;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::{self, text};
use crate::rel::exceeding::{self, Exceeds};
use crate::rel::expr::column;
use crate::rel::{self, Column, Label, MatchValue, Projection, RelRef};
use crate::visit;

/// A value as it is asked for: of a variable's rows, or of all.
#[derive(PartialEq)]
struct Asked {
    variable: Option<usize>,
    pick: Pick,
    offset: u32,
    function: &'static str,
    /// Without variables in front of its columns.
    argument: Option<ast::Expr>,
}

impl Asked {
    /// As errors show it.
    fn text(&self, variables: &[String]) -> String {
        let argument = self
            .argument
            .as_ref()
            .map_or("*".to_owned(), ToString::to_string);
        let variable = self.variable.map(|index| format!("{}.", variables[index]));
        let value = variable.unwrap_or_default() + &argument.replace('`', "");
        match (self.pick, self.offset) {
            (Pick::Last, 0) => value,
            (Pick::Last, offset) => format!("LAST({value}, {offset})"),
            (Pick::First, offset) => format!("FIRST({value}, {offset})"),
            _ => format!("{}({value})", self.function),
        }
    }
}

/// Takes values out of expressions; in their place stands a name, `$0`, `$1` ....
pub(super) struct Values {
    variables: Vec<String>,
    time_column: String,
    asked: Vec<Asked>,
}

impl Values {
    /// `variables`: names of the pattern's; `time_column`: what MATCH_ROWTIME is of.
    pub fn new(variables: Vec<String>, time_column: String) -> Self {
        Self {
            variables,
            time_column,
            asked: Vec::new(),
        }
    }

    pub fn take_out(&mut self, expr: &ast::Expr) -> Result<ast::Expr> {
        let mut expr = expr.clone();
        let _ = visit::nodes_mut(&mut expr, &mut OnlyColumns);
        let taken = visit::nodes_mut(&mut expr, self).continue_ok();
        taken.map_err(|error| error.at(&expr))?;
        Ok(expr)
    }

    fn ask(&mut self, asked: Asked) -> ast::Expr {
        let index = index_of(&mut self.asked, asked);
        ast::Expr::Identifier(Ident::new(name_of(index)))
    }

    /// What stands for an expression; `None`: its parts are looked at.
    fn value(&mut self, expr: &ast::Expr) -> Result<Option<ast::Expr>> {
        match expr {
            ast::Expr::Identifier(name) if name.value.starts_with('$') => Ok(None),
            ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => {
                let (variable, argument) = self.strip(expr)?;
                Ok(Some(self.ask(last(variable, argument))))
            }
            ast::Expr::Function(function) => self.call(function),
            _ => Ok(None),
        }
    }

    fn call(&mut self, function: &ast::Function) -> Result<Option<ast::Expr>> {
        let name = function.name.to_string().to_uppercase();
        let given = syntax::arguments(function).iter();
        let arguments = Vec::from_iter(given.filter_map(syntax::positional).cloned());
        match name.as_str() {
            "FIRST" => return self.navigation(Pick::First, &name, &arguments).map(Some),
            "LAST" => return self.navigation(Pick::Last, &name, &arguments).map(Some),
            "MATCH_ROWTIME" => {
                let time = ast::Expr::Identifier(Ident::with_quote('`', &self.time_column));
                return Ok(Some(self.ask(Asked {
                    function: MATCH_ROWTIME,
                    ..last(None, time)
                })));
            }
            "MATCH_PROCTIME" => {
                let mut proctime = function.clone();
                proctime.name = ast::ObjectName::from(vec![Ident::new("PROCTIME")]);
                return Ok(Some(ast::Expr::Function(proctime)));
            }
            "PREV" if matches!(&arguments[..], [_, offset] if whole(offset) == Ok(0)) => {
                return self.navigation(Pick::Last, &name, &arguments).map(Some);
            }
            "PREV" | "NEXT" | "CLASSIFIER" | "MATCH_NUMBER" | "FINAL" | "RUNNING" => {
                let error = SqlError::unsupported(format!("{name} in MATCH_RECOGNIZE"));
                return Err(match name.as_str() {
                    "PREV" => error.hint(
                        "use LAST(variable.column, n) to access earlier rows of a pattern variable",
                    ),
                    _ => error,
                });
            }
            _ => {}
        }
        let Some(known) = aggregate::find(&name)? else {
            return Ok(None);
        };
        if has_variable_wildcard(function) {
            return Err(SqlError::new(format!(
                "{known} does not accept variable.* as an argument"
            ))
            .hint("specify a column of the pattern variable"));
        }
        if known == "LISTAGG" && !is_distinct(function) && function.filter.is_none() {
            return self.listagg(function, &arguments).map(Some);
        }
        let (variable, argument) = match arguments.as_slice() {
            [] => (None, None),
            [argument] => {
                let (variable, argument) = self.strip(argument)?;
                (variable, Some(argument))
            }
            _ => {
                return Err(SqlError::unsupported(format!(
                    "{known} with multiple arguments in MATCH_RECOGNIZE"
                )));
            }
        };
        if is_distinct(function) || function.filter.is_some() {
            return Err(SqlError::unsupported(
                "DISTINCT or FILTER in MATCH_RECOGNIZE",
            ));
        }
        Ok(Some(match argument {
            Some(_) if known == "ARRAY_AGG" => self.array_agg(function)?,
            Some(argument) if Variance::of(known).is_some() => {
                let square = ast::Expr::BinaryOp {
                    left: Box::new(argument.clone()),
                    op: ast::BinaryOperator::Multiply,
                    right: Box::new(argument.clone()),
                };
                let sums = [
                    ("SUM", call_in_place_of(function, KNOWN_AS, [square])),
                    ("SUM", argument.clone()),
                    ("COUNT", argument.clone()),
                    (known, argument),
                ];
                let sums = sums.map(|(name, value)| self.aggregate(variable, name, Some(value)));
                call_in_place_of(function, &format!("${known}"), sums)
            }
            argument => self.aggregate(variable, known, argument),
        }))
    }

    fn aggregate(
        &mut self,
        variable: Option<usize>,
        function: &'static str,
        argument: Option<ast::Expr>,
    ) -> ast::Expr {
        self.ask(Asked {
            variable,
            pick: Pick::Aggregate,
            offset: 0,
            function,
            argument,
        })
    }

    fn array_agg(&mut self, function: &ast::Function) -> Result<ast::Expr> {
        let written = composite::arguments("ARRAY_AGG", function)?;
        if let [argument] = written.expressions[..] {
            let (variable, argument) = self.strip(argument)?;
            let name = if written.ignores_nulls {
                ARRAY_AGG_IGNORE_NULLS
            } else {
                "ARRAY_AGG"
            };
            return Ok(self.aggregate(variable, name, Some(argument)));
        }
        let fields = written.expressions.iter().copied().cloned();
        let (variable, row) = self.strip(&call_in_place_of(function, "ROW", fields))?;
        let rows = self.aggregate(variable, "ARRAY_AGG", Some(row));
        let flags = written.sort_flags();
        let flags = flags.map(|flag| ast::Expr::value(ast::Value::Boolean(flag)));
        let arguments = std::iter::once(rows).chain(flags);
        Ok(call_in_place_of(function, SORTED_ARRAY_AGG, arguments))
    }

    /// LISTAGG(x [, separator]) joins the collected values.
    fn listagg(&mut self, function: &ast::Function, arguments: &[ast::Expr]) -> Result<ast::Expr> {
        let (argument, separator) = match arguments {
            [argument] => (argument, text(",")),
            [argument, separator @ ast::Expr::Value(_)] => (argument, separator.clone()),
            _ => {
                return Err(SqlError::new(
                    "LISTAGG requires a string and an optional separator, which must be a literal",
                ));
            }
        };
        let (variable, argument) = self.strip(argument)?;
        let collected = self.aggregate(variable, ARRAY_AGG_IGNORE_NULLS, Some(argument));
        let mut join = function.clone();
        join.name = Ident::new("ARRAY_JOIN").into();
        if let FunctionArguments::List(list) = &mut join.args {
            let unnamed = |expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr));
            list.args = vec![unnamed(collected), unnamed(separator)];
        }
        Ok(ast::Expr::Function(join))
    }

    fn navigation(&mut self, pick: Pick, name: &str, arguments: &[ast::Expr]) -> Result<ast::Expr> {
        let (argument, offset) = match arguments {
            [argument] => (argument, 0),
            [argument, offset] => (argument, whole(offset)?),
            _ => {
                return Err(SqlError::new(format!(
                    "{name} requires a column of a pattern variable and an optional offset"
                )));
            }
        };
        let (variable, argument) = self.strip(argument)?;
        Ok(self.ask(Asked {
            offset,
            pick,
            ..last(variable, argument)
        }))
    }

    /// The expression without its variable, of which it has one at most.
    fn strip(&self, expr: &ast::Expr) -> Result<(Option<usize>, ast::Expr)> {
        let mut strip = Strip {
            variables: &self.variables,
            found: Vec::new(),
        };
        let mut stripped = expr.clone();
        let _ = visit::nodes_mut(&mut stripped, &mut strip);
        let mut found = strip.found.into_iter();
        let variable = found.next().flatten();
        if found.any(|other| other != variable) {
            return Err(SqlError::new(
                "all columns in a function argument must reference the same pattern variable",
            )
            .at(expr));
        }
        Ok((variable, stripped))
    }
}

impl VisitorMut for Values {
    type Break = SqlError;

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<SqlError> {
        match self.value(expr) {
            Ok(Some(value)) => *expr = value,
            Ok(None) => {}
            Err(error) => return ControlFlow::Break(error.at(expr)),
        }
        ControlFlow::Continue(())
    }
}

/// Leaves no names but those of columns: the unit in TIMESTAMPDIFF(SECOND, a, b) becomes a text, and so does the field in `A.items[1].name`,
/// of which `A.items` becomes one name.
struct OnlyColumns;

impl VisitorMut for OnlyColumns {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        match expr {
            ast::Expr::Function(function) if takes_unit(&function.name.to_string()) => {
                if let FunctionArguments::List(list) = &mut function.args
                    && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(unit))) =
                        list.args.first_mut()
                    && let ast::Expr::Identifier(name) = unit
                {
                    *unit = text(&name.value);
                }
            }
            ast::Expr::CompoundFieldAccess { root, access_chain } => {
                if let Some(names) = name_in_front(root, access_chain) {
                    access_chain.drain(..names.len() - 1);
                    **root = ast::Expr::CompoundIdentifier(names);
                }
                for access in access_chain {
                    if let AccessExpr::Dot(ast::Expr::Identifier(name)) = access {
                        let index = text(&name.value);
                        *access = AccessExpr::Subscript(Subscript::Index { index });
                    }
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Takes variables away from in front of columns.
struct Strip<'a> {
    variables: &'a [String],
    /// One a column.
    found: Vec<Option<usize>>,
}

impl VisitorMut for Strip<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        match expr {
            ast::Expr::CompoundIdentifier(names) => {
                let known = self
                    .variables
                    .iter()
                    .position(|known| names.first().is_some_and(|name| name.value == *known));
                self.found.push(known);
                if known.is_some() {
                    names.remove(0);
                }
                if let [only] = names.as_slice() {
                    *expr = ast::Expr::Identifier(only.clone());
                }
            }
            ast::Expr::Identifier(_) => self.found.push(None),
            _ => {}
        }
        // A compound name that has become a plain one is visited no more: its parts are no expressions.
        ControlFlow::Continue(())
    }
}

fn last(variable: Option<usize>, argument: ast::Expr) -> Asked {
    Asked {
        variable,
        pick: Pick::Last,
        offset: 0,
        function: "",
        argument: Some(argument),
    }
}

fn call_in_place_of(
    written: &ast::Function,
    name: &str,
    arguments: impl IntoIterator<Item = ast::Expr>,
) -> ast::Expr {
    let unnamed = |expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr));
    ast::Expr::Function(ast::Function {
        name: ast::ObjectName::from(vec![Ident::new(name)]),
        args: FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment: None,
            args: arguments.into_iter().map(unnamed).collect(),
            clauses: Vec::new(),
        }),
        null_treatment: None,
        ..written.clone()
    })
}

fn name_of(value: usize) -> String {
    format!("${value}")
}

/// `A.*`, which would be read as all rows.
fn has_variable_wildcard(function: &ast::Function) -> bool {
    let is_one = |argument: &FunctionArg| {
        matches!(
            argument,
            FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(_))
        )
    };
    syntax::arguments(function).iter().any(is_one)
}

fn whole(expr: &ast::Expr) -> Result<u32> {
    let number = match expr {
        ast::Expr::Value(value) => value.value.to_string().parse().ok(),
        _ => None,
    };
    number
        .ok_or_else(|| SqlError::new("the offset must be a non-negative integer literal").at(expr))
}

type Resolved = (RelRef, Vec<MatchValue>, Vec<Column>);

/// Finds the columns that values are of; what is computed for them becomes a column of the input.
pub(super) fn resolve(
    context: &PlanContext<'_>,
    Values {
        asked, variables, ..
    }: Values,
    input: RelRef,
    scope: &Scope,
    time: usize,
) -> Result<Resolved> {
    let mut projection = Projection::of(&input);
    let mut values = Vec::with_capacity(asked.len());
    let mut value_columns = Vec::with_capacity(asked.len());
    // Numbers the arguments, whose names identify the operator. The parts of a variance stand for it.
    let mut number = 0;
    for (index, asked) in asked.into_iter().enumerate() {
        let mut of = None;
        if let Some(argument) = &asked.argument {
            let (typed, field) =
                Analyzer::new(context, scope, "MATCH_RECOGNIZE")?.typed(argument)?;
            let name = format!("{}{number}", MatchValue::ARGUMENT);
            of = Some(projection.add(typed, column(&name, field)));
        }
        number += usize::from(Variance::of(asked.function).is_none());
        let argument = of.map(|at| projection.columns[at].field.clone());
        let field = match (asked.pick, argument) {
            (Pick::Aggregate, argument) => {
                rel::aggregate::result_type(asked.function, argument.as_slice(), true)?
            }
            (_, Some(argument)) => LogicalField::nullable(argument.logical_type),
            (_, None) => return Err(SqlError::new("the argument must reference a column")),
        };
        let is_time = of == Some(time) && asked.variable.is_none() && asked.offset == 0;
        let mut value_column = column(&name_of(index), field);
        value_column.time = input.columns[time]
            .time
            .filter(|_| is_time && asked.pick == Pick::Last);
        value_column.label = Label(Some(asked.text(&variables)));
        value_column.exceeds = Exceeds(exceeding::grows(asked.function));
        value_columns.push(value_column);
        values.push(MatchValue {
            variable: asked.variable,
            pick: asked.pick,
            offset: asked.offset,
            function: asked.function,
            column: of,
        });
    }
    Ok((projection.extending(input), values, value_columns))
}
