//! `weir project init`.

use std::path::Path;

use anyhow::ensure;

use crate::code::files;
use crate::output::terminal::print;
use crate::project::{FILE_NAME, default_name};

const FILES: [(&str, &str); 5] = [
    ("shared/tables.sql", include_str!("example/tables.sql")),
    ("apps/totals.yaml", include_str!("example/totals.yaml")),
    ("apps/totals.sql", include_str!("example/totals.sql")),
    ("apps/totals.test.yaml", include_str!("example/test.yaml")),
    (FILE_NAME, include_str!("example/project.yaml")),
];

pub fn write(directory: &Path) -> anyhow::Result<()> {
    for (name, _) in FILES.iter().rev() {
        let path = directory.join(name);
        ensure!(
            !path.exists(),
            "{} exists already; choose another directory",
            path.display()
        );
    }
    // Repositories often have directories of the same name, and `--prune` relies on this one.
    let suffix = uuid::Uuid::new_v4().as_fields().1;
    let name = default_name(&std::path::absolute(directory)?);
    let project = format!("{name}-{suffix:04x}");
    for (name, content) in FILES {
        files::write(&directory.join(name), content.replace("PROJECT", &project))?;
        print(format!("Created {name}"))?;
    }
    print(
        "In that directory, run `weir test`. With `weir serve` running, deploy with `weir project apply --env dev`.",
    )
}
