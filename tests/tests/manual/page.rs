//! Finds the repository's Markdown pages and extracts their links, anchors and code blocks.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};

/// Directories with build results or data instead of documentation.
const SKIPPED_DIRECTORIES: [&str; 5] = ["bin", "dist", "node_modules", "target", "weir-data"];

#[derive(Debug, Default)]
pub struct Page {
    /// Relative to the repository root.
    pub path: PathBuf,
    pub anchors: BTreeSet<String>,
    pub links: Vec<Link>,
    pub blocks: Vec<CodeBlock>,
}

#[derive(Debug)]
pub struct Link {
    pub line: usize,
    pub target: String,
}

#[derive(Debug)]
pub struct CodeBlock {
    /// The line of the opening fence.
    pub line: usize,
    /// The text after the opening fence, such as `sql`.
    pub language: String,
    pub code: String,
    /// The text between the previous code block and this one, trimmed.
    pub preceding_text: String,
}

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// All Markdown pages. Walks the directories because a source archive has no Git index.
pub fn all() -> Vec<Page> {
    let mut pages = Vec::new();
    let mut directories = vec![repository().to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.file_type().unwrap().is_dir() {
                let hidden = name.starts_with('.') && name != ".github";
                if !hidden && !SKIPPED_DIRECTORIES.contains(&name.as_str()) {
                    directories.push(entry.path());
                }
            } else if name.ends_with(".md") {
                pages.push(Page::read(entry.path().strip_prefix(repository()).unwrap()));
            }
        }
    }
    pages.sort_by(|a, b| a.path.cmp(&b.path));
    pages
}

impl Page {
    pub fn read(path: impl AsRef<Path>) -> Self {
        let text = std::fs::read_to_string(repository().join(&path)).unwrap();
        Self::parse(path, &text)
    }

    pub fn parse(path: impl AsRef<Path>, text: &str) -> Self {
        let mut page = Self {
            path: path.as_ref().to_owned(),
            ..Self::default()
        };
        let line_at = |offset: usize| text[..offset].matches('\n').count() + 1;
        // The text of the current heading or code block.
        let mut content = String::new();
        let mut previous_block_end = 0;
        for (event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(Link {
                        line: line_at(range.start),
                        target: dest_url.into_string(),
                    });
                }
                Event::Start(Tag::Heading { .. }) => content.clear(),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&content),
                Event::Start(Tag::CodeBlock(kind)) => {
                    content.clear();
                    page.blocks.push(CodeBlock {
                        line: line_at(range.start),
                        language: match kind {
                            CodeBlockKind::Fenced(info) => info.into_string(),
                            CodeBlockKind::Indented => String::new(),
                        },
                        code: String::new(),
                        preceding_text: text[previous_block_end..range.start].trim().to_owned(),
                    });
                    previous_block_end = range.end;
                }
                Event::End(TagEnd::CodeBlock) => {
                    page.blocks.last_mut().unwrap().code = std::mem::take(&mut content);
                }
                Event::Text(part) | Event::Code(part) => content.push_str(&part),
                _ => {}
            }
        }
        page
    }

    /// Follows GitHub's rules, including the numbering of repeated headings.
    fn add_anchor(&mut self, heading: &str) {
        let slug: String = heading
            .to_lowercase()
            .replace(' ', "-")
            .chars()
            .filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_'))
            .collect();
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }

    /// Formats a problem as `page:line: message`.
    pub fn problem(&self, line: usize, message: impl std::fmt::Display) -> String {
        format!("{}:{line}: {message}", self.path.display())
    }
}

#[test]
fn anchors_follow_github() {
    let page = Page::parse("a.md", "# `weir sql`: Top-N\n## Options\n## Options\n");
    let anchors = Vec::from_iter(page.anchors);
    assert_eq!(anchors, ["options", "options-1", "weir-sql-top-n"]);
}
