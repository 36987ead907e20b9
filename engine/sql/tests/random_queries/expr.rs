//! Expressions and aggregate calls: their SQL and what they give.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::SmallRng;

use super::value::{Row, Type, Value};

/// A condition on columns, which stand in SQL as `prefix` and their number.
#[derive(Debug, Clone)]
pub enum Condition {
    Compare(usize, &'static str, Value),
    IsNull(usize),
    IsNotNull(usize),
    NotAbove(usize, usize),
    /// `12 / (column - pole) > 0`, which fails on the pole. [`Self::random`] does not give it.
    Quotient(usize, i64),
    And(Box<Self>, Box<Self>),
    Or(Box<Self>, Box<Self>),
    Not(Box<Self>),
}

fn any_column(random: &mut SmallRng, types: &[Type]) -> usize {
    random.random_range(0..types.len())
}

fn constant(random: &mut SmallRng, of: Type) -> Value {
    match of {
        Type::Int => Value::Int(random.random_range(-1..5)),
        Type::Text => Value::Text(["a", "ab", "b"][random.random_range(0..3)].to_owned()),
    }
}

impl Condition {
    pub fn random(random: &mut SmallRng, types: &[Type], depth: u32) -> Self {
        let column = any_column(random, types);
        let deeper = |random: &mut SmallRng| Box::new(Self::random(random, types, depth - 1));
        match random.random_range(0..if depth > 0 { 9 } else { 6 }) {
            0 => Self::IsNull(column),
            1 => Self::IsNotNull(column),
            2 => match types.iter().rposition(|of| *of == types[column]) {
                Some(other) if other != column => Self::NotAbove(column, other),
                _ => Self::IsNotNull(column),
            },
            6 => Self::And(deeper(random), deeper(random)),
            7 => Self::Or(deeper(random), deeper(random)),
            8 => Self::Not(deeper(random)),
            _ => {
                let comparison = ["=", "<>", "<", ">="][random.random_range(0..4)];
                Self::Compare(column, comparison, constant(random, types[column]))
            }
        }
    }

    pub fn sql(&self, prefix: &str) -> String {
        match self {
            Self::Compare(column, comparison, value) => {
                format!("{prefix}{column} {comparison} {}", value.sql())
            }
            Self::IsNull(column) => format!("{prefix}{column} IS NULL"),
            Self::IsNotNull(column) => format!("{prefix}{column} IS NOT NULL"),
            Self::NotAbove(a, b) => format!("{prefix}{a} <= {prefix}{b}"),
            Self::Quotient(column, pole) => format!("12 / ({prefix}{column} - ({pole})) > 0"),
            Self::And(a, b) => format!("({} AND {})", a.sql(prefix), b.sql(prefix)),
            Self::Or(a, b) => format!("({} OR {})", a.sql(prefix), b.sql(prefix)),
            Self::Not(a) => format!("NOT ({})", a.sql(prefix)),
        }
    }

    /// `None` is UNKNOWN.
    pub fn holds(&self, row: &Row) -> Option<bool> {
        let known = |value: &Value| (*value != Value::Null).then_some(());
        match self {
            Self::Compare(column, comparison, value) => {
                known(&row[*column])?;
                let order = row[*column].cmp(value);
                Some(match *comparison {
                    "=" => order.is_eq(),
                    "<>" => order.is_ne(),
                    "<" => order.is_lt(),
                    _ => order.is_ge(),
                })
            }
            Self::IsNull(column) => Some(row[*column] == Value::Null),
            Self::IsNotNull(column) => Some(row[*column] != Value::Null),
            Self::NotAbove(a, b) => {
                known(&row[*a]).and(known(&row[*b]))?;
                Some(row[*a] <= row[*b])
            }
            Self::Quotient(column, pole) => Some(12 / (row[*column].int()? - pole) > 0),
            Self::And(a, b) => match (a.holds(row), b.holds(row)) {
                (Some(false), _) | (_, Some(false)) => Some(false),
                (Some(true), Some(true)) => Some(true),
                _ => None,
            },
            Self::Or(a, b) => match (a.holds(row), b.holds(row)) {
                (Some(true), _) | (_, Some(true)) => Some(true),
                (Some(false), Some(false)) => Some(false),
                _ => None,
            },
            Self::Not(a) => a.holds(row).map(|holds| !holds),
        }
    }
}

/// What a SELECT computes of a row.
#[derive(Debug, Clone)]
pub enum Scalar {
    Column(usize),
    Plus(usize, i64),
    Coalesce(usize, Value),
    /// 1, 0 or, where the condition is UNKNOWN, 0.
    Case(Condition),
    /// A number as a string.
    Text(usize),
}

impl Scalar {
    pub fn random(random: &mut SmallRng, types: &[Type]) -> Self {
        let column = any_column(random, types);
        match (random.random_range(0..10), types[column]) {
            (0, Type::Int) => Self::Plus(column, random.random_range(1..4)),
            (1, of) => Self::Coalesce(column, constant(random, of)),
            (2, _) => Self::Case(Condition::random(random, types, 0)),
            _ => Self::Column(column),
        }
    }

    pub fn of(&self, types: &[Type]) -> Type {
        match self {
            Self::Column(column) | Self::Plus(column, _) | Self::Coalesce(column, _) => {
                types[*column]
            }
            Self::Case(_) => Type::Int,
            Self::Text(_) => Type::Text,
        }
    }

    pub fn sql(&self) -> String {
        match self {
            Self::Column(column) => format!("c{column}"),
            Self::Text(column) => format!("CAST(c{column} AS STRING)"),
            Self::Plus(column, number) => format!("c{column} + {number}"),
            Self::Coalesce(column, value) => format!("COALESCE(c{column}, {})", value.sql()),
            Self::Case(condition) => {
                format!(
                    "CASE WHEN {} THEN CAST(1 AS BIGINT) ELSE 0 END",
                    condition.sql("c")
                )
            }
        }
    }

    pub fn value(&self, row: &Row) -> Value {
        match self {
            Self::Column(column) => row[*column].clone(),
            Self::Plus(column, number) => row[*column]
                .int()
                .map_or(Value::Null, |value| Value::Int(value + number)),
            Self::Text(column) => row[*column]
                .int()
                .map_or(Value::Null, |value| Value::Text(value.to_string())),
            Self::Coalesce(column, value) if row[*column] == Value::Null => value.clone(),
            Self::Coalesce(column, _) => row[*column].clone(),
            Self::Case(condition) => Value::Int((condition.holds(row) == Some(true)).into()),
        }
    }
}

/// A call of an aggregate function; without an argument COUNT(*).
#[derive(Debug, Clone)]
pub struct Call {
    function: &'static str,
    argument: Option<usize>,
    distinct: bool,
    filter: Option<Condition>,
}

impl Call {
    pub fn random(random: &mut SmallRng, types: &[Type]) -> Self {
        let column = any_column(random, types);
        let functions: &[&str] = match types[column] {
            Type::Int => &["COUNT", "SUM", "MIN", "MAX", "AVG"],
            Type::Text => &["COUNT", "MIN", "MAX"],
        };
        let function = functions[random.random_range(0..functions.len())];
        let rows = function == "COUNT" && random.random();
        Self {
            function,
            argument: (!rows).then_some(column),
            distinct: !rows && random.random_range(0..4) == 0,
            filter: (random.random_range(0..4) == 0).then(|| Condition::random(random, types, 1)),
        }
    }

    /// For OVER, which has neither DISTINCT nor FILTER here.
    pub fn plain(random: &mut SmallRng, types: &[Type]) -> Self {
        Self {
            distinct: false,
            filter: None,
            ..Self::random(random, types)
        }
    }

    pub fn of(&self, types: &[Type]) -> Type {
        match (self.function, self.argument) {
            ("MIN" | "MAX", Some(column)) => types[column],
            _ => Type::Int,
        }
    }

    pub fn sql(&self, prefix: &str) -> String {
        let argument = match self.argument {
            Some(column) => format!("{prefix}{column}"),
            None => "*".to_owned(),
        };
        let distinct = if self.distinct { "DISTINCT " } else { "" };
        let filter = match &self.filter {
            Some(filter) => format!(" FILTER (WHERE {})", filter.sql(prefix)),
            None => String::new(),
        };
        format!("{}({distinct}{argument}){filter}", self.function)
    }

    pub fn value<'a>(&self, rows: impl Iterator<Item = &'a Row>) -> Value {
        let counted = rows.filter(|row| match &self.filter {
            Some(filter) => filter.holds(row) == Some(true),
            None => true,
        });
        let Some(column) = self.argument else {
            return Value::Int(counted.count() as i64);
        };
        let mut values: Vec<&Value> = counted.map(|row| &row[column]).collect();
        values.retain(|value| **value != Value::Null);
        if self.distinct {
            values = values
                .into_iter()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect();
        }
        let sum = || values.iter().filter_map(|value| value.int()).sum::<i64>();
        match (self.function, values.len() as i64) {
            ("COUNT", count) => Value::Int(count),
            (_, 0) => Value::Null,
            ("SUM", _) => Value::Int(sum()),
            ("AVG", count) => Value::Int(sum() / count),
            ("MIN", _) => (*values.iter().min().unwrap()).clone(),
            _ => (*values.iter().max().unwrap()).clone(),
        }
    }
}
