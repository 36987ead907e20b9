//! A plan as text, Markdown or JSON. Pure.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde_json::{Value, json};
use weir_planning::changes;
use weir_proto::v1::deploy_application_response::Change;

use super::plan::{Action, Step};
use crate::app::backfill;
use crate::app::text::lost_state;
use crate::output::terminal::printable;
use crate::output::verdict;

/// Its name in JSON, and its description.
fn words(action: Action) -> (&'static str, &'static str) {
    match action {
        Action::Refused => ("refused", "refused"),
        Action::Stop => ("stop", "stop, because it has left the project"),
        Action::Wait => ("wait", "wait for the operation in progress"),
        Action::Create => ("create", "create"),
        Action::Update => ("update", "update"),
        Action::Rescale => ("rescale", "rescale"),
        Action::Configure => ("configure", "update without a restart"),
        Action::Start => ("start", "start"),
        Action::Keep => ("keep", "has left the project; --prune would stop it"),
        Action::Left => ("keep", "has left the project, and is stopped"),
        Action::None => ("none", "unchanged"),
    }
}

pub fn headline(step: &Step) -> String {
    printable(&format!("{}: {}", step.name, words(step.action).1))
}

pub fn json(step: &Step) -> Value {
    let object = weir_status::application::deployment(&step.name, &step.response, true);
    let mut object = verdict::with_fields(object, step.response.verdict.as_ref());
    if let Some(object) = object.as_object_mut() {
        object.retain(|key, _| !["change", "dry_run"].contains(&key.as_str()));
    }
    let shared = step.shared.iter();
    object["shared"] = shared
        .map(|(name, diff)| json!({ "name": name, "diff": diff }))
        .collect();
    object["sql"] = json!(step.sql);
    object["action"] = words(step.action).0.into();
    object["file"] = json!(step.file.as_ref().map(|path| path.to_string_lossy()));
    object["refusal"] = json!(step.refusal);
    if step.refusal.is_some() {
        object["verdict"] = "refused".into();
        object["version"] = Value::Null;
    }
    object
}

pub fn text(project: &str, steps: &[Step]) -> String {
    let mut text = String::new();
    // A terminal shows the end of a long plan.
    let mut shown = Vec::from_iter(steps);
    shown.sort_by_key(|step| step.action == Action::Refused);
    for (step, details) in with_details(shown) {
        text += &format!("{}\n", headline(step));
        text.extend(details.lines().map(|line| format!("  {line}\n")));
        text.push('\n');
    }
    text + &format!("Plan for {project}: {}.\n", summary(steps))
}

/// Users' text is only in code blocks, where it cannot become a link, a mention or HTML.
pub fn markdown(project: &str, steps: &[Step]) -> String {
    let code = |name: &str| {
        let is_unsafe = |letter: char| !letter.is_ascii_alphanumeric() && !"_-./".contains(letter);
        format!("`{}`", name.replace(is_unsafe, "?"))
    };
    let mut text = format!("## Plan for {}\n\n{}.\n", code(project), summary(steps));
    let (mut table, mut sections) = (String::new(), String::new());
    for (step, details) in with_details(steps) {
        let (name, action) = (code(&step.name), words(step.action).1);
        let fields = json(step);
        let verdict = fields["verdict"]
            .as_str()
            .unwrap_or_default()
            .replace('-', " ");
        table += &format!("| {name} | {action} | {verdict} |\n");
        if !details.is_empty() {
            let longest = details.split(|letter| letter != '`').map(str::len).max();
            let fence = "`".repeat(longest.unwrap_or(0).max(2) + 1);
            sections += &format!("\n### {name}\n\n{fence}diff\n{details}{fence}\n");
        }
    }
    if !table.is_empty() {
        text += "\n| Application | Action | Verdict |\n| --- | --- | --- |\n";
    }
    text + &table + &sections
}

fn summary(steps: &[Step]) -> String {
    let groups = steps.chunk_by(|left, right| left.action == right.action);
    let counts = groups.map(|group| match (group.len(), group[0].action) {
        (count, Action::Refused | Action::None) => format!("{count} {}", words(group[0].action).1),
        (count, Action::Wait) => format!("{count} in progress"),
        (count, Action::Left) => format!("{count} stopped and no longer in the project"),
        (count, Action::Keep) => format!("{count} no longer in the project"),
        (count, Action::Configure) => format!("{count} to update without a restart"),
        (count, action) => format!("{count} to {}", words(action).0),
    });
    let counts = counts.reduce(|before, count| format!("{before}, {count}"));
    counts.unwrap_or_else(|| "no applications".to_owned())
}

/// The steps that are worth showing, each with its lines. The diff of a shared definition appears once.
fn with_details<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Vec<(&'a Step, String)> {
    let hunks = |title: &str, diff: &str| match diff.trim_end() {
        "" => format!("{title}: only a masked secret differs"),
        diff => format!("{title}:\n{diff}"),
    };
    let (mut shown, mut all) = (BTreeMap::new(), Vec::new());
    for step in steps {
        let response = &step.response;
        let mut lines = vec![changes::text(&response.changes, "")];
        for shared @ (label, diff) in &step.shared {
            lines.push(match shown.entry(shared) {
                Entry::Occupied(first) => format!("Shared {label}: as for {}", first.get()),
                Entry::Vacant(entry) => {
                    entry.insert(&step.name);
                    hunks(&format!("Shared {label}"), diff)
                }
            });
        }
        lines.extend(step.sql.iter().map(|diff| hunks("Script", diff)));
        lines.extend(response.verdict.iter().map(verdict::sentence));
        lines.extend(backfill::of_deployment(response, "apply"));
        if response.change() == Change::Update && response.backfill.is_none() {
            lines.extend(lost_state(response).map(|line| format!("State of {line}")));
        }
        let (warnings, refusal) = (response.warnings.iter(), step.refusal.iter());
        lines.extend(warnings.map(|text| format!("Warning: {text}")));
        lines.extend(refusal.map(|text| format!("Verdict: refused: {text}")));
        lines.retain(|line| !line.is_empty());
        if step.action != Action::None || !lines.is_empty() {
            let details = lines.iter().map(|line| printable(line) + "\n");
            all.push((step, details.collect()));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_text_stays_in_its_code_block() {
        let step = Step {
            name: "a`|<b>\n.yaml".to_owned(),
            action: Action::Refused,
            refusal: Some("x\n```\n````\r# @team <img>".to_owned()),
            ..Step::default()
        };
        let text = markdown("p/dev", &[step]);
        assert!(
            text.contains("| `a???b??.yaml` | refused | refused |\n"),
            "{text}"
        );
        let block = "\n`````diff\nVerdict: refused: x\n```\n````\u{fffd}# @team <img>\n`````\n";
        assert!(text.ends_with(block), "{text}");
    }

    #[test]
    fn a_shared_change_is_shown_once_and_named_for_each_application() {
        let step = |name: &str, action| Step {
            name: name.to_owned(),
            action,
            shared: Vec::from_iter(
                (action == Action::Update).then(|| ("table t".into(), "+x\n".into())),
            ),
            ..Step::default()
        };
        let steps = [
            step("a", Action::Update),
            step("b", Action::Update),
            step("c", Action::None),
        ];
        assert_eq!(
            text("p", &steps),
            "a: update\n  Shared table t:\n  +x\n\nb: update\n  Shared table t: as for a\n\nPlan for p: 2 to update, 1 unchanged.\n"
        );
    }

    #[test]
    fn refusals_end_the_text() {
        let step = |name: &str, action| Step {
            name: name.to_owned(),
            action,
            ..Step::default()
        };
        let text = text(
            "p",
            &[step("a", Action::Refused), step("b", Action::Create)],
        );
        assert!(text.starts_with("b: create\n\na: refused\n"), "{text}");
    }
}
