//! The files of the web dashboard, embedded by `build.rs`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

use include_dir::{Dir, include_dir};

static FILES: Dir<'static> = include_dir!("$WEIR_DASHBOARD_FILES");

/// Returns the file at a relative path, such as `index.html` or `assets/index-HASH.js`.
///
/// `index.html` always exists. The name of a file in `assets/` changes with its content.
pub fn file(path: &str) -> Option<&'static [u8]> {
    FILES.get_file(path).map(include_dir::File::contents)
}

#[cfg(test)]
mod tests {
    use super::file;

    #[test]
    fn the_page_and_the_files_that_it_loads_are_embedded() {
        let page = std::str::from_utf8(file("index.html").unwrap()).unwrap();
        for reference in page.split("\"/ui/").skip(1) {
            let path = reference.split('"').next().unwrap();
            assert!(file(path).is_some(), "{path} is missing");
        }
    }

    #[test]
    fn directories_and_outside_paths_are_not_files() {
        for path in ["", "assets", "../Cargo.toml", "/index.html"] {
            assert_eq!(file(path), None, "{path}");
        }
    }
}
