//! Types that an Avro schema mentions by their names.

use std::collections::HashMap;

use serde_json::{Map, Value};

/// More mentions are left as they are: each brings a whole definition, which may have mentions of its own.
const MAX_MENTIONS: usize = 1000;
/// Definitions inside of each other.
const MAX_DEPTH: usize = 32;

/// The schema with the definition of a type wherever its name stands for it, so that a field can be taken out of
/// it without the field that defines its type. A type keeps its name inside of itself. `None`: the schema has no such names.
///
/// # Errors
/// If it is no JSON.
pub(crate) fn spelled_out(schema: &str) -> serde_json::Result<Option<String>> {
    let mut schema: Value = serde_json::from_str(schema)?;
    let mut types = Types::default();
    types.define(&mut schema, "");
    types.replace(&mut schema, "");
    Ok((types.mentions > 0).then(|| schema.to_string()))
}

#[derive(Default)]
struct Types {
    /// Definitions by their full names, which they also have inside.
    by_name: HashMap<String, Value>,
    /// Names of the definitions around the place that is looked at.
    open: Vec<String>,
    mentions: usize,
}

impl Types {
    /// Learns all definitions. `space`: the namespace around them.
    fn define(&mut self, schema: &mut Value, space: &str) {
        match schema {
            Value::Array(branches) => {
                for branch in branches {
                    self.define(branch, space);
                }
            }
            Value::Object(of) => {
                let Some(name) = name_of(of).map(str::to_owned) else {
                    return inner(of).for_each(|part| self.define(part, space));
                };
                let own = of.remove("namespace");
                let own = own.as_ref().and_then(Value::as_str);
                let name = full_name(&name, own.unwrap_or(space));
                of.insert("name".to_owned(), Value::from(name.as_str()));
                inner(of).for_each(|part| self.define(part, namespace(&name)));
                self.by_name.insert(name, Value::Object(of.clone()));
            }
            _ => {}
        }
    }

    /// Puts definitions in the place of names.
    fn replace(&mut self, schema: &mut Value, space: &str) {
        match schema {
            Value::String(name) => {
                let name = full_name(name, space);
                if self.mentions == MAX_MENTIONS || self.open.contains(&name) {
                    return;
                }
                if let Some(definition) = self.by_name.get(&name) {
                    *schema = definition.clone();
                    self.mentions += 1;
                    self.replace(schema, space);
                }
            }
            Value::Array(branches) => {
                for branch in branches {
                    self.replace(branch, space);
                }
            }
            Value::Object(of) => {
                let Some(name) = name_of(of).map(str::to_owned) else {
                    return inner(of).for_each(|part| self.replace(part, space));
                };
                if self.open.len() < MAX_DEPTH {
                    self.open.push(name.clone());
                    inner(of).for_each(|part| self.replace(part, namespace(&name)));
                    self.open.pop();
                }
            }
            _ => {}
        }
    }
}

/// The name, if the schema defines a type that has one.
fn name_of(schema: &Map<String, Value>) -> Option<&str> {
    let kind = schema.get("type")?.as_str()?;
    let is_named = matches!(kind, "record" | "enum" | "fixed");
    schema.get("name").filter(|_| is_named)?.as_str()
}

/// The schemas that one is made of.
fn inner(schema: &mut Map<String, Value>) -> impl Iterator<Item = &mut Value> {
    schema
        .iter_mut()
        .flat_map(|(key, value)| match key.as_str() {
            "items" | "values" => vec![value],
            "fields" => {
                let fields = value.as_array_mut().into_iter().flatten();
                fields.filter_map(|field| field.get_mut("type")).collect()
            }
            _ => Vec::new(),
        })
}

pub(super) fn full_name(name: &str, space: &str) -> String {
    match name.contains('.') || space.is_empty() {
        true => name.to_owned(),
        false => format!("{space}.{name}"),
    }
}

pub(super) fn namespace(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(space, _)| space)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spelled(schema: &Value) -> Option<Value> {
        let spelled = spelled_out(&schema.to_string()).unwrap();
        spelled.map(|text| serde_json::from_str(&text).unwrap())
    }

    #[test]
    fn definitions_stand_where_names_stood() {
        let place = |name: &str| json!({"type": "record", "name": name, "fields": [{"name": "city", "type": "string"}]});
        let schema = json!({"type": "record", "name": "Person", "namespace": "shop", "fields": [
            {"name": "home", "type": place("Place")},
            {"name": "work", "type": ["null", "Place"], "default": null},
            {"name": "others", "type": {"type": "array", "items": "shop.Place"}},
        ]});
        let place = place("shop.Place");
        let expected = json!({"type": "record", "name": "shop.Person", "fields": [
            {"name": "home", "type": place},
            {"name": "work", "type": ["null", place], "default": null},
            {"name": "others", "type": {"type": "array", "items": place}},
        ]});
        assert_eq!(spelled(&schema), Some(expected));
    }

    #[test]
    fn a_type_keeps_its_name_inside_of_itself() {
        let list = json!({"type": "record", "name": "List", "fields": [{"name": "next", "type": ["null", "List"]}]});
        assert_eq!(spelled(&list), None);
        assert!(spelled_out("{").is_err());
    }
}
