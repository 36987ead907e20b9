//! Charges the planning budget for the queries that sqlparser reads more than once.
//!
//! It first tries to read `((SELECT ...) x JOIN y)` as a query, fails at `x`, and starts again. The
//! work doubles with each such level, and the dialect has no hook there that could stop it.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::budget::{self, STEPS_PER_SYNTAX_NODE};
use crate::error::Result;

/// What stands between two parentheses.
#[derive(Default)]
struct Group {
    /// The tokens that are read for it, with repetitions.
    cost: usize,
    is_query: bool,
    /// The cost of the parenthesized query that it begins with.
    leading: usize,
}

/// Fails if the repetitions exhaust the budget.
pub(super) fn charge(tokens: &[TokenWithSpan]) -> Result<()> {
    use Keyword as K;
    let (mut group, mut outer) = (Group::default(), Vec::new());
    let mut follows_first_group = false;
    for token in tokens {
        let keyword = match &token.token {
            Token::Whitespace(_) => continue,
            Token::Word(word) => Some(word.keyword),
            _ => None,
        };
        let continues_query = matches!(
            keyword,
            None | Some(K::UNION | K::EXCEPT | K::INTERSECT | K::MINUS)
                | Some(K::ORDER | K::LIMIT | K::OFFSET | K::FETCH)
        );
        if std::mem::take(&mut follows_first_group) && !continues_query && !outer.is_empty() {
            budget::spend(group.leading.saturating_mul(STEPS_PER_SYNTAX_NODE))?;
            group.cost = group.cost.saturating_add(group.leading);
            group.is_query = false;
        }
        match token.token {
            Token::LParen => outer.push(std::mem::take(&mut group)),
            Token::RParen => {
                let closed = std::mem::replace(&mut group, outer.pop().unwrap_or_default());
                if group.cost == 0 {
                    follows_first_group = true;
                    group.is_query = closed.is_query;
                    group.leading = match closed.is_query {
                        true => closed.cost,
                        false => closed.leading,
                    };
                }
                group.cost = group.cost.saturating_add(closed.cost).saturating_add(2);
            }
            _ => {
                group.is_query |=
                    group.cost == 0 && matches!(keyword, Some(K::SELECT | K::WITH | K::VALUES));
                group.cost = group.cost.saturating_add(1);
            }
        }
    }
    Ok(())
}
