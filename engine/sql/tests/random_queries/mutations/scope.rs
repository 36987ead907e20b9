//! The columns that a SELECT can name, and random expressions over them.
//!
//! The list is a guess from the syntax. A wrong one gives a script that does not plan.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use sqlparser::ast::{Expr, Query, Select, SetExpr, TableFactor, Value};
use weir_dataflow::types::LogicalType;

use super::script::{Script, fields};
use super::syntax::{alias, column_name, each_own_expr, factors, item_name, mentions, qualifier};
use super::types::{Family, each_field};

#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    pub text: String,
    pub name: String,
    pub family: Family,
}

pub struct Scope {
    pub columns: Vec<Column>,
    /// By the name of a column or field of any table.
    types: BTreeMap<String, LogicalType>,
}

/// The names of a query's columns, and whether it has more.
fn outputs(query: &Query) -> (Vec<String>, bool) {
    let mut body = &*query.body;
    while let SetExpr::SetOperation { left, .. } = body {
        body = left;
    }
    let SetExpr::Select(select) = body else {
        return (Vec::new(), true);
    };
    let names = select.projection.iter().filter_map(item_name);
    let names = Vec::from_iter(names.map(ToString::to_string));
    let has_more = names.len() < select.projection.len();
    (names, has_more)
}

pub fn columns_of(factor: &mut TableFactor, script: &Script) -> Vec<String> {
    if let Some(alias) = alias(factor).filter(|alias| !alias.columns.is_empty()) {
        return alias
            .columns
            .iter()
            .map(|column| column.name.to_string())
            .collect();
    }
    let (mut names, has_more) = match factor {
        TableFactor::Derived { subquery, .. } => outputs(subquery),
        _ => (Vec::new(), true),
    };
    if has_more {
        let text = factor.to_string();
        let is_read = |name: &dyn ToString| mentions(&text, name.to_string().trim_matches('`'));
        for table in script.tables.iter().filter(|table| is_read(&table.name)) {
            names.extend(table.columns.iter().map(|column| column.name.to_string()));
        }
        for view in script.views.iter().filter(|view| is_read(&view.name)) {
            names.extend(outputs(&view.query).0);
        }
    }
    names
}

pub fn literal(family: Family, random: &mut SmallRng) -> &'static str {
    let literals: &[&str] = match family {
        Family::Number => &["0", "1", "2", "-1", "10", "60", "1.5", "1e0", "3000000000"],
        Family::Text => &["''", "'a'", "'b'", "' '", "'12'"],
        Family::Time => &["TIMESTAMP '2024-01-01 00:00:10'"],
        Family::Truth => &["TRUE", "FALSE"],
        Family::Other => &["NULL"],
    };
    literals.choose(random).unwrap()
}

impl Scope {
    pub fn new(select: &mut Select, script: &Script) -> Self {
        let mut scope = Self {
            columns: Vec::new(),
            types: BTreeMap::new(),
        };
        let declared = script
            .tables
            .iter()
            .flat_map(fields)
            .map(|(name, field)| (&name.value, field));
        let written = script
            .sink
            .columns
            .iter()
            .map(|(name, field)| (name, field));
        for (name, field) in declared.chain(written) {
            each_field(name, field, &mut |name, field| {
                let known = scope.types.entry(name.to_owned());
                known.or_insert_with(|| field.logical_type.clone());
            });
        }
        let factors = factors(select);
        let is_join = factors.len() > 1;
        for factor in factors {
            let is_qualified = is_join || alias(factor).is_some();
            let prefix = qualifier(factor).filter(|_| is_qualified);
            let prefix = prefix.map_or(String::new(), |prefix| prefix + ".");
            for name in columns_of(factor, script) {
                scope.add(format!("{prefix}{name}"), name.trim_matches('`'));
            }
        }
        let mut add_named = |expr: &mut Expr| {
            if let Some(name) = column_name(expr) {
                scope.add(expr.to_string(), &name.value);
            }
        };
        each_own_expr(&mut select.projection, &mut add_named);
        each_own_expr(&mut select.selection, &mut add_named);
        scope
    }

    fn add(&mut self, text: String, name: &str) {
        if self.columns.iter().any(|column| column.text == text) {
            return;
        }
        if let Some(LogicalType::Row(fields)) = self.types.get(name).cloned() {
            for (field, _) in fields.iter().filter(|(field, _)| field != name) {
                self.add(format!("{text}.`{field}`"), field);
            }
        }
        self.columns.push(Column {
            text,
            name: name.to_owned(),
            family: self.family_of_name(name),
        });
    }

    pub fn type_of(&self, name: &str) -> Option<&LogicalType> {
        self.types.get(name)
    }

    fn family_of_name(&self, name: &str) -> Family {
        self.type_of(name).map_or(Family::Number, Family::of)
    }

    pub fn family(&self, expr: &Expr) -> Family {
        match expr {
            Expr::Value(value) if matches!(value.value, Value::SingleQuotedString(_)) => {
                Family::Text
            }
            _ => column_name(expr).map_or(Family::Number, |name| self.family_of_name(&name.value)),
        }
    }

    pub fn column_of(&self, family: Family, random: &mut SmallRng) -> Option<&Column> {
        let columns = Vec::from_iter(self.columns.iter().filter(|column| column.family == family));
        columns.choose(random).copied()
    }

    /// A column or a literal.
    fn operand(&self, family: Family, random: &mut SmallRng) -> String {
        match self.column_of(family, random) {
            Some(column) if random.random_bool(0.4) => column.text.clone(),
            _ => literal(family, random).to_owned(),
        }
    }

    /// A call or an operation with `text` as an operand.
    pub fn applied(&self, text: &str, family: Family, random: &mut SmallRng) -> String {
        let own: &[&str] = match family {
            Family::Number => &[
                "($ + #)",
                "($ * #)",
                "($ - #)",
                "($ / 2)",
                "(- $)",
                "ABS($)",
                "FLOOR($)",
                "ROUND($, 1)",
                "MOD($, 2)",
                "CAST($ AS @)",
                "CAST($ AS @)",
                "TRY_CAST($ AS @)",
            ],
            Family::Text => &[
                "($ || #)",
                "UPPER($)",
                "CHAR_LENGTH($)",
                "SUBSTRING($, 1, 1)",
                "CAST($ AS @)",
                "TRY_CAST($ AS INT)",
            ],
            Family::Time => &[
                "CAST($ AS @)",
                "FLOOR($ TO SECOND)",
                "($ + INTERVAL '1' SECOND)",
                "DATE_FORMAT($, 'mm:ss.SSSSSS')",
            ],
            Family::Truth => &["(NOT $)", "($ IS TRUE)", "($ OR #)"],
            Family::Other => &["JSON_STRING($)", "CAST($ AS STRING)", "($ IS NULL)"],
        };
        let common: &[&str] = &[
            "COALESCE($, #)",
            "COALESCE($, #)",
            "NULLIF($, #)",
            "CASE WHEN $ IS NULL THEN # ELSE $ END",
            "CAST($ AS STRING)",
            "HASH_CODE($)",
            "MD5(JSON_STRING($))",
            "MAP['a', $, 'b', #]",
            "ARRAY[$, #]",
            "ROW($, #)",
        ];
        let templates = if random.random() { own } else { common };
        let template = templates.choose(random).unwrap();
        template
            .replace('@', &family.random_type(random).to_string())
            .replace('#', &self.operand(family, random))
            .replace('$', text)
    }

    pub fn value(&self, random: &mut SmallRng) -> Option<String> {
        let column = self.columns.choose(random)?;
        Some(match random.random_range(0..10) {
            0 => literal(column.family, random).to_owned(),
            1..5 => self.applied(&column.text, column.family, random),
            _ => column.text.clone(),
        })
    }

    pub fn aggregate(&self, random: &mut SmallRng) -> Option<String> {
        let column = self.columns.choose(random)?;
        let functions = [
            "COUNT(",
            "MIN(",
            "MAX(",
            "COUNT(DISTINCT ",
            "LAST_VALUE(",
            "SUM(",
            "SUM(",
            "AVG(",
        ];
        let usable = if column.family == Family::Number {
            8
        } else {
            5
        };
        let function = functions[..usable].choose(random)?;
        Some(match random.random_range(0..6) {
            0 => "COUNT(*)".to_owned(),
            1 => format!(
                "{function}{})",
                self.applied(&column.text, column.family, random)
            ),
            _ => format!("{function}{})", column.text),
        })
    }

    pub fn condition(&self, random: &mut SmallRng) -> Option<String> {
        self.condition_on(self.columns.choose(random)?, random)
    }

    pub fn condition_on(&self, column: &Column, random: &mut SmallRng) -> Option<String> {
        let tests = [
            "> #",
            "> #",
            "< #",
            "= #",
            "<> #",
            "IN (#, #)",
            "IS NOT NULL",
        ];
        let test = tests
            .choose(random)?
            .replacen('#', &self.operand(column.family, random), 1);
        Some(format!(
            "{} {}",
            column.text,
            test.replace('#', literal(column.family, random))
        ))
    }
}
