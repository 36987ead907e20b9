//! Checks that relative links and their anchors resolve.

use std::path::{Path, PathBuf};

use crate::manual::assert_no_problems;
use crate::manual::page::{self, Page, repository};

/// The file and anchor of a relative link; `None` for a URL.
fn resolve<'a>(page: &Page, target: &'a str) -> Option<(PathBuf, Option<&'a str>)> {
    if target.contains("://") || target.starts_with("mailto:") {
        return None;
    }
    let (file, anchor) = match target.split_once('#') {
        Some((file, anchor)) => (file, Some(anchor)),
        None => (target, None),
    };
    let source = repository().join(&page.path);
    match file {
        "" => Some((source, anchor)),
        _ => Some((source.with_file_name(file), anchor)),
    }
}

fn check_link(page: &Page, target: &str) -> Result<(), String> {
    let Some((file, anchor)) = resolve(page, target) else {
        return Ok(());
    };
    if !file.exists() {
        return Err(format!("{target}: file not found"));
    }
    let is_markdown = file.extension().is_some_and(|extension| extension == "md");
    match anchor {
        Some(anchor) if is_markdown && !Page::read(&file).anchors.contains(anchor) => {
            Err(format!("{target}: heading not found"))
        }
        _ => Ok(()),
    }
}

fn broken_links(page: &Page) -> Vec<String> {
    let problems = page.links.iter().filter_map(|link| {
        let message = check_link(page, &link.target).err()?;
        Some(page.problem(link.line, message))
    });
    problems.collect()
}

#[test]
fn links_and_anchors_resolve() {
    let pages = page::all();
    assert!(pages.iter().any(|page| page.path == Path::new("README.md")));
    assert_no_problems(&pages.iter().flat_map(broken_links).collect::<Vec<_>>());
}

#[test]
fn a_broken_link_is_reported_with_page_and_line() {
    let text = "[a](concepts.md#state) [b](https://example.com/x)\n\n\
        [c](missing.md)\n[d](concepts.md#missing)\n";
    assert_eq!(
        broken_links(&Page::parse("docs/new.md", text)),
        [
            "docs/new.md:3: missing.md: file not found",
            "docs/new.md:4: concepts.md#missing: heading not found",
        ]
    );
}
