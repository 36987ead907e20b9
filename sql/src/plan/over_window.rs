//! What stands in OVER (...): the rows that a call is computed over.

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use sqlparser::ast::{
    self, NamedWindowDefinition, NamedWindowExpr, WindowFrameBound, WindowFrameUnits, WindowSpec,
    WindowType,
};

use super::expr::Analyzer;
use super::rel::{Frame, FrameBound, FrameUnits};
use crate::error::{Result, SqlError};

/// As it is written, with a frame also where none is.
#[derive(Clone, PartialEq)]
pub(super) struct Window {
    pub partition: Vec<Expr>,
    pub order: Vec<(Expr, Direction)>,
    pub frame: Frame,
}

/// How ORDER BY sorts by one expression.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Direction {
    pub descending: bool,
    pub nulls_first: bool,
}

impl Direction {
    /// NULL is below everything if nothing else is said, as in Flink.
    pub fn of(options: &ast::OrderByOptions) -> Self {
        let descending = options.asc == Some(false);
        Self {
            descending,
            nulls_first: options.nulls_first.unwrap_or(!descending),
        }
    }
}

/// The first rows of a partition up to this one.
const UP_TO_CURRENT_ROW: Frame = Frame {
    units: FrameUnits::Rows,
    start: FrameBound::UnboundedPreceding,
    end: FrameBound::CurrentRow,
};

/// The window with what the named window that it may stand on says.
pub(super) fn resolve(window: &WindowType, named: &[NamedWindowDefinition]) -> Result<WindowSpec> {
    let find = |name: &ast::Ident| {
        let mut known = named.iter().enumerate();
        let found = known.find(|(_, NamedWindowDefinition(known, _))| known.value == name.value);
        // A window stands on earlier ones only, so there is no circle.
        found.ok_or_else(|| {
            let known = named.iter().map(|known| known.0.value.as_str());
            SqlError::unknown("window", name, known)
        })
    };
    let mut spec = match window {
        WindowType::NamedWindow(name) => {
            let (index, NamedWindowDefinition(_, definition)) = find(name)?;
            return match definition {
                NamedWindowExpr::NamedWindow(other) => {
                    let other = WindowType::NamedWindow(other.clone());
                    resolve(&other, &named[..index])
                }
                NamedWindowExpr::WindowSpec(spec) => {
                    resolve(&WindowType::WindowSpec(spec.clone()), &named[..index])
                }
            };
        }
        WindowType::WindowSpec(spec) => spec.clone(),
    };
    let Some(name) = spec.window_name.take() else {
        return Ok(spec);
    };
    let base = resolve(&WindowType::NamedWindow(name.clone()), named)?;
    let twice = (!base.order_by.is_empty() && !spec.order_by.is_empty())
        || !spec.partition_by.is_empty()
        || base.window_frame.is_some();
    if twice {
        return Err(SqlError::new(format!(
            "OVER ({name} ...) cannot override the definition of window '{name}'"
        ))
        .at_location(name.span.start));
    }
    spec.partition_by = base.partition_by;
    if spec.order_by.is_empty() {
        spec.order_by = base.order_by;
    }
    Ok(spec)
}

/// `offset`: how many rows LAG looks back.
pub(super) fn read_window(
    analyzer: &mut Analyzer<'_>,
    function: &'static str,
    offset: i64,
    spec: &WindowSpec,
) -> Result<Window> {
    // Arguments may be aggregates of the SELECT's groups, and so may these.
    let partition = spec.partition_by.iter().map(|expr| analyzer.raw(expr));
    let partition = partition.collect::<Result<_>>()?;
    let mut order = Vec::with_capacity(spec.order_by.len());
    for key in &spec.order_by {
        order.push((analyzer.raw(&key.expr)?, Direction::of(&key.options)));
    }
    let frame = match (&spec.window_frame, function) {
        (Some(_), "ROW_NUMBER" | "RANK" | "DENSE_RANK" | "LAG" | "LEAD") => {
            return Err(SqlError::new(format!(
                "ROWS or RANGE is not allowed with {function}"
            )));
        }
        (None, "LAG") => Frame {
            start: FrameBound::Preceding(offset),
            ..UP_TO_CURRENT_ROW
        },
        (None, "RANK" | "DENSE_RANK") => Frame {
            units: FrameUnits::Range,
            ..UP_TO_CURRENT_ROW
        },
        (None, "ROW_NUMBER" | "LEAD") => UP_TO_CURRENT_ROW,
        (Some(frame), _) => read_frame(analyzer, frame)?,
        (None, _) => Frame {
            units: FrameUnits::Range,
            start: FrameBound::UnboundedPreceding,
            end: if order.is_empty() {
                FrameBound::UnboundedFollowing
            } else {
                FrameBound::CurrentRow
            },
        },
    };
    Ok(Window {
        partition,
        order,
        frame,
    })
}

fn read_frame(analyzer: &mut Analyzer<'_>, frame: &ast::WindowFrame) -> Result<Frame> {
    let units = match frame.units {
        WindowFrameUnits::Rows => FrameUnits::Rows,
        WindowFrameUnits::Range => FrameUnits::Range,
        WindowFrameUnits::Groups => {
            return Err(SqlError::new(
                "a GROUPS window frame is not part of Flink SQL",
            ));
        }
    };
    let mut bound = |bound: &WindowFrameBound| {
        Ok(match bound {
            WindowFrameBound::CurrentRow => FrameBound::CurrentRow,
            WindowFrameBound::Preceding(None) => FrameBound::UnboundedPreceding,
            WindowFrameBound::Following(None) => FrameBound::UnboundedFollowing,
            WindowFrameBound::Preceding(Some(expr)) => {
                FrameBound::Preceding(distance(analyzer, expr, units)?)
            }
            WindowFrameBound::Following(Some(expr)) => {
                FrameBound::Following(distance(analyzer, expr, units)?)
            }
        })
    };
    let end = frame.end_bound.as_ref();
    Ok(Frame {
        units,
        start: bound(&frame.start_bound)?,
        end: end.map_or(Ok(FrameBound::CurrentRow), bound)?,
    })
}

/// Rows, or milliseconds: a RANGE is one of time.
fn distance(analyzer: &mut Analyzer<'_>, expr: &ast::Expr, units: FrameUnits) -> Result<i64> {
    let (value, _) = analyzer.typed(expr)?;
    let Expr::Literal(value, _) = value else {
        return Err(SqlError::new("a window frame bound must be a literal").at(expr));
    };
    match (value, units) {
        (ScalarValue::Int32(Some(rows)), FrameUnits::Rows) if rows >= 0 => Ok(rows.into()),
        (ScalarValue::Int64(Some(rows)), FrameUnits::Rows) if rows >= 0 => Ok(rows),
        (ScalarValue::DurationMillisecond(Some(ms)), FrameUnits::Range) if ms >= 0 => Ok(ms),
        (_, FrameUnits::Rows) => {
            Err(SqlError::new("a ROWS bound must be a non-negative integer").at(expr))
        }
        (_, FrameUnits::Range) => Err(SqlError::new(
            "a RANGE bound must be a day-time interval (DAY, HOUR, MINUTE or SECOND)",
        )
        .at(expr)),
    }
}
