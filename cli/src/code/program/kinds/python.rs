//! A PyFlink script, or a zip with MSF's layout: finds the files that `weir.host.python.PythonMain` needs.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use itertools::Itertools as _;
use weir_common::settings::{PYTHON_ARCHIVES, PYTHON_CLIENT_EXECUTABLE, PYTHON_FILES};
use weir_flink::Package;

use super::{Entry, Preparation, property_groups};

const MAIN_CLASS: &str = "weir.host.python.PythonMain";
/// MSF's property group that names the files of a zip.
const RUN_OPTIONS: &str = "kinesis.analytics.flink.run.options";
/// Flink's settings, and the run options that add to them.
const PATH_LISTS: [(&str, &str); 2] = [
    (PYTHON_FILES.key, "pyFiles"),
    (PYTHON_ARCHIVES.key, "pyArchives"),
];
const PYTHON_PATH: &str = "python.pythonpath";
/// `SiteDirectory.java` fills it, and knows it by this name.
const SITE_DIRECTORY: &str = "weir-python-site";
const NAMES_SHOWN: usize = 10;

pub fn entry(preparation: &Preparation<'_>) -> anyhow::Result<Entry> {
    let program = preparation.program;
    let mut groups = property_groups(&program.properties_json)?;
    let options = groups.remove(RUN_OPTIONS).unwrap_or_default();
    let code = Code::unpack(preparation)?;
    let script = code.script(options.get("python"))?;
    let mut jars = code.jars(options.get("jarfile"))?;
    jars.extend_from_slice(preparation.jars);
    let mut settings = BTreeMap::new();
    for (key, option) in PATH_LISTS {
        let mut paths = code.paths(option, options.get(option))?;
        paths.extend(program.settings.get(key).cloned());
        if !paths.is_empty() {
            settings.insert(key.to_owned(), paths.join(","));
        }
    }
    if !program.settings.contains_key(PYTHON_CLIENT_EXECUTABLE.key) {
        let found = crate::code::flink::pyflink(preparation.config, preparation.line);
        let interpreter = tokio::runtime::Handle::current().block_on(found)?;
        settings.insert(PYTHON_CLIENT_EXECUTABLE.key.to_owned(), text(&interpreter));
    }
    let site = preparation.scratch.join(SITE_DIRECTORY);
    std::fs::create_dir_all(&site)?;
    let properties = preparation.scratch.join("application_properties.json");
    std::fs::write(&properties, &program.properties_json)?;
    let mut search_path = vec![text(&site)];
    search_path.extend(program.settings.get(PYTHON_PATH).cloned());
    settings.insert(PYTHON_PATH.to_owned(), search_path.join(":"));
    let paths = [site, script, properties].map(|it| text(&it));
    Ok(Entry {
        main_class: MAIN_CLASS.to_owned(),
        arguments: [&paths[..], &program.arguments].concat(),
        jars,
        settings,
        python: true,
    })
}

/// The program's files.
struct Code {
    /// Of the user's file.
    name: String,
    directory: PathBuf,
    /// The Python files of a zip. `None` for a single script.
    python_files: Option<Vec<String>>,
}

impl Code {
    fn unpack(preparation: &Preparation<'_>) -> anyhow::Result<Self> {
        let artifact = preparation.program.code.as_ref();
        let name = artifact.context("the program has no code")?.name.clone();
        ensure!(is_inside(&name), "invalid file name '{name}'");
        let mut directory = preparation.scratch.join("code");
        std::fs::create_dir_all(&directory)?;
        let mut python_files = None;
        if !name.ends_with(".py") {
            let file = std::fs::File::open(preparation.code)?;
            python_files = Some(Package::inspect_reader(&name, file)?.python_files);
            weir_flink::extract(preparation.code, &directory)?;
        } else if !preparation.single_job && preparation.code.ends_with(&name) {
            // As with `flink run`, a local script finds the modules and files beside it.
            directory = preparation.code.with_file_name("");
        } else {
            std::fs::copy(preparation.code, directory.join(&name))?;
        }
        Ok(Self {
            name,
            directory,
            python_files,
        })
    }

    fn script(&self, option: Option<&String>) -> anyhow::Result<PathBuf> {
        let Some(files) = &self.python_files else {
            return Ok(self.directory.join(&self.name));
        };
        let at_top = || files.iter().filter(|it| !it.contains('/'));
        let only = |files: Vec<&String>| (files.len() == 1).then(|| files[0].clone());
        let chosen = option
            .cloned()
            .or_else(|| at_top().find(|it| *it == "main.py").cloned())
            .or_else(|| only(at_top().collect()))
            .or_else(|| only(files.iter().collect()));
        let mut shown = files.clone();
        shown.sort_by_key(|it| it.matches('/').count());
        shown.truncate(NAMES_SHOWN);
        let (name, shown) = (&self.name, shown.join(", "));
        let Some(chosen) = chosen else {
            bail!(
                "{name} has several Python files and no main.py; name the script in the runtime \
                 property 'python' of the group '{RUN_OPTIONS}' (its files include {shown})"
            );
        };
        let found = self.find("python", &chosen).ok();
        found.filter(|_| chosen.ends_with(".py")).with_context(|| {
            format!(
                "the runtime property 'python' names '{chosen}', which is not a Python file in \
                 {name} (its files include {shown})"
            )
        })
    }

    /// Without the option, all jars in the zip's `lib` directory.
    fn jars(&self, option: Option<&String>) -> anyhow::Result<Vec<PathBuf>> {
        if let Some(list) = option {
            return entries(list).map(|it| self.find("jarfile", it)).collect();
        }
        let lib = self.directory.join("lib").read_dir().ok();
        let lib = lib.filter(|_| self.python_files.is_some());
        let paths = lib.into_iter().flatten().flatten().map(|it| it.path());
        let jars = paths.filter(|path| path.extension() == Some("jar".as_ref()));
        Ok(jars.sorted().collect())
    }

    /// Absolute paths. An entry may end in `#directory`, which names where an archive is extracted.
    fn paths(&self, option: &str, list: Option<&String>) -> anyhow::Result<Vec<String>> {
        let absolute = |entry: &str| {
            let (path, suffix) = entry.split_at(entry.find('#').unwrap_or(entry.len()));
            Ok(format!("{}{suffix}", self.find(option, path)?.display()))
        };
        entries(list.map_or("", String::as_str))
            .map(absolute)
            .collect()
    }

    fn find(&self, option: &str, path: &str) -> anyhow::Result<PathBuf> {
        let relative = path.trim_matches('/');
        let found = self.directory.join(relative);
        if is_inside(relative) && found.exists() {
            return Ok(found);
        }
        let name = &self.name;
        match self.python_files {
            Some(_) => bail!(
                "the runtime property '{option}' names '{path}', which {name} does not contain; \
                 the path is relative to the root of the zip"
            ),
            None => bail!(
                "the runtime property '{option}' names '{path}', which is not beside {name}; an \
                 application with several files needs a zip"
            ),
        }
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

fn is_inside(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    parts.all(|it| matches!(it, Component::Normal(_) | Component::CurDir))
}
