//! Commands, flags and the values of flags, each as a command line.

use std::path::Path;

use weir_tests::said::weir_says;

use super::Items;

fn help(command_line: &str) -> Option<String> {
    let arguments: Vec<&str> = command_line.split_whitespace().skip(1).collect();
    let said = weir_says(&[&arguments[..], &["--help"]].concat());
    (said.code == Some(0)).then_some(said.out)
}

/// The parser checks every argument before `--help`, so no command runs.
pub fn rejected(released: &Items, _: &Path) -> Items {
    for wrong in ["weir no-such", "weir run --no-such", "weir list --format 1"] {
        assert_eq!(help(wrong), None, "{wrong} is accepted");
    }
    let rejected = released.iter().filter(|line| help(line).is_none());
    rejected.cloned().collect()
}

pub fn list(_: &Path) -> Items {
    let mut items = Items::new();
    let mut commands = vec!["weir".to_owned()];
    while let Some(command) = commands.pop() {
        let text = help(&command).unwrap();
        let names = text.split("ommands:\n").skip(1).flat_map(|section| {
            // A description that wraps is indented further than the names.
            let lines = section.lines().filter(|line| !line.starts_with("   "));
            lines.map_while(|line| line.split_whitespace().next())
        });
        let names = names.filter(|name| *name != "help");
        commands.extend(names.map(|name| format!("{command} {name}")));
        for declaration in declarations(&text) {
            let words = declaration.split([' ', ',', ']']);
            for flag in words.filter(|word| word.starts_with('-')) {
                let line = format!("{command} {flag}");
                if !declaration.contains('<') {
                    items.insert(line);
                    continue;
                }
                let lines = |values: Vec<&str>| -> Vec<String> {
                    let lines = values.iter().map(|value| format!("{line} {value}"));
                    lines.filter(|line| help(line).is_some()).collect()
                };
                // A flag that rejects a number takes a value that the help lists, or one of another form.
                let forms = vec!["1s", "1GiB", "a=b", "127.0.0.1:1", "http://127.0.0.1:1"];
                let connectors = vec!["iceberg", "mysql-cdc", "paimon", "postgres-cdc"];
                let candidates = [vec!["1"], possible_values(&text), forms, connectors];
                let accepted = candidates
                    .into_iter()
                    .map(lines)
                    .find(|lines| !lines.is_empty());
                items.extend(accepted.unwrap_or_else(|| panic!("found no value for {line}")));
            }
        }
        items.insert(command);
    }
    items
}

/// The words before the description on a line that declares a flag.
fn declarations(help: &str) -> impl Iterator<Item = &str> {
    // A description that wraps is indented further, and may continue with a flag's name.
    let lines = help.lines().filter(|line| !line.starts_with("       "));
    let lines = lines.map(str::trim_start);
    let lines = lines.filter(|line| line.starts_with('-') && !line.starts_with("- "));
    lines.map(|line| line.split("  ").next().unwrap_or(line))
}

/// The values of all enumerated flags, from both forms in which the help lists them.
fn possible_values(help: &str) -> Vec<&str> {
    let inline = help.split("values:").skip(1);
    let inline = inline.flat_map(|rest| rest.split(']').next().unwrap_or(rest).split(','));
    let inline = inline.filter(|value| !value.trim().contains(' '));
    let listed = help.lines().filter_map(|line| {
        let item = line.trim_start().strip_prefix("- ")?;
        item.split(':').next()
    });
    inline.chain(listed).map(str::trim).collect()
}
