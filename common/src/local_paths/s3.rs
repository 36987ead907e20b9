//! The applications' storage on S3.

use crate::storage_layout::is_reserved;

/// The bucket and the parts of the key.
fn segments(url: &str) -> Option<Vec<&str>> {
    let ("s3" | "s3a" | "s3p", rest) = url.split_once("://")? else {
        return None;
    };
    // Some servers drop these, so that the next segment becomes the bucket.
    Some(
        rest.split('/')
            .filter(|segment| !matches!(*segment, "" | "." | ".."))
            .collect(),
    )
}

#[derive(Debug, Clone)]
pub(super) struct Storage {
    bucket: String,
    prefix: Vec<String>,
}

impl Storage {
    /// `None` if the URL is not on S3.
    pub fn at(url: &str) -> Option<Self> {
        let mut segments = segments(url)?.into_iter();
        Some(Self {
            bucket: segments.next()?.to_ascii_lowercase(),
            prefix: segments.map(str::to_owned).collect(),
        })
    }

    /// The endpoint plays no part, because one server can have many names.
    pub fn owns(&self, url: &str, is_file: bool) -> bool {
        let segments = segments(url).unwrap_or_default();
        let Some(([bucket, prefix @ ..], inside)) =
            segments.split_at_checked(1 + self.prefix.len())
        else {
            return false;
        };
        bucket.eq_ignore_ascii_case(&self.bucket)
            && self.prefix == prefix
            && inside.len() > usize::from(is_file)
            && is_reserved(inside)
    }

    /// Whether the host or path of an endpoint can select the bucket, which would turn a URL's bucket into a part of the key.
    pub fn is_named_by(&self, endpoint: &str) -> bool {
        let endpoint = endpoint.to_ascii_lowercase();
        let mut parts = endpoint.split('/').skip(2);
        let host = parts
            .next()
            .and_then(|authority| authority.rsplit('@').next())
            .unwrap_or_default();
        host.starts_with(&format!("{}.", self.bucket))
            || parts.any(|part| part == self.bucket || part.contains('%'))
    }
}
