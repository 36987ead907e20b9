//! What the commands about jobs have in common.

pub use weir_session::jobs::{has_ended, state_name};

/// Resolves a relative path against the caller's directory, which is not the job manager's.
pub fn absolute(directory: Option<String>) -> anyhow::Result<String> {
    match directory {
        None => Ok(String::new()),
        Some(url) if url.contains("://") => Ok(url),
        // Flink prints local paths in this form.
        Some(url) if url.starts_with("file:/") => Ok(url.replacen("file:/", "file:///", 1)),
        Some(path) => Ok(std::path::absolute(path)?.to_string_lossy().into_owned()),
    }
}
