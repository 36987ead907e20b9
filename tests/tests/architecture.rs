//! The dependencies between crates follow ARCHITECTURE.md, and those between modules follow their crate's README.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;
use weir_tests::hosted::{repository, succeed};

use crate::compatibility::release::files;

/// The planner and the managers.
const CORE: [&str; 4] = [
    "weir-sql",
    "weir-session",
    "weir-jobmanager",
    "weir-taskmanager",
];

/// Their READMEs list their top-level modules in order.
const LAYERED: [&str; 8] = [
    "cli",
    "jobmanager",
    "taskmanager",
    "engine/job",
    "engine/layout",
    "engine/edits",
    "engine/sql",
    "service/planning",
];

#[derive(Deserialize)]
struct Workspace {
    workspace_root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `dev` or `build`, unless it is a normal dependency.
    kind: Option<String>,
    /// Only Weir's crates have one.
    path: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
}

impl Workspace {
    fn read() -> Self {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(repository());
        cargo.args(["metadata", "--offline", "--no-deps", "--format-version=1"]);
        serde_json::from_str(&succeed(&mut cargo)).unwrap()
    }

    fn package(&self, name: &str) -> &Package {
        let found = self.packages.iter().find(|package| package.name == name);
        found.unwrap_or_else(|| panic!("the workspace has no crate {name}"))
    }

    fn directory<'a>(&self, package: &'a Package) -> &'a str {
        let directory = package.manifest_path.parent().unwrap();
        let relative = directory.strip_prefix(&self.workspace_root).unwrap();
        relative.to_str().unwrap()
    }

    /// These crates and all that they depend on, directly or not.
    fn with_dependencies<'a>(&'a self, names: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
        let (mut found, mut pending) = (BTreeSet::new(), Vec::from_iter(names));
        while let Some(name) = pending.pop() {
            if found.insert(name) {
                pending.extend(self.package(name).dependencies());
            }
        }
        found
    }
}

impl Package {
    /// Weir's crates, including those that only the tests use.
    fn test_dependencies(&self) -> impl Iterator<Item = &Dependency> {
        let dependencies = self.dependencies.iter();
        dependencies.filter(|dependency| dependency.path.is_some())
    }

    fn dependencies(&self) -> impl Iterator<Item = &str> {
        self.test_dependencies()
            .filter(|dependency| dependency.kind.as_deref() != Some("dev"))
            .map(|dependency| dependency.name.as_str())
    }
}

/// The first cells of the table in a page that has this first heading.
fn first_cells(page: &str, heading: &str) -> Vec<String> {
    let text = std::fs::read_to_string(repository().join(page)).unwrap();
    let table = text
        .lines()
        .skip_while(|row| !row.starts_with(&format!("| {heading} |")));
    let rows = table.skip(2).take_while(|row| row.starts_with('|'));
    rows.map(|row| row.split('|').nth(1).unwrap().trim().to_owned())
        .collect()
}

fn code_spans(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// The directories of the crates, in their documented order.
fn documented_order() -> Vec<String> {
    let mut order = Vec::new();
    for cell in first_cells("ARCHITECTURE.md", "Crate") {
        if cell.contains("Other crates in `connectors`") {
            let cells = first_cells("connectors/README.md", "Crate");
            let names = cells.iter().flat_map(|cell| code_spans(cell));
            let others = names.filter(|name| *name != "api");
            order.extend(others.map(|name| format!("connectors/{name}")));
        } else {
            order.extend(code_spans(&cell).map(str::to_owned));
        }
    }
    order
}

/// The modules in a README's table, in their documented order.
fn documented_modules(readme: &str, heading: &str) -> Vec<String> {
    let cells = first_cells(readme, heading);
    let names = cells.iter().flat_map(|cell| code_spans(cell));
    names.map(str::to_owned).collect()
}

/// What breaks the rule that each part is listed, and depends only on parts before it.
fn violations(order: &[String], dependencies: &BTreeMap<&str, Vec<&str>>) -> Vec<String> {
    let position = |name: &str| order.iter().position(|listed| listed == name);
    let unknown = order
        .iter()
        .filter(|name| !dependencies.contains_key(name.as_str()));
    let mut violations = Vec::from_iter(unknown.map(|name| format!("{name} does not exist")));
    for (name, used) in dependencies {
        let Some(own) = position(name) else {
            violations.push(format!("{name} is not listed"));
            continue;
        };
        let later = used
            .iter()
            .filter(|other| position(other).is_none_or(|theirs| theirs > own));
        violations.extend(later.map(|other| format!("{name} depends on {other}")));
    }
    violations
}

#[test]
fn a_crate_depends_only_on_crates_above_it() {
    let workspace = Workspace::read();
    let mut dependencies = BTreeMap::new();
    for package in &workspace.packages {
        let directory = workspace.directory(package);
        if !Path::new(directory).iter().any(|part| part == "tests") {
            let used = package.dependencies().map(|name| workspace.package(name));
            let used = used.map(|other| workspace.directory(other));
            dependencies.insert(directory, used.collect());
        }
    }
    let violations = violations(&documented_order(), &dependencies);
    assert!(
        violations.is_empty(),
        "see ARCHITECTURE.md: {violations:#?}"
    );
}

/// A module's code, without comments and tests. In its top file, `super` is written as `crate`.
fn module_code(path: &Path, depth: usize) -> String {
    let text = std::fs::read_to_string(path.with_extension("rs"))
        .or_else(|_| std::fs::read_to_string(path.join("mod.rs")))
        .unwrap();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let mut code = Vec::from_iter(lines)
        .join("\n")
        .replace(&"super::".repeat(depth), "crate::");
    for child in declared_modules(&code) {
        code += &module_code(&path.join(child), depth + 1);
    }
    code
}

fn declared_modules(code: &str) -> Vec<String> {
    let declaration = Regex::new(r"(?m)^(?:pub\S* )?mod (\w+);").unwrap();
    let names = declaration
        .captures_iter(code)
        .map(|found| found[1].to_owned());
    names.filter(|name| name != "tests").collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric() && character != '_')
}

/// The other top-level modules that the code names, directly or through an export of `lib.rs`.
fn used_modules<'a>(code: &str, lib: &str, modules: &'a [String]) -> BTreeSet<&'a str> {
    let exports = Regex::new(r"pub use (\w+)::([^;]+);").unwrap();
    let owner = |name: &str| {
        let exporter = exports
            .captures_iter(lib)
            .find(|export| words(&export[2]).any(|word| word == name));
        let find = |name: &str| modules.iter().find(|module| *module == name);
        find(name).or_else(|| find(&exporter?[1]))
    };
    let paths = Regex::new(r"\bcrate::(\{[^;]*\}|\w+)").unwrap();
    let names = paths
        .captures_iter(code)
        .flat_map(|path| words(path.get(1).unwrap().as_str()));
    names
        .filter(|name| !name.is_empty())
        .filter_map(owner)
        .map(String::as_str)
        .collect()
}

#[test]
fn a_module_depends_only_on_modules_above_it() {
    for directory in LAYERED {
        let source = repository().join(directory).join("src");
        let lib = std::fs::read_to_string(source.join("lib.rs"))
            .or_else(|_| std::fs::read_to_string(source.join("main.rs")))
            .unwrap();
        let modules = declared_modules(&lib);
        let dependencies = modules.iter().map(|module| {
            let used = used_modules(&module_code(&source.join(module), 1), &lib, &modules);
            (module.as_str(), Vec::from_iter(used))
        });
        let readme = format!("{directory}/README.md");
        let order = documented_modules(&readme, "Module");
        let violations = violations(&order, &dependencies.collect());
        assert!(violations.is_empty(), "see {readme}: {violations:#?}");
    }
}

#[test]
fn a_layer_of_the_runtime_depends_only_on_layers_above_it() {
    let source = repository().join("taskmanager/src");
    let read = |file| std::fs::read_to_string(source.join(file)).unwrap();
    let layers = declared_modules(&read("runtime/mod.rs"));
    // Treats `runtime` as the root of a crate.
    let exports = read("lib.rs").replace("use runtime::", "use ");
    let dependencies = layers.iter().map(|layer| {
        let code = module_code(&source.join("runtime").join(layer), 1);
        let code = code.replace("crate::runtime::", "crate::");
        let used = used_modules(&code, &exports, &layers);
        (layer.as_str(), Vec::from_iter(used))
    });
    let order = documented_modules("taskmanager/README.md", "Module of `runtime`");
    let violations = violations(&order, &dependencies.collect());
    assert!(
        violations.is_empty(),
        "see taskmanager/README.md: {violations:#?}"
    );
}

#[test]
fn the_planners_phases_share_only_relations_and_an_explicit_context() {
    let phases = ["bind", "optimize", "lower", "explain"];
    let source = repository().join("engine/sql/src");
    let lib = std::fs::read_to_string(source.join("lib.rs")).unwrap();
    let modules = declared_modules(&lib);
    for module in &modules {
        let code = module_code(&source.join(module), 1);
        assert_eq!(
            code.contains("thread_local!"),
            module == "budget",
            "{module}"
        );
        if phases.contains(&module.as_str()) {
            let mut used = used_modules(&code, &lib, &modules);
            used.retain(|other| other != module && phases.contains(other));
            assert!(used.is_empty(), "{module} uses {used:?}");
        }
    }
}

#[test]
fn a_use_of_a_module_is_found_in_every_spelling() {
    let lib = "mod a;\npub mod b;\nmod c;\nmod unused;\npub use c::{Exported, Other};";
    let modules = declared_modules(lib);
    let code = "use crate::{Exported, a::Item};\nfn f() { crate::b::g(); }";
    assert_eq!(used_modules(code, lib, &modules), ["a", "b", "c"].into());
}

#[test]
fn every_kind_of_violation_is_reported() {
    let order = ["low", "high", "removed"].map(str::to_owned);
    let dependencies = BTreeMap::from([
        ("low", vec!["high"]),
        ("high", vec!["low", "new"]),
        ("new", vec![]),
    ]);
    let expected = [
        "removed does not exist",
        "high depends on new",
        "low depends on high",
        "new is not listed",
    ];
    assert_eq!(violations(&order, &dependencies), expected);
}

#[test]
fn an_edit_to_a_connector_recompiles_neither_the_planner_nor_a_manager() {
    let workspace = Workspace::read();
    let mut connectors = workspace.with_dependencies(CORE.into_iter());
    connectors.retain(|name| name.starts_with("weir-connectors"));
    let advice = "use weir-connectors-api, and pass a ConnectorRegistry";
    assert_eq!(connectors, ["weir-connectors-api"].into(), "{advice}");

    // Their unit tests use a few real connectors.
    let for_tests = CORE
        .iter()
        .flat_map(|name| workspace.package(name).test_dependencies())
        .map(|dependency| dependency.name.as_str());
    let for_tests = workspace.with_dependencies(for_tests);
    assert!(!for_tests.contains("weir-connectors-kafka"), "{advice}");
}

/// The files that may compare a version with anything but the newest one, by the beginning of their paths.
const VERSION_CHECKS: [&str; 6] = [
    "engine/upgrade/",
    "engine/edits/src/upgrade.rs",
    "jobmanager/src/raft/meta/",
    // For rolling upgrades: these raise the cluster version, and keep a job on the task managers that can run it.
    "jobmanager/src/raft/upgrade.rs",
    "jobmanager/src/raft/driver.rs",
    "jobmanager/src/cluster/members/slots.rs",
];

fn tests_a_version(line: &str) -> bool {
    static TEST: LazyLock<Regex> = LazyLock::new(|| {
        let version = r"(format|graph|cluster)_version(\(\))?";
        let operator = r"( [<>]=? | [=!]= )";
        let numbered = r"CLUSTER_VERSION_\d|\b\w+_GRAPH_(VERSION|FORMAT)\b";
        let pattern = format!(
            r"{version}({operator}|\.(max|min)\()|{operator}[\w.]*{version}|match [\w.]*{version}|{numbered}"
        );
        Regex::new(&pattern).unwrap()
    });
    // Refusing what is newer than this release needs no knowledge of older ones.
    let newest = ["JOB_GRAPH_VERSION", "FORMAT_VERSION", "MAX_CLUSTER_VERSION"];
    TEST.is_match(line) && !newest.iter().any(|name| line.contains(name))
}

#[test]
fn only_the_upgrade_knows_earlier_versions() {
    let workspace = Workspace::read();
    let mut found = Vec::new();
    // Iceberg's tables have format versions of their own.
    for package in workspace
        .packages
        .iter()
        .filter(|package| package.name != "weir-connectors-iceberg")
    {
        let source = package.manifest_path.with_file_name("src");
        for file in source
            .exists()
            .then(|| files(&source))
            .into_iter()
            .flatten()
        {
            let path = file
                .strip_prefix(&workspace.workspace_root)
                .unwrap()
                .to_str()
                .unwrap();
            let is_exempt = VERSION_CHECKS
                .iter()
                .any(|allowed| path.starts_with(allowed));
            if is_exempt || path.contains("tests") || !path.ends_with(".rs") {
                continue;
            }
            let text = std::fs::read_to_string(&file).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            let lines = code
                .lines()
                .map(str::trim)
                .filter(|line| !line.starts_with("//"));
            found.extend(
                lines
                    .filter(|line| tests_a_version(line))
                    .map(|line| format!("{path}: {line}")),
            );
        }
    }
    assert!(found.is_empty(), "see engine/upgrade/README.md: {found:#?}");
}

#[test]
fn a_test_of_a_version_is_found_in_every_spelling() {
    for line in [
        "if graph.format_version >= 2 {",
        "if 2 == graph.format_version {",
        "graph.format_version = graph.format_version.max(3);",
        "match view.cluster_version() {",
        "view.require_version(CLUSTER_VERSION_3)",
        "const REPLAY_GRAPH_VERSION: u32 = 3;",
    ] {
        assert!(tests_a_version(line), "{line}");
    }
    assert!(!tests_a_version(
        "if graph.format_version > JOB_GRAPH_VERSION {"
    ));
}

/// Otherwise `cargo install --git` would need the package's name. Other programs are examples.
#[test]
fn only_one_package_has_a_binary() {
    let workspace = Workspace::read();
    let is_binary = |target: &Target| target.kind == ["bin"];
    let packages = workspace.packages.iter();
    let with_binary = packages.filter(|package| package.targets.iter().any(is_binary));
    let names = Vec::from_iter(with_binary.map(|package| package.name.as_str()));
    assert_eq!(names, ["weir"]);
}
