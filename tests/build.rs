//! Generates one named test per SQL case: `sql/joins/left.test` becomes `joins::left`.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    println!("cargo:rerun-if-changed=sql");
    let mut code = String::new();
    add_directory(Path::new("sql"), &mut code)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    Ok(std::fs::write(out.join("sql_cases.rs"), code)?)
}

fn add_directory(directory: &Path, code: &mut String) -> Result<()> {
    let entries = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<Result<Vec<_>>>()?;
    paths.sort();
    for path in paths {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        let mut name = stem.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        // These keywords cannot be raw identifiers.
        if ["self", "super", "crate"].contains(&name.as_str()) {
            name.push('_');
        }
        if path.is_dir() {
            writeln!(code, "mod r#{name} {{")?;
            add_directory(&path, code)?;
            writeln!(code, "}}")?;
        } else if path.extension().is_some_and(|ending| ending == "test") {
            let case = path.strip_prefix("sql")?.with_extension("");
            writeln!(code, "#[test] fn r#{name}() {{ check!({case:?}) }}")?;
        }
    }
    Ok(())
}
