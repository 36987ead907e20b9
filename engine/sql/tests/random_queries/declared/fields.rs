//! Changes each field of a job graph in turn.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, Kind, ReflectMessage, Value};
use weir_common::impact::Rule;
use weir_edits::field_impact;
use weir_proto::v1::JobGraph;

use super::{Outcome, QUERIES, input, outcome, plan, sample};

/// A field of the root, or of a message within it, and the position in each list on the way.
type Path = Vec<(FieldDescriptor, usize)>;

fn name(field: &FieldDescriptor) -> (&str, &str) {
    field
        .full_name()
        .trim_start_matches("weir.v1.")
        .rsplit_once('.')
        .unwrap()
}

/// Every field, set or not, that an edit can change.
fn paths(message: &DynamicMessage, prefix: &Path, found: &mut Vec<Path>) {
    for field in message.descriptor().fields() {
        let (owner, own) = name(&field);
        if field_impact(owner, own).unwrap().rule() == Some(Rule::Internal) || field.is_map() {
            continue;
        }
        let path = |at: usize| [&prefix[..], &[(field.clone(), at)]].concat();
        if field.kind().as_message().is_none() {
            if message.has_field(&field)
                || field
                    .containing_oneof()
                    .is_none_or(|oneof| oneof.fields().len() == 1)
            {
                found.push(path(0));
            }
        } else if message.has_field(&field) && field_impact(owner, own).unwrap().rule().is_some() {
            let value = message.get_field(&field);
            for (at, item) in value
                .as_list()
                .unwrap_or(std::slice::from_ref(&value))
                .iter()
                .enumerate()
            {
                paths(item.as_message().unwrap(), &path(at), found);
            }
        }
    }
}

fn value_at<'a>(root: &'a mut DynamicMessage, path: &Path) -> &'a mut Value {
    let ((last, _), outer) = path.split_last().unwrap();
    let message = outer.iter().fold(root, |message, (field, at)| {
        match message.get_field_mut(field) {
            Value::List(items) => items[*at].as_message_mut().unwrap(),
            value => value.as_message_mut().unwrap(),
        }
    });
    message.get_field_mut(last)
}

/// `texts` are the values that the field has in all queries.
fn other_values(field: &FieldDescriptor, value: &Value, texts: &BTreeSet<String>) -> Vec<Value> {
    match value {
        Value::Bool(flag) => vec![Value::Bool(!flag)],
        Value::U32(number) => vec![Value::U32(number + 1), Value::U32(number.saturating_sub(1))],
        Value::U64(number) => vec![Value::U64(number + 1), Value::U64(number + 5000)],
        Value::I64(number) => vec![Value::I64(number + 1), Value::I64(number + 2000)],
        Value::EnumNumber(_) => {
            let Kind::Enum(values) = field.kind() else {
                unreachable!()
            };
            values
                .values()
                .map(|value| Value::EnumNumber(value.number()))
                .collect()
        }
        Value::String(_) => texts
            .iter()
            .take(4)
            .cloned()
            .chain(["Asia/Tokyo".to_owned()])
            .map(Value::String)
            .collect(),
        Value::List(items) => {
            let Some((last, others)) = items.split_last() else {
                return Vec::new();
            };
            let replaced = other_values(field, last, texts)
                .into_iter()
                .map(|last| [others, &[last]].concat());
            replaced.chain([others.to_vec()]).map(Value::List).collect()
        }
        // Encoded schemas change with the columns, which the random edits cover.
        _ => Vec::new(),
    }
}

#[test]
fn a_changed_field_is_exact_only_with_the_same_rows() {
    let pool = DescriptorPool::decode(weir_proto::DESCRIPTORS).unwrap();
    let graphs = Vec::from_iter(sample(QUERIES, 9).map(|(settings, query)| {
        let (graph, mut found) = (plan(settings, query).unwrap(), Vec::new());
        let mut message =
            DynamicMessage::new(pool.get_message_by_name("weir.v1.JobGraph").unwrap());
        message.transcode_from(&graph).unwrap();
        paths(&message, &Path::new(), &mut found);
        (query, graph, message, found)
    }));
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (_, _, message, paths) in &graphs {
        let mut message = message.clone();
        for path in paths {
            let own = texts
                .entry(path.last().unwrap().0.full_name().to_owned())
                .or_default();
            own.extend(value_at(&mut message, path).as_str().map(str::to_owned));
        }
    }
    let (steps, mut operational) = (input(), BTreeSet::new());
    let (mut wrong, mut noticed) = (BTreeSet::new(), BTreeSet::new());
    for (query, base, message, paths) in &graphs {
        let mut tried = BTreeSet::new();
        // Once for each kind of place, such as a literal in a filter. The last one is not the local phase of an
        // aggregation, which only repeats the global one.
        for path in paths.iter().rev().filter(|path| {
            tried.insert(Vec::from_iter(path.iter().map(|(field, _)| field.number())))
        }) {
            let (field, mut message) = (&path.last().unwrap().0, message.clone());
            let original = value_at(&mut message, path).clone();
            let mut values = other_values(field, &original, &texts[field.full_name()]);
            values.retain(|value| *value != original);
            let (owner, own) = name(field);
            if field_impact(owner, own).unwrap().rule().is_none() {
                values.truncate(usize::from(operational.insert(field.full_name())));
            }
            // The test's sources find their rows by this name.
            if (owner, own) == ("Source", "table") {
                continue;
            }
            for value in values {
                *value_at(&mut message, path) = value.clone();
                let edited: JobGraph = message.transcode_to().unwrap();
                if weir_job::Job::try_from(edited.clone()).is_err() {
                    continue;
                }
                match outcome(base, &edited, &steps) {
                    Outcome::WronglyExact => drop(wrong.insert(format!(
                        "{}: {original:?} to {value:?} in {query}",
                        field.full_name()
                    ))),
                    Outcome::NotExact => drop(noticed.insert(field.full_name())),
                    Outcome::Exact | Outcome::Invalid => {}
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(noticed.len() > 20, "{noticed:#?}");
}
