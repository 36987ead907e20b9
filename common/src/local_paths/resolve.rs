//! Resolves a path as the kernel does. Unlike `canonicalize`, it accepts a path that does not exist yet.

use std::io;
use std::path::{Component, Path, PathBuf};

/// Linux has the same limit.
const LINKS_MAX: usize = 40;

/// The absolute path without `.`, `..` and symbolic links. Dangling links are followed too.
pub(super) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    let mut links_left = LINKS_MAX;
    follow(&mut resolved, &std::path::absolute(path)?, &mut links_left)?;
    Ok(resolved)
}

fn follow(resolved: &mut PathBuf, path: &Path, links_left: &mut usize) -> io::Result<()> {
    for component in path.components() {
        match component {
            Component::CurDir => continue,
            Component::ParentDir => {
                resolved.pop();
                continue;
            }
            other => resolved.push(other),
        }
        // A component that cannot be inspected cannot be opened either.
        if let Ok(target) = std::fs::read_link(&*resolved) {
            let left = links_left.checked_sub(1);
            *links_left = left.ok_or_else(|| io::Error::other("too many symbolic links"))?;
            resolved.pop();
            follow(resolved, &target, links_left)?;
        }
    }
    Ok(())
}
