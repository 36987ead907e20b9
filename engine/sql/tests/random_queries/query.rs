//! Random queries.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;

use super::expr::{Call, Condition, Scalar};
use super::tables::{COLUMNS, EVENTS, TABLES};
use super::value::Type;

/// A query; its columns are `c0`, `c1` ...
#[derive(Debug, Clone)]
pub struct Query {
    pub types: Vec<Type>,
    pub op: Op,
}

#[derive(Debug, Clone)]
pub enum Op {
    Table(&'static str),
    /// With its metadata column.
    Captured(&'static str),
    Select {
        input: Box<Query>,
        filter: Option<Condition>,
        columns: Vec<Scalar>,
    },
    Aggregate {
        input: Box<Query>,
        keys: Vec<usize>,
        calls: Vec<Call>,
    },
    Join {
        kind: Join,
        sides: Box<[Query; 2]>,
        /// Columns that are to be equal.
        keys: Vec<(usize, usize)>,
        /// Over the left columns and then the right ones.
        condition: Option<Condition>,
    },
    /// IN and NOT IN.
    In {
        sides: Box<[Query; 2]>,
        columns: (usize, usize),
        negated: bool,
    },
    TopN {
        input: Box<Query>,
        partition: Vec<usize>,
        order: Vec<Key>,
        range: (usize, usize),
        with_number: bool,
    },
    /// The first or the last event of each key, by event time.
    Deduplicate {
        key: usize,
        last: bool,
    },
    /// Of events, in the order of their time.
    Over {
        partition: Vec<usize>,
        frame: Frame,
        calls: Vec<Call>,
    },
    /// In the order of a column.
    SortedOver {
        input: Box<Query>,
        partition: Vec<usize>,
        column: usize,
        calls: Vec<Call>,
    },
    Set {
        operator: &'static str,
        sides: Box<[Query; 2]>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Join {
    Inner,
    Left,
    Right,
    Full,
    Semi,
    Anti,
}

/// What a Top-N sorts by.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    pub column: usize,
    pub descending: bool,
    pub nulls_first: Option<bool>,
}

impl Key {
    pub fn sql(&self) -> String {
        let direction = if self.descending { " DESC" } else { "" };
        let nulls = match self.nulls_first {
            Some(true) => " NULLS FIRST",
            Some(false) => " NULLS LAST",
            None => "",
        };
        format!("c{}{direction}{nulls}", self.column)
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Frame {
    Rows(Option<usize>),
    /// Milliseconds.
    Range(Option<i64>),
}

fn some_columns(random: &mut SmallRng, of: usize, most: usize) -> Vec<usize> {
    let mut columns: Vec<usize> = (0..of).collect();
    columns.shuffle(random);
    columns.truncate(random.random_range(0..=most.min(of)));
    columns
}

fn calls(random: &mut SmallRng, types: &[Type], plain: bool) -> Vec<Call> {
    let one = |random: &mut SmallRng| match plain {
        true => Call::plain(random, types),
        false => Call::random(random, types),
    };
    let count = random.random_range(1..4);
    (0..count).map(|_| one(random)).collect()
}

impl Query {
    /// `depth`: how many operators stand above each other at most; `joins`: how many of them multiply rows.
    pub fn random(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        if depth == 0 {
            return Self::table(TABLES[random.random_range(0..TABLES.len())]);
        }
        match random.random_range(0..17) {
            0..=3 => Self::aggregate(random, depth, joins),
            4..=7 if joins > 0 => Self::join(random, depth, joins - 1),
            8 => Self::is_in(random, depth, joins),
            9..=10 => Self::top(random, depth, joins),
            11 => Self::deduplicate(random),
            12 => Self::over(random),
            13 => Self::sorted_over(random, depth, joins),
            14 => Self::set(random, depth, joins),
            _ => Self::select(random, depth, joins),
        }
    }

    pub fn table(name: &'static str) -> Self {
        Self {
            types: COLUMNS.map(|(_, of)| of).into(),
            op: Op::Table(name),
        }
    }

    fn input(random: &mut SmallRng, depth: u32, joins: u32) -> Box<Self> {
        Box::new(Self::random(random, depth - 1, joins))
    }

    fn sides(random: &mut SmallRng, depth: u32, joins: u32) -> Box<[Self; 2]> {
        let mut side = || Self::random(random, depth - 1, joins);
        Box::new([side(), side()])
    }

    fn select(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let input = Self::input(random, depth, joins);
        let columns: Vec<_> = (0..random.random_range(1..5))
            .map(|_| Scalar::random(random, &input.types))
            .collect();
        let filter = random
            .random::<bool>()
            .then(|| Condition::random(random, &input.types, 2));
        input.project(columns, filter)
    }

    fn aggregate(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let input = Self::input(random, depth, joins);
        let keys = some_columns(random, input.types.len(), 2);
        let calls = calls(random, &input.types, false);
        let of_keys = keys.iter().map(|key| input.types[*key]);
        Self {
            types: of_keys
                .chain(calls.iter().map(|call| call.of(&input.types)))
                .collect(),
            op: Op::Aggregate { input, keys, calls },
        }
    }

    fn join(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        use Join::*;
        let sides = Self::sides(random, depth, joins);
        let [left, right] = [&sides[0].types, &sides[1].types];
        let mut keys = Vec::new();
        for (at, of) in left.iter().enumerate() {
            let same = right.iter().position(|other| other == of);
            if let Some(other) = same.filter(|_| keys.is_empty() || random.random_range(0..4) == 0)
            {
                keys.push((at, other));
            }
        }
        let mut kind = [Inner, Left, Right, Full, Semi, Anti][random.random_range(0..6)];
        if keys.is_empty() {
            kind = Inner;
        }
        let both = [left.as_slice(), right].concat();
        let condition =
            (random.random_range(0..3) == 0).then(|| Condition::random(random, &both, 1));
        Self {
            types: match kind {
                Semi | Anti => left.clone(),
                _ => both,
            },
            op: Op::Join {
                kind,
                sides,
                keys,
                condition,
            },
        }
    }

    fn is_in(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let sides = Self::sides(random, depth, joins);
        let left = random.random_range(0..sides[0].types.len());
        let of = sides[0].types[left];
        let Some(right) = sides[1].types.iter().position(|other| *other == of) else {
            return sides[0].clone();
        };
        Self {
            types: sides[0].types.clone(),
            op: Op::In {
                sides,
                columns: (left, right),
                negated: random.random(),
            },
        }
    }

    fn top(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let input = Self::input(random, depth, joins);
        let mut types = input.types.clone();
        let partition = some_columns(random, types.len(), 2);
        // By all columns: rows that sort the same are the same.
        let mut order: Vec<usize> = (0..types.len()).collect();
        order.shuffle(random);
        let order = order.into_iter().map(|column| Key {
            column,
            descending: random.random(),
            nulls_first: (random.random_range(0..4) == 0).then(|| random.random()),
        });
        let order = order.collect();
        let from = if random.random_range(0..4) == 0 { 2 } else { 1 };
        let with_number = random.random();
        if with_number {
            types.push(Type::Int);
        }
        Self {
            types,
            op: Op::TopN {
                input,
                partition,
                order,
                range: (from, from + random.random_range(0..4)),
                with_number,
            },
        }
    }

    fn deduplicate(random: &mut SmallRng) -> Self {
        Self {
            op: Op::Deduplicate {
                key: random.random_range(0..COLUMNS.len()),
                last: random.random(),
            },
            ..Self::table(EVENTS)
        }
    }

    fn over(random: &mut SmallRng) -> Self {
        let mut types = COLUMNS.map(|(_, of)| of).to_vec();
        let calls = calls(random, &types, true);
        let frame = match random.random_range(0..4) {
            0 => Frame::Rows(None),
            1 => Frame::Rows(Some(random.random_range(0..4))),
            2 => Frame::Range(None),
            _ => Frame::Range(Some(random.random_range(1..4) * 500)),
        };
        types.extend(calls.iter().map(|call| call.of(&COLUMNS.map(|(_, of)| of))));
        Self {
            types,
            op: Op::Over {
                partition: some_columns(random, COLUMNS.len(), 1),
                frame,
                calls,
            },
        }
    }

    fn sorted_over(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let input = Self::input(random, depth, joins);
        let calls = calls(random, &input.types, true);
        let added = calls.iter().map(|call| call.of(&input.types));
        Self {
            types: input.types.iter().copied().chain(added).collect(),
            op: Op::SortedOver {
                partition: some_columns(random, input.types.len(), 1),
                column: random.random_range(0..input.types.len()),
                input,
                calls,
            },
        }
    }

    fn set(random: &mut SmallRng, depth: u32, joins: u32) -> Self {
        let mut sides = Self::sides(random, depth, joins);
        // The same columns on both sides: those of a type that the other side has, too.
        let types = sides[0].types.clone();
        let shaped: Option<Vec<Scalar>> = types
            .iter()
            .map(|of| sides[1].types.iter().position(|other| other == of))
            .map(|column| column.map(Scalar::Column))
            .collect();
        let Some(columns) = shaped else {
            return sides[0].clone();
        };
        sides[1] = Self {
            types: types.clone(),
            op: Op::Select {
                input: Box::new(sides[1].clone()),
                filter: None,
                columns,
            },
        };
        let operators = [
            "UNION ALL",
            "UNION",
            "INTERSECT",
            "INTERSECT ALL",
            "EXCEPT",
            "EXCEPT ALL",
        ];
        Self {
            types,
            op: Op::Set {
                operator: operators[random.random_range(0..operators.len())],
                sides,
            },
        }
    }

    /// The tables that are read.
    pub fn tables(&self) -> BTreeSet<&'static str> {
        match &self.op {
            Op::Table(name) | Op::Captured(name) => BTreeSet::from([*name]),
            Op::Deduplicate { .. } | Op::Over { .. } => BTreeSet::from([EVENTS]),
            _ => self.inputs().into_iter().flat_map(Self::tables).collect(),
        }
    }

    /// The result is complete only when the watermark has passed everything.
    pub fn waits(&self) -> bool {
        match &self.op {
            Op::Deduplicate { last, .. } => !last,
            Op::Over { .. } => true,
            // Its row for no rows may come only at the end.
            Op::Aggregate { keys, .. } if keys.is_empty() => true,
            _ => self.inputs().into_iter().any(Self::waits),
        }
    }

    pub fn project(self, columns: Vec<Scalar>, filter: Option<Condition>) -> Self {
        Self {
            types: columns
                .iter()
                .map(|column| column.of(&self.types))
                .collect(),
            op: Op::Select {
                input: Box::new(self),
                filter,
                columns,
            },
        }
    }

    fn inputs(&self) -> Vec<&Self> {
        match &self.op {
            Op::Table(_) | Op::Captured(_) | Op::Deduplicate { .. } | Op::Over { .. } => Vec::new(),
            Op::Select { input, .. }
            | Op::Aggregate { input, .. }
            | Op::TopN { input, .. }
            | Op::SortedOver { input, .. } => vec![input],
            Op::Join { sides, .. } | Op::In { sides, .. } | Op::Set { sides, .. } => {
                sides.iter().collect()
            }
        }
    }
}
