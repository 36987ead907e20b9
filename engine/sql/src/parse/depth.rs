//! Bounds the depth of the syntax tree before it is built. sqlparser limits nesting, but reads a
//! chain of operators in a loop, and everything that later visits the tree is recursive.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::{Result, SqlError};

const DEPTH_MAX: usize = 5000;

/// An upper bound for the depth of what stands between two brackets, or between CASE and END.
#[derive(Debug, Default)]
struct Level {
    is_case: bool,
    /// They chain whole queries, across commas.
    set_operators: usize,
    /// In the current list element.
    operators: usize,
    /// The deepest level inside the current list element.
    inner: usize,
    /// The deepest earlier list element.
    earlier: usize,
}

impl Level {
    fn depth(&self) -> usize {
        self.set_operators + self.earlier.max(self.operators + self.inner)
    }

    fn end_element(&mut self) {
        self.earlier = self.earlier.max(self.operators + self.inner);
        (self.operators, self.inner) = (0, 0);
    }
}

enum Role {
    Open { is_case: bool },
    Close,
    Separator,
    SetOperator,
    Operator,
    Operand,
}

fn role(token: &Token, in_case: bool) -> Role {
    use Keyword as K;
    match token {
        Token::LParen | Token::LBracket => Role::Open { is_case: false },
        Token::RParen | Token::RBracket => Role::Close,
        Token::Comma => Role::Separator,
        Token::Word(word) => match word.keyword {
            K::CASE => Role::Open { is_case: true },
            K::END if in_case => Role::Close,
            K::WHEN | K::THEN | K::ELSE if in_case => Role::Separator,
            K::UNION | K::EXCEPT | K::INTERSECT | K::MINUS => Role::SetOperator,
            K::AND | K::OR | K::IS | K::IN | K::BETWEEN | K::NULL | K::AT => Role::Operator,
            K::LIKE | K::ILIKE | K::RLIKE | K::SIMILAR | K::MATCH => Role::Operator,
            K::OVERLAPS | K::MEMBER | K::COLLATE | K::PIVOT | K::UNPIVOT => Role::Operator,
            _ => Role::Operand,
        },
        Token::Whitespace(_) | Token::Number(..) | Token::SingleQuotedString(_) => Role::Operand,
        Token::Period => Role::Operand,
        _ => Role::Operator,
    }
}

/// Fails at the token where the tree becomes too deep.
pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<()> {
    let (mut level, mut outer) = (Level::default(), Vec::new());
    for token in tokens {
        if token.token == Token::SemiColon {
            (level, outer) = (Level::default(), Vec::new());
            continue;
        }
        match role(&token.token, level.is_case) {
            Role::Open { is_case } => {
                let opened = Level {
                    is_case,
                    ..Level::default()
                };
                outer.push(std::mem::replace(&mut level, opened));
            }
            Role::Close => {
                let closed = std::mem::replace(&mut level, outer.pop().unwrap_or_default());
                level.inner = level.inner.max(closed.depth());
            }
            Role::Separator => level.end_element(),
            Role::SetOperator => {
                level.end_element();
                level.set_operators += 1;
            }
            Role::Operator => level.operators += 1,
            Role::Operand => {}
        }
        if level.depth() > DEPTH_MAX {
            let error = SqlError::new(format!(
                "the statement chains more than {DEPTH_MAX} operators"
            ));
            let error = error.hint("split the expression or the query");
            return Err(error.at_location(token.span.start));
        }
    }
    Ok(())
}
