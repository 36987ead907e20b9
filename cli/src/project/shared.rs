//! A project's shared definitions. Those that a script needs are put in front of it, so the deployed script is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use weir_application::spec::ApplicationFile;
use weir_common::text;
use weir_sql::definitions::{self, Definition};

/// Precedes each definition, with its label.
const HEADING: &str = "-- Shared: ";
const END: &str = "-- End of the shared definitions\n";

#[derive(Debug, Default)]
pub struct SharedDefinitions {
    pub files: Vec<PathBuf>,
    pub all: Vec<Definition>,
    /// The position in `files` of each definition.
    origins: Vec<usize>,
}

/// The text in front of a script.
#[derive(Default)]
pub struct Prelude<'a> {
    pub text: String,
    lines: u64,
    /// For each definition: its first line in `text`, its file and its start there.
    places: Vec<(u64, &'a Path, (u64, u64))>,
}

impl SharedDefinitions {
    pub fn read(files: &[PathBuf]) -> anyhow::Result<Self> {
        let (mut shared, files) = (Self::default(), files.to_vec());
        for (index, path) in files.iter().enumerate() {
            let content = text::read(path);
            let content = content.with_context(|| format!("cannot read {}", path.display()))?;
            let parsed = definitions::parse(&content);
            let parsed = parsed.with_context(|| path.display().to_string())?;
            shared.all.extend(parsed);
            shared.origins.resize(shared.all.len(), index);
        }
        Ok(Self { files, ..shared })
    }

    pub fn file_of(&self, index: usize) -> &Path {
        &self.files[self.origins[index]]
    }

    /// The file and the line of each statement that defines the name.
    pub fn places_of(&self, name: &str) -> Vec<String> {
        let place = |(index, shared): (usize, &Definition)| {
            shared.creates.as_ref().filter(|(_, own)| own == name)?;
            let file = self.file_of(index).display();
            Some(format!("{file}:{}", shared.start.0))
        };
        self.all.iter().enumerate().filter_map(place).collect()
    }

    pub fn needed(&self, script: &str, fields: &ApplicationFile) -> BTreeSet<usize> {
        definitions::needed(&self.all, script, &fields.settings, &fields.properties)
    }

    pub fn prelude(&self, script: &str, fields: &ApplicationFile) -> Prelude<'_> {
        let mut prelude = Prelude::default();
        for index in self.needed(script, fields) {
            let (definition, text) = (&self.all[index], &self.all[index].text);
            let label = definition.creates.as_ref().map_or_else(
                || "other statements".to_owned(),
                |(kind, name)| format!("{kind} {}", name.escape_debug()),
            );
            // The text can end with a comment.
            let last_line = text.lines().last().unwrap_or_default();
            let has_comment = last_line.contains("--") || last_line.contains("//");
            let end = if has_comment { "\n;" } else { ";" };
            let place = (prelude.lines + 2, self.file_of(index), definition.start);
            prelude.places.push(place);
            prelude.push(&format!("{HEADING}{label}\n{text}{end}\n"));
        }
        if prelude.lines > 0 {
            prelude.push(END);
        }
        prelude
    }
}

impl Prelude<'_> {
    fn push(&mut self, text: &str) {
        self.text.push_str(text);
        self.lines += text.matches('\n').count() as u64;
    }

    /// Turns a position in the deployed script into one in a shared file, or else in the application's own script.
    pub fn locate(&self, line: &mut u64, column: &mut u64) -> Option<&Path> {
        if *line > self.lines {
            *line -= self.lines;
            return None;
        }
        let (first, path, start) = self.places.iter().rfind(|(first, ..)| first <= line)?;
        if line == first {
            *column += start.1 - 1;
        }
        *line = *line - first + start.0;
        Some(path)
    }

    /// Likewise for the first "line N" of a warning.
    pub fn relocate(&self, warning: &str) -> Option<String> {
        let (before, rest) = warning.split_once("line ")?;
        let (number, after) = rest.split_at(rest.find([':', ','])?);
        let mut line = number.parse().ok()?;
        let file = self.locate(&mut line, &mut 1);
        let file = file.map_or_default(|path| format!("{}: ", path.display()));
        Some(format!("{before}{file}line {line}{after}"))
    }
}

/// Splits a deployed script into its shared definitions by label, and the rest.
pub fn sections(script: &str) -> (BTreeMap<&str, String>, &str) {
    let parts = script
        .split_once(END)
        .filter(|_| script.starts_with(HEADING));
    let (prelude, own) = parts.unwrap_or(("", script));
    let (mut shared, mut label) = (BTreeMap::<_, String>::new(), "");
    for line in prelude.split_inclusive('\n') {
        match line.strip_prefix(HEADING) {
            Some(next) => label = next.trim_end(),
            None => shared.entry(label).or_default().push_str(line),
        }
    }
    (shared, own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployed_script_leads_back_to_its_files() {
        let directory = tempfile::tempdir().unwrap();
        let files = ["a.sql", "b.sql"].map(|name| directory.path().join(name));
        let first =
            "\u{feff}CREATE TABLE unused (x INT);\r\n  CREATE TABLE a (\r\nx INT) -- no semicolon";
        std::fs::write(&files[0], first).unwrap();
        std::fs::write(&files[1], "\n\nCREATE VIEW b AS SELECT x FROM a;").unwrap();
        let shared = SharedDefinitions::read(&files).unwrap();
        let own = "\nSELECT x FROM b";
        let prelude = shared.prelude(own, &ApplicationFile::default());
        let script = prelude.text.clone() + own;
        let statements = weir_sql::parse_script(&script).unwrap();
        let places = statements.iter().map(|statement| {
            let (mut line, mut column) = (statement.start.line, statement.start.column);
            (prelude.locate(&mut line, &mut column), line, column)
        });
        let expected = [
            (Some(&*files[0]), 2, 3),
            (Some(&*files[1]), 3, 1),
            (None, 2, 1),
        ];
        assert_eq!(Vec::from_iter(places), expected);
        let warning = format!("line {}: x", statements[2].start.line);
        assert_eq!(prelude.relocate(&warning).unwrap(), "line 2: x");
        let (definitions, rest) = sections(&script);
        assert_eq!(
            Vec::from_iter(definitions.into_keys()),
            ["table a", "view b"]
        );
        assert_eq!(rest, own);
    }
}
