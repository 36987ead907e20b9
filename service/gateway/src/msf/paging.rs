//! `Limit` and `NextToken`.

use serde::Deserialize;

use super::constraint::{Bounded, Text};
use super::error::Error;

const LIMIT_MAX: u64 = 50;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Paging {
    limit: Option<Bounded<1, LIMIT_MAX>>,
    next_token: Option<Text<1, 512>>,
}

pub struct Page<T> {
    pub items: Vec<T>,
    pub next_token: Option<String>,
}

impl Paging {
    /// A token is the key of the last item, so that changes to the list cannot make a later page
    /// skip or repeat an item.
    fn page<T>(&self, items: Vec<T>, token: impl Fn(&T) -> String) -> Page<T> {
        let limit = self.limit.map_or(LIMIT_MAX, |it| it.0) as usize;
        let has_more = items.len() > limit;
        let items: Vec<T> = items.into_iter().take(limit).collect();
        Page {
            next_token: items.last().filter(|_| has_more).map(token),
            items,
        }
    }

    pub fn by_name<T>(&self, mut items: Vec<T>, name: impl Fn(&T) -> &str) -> Page<T> {
        let last = self.next_token.as_ref().map_or("", |it| it.0.as_str());
        items.retain(|it| name(it) > last);
        items.sort_by(|a, b| name(a).cmp(name(b)));
        self.page(items, |it| name(it).to_owned())
    }

    /// `key` returns a number that grows with time, and a name that orders equal numbers.
    pub fn newest_first<T>(
        &self,
        mut items: Vec<T>,
        key: impl Fn(&T) -> (i64, &str),
    ) -> Result<Page<T>, Error> {
        if let Some(Text(token)) = &self.next_token {
            let last = token.split_once('.');
            let last = last.and_then(|(number, name)| Some((number.parse::<i64>().ok()?, name)));
            let last = last.ok_or_else(|| {
                Error::invalid(format!(
                    "NextToken: '{token}' is not from an earlier response of this operation"
                ))
            })?;
            items.retain(|it| key(it) < last);
        }
        items.sort_by(|a, b| key(b).cmp(&key(a)));
        Ok(self.page(items, |it| format!("{}.{}", key(it).0, key(it).1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(token: Option<String>) -> Paging {
        Paging {
            limit: Some(Bounded(2)),
            next_token: token.map(Text),
        }
    }

    #[test]
    fn a_changing_list_neither_skips_nor_repeats() {
        let page = |token, items| after(token).newest_first(items, |it: &(i64, &str)| (it.0, it.1));
        let first = page(None, vec![(1, "a"), (2, "a.b"), (2, "c"), (10, "d")]).unwrap();
        assert_eq!(first.items, [(10, "d"), (2, "c")]);
        let second = page(first.next_token, vec![(1, "a"), (2, "a.b"), (11, "e")]).unwrap();
        assert_eq!(
            (second.items, second.next_token),
            (vec![(2, "a.b"), (1, "a")], None)
        );
        assert!(page(Some("x".to_owned()), Vec::new()).is_err());
    }

    #[test]
    fn names_are_in_ascending_order() {
        let first = after(None).by_name(vec!["c", "a", "b"], |it| it);
        assert_eq!(first.items, ["a", "b"]);
        assert_eq!(
            after(first.next_token)
                .by_name(vec!["c", "a"], |it| it)
                .items,
            ["c"]
        );
    }
}
