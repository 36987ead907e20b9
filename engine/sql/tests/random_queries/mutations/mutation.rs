//! The mutations, and how likely each is.

use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use sqlparser::ast::Select;

use super::clauses::{self, in_select};
use super::scope::Scope;
use super::script::{Script, SinkColumns, Version};
use super::{definitions, expressions, joins};

/// What is known of a mutation without running it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// Its verdict must be "exact".
    Harmless,
    /// The rows and their earlier columns stay the same.
    KeepsResults,
    /// It changes only the declaration of the sink.
    OfSink,
    Unknown,
}

#[derive(Clone, Copy)]
enum Target {
    Whole(fn(&mut Script, &mut SmallRng) -> Option<()>),
    Select(fn(&mut Select, &Scope, &mut SmallRng) -> Option<()>),
    Inputs(fn(&mut Select, &mut Script, &mut SmallRng) -> Option<()>),
}

/// Why a script is mutated.
#[derive(Clone, Copy)]
pub enum Purpose {
    /// To vary the first version.
    Growth,
    Edit,
}

/// Each with its weights for growth and for an edit.
#[rustfmt::skip]
const MUTATIONS: &[(&str, [u32; 2], Effect, Target)] = {
    use {Effect::*, Target::*};
    &[
        ("rename an alias",           [0, 2],  Harmless,     Whole(definitions::rename_alias)),
        ("reorder source columns",    [0, 1],  Harmless,     Whole(definitions::reorder_source_columns)),
        ("reorder sink columns",      [0, 1],  Harmless,     Whole(definitions::reorder_sink_columns)),
        ("toggle mini-batches",       [12, 1], Harmless,     Whole(definitions::toggle_mini_batch)),
        ("change the TTL",            [1, 1],  KeepsResults, Whole(definitions::change_ttl)),
        ("add a result",              [4, 5],  KeepsResults, Whole(clauses::add_output)),
        ("change a sink type",        [2, 6],  OfSink,       Whole(definitions::change_sink_type)),
        ("change the sink key",       [8, 1],  OfSink,       Whole(definitions::change_sink_key)),
        ("change ON CONFLICT",        [4, 4],  OfSink,       Whole(definitions::change_conflict_clause)),
        ("move the sink",             [0, 1],  OfSink,       Whole(definitions::move_sink)),
        ("change a setting",          [2, 2],  Unknown,      Whole(definitions::change_setting)),
        ("change a format option",    [30, 2], Unknown,      Whole(definitions::change_format_option)),
        ("remove a source key",       [0, 1],  Unknown,      Whole(definitions::remove_source_key)),
        ("change a source type",      [8, 20], Unknown,      Whole(definitions::change_source_type)),
        ("replace a source type",     [22, 2], Unknown,      Whole(definitions::replace_source_type)),
        ("read another field",        [0, 4],  Unknown,      Whole(definitions::read_other_field)),
        ("add a source column",       [14, 1], Unknown,      Inputs(definitions::add_source_column)),
        ("change a literal",          [1, 6],  Unknown,      Whole(expressions::change_literal)),
        ("change a function",         [1, 4],  Unknown,      Whole(expressions::change_function)),
        ("change a clause of a call", [1, 2],  Unknown,      Whole(expressions::change_call_clause)),
        ("change a cast",             [0, 5],  Unknown,      Whole(expressions::change_cast)),
        ("exchange operands",         [0, 5],  Unknown,      Whole(expressions::exchange_operands)),
        ("remove a function",         [0, 3],  Unknown,      Whole(expressions::remove_function)),
        ("apply a function",          [12, 6], Unknown,      Select(expressions::apply_function)),
        ("replace a column",          [1, 6],  Unknown,      Select(expressions::replace_column)),
        ("exchange columns",          [0, 5],  Unknown,      Select(expressions::exchange_columns)),
        ("add an item",               [1, 1],  Unknown,      Select(clauses::add_item)),
        ("remove an item",            [2, 3],  Unknown,      Select(clauses::remove_item)),
        ("exchange items",            [0, 8],  Unknown,      Select(clauses::exchange_items)),
        ("change a filter",           [3, 4],  Unknown,      Select(clauses::change_filter)),
        ("change the grouping",       [2, 2],  Unknown,      Select(clauses::change_grouping)),
        ("change a query's clause",   [0, 2],  Unknown,      Whole(clauses::change_query_clause)),
        ("nest the query",            [10, 1], Unknown,      Whole(clauses::nest)),
        ("change a join",             [4, 4],  Unknown,      Select(joins::change_join)),
        ("move below a join",         [1, 10], Unknown,      Select(joins::move_below_join)),
        ("repeat a join",             [20, 1], Unknown,      Inputs(joins::repeat_join)),
        ("add a join",                [10, 1], Unknown,      Whole(joins::add_join)),
        ("change a table",            [1, 3],  Unknown,      Inputs(joins::change_table)),
    ]
};

pub struct Mutant {
    pub version: Version,
    pub mutations: String,
    pub effect: Effect,
}

impl Mutant {
    /// The edit back to the version of which this is a mutant.
    pub fn undone(&self, original: &Version) -> Self {
        Self {
            version: original.clone(),
            mutations: format!("undo: {}", self.mutations),
            effect: match self.effect {
                Effect::KeepsResults => Effect::Unknown,
                symmetric => symmetric,
            },
        }
    }
}

/// Applies a mutation, or sometimes two. `None` if that gives no other valid script.
pub fn mutant(old: &Version, purpose: Purpose, random: &mut SmallRng) -> Option<Mutant> {
    let (mut script, mut names, mut effect) = (old.script.clone(), Vec::new(), Effect::Harmless);
    for _ in 0..if random.random_bool(0.1) { 2 } else { 1 } {
        let (name, _, own, target) = MUTATIONS
            .choose_weighted(random, |mutation| mutation.1[purpose as usize])
            .unwrap();
        match target {
            Target::Whole(mutate) => mutate(&mut script, random),
            Target::Inputs(mutate) => in_select(&mut script, random, mutate),
            Target::Select(mutate) => in_select(&mut script, random, |select, script, random| {
                let scope = Scope::new(select, script);
                mutate(select, &scope, random)
            }),
        }?;
        names.push(*name);
        effect = effect.max(*own);
    }
    let columns = match effect {
        Effect::Harmless | Effect::OfSink => SinkColumns::Declared,
        Effect::Unknown if random.random_bool(0.4) => SinkColumns::OfQuery,
        Effect::Unknown | Effect::KeepsResults => SinkColumns::DeclaredOrOfQuery,
    };
    let version = script.plan(columns).filter(|new| new.text != old.text)?;
    if effect == Effect::KeepsResults
        && !version
            .script
            .sink
            .columns
            .starts_with(&old.script.sink.columns)
    {
        effect = Effect::Unknown;
    }
    // After a reordering, the planner may keep an unused column, which then is new to the state.
    if effect == Effect::Harmless
        && version.script.settings == old.script.settings
        && version.exchanged_columns() != old.exchanged_columns()
    {
        effect = Effect::KeepsResults;
    }
    Some(Mutant {
        version,
        mutations: names.join(", "),
        effect,
    })
}
