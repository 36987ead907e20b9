//! The fields of application files and of Kubernetes resources.

use std::path::Path;

use serde_json::{Value, json};
use weir_common::yaml;

use super::Items;
use crate::compatibility::release::{entries, read, write};
use crate::compatibility::site::Site;

/// The keys that the error for an unknown key lists, at the top level or in a section.
fn known_keys(site: &Site, section: Option<&str>) -> Vec<String> {
    let unknown = json!({"zzzzzzzz": 1});
    let file = section.map_or(unknown.clone(), |section| json!({section: unknown}));
    write(&site.path("app.json"), file.to_string());
    // The file is refused before the client connects.
    let said = site.run(&["app", "deploy", "app.json", "--jobmanager", "127.0.0.1:1"]);
    said.refuses(&["app.json"]);
    let listed = said.err.split_once("unknown field; expected one of ");
    let keys = listed.and_then(|(_, rest)| rest.lines().next());
    let keys = keys.into_iter().flat_map(|keys| keys.split(", "));
    keys.map(str::to_owned).collect()
}

pub fn application_file(_: &Path) -> Items {
    let site = Site::new();
    let mut items = Items::new();
    for key in known_keys(&site, None) {
        let inner = known_keys(&site, Some(&key));
        items.extend(inner.iter().map(|inner| format!("{key}.{inner}")));
        items.insert(key);
    }
    items
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Adds the type and the values of every field, and whether it may be left out.
fn add_fields(items: &mut Items, path: &str, schema: &Value) {
    let Some(kind) = schema["type"].as_str() else {
        return;
    };
    items.insert(format!("{path} {kind}"));
    let values = elements(&schema["enum"]).filter_map(Value::as_str);
    items.extend(values.map(|value| format!("{path} = {value}")));
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        if elements(&schema["required"]).all(|required| required != name) {
            items.insert(format!("{path} is optional"));
        }
        add_fields(items, &path, field);
    }
    add_fields(items, &format!("{path}[]"), &schema["items"]);
    add_fields(items, &format!("{path}.*"), &schema["additionalProperties"]);
}

/// From the definitions that the chart installs.
pub fn kubernetes(source: &Path) -> Items {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut items = Items::new();
    for file in entries(&source.join("deploy/helm/weir/files/crds")) {
        let definition: Value = yaml::from_str(&read(&file)).unwrap();
        let (spec, names) = (&definition["spec"], &definition["spec"]["names"]);
        let (group, kind) = (text(&spec["group"]), text(&names["kind"]));
        let aliases = elements(&names["shortNames"]).chain(elements(&names["categories"]));
        let aliases = aliases.chain([&names["plural"], &names["singular"]]);
        items.extend(aliases.map(|alias| format!("{group} {kind} is named {}", text(alias))));
        for version in elements(&spec["versions"]).filter(|version| version["served"] == true) {
            let path = format!("{group}/{} {kind}", text(&version["name"]));
            add_fields(&mut items, &path, &version["schema"]["openAPIV3Schema"]);
        }
    }
    items
}
