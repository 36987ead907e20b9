//! Turns a registered schema into self-contained record schemas.
//!
//! A registered schema can use types from the schemas that it references. It can also be a union: Flink registers `["null", record]` for
//! Debezium events, and topics with several event types use a union of records. The data then starts with the index of the branch.

use std::collections::HashSet;

use serde_json::Value;

use crate::avro::names::{self, Definitions, collect, defined_name, full_name, parts};

/// Limits the nesting that references add.
const MAX_DEPTH: usize = 128;
const PRIMITIVES: &[&str] = &[
    "null", "boolean", "int", "long", "float", "double", "bytes", "string",
];

#[derive(Debug)]
pub(crate) struct WriterSchema {
    pub(super) is_union: bool,
    /// One schema for each branch, or only one if it is no union. `None` if the branch is not a record.
    pub(super) records: Vec<Option<String>>,
}

impl WriterSchema {
    /// `references`: the schemas that `text` references, directly or indirectly.
    pub fn parse(text: &str, references: &[String]) -> Result<Self, String> {
        let mut definitions = Definitions::new();
        let mut parse = |text: &str| {
            let mut schema: Value =
                serde_json::from_str(text).map_err(|error| error.to_string())?;
            collect(&mut schema, "", &mut definitions);
            Ok::<_, String>(schema)
        };
        for reference in references {
            parse(reference)?;
        }
        let (is_union, branches) = match parse(text)? {
            Value::Array(branches) => (true, branches),
            schema => (false, vec![schema]),
        };
        let records = branches.into_iter().map(|mut branch| {
            let mut inliner = Inliner {
                definitions: &definitions,
                defined: HashSet::new(),
            };
            inliner.inline(&mut branch, "", 0)?;
            Ok((branch["type"] == "record").then(|| branch.to_string()))
        });
        Ok(Self {
            is_union,
            records: records.collect::<Result<_, String>>()?,
        })
    }

    /// The first record schema, and its branch index if the schema is a union.
    pub(crate) fn first_record(&self) -> Option<(&str, Option<usize>)> {
        let mut records = self.records.iter().enumerate();
        records
            .find_map(|(index, record)| Some((record.as_deref()?, self.is_union.then_some(index))))
    }
}

/// Defines each named type where it is first used, and refers to it by name afterwards.
struct Inliner<'d> {
    definitions: &'d Definitions,
    defined: HashSet<String>,
}

impl Inliner<'_> {
    fn inline(&mut self, schema: &mut Value, namespace: &str, depth: usize) -> Result<(), String> {
        if depth > MAX_DEPTH {
            return Err(format!(
                "types are nested more than {MAX_DEPTH} levels deep"
            ));
        }
        if let Some(name) = used_name(schema) {
            let found = self.definitions.get(&full_name(name, namespace));
            let found = found.or_else(|| self.definitions.get(name));
            *schema = found.cloned().ok_or_else(|| {
                format!("type '{name}' is defined neither in the schema nor in its references")
            })?;
        }
        let name = schema.as_object().and_then(defined_name).map(str::to_owned);
        if let Some(name) = &name
            && !self.defined.insert(name.clone())
        {
            *schema = name.as_str().into();
            return Ok(());
        }
        let inner = name.as_deref().map_or(namespace, names::namespace);
        parts(schema)
            .into_iter()
            .try_for_each(|part| self.inline(part, inner, depth + 1))
    }
}

/// The name in `"Name"` or `{"type": "Name"}`.
fn used_name(schema: &Value) -> Option<&str> {
    let name = schema.as_str().or_else(|| schema["type"].as_str())?;
    let is_complex = matches!(
        name,
        "record" | "error" | "enum" | "fixed" | "array" | "map"
    );
    (!is_complex && !PRIMITIVES.contains(&name)).then_some(name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(name: &str, types: &[Value]) -> Value {
        let fields = types.iter().enumerate();
        let fields = fields.map(|(index, of)| json!({"name": format!("f{index}"), "type": of}));
        json!({"type": "record", "name": name, "fields": fields.collect::<Vec<_>>()})
    }

    fn records(schema: &Value, references: &[Value]) -> Result<Vec<Option<Value>>, String> {
        let references: Vec<String> = references.iter().map(Value::to_string).collect();
        let records = WriterSchema::parse(&schema.to_string(), &references)?.records;
        let json = |text: String| serde_json::from_str(&text).unwrap();
        Ok(records.into_iter().map(|record| record.map(json)).collect())
    }

    #[test]
    fn referenced_types_are_defined_at_their_first_use() {
        let point = record("geo.Point", &[json!("double")]);
        let mut address = record("Address", &[json!({"type": "geo.Point"})]);
        address["namespace"] = json!("shop");
        let person = record(
            "shop.Person",
            &[json!(["null", "Address"]), json!("geo.Point")],
        );
        let inlined = record("shop.Address", std::slice::from_ref(&point));
        let expected = record(
            "shop.Person",
            &[json!(["null", inlined]), json!("geo.Point")],
        );
        assert_eq!(
            records(&person, &[address, point]),
            Ok(vec![Some(expected)])
        );
        assert!(records(&person, &[]).unwrap_err().contains("'Address'"));
    }

    #[test]
    fn each_branch_of_a_union_stands_alone() {
        let node = record("Node", &[json!(["null", "Node"])]);
        let union = json!(["null", node, record("Tree", &[json!("Node")])]);
        let tree = record("Tree", std::slice::from_ref(&node));
        assert_eq!(records(&union, &[]), Ok(vec![None, Some(node), Some(tree)]));
    }

    #[test]
    fn a_long_chain_of_references_is_an_error() {
        let link = |index: usize| record(&format!("T{index}"), &[json!(format!("T{}", index + 1))]);
        let chain: Vec<Value> = (1..500).map(link).collect();
        assert!(
            records(&link(0), &chain)
                .unwrap_err()
                .contains("levels deep")
        );
    }
}
