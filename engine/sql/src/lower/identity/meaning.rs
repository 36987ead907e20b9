//! What each operator computes, as the text from which its UID is derived.
//!
//! Frozen: savepoints store these UIDs, so a change of one character makes jobs lose their state. EXPLAIN has its own wording.

use datafusion_expr::Expr;
use weir_dataflow::agg::Variance;
use weir_expr::functions::attempt::FAILURE_COLUMN;
use weir_proto::v1;
use weir_proto::v1::match_recognize::Skip;
use weir_proto::v1::match_value::Pick;

use crate::rel::expr::conjuncts;
use crate::rel::python::{Calls, PythonOp};
use crate::rel::{
    Aggregate, ChangelogConversion, Column, Frame, FrameBound, FrameUnits, Join, JoinShape, KINDS,
    MatchRecognize, MatchValue, Over, PatternVariable, Rank, RankEnd, Scan, Sort, SortKey, Unnest,
    Window, WindowSource, guard, text,
};

/// Follows the text of a table whose connector is in a jar.
pub(in crate::lower) const IN_JAR: &str = " jar";

/// A Calc that is no part of the UIDs behind it.
pub(in crate::lower) const SIZING: &str = "sizing";

/// A Calc that only changes the width of numbers. It is no part of the UIDs behind it either.
pub(in crate::lower) const WIDTH: &str = "width";

/// The projection of a Calc.
pub(in crate::lower) fn calc(calc: &v1::Calc) -> String {
    let text = |named: &v1::NamedExpr| {
        let text = named.expr.as_ref().map_or("", |expr| expr.text.as_str());
        if text == named.name {
            text.to_owned()
        } else {
            format!("{text} AS {}", named.name)
        }
    };
    let columns = calc.projection.iter();
    let columns = columns.filter(|named| named.name != FAILURE_COLUMN);
    let select: Vec<_> = columns.map(text).collect();
    format!("select=[{}]", select.join(", "))
}

/// The conjuncts of a filter.
pub(in crate::lower) fn conditions(filter: Option<&Expr>, columns: &[Column]) -> Vec<String> {
    let written = filter.and_then(guard::as_written);
    let conditions = written.iter().flat_map(conjuncts);
    conditions
        .map(|condition| text::expr(&condition, columns))
        .collect()
}

/// The windows of an operator.
fn window(window: &Window, columns: &[Column]) -> String {
    let kind = window.kind.as_str_name().trim_start_matches("WINDOW_KIND_");
    let mut meaning = format!(
        "window=[{kind}({}, size={} ms",
        columns[window.time_column].name, window.size_ms
    );
    for (what, value) in [("slide", window.slide_ms), ("offset", window.offset_ms)] {
        if value != 0 {
            meaning.push_str(&format!(", {what}={value} ms"));
        }
    }
    if window.processing_time {
        meaning.push_str(", processing time");
    }
    meaning + ")]"
}

/// The keys and calls of an aggregate.
fn aggregation(keys: &[usize], aggregates: &[Aggregate], columns: &[Column]) -> String {
    // The parts of a variance stand for it.
    let calls = aggregates
        .iter()
        .filter(|call| Variance::of(&call.function).is_none());
    let calls = calls.filter(|call| text::names(&call.arguments, columns) != FAILURE_COLUMN);
    let calls: Vec<_> = calls.map(|call| text::aggregate(call, columns)).collect();
    format!(
        ", groupBy=[{}], aggregates=[{}]",
        text::names(keys, columns),
        calls.join(", ")
    )
}

/// The window and the calls of an OVER.
pub(in crate::lower) fn over(over: &Over) -> String {
    let columns = &over.input.columns;
    let order = over.order.iter().map(|key| {
        let direction = if key.descending { " DESC" } else { "" };
        format!("{}{direction}", columns[key.column].name)
    });
    // The parts of a variance stand for it.
    let calls = over.calls.iter();
    let calls = calls.filter(|over| Variance::of(&over.call.function).is_none());
    let calls = calls.map(|over| {
        let call = text::aggregate(&over.call, columns);
        match over.call.function.as_str() {
            "ROW_NUMBER" | "RANK" | "DENSE_RANK" | "PERCENT_RANK" | "CUME_DIST" => {
                format!("{}()", over.call.function)
            }
            "NTILE" => format!("NTILE({})", over.offset),
            "LAG" | "LEAD" => format!("{call} BY {}", over.offset),
            _ => call,
        }
    });
    format!(
        "partitionBy=[{}], orderBy=[{}], window=[{}], calls=[{}]",
        text::names(&over.partition, columns),
        order.collect::<Vec<_>>().join(", "),
        frame_text(over.frame),
        calls.collect::<Vec<_>>().join(", ")
    )
}

fn frame_text(frame: Frame) -> String {
    let (units, unit) = match frame.units {
        FrameUnits::Rows => ("ROWS", String::new()),
        FrameUnits::Range => ("RANGE", " ms".to_owned()),
        FrameUnits::Numbers(0) => ("RANGE", String::new()),
        FrameUnits::Numbers(scale) => ("RANGE", format!("E-{scale}")),
    };
    let bound = |bound: FrameBound| match bound {
        FrameBound::UnboundedPreceding => "UNBOUNDED PRECEDING".to_owned(),
        FrameBound::Preceding(distance) => format!("{distance}{unit} PRECEDING"),
        FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
        FrameBound::Following(distance) => format!("{distance}{unit} FOLLOWING"),
        FrameBound::UnboundedFollowing => "UNBOUNDED FOLLOWING".to_owned(),
    };
    format!(
        "{units} BETWEEN {} AND {}",
        bound(frame.start),
        bound(frame.end)
    )
}

fn time_zone(zone: &str) -> String {
    match zone {
        "" => String::new(),
        zone => format!(", timeZone=[{zone}]"),
    }
}

/// The rest of a join's condition, as part of its identity.
fn residual(condition: Option<&Expr>, columns: &[Column]) -> String {
    match condition.and_then(guard::as_written) {
        Some(condition) => format!(", where=[{}]", text::expr(&condition, columns)),
        None => String::new(),
    }
}

/// The kind and the keys, in words.
fn join_keys(join: &Join) -> String {
    let keys = join.left_keys.iter().zip(&join.right_keys);
    let equalities = keys.zip(&join.null_safe).map(|((left, right), null_safe)| {
        let equals = match null_safe {
            true => "IS NOT DISTINCT FROM",
            false => "=",
        };
        format!(
            "{} {equals} {}",
            join.left.columns[*left].name, join.right.columns[*right].name
        )
    });
    format!(
        "type=[{}], on=[{}]",
        join.kind.as_str_name().trim_start_matches("JOIN_KIND_"),
        equalities.collect::<Vec<_>>().join(" AND ")
    )
}

fn order_text(order: &[SortKey], columns: &[Column]) -> String {
    let key = |key: &SortKey| {
        let direction = if key.descending { "DESC" } else { "ASC" };
        let nulls = match key.nulls_first == key.descending {
            true if key.nulls_first => " NULLS FIRST",
            true => " NULLS LAST",
            false => "",
        };
        format!("{} {direction}{nulls}", columns[key.column].name)
    };
    order.iter().map(key).collect::<Vec<_>>().join(", ")
}

pub(in crate::lower) fn table(name: &str, connector: &str) -> String {
    format!("{name} {connector}")
}

pub(in crate::lower) fn window_assign(assigned: &Window, columns: &[Column], zone: &str) -> String {
    window(assigned, columns) + &time_zone(zone)
}

pub(in crate::lower) fn window_aggregate(
    spec: &v1::WindowAggregate,
    source: &WindowSource,
    (keys, calls): (&[usize], &[Aggregate]),
    columns: &[Column],
) -> String {
    let window = match source {
        WindowSource::Assign(assigned) => window(assigned, columns),
        WindowSource::Attached { .. } => "window=[attached]".to_owned(),
    };
    let emit = match spec.firing.map(|firing| firing.early_delay_ms) {
        Some(Some(_)) => ", emit=[early]",
        Some(None) => ", emit=[late]",
        None => "",
    };
    window + &time_zone(&spec.time_zone) + emit + &aggregation(keys, calls, columns)
}

pub(in crate::lower) fn group_aggregate(
    keys: &[usize],
    calls: &[Aggregate],
    columns: &[Column],
) -> String {
    aggregation(keys, calls, columns)
        .trim_start_matches(", ")
        .to_owned()
}

pub(in crate::lower) fn join(join: &Join, columns: &[Column]) -> String {
    let bounds = match &join.shape {
        JoinShape::Interval(interval) => format!(
            ", from=[{} ms], to=[{} ms]",
            interval.lower_ms, interval.upper_ms
        ),
        JoinShape::Current(_) => ", asOf=[PROCTIME]".to_owned(),
        _ => String::new(),
    };
    join_keys(join) + &residual(join.condition.as_ref(), columns) + &bounds
}

pub(in crate::lower) fn multi_join(
    keys: &[String],
    condition: Option<&Expr>,
    columns: &[Column],
) -> String {
    format!(
        "type=[INNER], on=[{}]{}",
        keys.join(" = "),
        residual(condition, columns)
    )
}

pub(in crate::lower) fn lookup_join(join: &Join, scan: &Scan, columns: &[Column]) -> String {
    let mut meaning = format!("table=[{}], {}", scan.table.name, join_keys(join));
    if let Some(filter) = scan.filter.as_ref().and_then(guard::as_written) {
        let filter = text::expr(&filter, &join.right.columns);
        meaning.push_str(&format!(", found=[{filter}]"));
    }
    meaning.push_str(&residual(join.condition.as_ref(), columns));
    meaning
}

pub(in crate::lower) fn unnest(unnest: &Unnest, output: &[Column]) -> String {
    let collection = &unnest.input.columns[unnest.collection];
    let mut meaning = format!("collection=[{}]", collection.name);
    if unnest.outer {
        meaning.push_str(", joinType=[LEFT]");
    }
    if unnest.with_ordinality {
        meaning.push_str(", withOrdinality=[true]");
    }
    meaning + &residual(unnest.condition.as_ref(), output)
}

pub(in crate::lower) fn conversion(conversion: &ChangelogConversion, output: &[Column]) -> String {
    let column = match conversion.from {
        Some(place) => &conversion.input.columns[place],
        None => &output[0],
    };
    let codes = conversion.codes.iter().map(|(code, kind)| {
        let known = KINDS.iter().find(|(_, known)| known == kind);
        format!("{code}={}", known.map_or("", |(name, _)| *name))
    });
    format!(
        "op=[{}], codes=[{}]",
        column.name,
        Vec::from_iter(codes).join(", ")
    )
}

pub(in crate::lower) fn normalize(key: &[usize], columns: &[Column]) -> String {
    format!("key=[{}]", text::names(key, columns))
}

pub(in crate::lower) fn deduplicate(rank: &Rank, time: Option<usize>, keep_last: bool) -> String {
    let columns = &rank.input.columns;
    format!(
        "keep=[{}Row], key=[{}], order=[{}]",
        if keep_last { "Last" } else { "First" },
        text::names(&rank.partition, columns),
        if time.is_some() {
            "ROWTIME"
        } else {
            "PROCTIME"
        }
    )
}

pub(in crate::lower) fn rank(rank: &Rank) -> String {
    let columns = &rank.input.columns;
    let end_text = match rank.end {
        RankEnd::Constant(end) => end.to_string(),
        RankEnd::Column(column) => columns[column].name.clone(),
    };
    format!(
        "strategy=[{}], rankType=[ROW_NUMBER], rankStart={}, rankEnd={end_text}, partitionBy=[{}], orderBy=[{}]",
        if rank.input.updating {
            "Retract"
        } else {
            "AppendFast"
        },
        rank.start,
        text::names(&rank.partition, columns),
        order_text(&rank.order, columns),
    )
}

pub(in crate::lower) fn sort(sort: &Sort) -> String {
    format!("orderBy=[{}]", order_text(&sort.order, &sort.input.columns))
}

pub(in crate::lower) fn python(op: &PythonOp) -> String {
    let calls = op
        .calls
        .all()
        .iter()
        .map(|call| text::call(call, &op.input.columns));
    let calls = Vec::from_iter(calls).join(", ");
    match op.calls {
        Calls::Scalar(_) => format!("calls=[{calls}]"),
        Calls::Table { outer: false, .. } => format!("call=[{calls}]"),
        Calls::Table { outer: true, .. } => format!("call=[{calls}], joinType=[LEFT]"),
    }
}

pub(in crate::lower) fn match_recognize(matching: &MatchRecognize) -> String {
    let columns = &matching.input.columns;
    let values: Vec<String> = matching
        .values
        .iter()
        .map(|value| value_text(matching, value))
        .collect();
    let named = |text: String| {
        // The highest first: '$1' is the beginning of '$10'.
        let numbered = values.iter().enumerate().rev();
        numbered.fold(text, |text, (index, value)| {
            text.replace(&format!("${index}"), value)
        })
    };
    let pattern: Vec<String> = matching.variables.iter().map(quantified).collect();
    let defined = matching.variables.iter().filter_map(|variable| {
        let condition = text::expr(variable.condition.as_ref()?, &matching.value_columns);
        Some(format!("{}=[{}]", variable.name, named(condition)))
    });
    let measures = matching
        .measures
        .iter()
        .map(|measure| named(text::expr(measure, &matching.value_columns)));
    let skip = match matching.skip {
        (Skip::PastLastRow, _) => "PAST LAST ROW".to_owned(),
        (Skip::ToFirst, variable) => format!("TO FIRST {}", matching.variables[variable].name),
        (Skip::ToLast, variable) => format!("TO LAST {}", matching.variables[variable].name),
        _ => "TO NEXT ROW".to_owned(),
    };
    let within = match matching.within_ms {
        0 => String::new(),
        ms => format!(" WITHIN {ms} ms"),
    };
    format!(
        "partitionBy=[{}], pattern=[{}{within}], define=[{}], measures=[{}], after=[SKIP {skip}]",
        text::names(&matching.partition, columns),
        pattern.join(" "),
        defined.collect::<Vec<_>>().join(", "),
        measures.collect::<Vec<_>>().join(", "),
    )
}

fn quantified(variable: &PatternVariable) -> String {
    let quantifier = match (variable.min, variable.max) {
        (1, Some(1)) => String::new(),
        (0, Some(1)) => "?".to_owned(),
        (0, None) => "*".to_owned(),
        (1, None) => "+".to_owned(),
        (min, None) => format!("{{{min},}}"),
        (min, Some(max)) if min == max => format!("{{{min}}}"),
        (min, Some(max)) => format!("{{{min},{max}}}"),
    };
    let is_exact = variable.max == Some(variable.min) || variable.max == Some(1);
    let reluctant = if variable.greedy || is_exact { "" } else { "?" };
    format!("{}{quantifier}{reluctant}", variable.name)
}

fn value_text(matching: &MatchRecognize, value: &MatchValue) -> String {
    let variable = value
        .variable
        .map_or("*", |variable| &matching.variables[variable].name);
    let column = value
        .column
        .map_or("*", |column| &matching.input.columns[column].name);
    match value.pick {
        Pick::First => format!("FIRST({variable}.{column}, {})", value.offset),
        Pick::Last => format!("LAST({variable}.{column}, {})", value.offset),
        _ => format!("{}({variable}.{column})", value.function),
    }
}
