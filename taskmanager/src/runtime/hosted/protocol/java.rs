//! Generates the Java side of the protocol from the JSON Schema of its Rust types.
//!
//! A message to Java becomes a record with an accessor for each field. A message from Java becomes
//! a class whose constructor takes the required fields, with a setter for each of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use schemars::{JsonSchema, SchemaGenerator};
use serde_json::Value;

use super::{Checkpoint, FromAttempt, FromSubtask, ToAttempt, ToRuntime, ToSubtask};

const FILE: &str = "../languages/java/host/common/weir/host/runtime/protocol/Messages.java";
const HEAD: &str = "\
// Generated from taskmanager/src/runtime/hosted/protocol.rs, which describes the messages. Do not edit.
package weir.host.runtime.protocol;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import weir.host.bridge.Frame;

/** The messages between a task manager and this JVM. */
public final class Messages {
  private Messages() {}

  /** A message to the task manager. */
  public abstract static class Outgoing {
    final ObjectNode json;

    Outgoing(String type) { json = Frame.header(type); }

    public ObjectNode json() { return json; }
  }
";

#[derive(Clone)]
enum Type {
    Scalar {
        name: &'static str,
        boxed: &'static str,
        reader: &'static str,
    },
    Record(String),
    Optional(Box<Type>),
    List(Box<Type>),
    Map(Box<Type>),
}

impl Type {
    fn of(schema: &Value) -> Self {
        if let Some(name) = referenced(schema) {
            return Self::Record(name.to_owned());
        }
        let inner = |schema: &Value| Box::new(Self::of(schema));
        if let Some(alternatives) = schema.get("anyOf") {
            return Self::Optional(inner(&alternatives[0]));
        }
        if let Some(types) = schema["type"].as_array() {
            let mut present = schema.clone();
            present["type"] = types[0].clone();
            return Self::Optional(inner(&present));
        }
        let scalar = |name, boxed, reader| Self::Scalar {
            name,
            boxed,
            reader,
        };
        match (schema["type"].as_str(), schema["format"].as_str()) {
            (Some("array"), _) => Self::List(inner(&schema["items"])),
            (Some("object"), _) => Self::Map(inner(&schema["additionalProperties"])),
            (Some("string"), _) => scalar("String", "String", "asText"),
            (Some("boolean"), _) => scalar("boolean", "Boolean", "asBoolean"),
            (Some("integer"), Some("int64" | "uint64")) => scalar("long", "Long", "asLong"),
            (Some("integer"), _) => scalar("int", "Integer", "asInt"),
            _ => panic!("no Java type for {schema}"),
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Scalar { name, .. } => (*name).to_owned(),
            _ => self.boxed(),
        }
    }

    fn boxed(&self) -> String {
        match self {
            Self::Scalar { boxed, .. } => (*boxed).to_owned(),
            Self::Record(name) => name.clone(),
            Self::Optional(inner) => format!("Optional<{}>", inner.boxed()),
            Self::List(inner) => format!("List<{}>", inner.boxed()),
            Self::Map(inner) => format!("Map<String, {}>", inner.boxed()),
        }
    }

    fn read(&self, node: &str) -> String {
        let each =
            |method, inner: &Self| format!("Json.{method}({node}, node -> {})", inner.read("node"));
        match self {
            Self::Scalar { reader, .. } => format!("{node}.{reader}()"),
            Self::Record(name) => format!("new {name}({node})"),
            Self::Optional(inner) => each("optional", inner),
            Self::List(inner) => each("list", inner),
            Self::Map(inner) => each("map", inner),
        }
    }

    fn record(&self) -> Option<&str> {
        match self {
            Self::Scalar { .. } => None,
            Self::Record(name) => Some(name),
            Self::Optional(inner) | Self::List(inner) | Self::Map(inner) => inner.record(),
        }
    }
}

fn referenced(schema: &Value) -> Option<&str> {
    schema.get("$ref")?.as_str()?.rsplit('/').next()
}

struct Field {
    key: String,
    kind: Type,
    is_required: bool,
}

impl Field {
    fn name(&self) -> String {
        self.key[..1].to_owned() + &class_name(&self.key)[1..]
    }

    fn parameter(&self) -> String {
        let kind = match &self.kind {
            Type::Optional(inner) => inner,
            kind => kind,
        };
        format!("{} {}", kind.name(), self.name())
    }

    fn write(&self) -> String {
        let (key, name) = (&self.key, self.name());
        match self.kind {
            Type::List(_) => format!("{name}.forEach(json.putArray(\"{key}\")::add);"),
            Type::Map(_) => format!("{name}.forEach(json.putObject(\"{key}\")::put);"),
            _ => format!("json.put(\"{key}\", {name});"),
        }
    }
}

fn class_name(snake_case: &str) -> String {
    let words = snake_case.split('_');
    words
        .map(|word| word[..1].to_uppercase() + &word[1..])
        .collect()
}

#[derive(Default)]
struct Generator {
    schemas: SchemaGenerator,
    /// The structs that fields of incoming messages have.
    records: BTreeSet<String>,
    lines: Vec<String>,
}

impl Generator {
    /// Sorted by name. A variant that holds a struct has the fields of that struct.
    fn fields(&self, schema: &Value) -> Vec<Field> {
        let content = referenced(schema).map(|name| &self.schemas.definitions()[name]);
        let mut fields = BTreeMap::new();
        for part in [schema].into_iter().chain(content) {
            let required = part["required"].as_array().cloned().unwrap_or_default();
            let properties = part["properties"].as_object().into_iter().flatten();
            for (key, property) in properties.filter(|(key, _)| *key != "type") {
                let field = Field {
                    key: key.clone(),
                    kind: Type::of(property),
                    is_required: required.iter().any(|name| name == key),
                };
                fields.insert(key, field);
            }
        }
        fields.into_values().collect()
    }

    fn variants<Message: JsonSchema>(&mut self) -> Vec<(String, Vec<Field>)> {
        let schema = Message::json_schema(&mut self.schemas).to_value();
        let tag = |variant: &Value| {
            variant["properties"]["type"]["const"]
                .as_str()
                .unwrap()
                .to_owned()
        };
        let variants = schema["oneOf"].as_array().unwrap().iter();
        variants
            .map(|variant| (tag(variant), self.fields(variant)))
            .collect()
    }

    fn record(&mut self, indent: &str, declaration: &str, fields: &[Field]) {
        self.lines.push(format!("{indent}{declaration} {{"));
        for field in fields {
            self.records.extend(field.kind.record().map(str::to_owned));
            let value = field.kind.read(&format!("json.get(\"{}\")", field.key));
            let (kind, name) = (field.kind.name(), field.name());
            self.lines.push(format!(
                "{indent}  public {kind} {name}() {{ return {value}; }}"
            ));
        }
        self.lines.push(format!("{indent}}}"));
    }

    fn incoming<Message: JsonSchema>(&mut self) {
        let (name, variants) = (Message::schema_name(), self.variants::<Message>());
        self.lines
            .push(format!("\n  public sealed interface {name} {{"));
        self.lines
            .push(format!("    static {name} of(JsonNode json) {{"));
        self.lines
            .push("      return switch (json.get(\"type\").asText()) {".to_owned());
        for (tag, _) in &variants {
            self.lines.push(format!(
                "        case \"{tag}\" -> new {}(json);",
                class_name(tag)
            ));
        }
        let unknown = "new IllegalStateException(\"Unknown message \" + json.get(\"type\"))";
        self.lines.push(format!(
            "        default -> throw {unknown};\n      }};\n    }}"
        ));
        for (tag, fields) in &variants {
            let declaration = format!(
                "record {}(JsonNode json) implements {name}",
                class_name(tag)
            );
            self.record("    ", &declaration, fields);
        }
        self.lines.push("  }".to_owned());
    }

    fn outgoing<Message: JsonSchema>(&mut self) {
        self.lines.push(format!(
            "\n  public interface {} {{",
            Message::schema_name()
        ));
        for (tag, fields) in self.variants::<Message>() {
            let class = class_name(&tag);
            let (required, optional): (Vec<_>, Vec<_>) =
                fields.iter().partition(|field| field.is_required);
            let parameters =
                Vec::from_iter(required.iter().map(|field| field.parameter())).join(", ");
            let writes: String = required.iter().map(|field| field.write() + " ").collect();
            self.lines
                .push(format!("    final class {class} extends Outgoing {{"));
            self.lines.push(format!(
                "      public {class}({parameters}) {{ super(\"{tag}\"); {writes}}}"
            ));
            for field in optional {
                let (name, parameter, write) = (field.name(), field.parameter(), field.write());
                self.lines.push(format!(
                    "      public {class} {name}({parameter}) {{ {write} return this; }}"
                ));
            }
            self.lines.push("    }".to_owned());
        }
        self.lines.push("  }".to_owned());
    }

    fn finish(mut self) -> String {
        let mut written = BTreeSet::new();
        while let Some(name) = self.records.pop_first() {
            if written.insert(name.clone()) {
                let fields = self.fields(&self.schemas.definitions()[&name]);
                self.lines.push(String::new());
                self.record(
                    "  ",
                    &format!("public record {name}(JsonNode json)"),
                    &fields,
                );
            }
        }
        format!("{HEAD}{}\n}}\n", self.lines.join("\n"))
    }
}

#[test]
fn the_java_messages_match_the_schema() {
    let mut generator = Generator::default();
    generator.incoming::<ToRuntime>();
    generator.incoming::<ToAttempt>();
    generator.incoming::<ToSubtask>();
    generator.outgoing::<FromAttempt>();
    generator.outgoing::<FromSubtask>();
    // The reply to `DescribeCheckpoint`.
    generator.schemas.subschema_for::<Checkpoint>();
    generator
        .records
        .insert(Checkpoint::schema_name().into_owned());
    let (java, path) = (
        generator.finish(),
        Path::new(env!("CARGO_MANIFEST_DIR")).join(FILE),
    );
    if std::env::var_os("WEIR_BLESS").is_some() {
        std::fs::write(&path, &java).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap();
    assert!(
        stored == java,
        "Messages.java is outdated; run this test with WEIR_BLESS=1"
    );
}
