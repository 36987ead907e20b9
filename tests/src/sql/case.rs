//! A case as it lies in its file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use super::fold::Kind;

/// One file.
#[derive(Debug, Clone, Default)]
pub struct Case {
    /// Path below `tests/sql`, without the ending: "joins/left".
    pub name: String,
    pub settings: Vec<(String, String)>,
    pub tables: Vec<Table>,
    /// Statements in front of the query; each ends with a semicolon.
    pub statements: String,
    /// The query; in a case with an error, any statements.
    pub sql: String,
    pub expected: Expected,
    /// Why it cannot be stopped and restored in the middle.
    pub no_restore: Option<String>,
    /// Why it is run at parallelism 1 only.
    pub no_parallel: Option<String>,
    /// Present if the case writes to a sink, and its rows arrive in two deliveries.
    pub stages: Option<Stages>,
}

impl Case {
    /// Whether it is a query that needs only temporary tables and views. The full tier stores those of `== statements` in a catalog.
    pub fn is_query(&self) -> bool {
        let starts = ["SELECT", "WITH", "VALUES", "("];
        let creates = ["CREATE VIEW ", "CREATE TABLE "];
        let mut statements = self
            .statements
            .split(';')
            .map(str::trim)
            .filter(|text| !text.is_empty());
        // The positions in an error would move.
        let may_rewrite = !crate::tier::is_full() && matches!(self.expected, Expected::Rows(_));
        statements.all(|text| may_rewrite && creates.iter().any(|start| text.starts_with(start)))
            && starts.iter().any(|start| self.sql.starts_with(start))
            && !self.sql.contains(';')
    }
}

/// The sections of a case with a sink.
#[derive(Debug, Clone, Default)]
pub struct Stages {
    pub sink_columns: String,
    pub sink_options: String,
    /// PostgreSQL statements to run before the start.
    pub database: String,
    /// PostgreSQL statements to run before the second delivery.
    pub then_database: String,
    /// The pause before the second delivery.
    pub wait: Duration,
    /// The version that reads the second delivery.
    pub edited: Option<Box<Case>>,
    pub may_refuse: bool,
    /// Other rows are also correct if the verdict says so.
    pub may_be_from_now_on: bool,
    /// Paths below the folder of the case, and their content.
    pub files: Vec<(String, String)>,
}

/// What must come out.
#[derive(Debug, Clone)]
pub enum Expected {
    /// The final rows, in any order.
    Rows(Vec<String>),
    /// Lines that the message holds; places count from the first line of `statements` and `sql`.
    Error(Vec<String>),
}

impl Default for Expected {
    fn default() -> Self {
        Self::Rows(Vec::new())
    }
}

/// A table with its rows.
#[derive(Debug, Clone)]
pub struct Table {
    pub name: String,
    /// What stands between the parentheses of CREATE TABLE.
    pub columns: String,
    pub rows: Vec<(Kind, String)>,
    /// Rows in front of the restore, if the case says so.
    pub split: Option<usize>,
    /// The rows that start another file of a delivery.
    pub file_starts: Vec<usize>,
    /// Rows are looked up in it: all are there from the beginning.
    pub is_side: bool,
}

impl Table {
    /// Some row is no +I: the table is a changelog.
    pub fn is_changelog(&self) -> bool {
        self.rows.iter().any(|(kind, _)| *kind != Kind::Insert)
    }
}

/// The folder of all cases.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("sql")
}

/// All cases.
pub fn read_all() -> anyhow::Result<Vec<Case>> {
    let folder = folder();
    let mut cases = Vec::new();
    for entry in walkdir::WalkDir::new(&folder).sort_by_file_name() {
        let path = entry?.into_path();
        if path.extension().is_some_and(|ending| ending == "test") {
            cases.push(read(&folder, &path)?);
        }
    }
    Ok(cases)
}

/// The case with this name, such as `joins/left`.
pub fn read_named(name: &str) -> anyhow::Result<Case> {
    let folder = folder();
    read(&folder, &folder.join(format!("{name}.test")))
}

fn read(folder: &Path, path: &Path) -> anyhow::Result<Case> {
    let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let name = path
        .strip_prefix(folder)?
        .with_extension("")
        .display()
        .to_string();
    let case = parse(&name, &text).with_context(|| path.display().to_string())?;
    let description = text.split("\n==").next().unwrap_or_default();
    anyhow::ensure!(
        description.contains("Flink")
            || case.stages.is_some()
            || matches!(case.expected, Expected::Error(_)),
        "{name}: check the rows with ask-flink and add 'Expected: Flink 2.3.' to the description, or say why Flink is not their source"
    );
    Ok(case)
}

/// Reads the text of a case.
pub fn parse(name: &str, text: &str) -> anyhow::Result<Case> {
    let (edits, mut sections): (Vec<_>, Vec<_>) =
        Sections(text.lines()).partition(|section| section.title.starts_with("edited "));
    let mut case = of_sections(name, sections.clone())?;
    if edits.is_empty() {
        return Ok(case);
    }
    for mut edit in edits {
        edit.title = edit.title.trim_start_matches("edited ");
        match sections
            .iter_mut()
            .find(|section| section.title == edit.title)
        {
            Some(section) => *section = edit,
            None => sections.push(edit),
        }
    }
    let stages = case.stages.as_mut().context("an edit needs a '== sink'")?;
    stages.edited = Some(Box::new(of_sections(name, sections)?));
    Ok(case)
}

fn of_sections(name: &str, sections: Vec<Section<'_>>) -> anyhow::Result<Case> {
    let mut case = Case {
        name: name.to_owned(),
        ..Case::default()
    };
    let mut sections = sections.into_iter();
    let about = sections.next().unwrap_or_default();
    anyhow::ensure!(
        about.title.is_empty() && !about.body.trim().is_empty(),
        "the first lines say what the case shows"
    );
    let (mut has_sql, mut has_expected) = (false, false);
    for section in sections {
        let words: Vec<&str> = section.title.split_whitespace().collect();
        match words.as_slice() {
            ["set"] => case.settings.extend(settings(&section.body)?),
            ["table", name] | ["side", "table", name] => case.tables.push(Table {
                name: (*name).to_owned(),
                columns: section.body.trim_end().to_owned(),
                rows: Vec::new(),
                split: None,
                file_starts: Vec::new(),
                is_side: words[0] == "side",
            }),
            ["rows", name] => {
                let table = table_of(&mut case, name)?;
                for line in lines(&section.body) {
                    match line.strip_prefix("-- ") {
                        Some("restore") => table.split = Some(table.rows.len()),
                        Some("file") => table.file_starts.push(table.rows.len()),
                        Some(_) => {}
                        None => {
                            let (times, line) = repeated(line);
                            table.rows.extend(std::iter::repeat_n(row(line)?, times));
                        }
                    }
                }
            }
            ["sink"] => {
                case.stages.get_or_insert_default().sink_columns = section.body.trim().to_owned()
            }
            ["sink", "options"] => {
                case.stages.get_or_insert_default().sink_options = section.body.trim().to_owned()
            }
            ["database"] => case.stages.get_or_insert_default().database = section.body,
            ["then", "database"] => {
                case.stages.get_or_insert_default().then_database = section.body
            }
            ["then", "wait"] => {
                let seconds = section
                    .body
                    .trim()
                    .strip_suffix(" s")
                    .context("'== then wait' is not 'N s'")?;
                case.stages.get_or_insert_default().wait = Duration::from_secs(seconds.parse()?);
            }
            ["may", "refuse"] => case.stages.get_or_insert_default().may_refuse = true,
            ["may", "be", "from", "now", "on"] => {
                case.stages.get_or_insert_default().may_be_from_now_on = true
            }
            ["file", path] => {
                let files = &mut case.stages.get_or_insert_default().files;
                files.push(((*path).to_owned(), section.body));
            }
            ["statements"] => case.statements += &section.body,
            ["sql"] => {
                case.sql = section.body.trim_end().trim_end_matches(';').to_owned();
                has_sql = true;
            }
            ["expect"] => {
                case.expected = Expected::Rows(lines(&section.body).map(str::to_owned).collect());
                has_expected = true;
            }
            ["error"] => {
                let parts: Vec<String> = lines(&section.body).map(str::to_owned).collect();
                anyhow::ensure!(!parts.is_empty(), "'== error' says nothing");
                case.expected = Expected::Error(parts);
                has_expected = true;
            }
            ["no", mode @ ("restore" | "parallel")] => {
                let reason = section.body.trim();
                anyhow::ensure!(!reason.is_empty(), "'== no {mode}' gives no reason");
                let reason = Some(reason.to_owned());
                match *mode {
                    "restore" => case.no_restore = reason,
                    _ => case.no_parallel = reason,
                }
            }
            _ => anyhow::bail!("there is no section '== {}'", section.title),
        }
    }
    // The first version of a staged case may consist of its statements alone.
    anyhow::ensure!(has_sql || case.stages.is_some(), "there is no '== sql'");
    anyhow::ensure!(has_expected, "there is no '== expect' and no '== error'");
    Ok(case)
}

fn table_of<'a>(case: &'a mut Case, name: &str) -> anyhow::Result<&'a mut Table> {
    case.tables
        .iter_mut()
        .find(|table| table.name == name)
        .with_context(|| format!("rows of '{name}', which is no table"))
}

fn lines(body: &str) -> impl Iterator<Item = &str> {
    body.lines().map(str::trim).filter(|line| !line.is_empty())
}

fn settings(body: &str) -> anyhow::Result<Vec<(String, String)>> {
    lines(body)
        .map(|line| {
            let (key, value) = line
                .split_once('=')
                .with_context(|| format!("'{line}' is not KEY = VALUE"))?;
            Ok((key.trim().to_owned(), value.trim().to_owned()))
        })
        .collect()
}

/// Splits `9000 times ROW`.
fn repeated(line: &str) -> (usize, &str) {
    let parts = line.split_once(" times ");
    parts
        .and_then(|(times, row)| Some((times.parse().ok()?, row)))
        .unwrap_or((1, line))
}

fn row(line: &str) -> anyhow::Result<(Kind, String)> {
    let expected = || format!("'{line}' is not +I, -U, +U or -D and a JSON object");
    let (kind, json) = line.split_once(' ').with_context(expected)?;
    let kind = Kind::parse(kind).with_context(expected)?;
    let value: serde_json::Value = serde_json::from_str(json).with_context(expected)?;
    anyhow::ensure!(value.is_object(), expected());
    Ok((kind, json.trim().to_owned()))
}

#[derive(Debug, Default, Clone)]
struct Section<'a> {
    title: &'a str,
    body: String,
}

/// Pieces between lines that begin with "== "; what is in front of the first one has no title.
struct Sections<'a>(std::str::Lines<'a>);

impl<'a> Iterator for Sections<'a> {
    type Item = Section<'a>;

    fn next(&mut self) -> Option<Section<'a>> {
        let mut section: Option<Section<'a>> = None;
        loop {
            let mut ahead = self.0.clone();
            let Some(line) = ahead.next() else {
                return section;
            };
            match line.strip_prefix("== ") {
                Some(_) if section.is_some() => return section,
                Some(title) => section.get_or_insert_default().title = title.trim(),
                None => {
                    let section = section.get_or_insert_default();
                    section.body.push_str(line);
                    section.body.push('\n');
                }
            }
            self.0 = ahead;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read() {
        let case = parse(
            "a/b",
            "Shows it.\n\n== set\ntable.exec.state.ttl = 1 d\n== table t\na INT,\nb INT\n\n== rows t\n+I {\"a\": 1}\n-- restore\n-D {\"a\": 1}\n\
             == statements\nCREATE VIEW v AS SELECT 1;\n== sql\nSELECT 1;\n== expect\n{\"a\": 1}\n\n== no restore\nit has no end\n",
        )
        .unwrap();
        assert_eq!(
            case.settings,
            [("table.exec.state.ttl".into(), "1 d".into())]
        );
        let table = &case.tables[0];
        assert_eq!(
            (table.name.as_str(), table.columns.as_str()),
            ("t", "a INT,\nb INT")
        );
        assert_eq!(
            table.rows,
            [
                (Kind::Insert, "{\"a\": 1}".into()),
                (Kind::Delete, "{\"a\": 1}".into())
            ]
        );
        assert_eq!((table.split, table.is_changelog()), (Some(1), true));
        assert_eq!(
            (case.statements.as_str(), case.sql.as_str()),
            ("CREATE VIEW v AS SELECT 1;\n", "SELECT 1")
        );
        assert!(matches!(&case.expected, Expected::Rows(rows) if rows == &["{\"a\": 1}"]));
        assert_eq!(case.no_restore.as_deref(), Some("it has no end"));
    }

    #[test]
    fn what_is_not_in_the_format_is_refused() {
        for (text, says) in [
            ("== sql\nSELECT 1\n== expect\n", "what the case shows"),
            ("x\n== sql\nSELECT 1\n", "no '== expect'"),
            ("x\n== expect\n", "no '== sql'"),
            ("x\n== spl\nSELECT 1\n", "no section '== spl'"),
            ("x\n== rows t\n+I {}\n", "no table"),
            ("x\n== table t\na INT\n== rows t\n{}\n", "'{}' is not +I"),
            ("x\n== table t\na INT\n== rows t\n+I 1\n", "is not +I"),
            ("x\n== sql\nSELECT 1\n== error\n", "says nothing"),
            ("x\n== no restore\n", "no reason"),
            ("x\n== set\na b\n", "KEY = VALUE"),
        ] {
            let error = parse("c", text).unwrap_err().to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
    }
}
