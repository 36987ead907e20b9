//! A column as a typed expression tree over the columns of the source or stateful operator before it.
//!
//! Two digests are derived from a tree. Its [shape](Definition::shape) leaves out types and conversions, and only finds the column to
//! compare with. [`difference`] then walks both trees, and accepts nothing but a list of safe changes.

mod difference;
mod expression;
mod rewrites;

use std::collections::BTreeSet;
use std::hash::Hash;
use std::sync::Arc;

use arrow::datatypes::Field;
use weir_dataflow::types::LogicalType;
use weir_expr::width::declared_type;
use weir_proto::v1::expression_node::{Binary, Case, Unary, literal};
use xxhash_rust::xxh3::Xxh3;

use crate::fingerprint::Fingerprints;
pub(crate) use difference::{Difference, Retyping, difference, implies};
pub(crate) use expression::{columns_read, of_expression};
pub(crate) use rewrites::{field, settled};

/// Texts are cut, because resolving aliases can double the length at each operator.
const CHARACTERS_MAX: usize = 200;

/// A deeper tree keeps only its digests, so that neither walking nor dropping it can exhaust the stack.
const DEPTH_MAX: usize = 256;

pub(crate) type Digest = u128;

/// What a node makes of its operands.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    /// No expression.
    Absent,
    /// A column that a connector delivers, by its name or its metadata key.
    Read {
        name: String,
        is_metadata: bool,
        is_looked_up: bool,
    },
    /// A column of a stage's input, by its position in the earlier job.
    Input {
        input: usize,
        column: usize,
    },
    /// One that the earlier job did not have.
    NewInput {
        input: usize,
        column: usize,
    },
    Null,
    /// In decimal digits, because its type follows that of the other operand.
    Number(String),
    Literal(literal::Value),
    Unary(Unary),
    Binary(Binary),
    Case(Case),
    /// A built-in function.
    Call(String),
    /// A user-defined function. Its code has rules of its own.
    UserCall(String),
    /// What an operator computes. `spec` is its encoded message, without the columns that have become operands.
    Own {
        name: String,
        spec: Vec<u8>,
    },
    /// Selects a field by name, or groups values. The types of its operands do not affect it.
    Part(String),
    /// Gives a number another type.
    Convert,
    /// Says how its first operand is cut, rounded or compared.
    Annotation(String),
    /// A string from which the plan of a release before 0.5.0 reads a time, in another way than later ones.
    EarlierReading,
    /// Equals its first operand wherever that does not fail.
    Guard,
    /// Lets the rows on which its operand fails go on, so that a stage may store them. Elsewhere it equals the operand.
    Attempt,
    /// TRUE, or the error of its operand.
    Check,
    /// Equals its operand in the rows that pass the FILTER of an aggregate, and nothing reads the others.
    Filtered,
    /// See [`DEPTH_MAX`].
    Deep,
}

impl Op {
    /// Whether the node has the shape of its first operand.
    fn is_transparent(&self) -> bool {
        matches!(
            self,
            Self::Convert
                | Self::Annotation(_)
                | Self::Guard
                | Self::Attempt
                | Self::Filtered
                | Self::EarlierReading
        )
    }

    fn can_fail(&self) -> bool {
        matches!(self, Self::Call(name) if !["COALESCE", "__like"].contains(&name.as_str()))
    }
}

#[derive(Clone)]
struct Node {
    op: Op,
    operands: Vec<Definition>,
    data_type: Option<LogicalType>,
    shape: Digest,
    exact: Digest,
    depth: usize,
    can_fail: bool,
    /// For messages only.
    text: Arc<str>,
}

/// How a column is computed. Cloning shares the tree.
#[derive(Clone)]
pub(crate) struct Definition {
    node: Arc<Node>,
    /// Set only while a job is compared with a snapshot, as is `doubt`.
    pub past: Past,
    pub doubt: Option<Doubt>,
    /// The user-defined functions that it depends on.
    pub functions: Fingerprints,
}

/// Why an earlier record may give another result now, although the shape is the same. Only the user knows whether one does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub reason: Arc<str>,
    pub cause: Cause,
}

/// In ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// Needs no permission: earlier rows are still retracted correctly.
    Coverage,
    /// Needs no permission: it affects only results that were wrong before the edit.
    Overflow,
    /// The same record may give another value.
    Values,
    /// A table has other data.
    Location,
    /// The column probably holds something else, as after an edit of its expression.
    Redefinition,
}

impl Doubt {
    pub fn new(cause: Cause, reason: String) -> Self {
        Self {
            reason: reason.into(),
            cause,
        }
    }

    /// Whether the retraction of an earlier row can differ from that row.
    pub fn affects_retractions(&self) -> bool {
        self.cause != Cause::Coverage
    }

    pub fn worst(doubts: impl IntoIterator<Item = Self>) -> Option<Self> {
        doubts.into_iter().max_by_key(|doubt| doubt.cause)
    }
}

/// What a column holds in results that come from the restored state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Past {
    /// What its definition says.
    #[default]
    Computed,
    /// The value that it had before the edit.
    Kept,
    /// NULL, because the state does not have it.
    Null,
    /// Something else that is computed without the missing values.
    Partial,
}

impl Past {
    pub fn is_missing(self) -> bool {
        matches!(self, Self::Null | Self::Partial)
    }
}

impl Default for Definition {
    fn default() -> Self {
        Self::new(Op::Absent, Vec::new(), None, "")
    }
}

impl Definition {
    pub fn new(op: Op, operands: Vec<Self>, data_type: Option<LogicalType>, text: &str) -> Self {
        let digests = |of: fn(&Self) -> Digest| Vec::from_iter(operands.iter().map(of));
        let inner = operands.first().filter(|_| op.is_transparent());
        let depths = operands.iter().map(|operand| operand.node.depth);
        let mut node = Node {
            shape: inner.map_or_else(|| digest(&(&op, digests(Self::shape))), Self::shape),
            exact: digest(&(&op, digests(Self::exact), type_text(data_type.as_ref()))),
            depth: depths.max().map_or(0, |depth| depth + 1),
            can_fail: op.can_fail() || operands.iter().any(|operand| operand.node.can_fail),
            text: shortened(text),
            op,
            operands: Vec::new(),
            data_type,
        };
        let past = match inner {
            Some(inner) => inner.past,
            None if operands.iter().any(|operand| operand.past.is_missing()) => Past::Partial,
            None => Past::Computed,
        };
        let (doubt, functions) = inherited(&operands);
        if node.depth > DEPTH_MAX {
            (node.op, node.depth) = (Op::Deep, 0);
        } else {
            node.operands = operands;
        }
        Self {
            node: Arc::new(node),
            past,
            doubt,
            functions,
        }
    }

    /// A node that messages show as `name(operands)`.
    pub fn call(op: Op, name: &str, operands: Vec<Self>) -> Self {
        let text = format!("{name}({})", joined(&operands, ", "));
        Self::new(op, operands, None, &text)
    }

    /// See [`Op::Own`].
    pub fn own(name: &str, spec: Vec<u8>, operands: Vec<Self>) -> Self {
        let op = Op::Own {
            name: name.to_owned(),
            spec,
        };
        if operands.is_empty() && name != "COUNT" {
            Self::new(op, operands, None, name)
        } else {
            Self::call(op, name, operands)
        }
    }

    /// Values whose order matters.
    pub fn list(separator: &str, items: Vec<Self>) -> Self {
        let text = joined(&items, separator);
        Self::new(Op::Part(separator.to_owned()), items, None, &text)
    }

    /// Values whose order does not.
    pub fn set(separator: &str, mut items: Vec<Self>) -> Self {
        let text = joined(&items, separator);
        items.sort_by_key(Self::shape);
        Self::new(Op::Part(separator.to_owned()), items, None, &text)
    }

    /// A column of a stage's input. `branches` are its definitions on the paths into that.
    pub fn input(op: Op, field: &Field, branches: &[Self]) -> Self {
        let texts = Vec::from_iter(BTreeSet::from_iter(branches.iter().map(Self::text)));
        let text = match texts[..] {
            [only] => only.to_owned(),
            _ => format!("UNION({})", texts.join(", ")),
        };
        let past = match branches.first() {
            Some(first) if branches.iter().all(|branch| branch.past == first.past) => first.past,
            _ if branches.iter().any(|branch| branch.past.is_missing()) => Past::Partial,
            _ => Past::Computed,
        };
        let (doubt, functions) = inherited(branches);
        Self {
            past,
            doubt,
            functions,
            ..Self::new(op, Vec::new(), declared_type(field), &text)
        }
    }

    /// Makes it another [`Op::Input`] or [`Op::NewInput`].
    pub fn identify(&mut self, op: Op) {
        self.node = Self::new(op, Vec::new(), self.node.data_type.clone(), self.text()).node;
    }

    /// Gives it a type, unless it has one.
    pub fn or_of_type(mut self, data_type: Option<LogicalType>) -> Self {
        if self.node.data_type.is_none() {
            let node = Arc::make_mut(&mut self.node);
            node.exact = digest(&(node.exact, type_text(data_type.as_ref())));
            node.data_type = data_type;
        }
        self
    }

    pub fn shown_as(mut self, text: &str) -> Self {
        Arc::make_mut(&mut self.node).text = shortened(text);
        self
    }

    pub fn op(&self) -> &Op {
        &self.node.op
    }

    pub fn operands(&self) -> &[Self] {
        &self.node.operands
    }

    pub fn data_type(&self) -> Option<&LogicalType> {
        self.node.data_type.as_ref()
    }

    /// Of the normal form without types and conversions.
    pub fn shape(&self) -> Digest {
        self.node.shape
    }

    /// Of the whole normal form.
    pub fn exact(&self) -> Digest {
        self.node.exact
    }

    /// As SQL, more or less. Different definitions can have one text.
    pub fn text(&self) -> &str {
        &self.node.text
    }

    /// Without the conversions, annotations and guards around it.
    pub fn bare(&self) -> &Self {
        match self.operands().first() {
            Some(inner) if self.op().is_transparent() => inner.bare(),
            _ => self,
        }
    }

    pub fn is_row(&self) -> bool {
        matches!(self.op(), Op::Call(name) if name == "ROW")
    }

    /// The conditions that a row must meet to pass it as a filter.
    pub fn conjuncts(&self) -> Vec<Self> {
        let (mut found, mut seen, mut pending) = (Vec::new(), BTreeSet::new(), vec![self]);
        while let Some(next) = pending.pop() {
            if !seen.insert(next.exact()) {
                continue;
            }
            match rewrites::as_conjunction(next) {
                Some(parts) => pending.extend(parts.iter().rev()),
                None => found.push(next.clone()),
            }
        }
        found
    }

    /// The conditions whose errors it raises as a filter, apart from its conjuncts.
    pub fn checked(&self) -> Vec<Self> {
        match self.op() {
            Op::Binary(Binary::And) => self.operands().iter().flat_map(Self::checked).collect(),
            Op::Check => self.operands().iter().flat_map(Self::conjuncts).collect(),
            _ => Vec::new(),
        }
    }

    /// The operand of an [`Op::Attempt`], or itself.
    pub fn attempted(&self) -> &Self {
        match (self.op(), self.operands()) {
            (Op::Attempt, [inner]) => inner,
            _ => self,
        }
    }

    pub fn disjuncts(&self) -> &[Self] {
        match self.op() {
            Op::Binary(Binary::Or) => self.operands(),
            _ => std::slice::from_ref(self),
        }
    }
}

/// It is never stored, so it may differ between builds.
pub(crate) fn digest(value: &impl Hash) -> Digest {
    let mut hasher = Xxh3::new();
    value.hash(&mut hasher);
    hasher.digest128()
}

fn type_text(data_type: Option<&LogicalType>) -> Option<String> {
    data_type.map(LogicalType::to_string)
}

/// What a value takes over from those that it is computed from.
fn inherited(all: &[Definition]) -> (Option<Doubt>, Fingerprints) {
    (
        Doubt::worst(all.iter().filter_map(|one| one.doubt.clone())),
        all.iter().flat_map(|one| one.functions.clone()).collect(),
    )
}

fn joined(parts: &[Definition], separator: &str) -> String {
    Vec::from_iter(parts.iter().map(Definition::text)).join(separator)
}

fn shortened(text: &str) -> Arc<str> {
    match text.char_indices().nth(CHARACTERS_MAX) {
        None => text.into(),
        Some((end, _)) => format!("{}...", &text[..end]).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each level uses the one below twice, as nested views can.
    fn doubled(leaf: &str, data_type: LogicalType, levels: usize) -> Definition {
        let start = Definition::own(leaf, Vec::new(), Vec::new()).or_of_type(Some(data_type));
        (0..levels).fold(start, |below, _| {
            let data_type = below.data_type().cloned();
            rewrites::function("COALESCE", vec![below.clone(), below], data_type)
        })
    }

    #[test]
    fn repeated_doubling_stays_small_and_keeps_differences() {
        let [narrow, wide] = [LogicalType::Int, LogicalType::BigInt];
        let deep = doubled("x", narrow.clone(), 20_000);
        assert!(deep.text().len() < 2 * CHARACTERS_MAX);
        assert_ne!(deep.shape(), doubled("y", narrow.clone(), 20_000).shape());
        let widened = doubled("x", wide.clone(), 20_000);
        assert_eq!(deep.shape(), widened.shape());
        assert_eq!(difference(&deep, &widened), Some(Difference::Values));
        let [old, new] = [narrow, wide].map(|data_type| doubled("x", data_type, 100));
        assert_eq!(difference(&old, &new), None);
    }
}
