//! Changes each setting in turn, in both directions.

use weir_common::settings::{self, Declaration, Kind};

use super::{Outcome, QUERIES, input, outcome, plan, sample};

fn values(setting: &Declaration) -> &'static [&'static str] {
    match setting.kind {
        Kind::Flag => &["true", "false"],
        Kind::Duration => &["1 s", "1 h"],
        Kind::AtLeast(_) | Kind::Parallelism | Kind::Float(_) => &["3"],
        Kind::Share => &["0.5"],
        Kind::OneOf(values) | Kind::Built(values, _) => values,
        Kind::TimeZone => &["Asia/Tokyo"],
        Kind::Memory(_) => &["1 kb"],
        Kind::Text | Kind::Jars | Kind::Only(..) | Kind::Unbuilt => &["other"],
    }
}

#[test]
fn a_changed_setting_is_exact_only_with_the_same_rows() {
    let steps = input();
    let mut wrong = Vec::new();
    let mut exact = 0;
    for (own, query) in sample(QUERIES, 9) {
        let base = plan(own, query).unwrap();
        for setting in sample(settings::all(), 7) {
            for value in values(setting) {
                let Some(edited) =
                    plan(&format!("{own} SET '{}' = '{value}';", setting.key), query)
                else {
                    continue;
                };
                // The same operators give the same rows, so one query is enough for a setting that only they could read.
                if edited.vertices == base.vertices && *query != QUERIES[0].1 {
                    continue;
                }
                for (old, new) in [(&base, &edited), (&edited, &base)] {
                    match outcome(old, new, &steps) {
                        Outcome::WronglyExact => {
                            wrong.push(format!("{} = {value}: {query}", setting.key))
                        }
                        Outcome::Exact => exact += 1,
                        Outcome::NotExact | Outcome::Invalid => {}
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(exact > 10, "{exact}");
}
