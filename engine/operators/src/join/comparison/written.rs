//! Finds the comparisons between the two inputs in a stored join condition.

use weir_expr::functions::attempt::EARLY;
use weir_proto::v1;
use weir_proto::v1::expression_node::{Binary, Kind, Unary, literal};

/// How a left value may relate to a right one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Relation {
    pub less: bool,
    pub equal: bool,
    pub greater: bool,
}

impl Relation {
    pub const EQUAL: Self = Self {
        less: false,
        equal: true,
        greater: false,
    };

    fn of(operator: Binary) -> Option<Self> {
        let (less, equal, greater) = match operator {
            Binary::Equal => (false, true, false),
            Binary::NotEqual => (true, false, true),
            Binary::Less => (true, false, false),
            Binary::LessOrEqual => (true, true, false),
            Binary::Greater => (false, false, true),
            Binary::GreaterOrEqual => (false, true, true),
            _ => return None,
        };
        Some(Self {
            less,
            equal,
            greater,
        })
    }

    /// The evaluator negates a comparison in the same way, also for NaN.
    fn negated(self) -> Self {
        Self {
            less: !self.less,
            equal: !self.equal,
            greater: !self.greater,
        }
    }

    pub fn mirrored(self) -> Self {
        Self {
            less: self.greater,
            greater: self.less,
            ..self
        }
    }
}

/// A conjunct that compares the inputs.
pub struct Written<'a> {
    pub relation: Relation,
    /// Only an equality can have several.
    pub pairs: Vec<Pair<'a>>,
    /// It is followed by IS NOT FALSE.
    pub null_matches: bool,
}

/// A comparison of two operands.
pub struct Pair<'a> {
    pub tree: Tree<'a>,
    /// The first operand is that of the right input.
    pub is_mirrored: bool,
}

/// The nodes of a subexpression, with its root last.
#[derive(Clone, Copy)]
pub struct Tree<'a>(pub &'a [v1::ExpressionNode]);

impl<'a> Tree<'a> {
    pub fn conjuncts(self) -> Vec<Self> {
        match self.binary() {
            Some(Binary::And) => (self.operands().into_iter())
                .flat_map(Self::conjuncts)
                .collect(),
            _ => vec![self],
        }
    }

    /// The condition within one that also holds where it fails.
    pub fn within_early(self) -> Option<Self> {
        self.operands().pop().filter(|_| self.calls(EARLY))
    }

    /// `width` is the number of left columns.
    pub fn comparison(self, width: u32) -> Option<Written<'a>> {
        let tested = self.tested_by_is_not_false();
        let parts = tested.unwrap_or(self).conjuncts().into_iter();
        let parts: Vec<_> = parts
            .map(|part| part.compared(width))
            .collect::<Option<_>>()?;
        let (relations, pairs): (Vec<Relation>, Vec<_>) = parts.into_iter().unzip();
        let is_equality = relations
            .iter()
            .all(|relation| *relation == Relation::EQUAL);
        let relation = *relations.first()?;
        (relations.len() == 1 || is_equality).then_some(Written {
            relation,
            pairs,
            null_matches: tested.is_some(),
        })
    }

    /// `whole` is the expression that it is a part of.
    pub fn detached(self, whole: &v1::Expression) -> v1::Expr {
        let nodes = self.0.to_vec();
        let types = whole.types.clone();
        v1::Expr {
            expression: Some(v1::Expression { nodes, types }),
            ..v1::Expr::default()
        }
    }

    pub fn calls(self, function: &str) -> bool {
        matches!(self.root(), Some(Kind::Call(call)) if call.function == function)
    }

    pub fn columns(self) -> impl Iterator<Item = u32> {
        self.0.iter().filter_map(|node| match &node.kind {
            Some(Kind::Column(column)) => Some(column.index),
            _ => None,
        })
    }

    fn compared(self, width: u32) -> Option<(Relation, Pair<'a>)> {
        match *self.operands().as_slice() {
            [operand] if self.root() == Some(&Kind::Unary(Unary::Not.into())) => {
                let (relation, pair) = operand.compared(width)?;
                Some((relation.negated(), pair))
            }
            [first, second] => {
                let relation = Relation::of(self.binary()?)?;
                let (relation, is_mirrored) = match (first.input(width)?, second.input(width)?) {
                    (0, 1) => (relation, false),
                    (1, 0) => (relation.mirrored(), true),
                    _ => return None,
                };
                let tree = self;
                Some((relation, Pair { tree, is_mirrored }))
            }
            _ => None,
        }
    }

    /// IS NOT FALSE is stored as IS DISTINCT FROM FALSE.
    fn tested_by_is_not_false(self) -> Option<Self> {
        let [tested, constant]: [Self; 2] = self.operands().try_into().ok()?;
        let is_false = matches!(constant.root(),
            Some(Kind::Literal(stored)) if stored.value == Some(literal::Value::Boolean(false)));
        (is_false && self.binary() == Some(Binary::IsDistinctFrom)).then_some(tested)
    }

    /// `None` if it reads both inputs or neither.
    fn input(self, width: u32) -> Option<usize> {
        let mut inputs = self.columns().map(|column| usize::from(column >= width));
        let first = inputs.next()?;
        inputs.all(|input| input == first).then_some(first)
    }

    fn root(self) -> Option<&'a Kind> {
        self.0.last()?.kind.as_ref()
    }

    fn binary(self) -> Option<Binary> {
        match self.root()? {
            Kind::Binary(operator) => Binary::try_from(*operator).ok(),
            _ => None,
        }
    }

    pub fn operands(self) -> Vec<Self> {
        let mut rest = &self.0[..self.0.len().saturating_sub(1)];
        let mut operands = Vec::new();
        loop {
            let mut missing = 1;
            let is_first = |node: &v1::ExpressionNode| {
                missing = missing + node.operands - 1;
                missing == 0
            };
            let Some(start) = rest.iter().rposition(is_first) else {
                operands.reverse();
                return operands;
            };
            operands.push(Self(&rest[start..]));
            rest = &rest[..start];
        }
    }
}
