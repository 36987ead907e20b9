//! The dashboard's static files. They hold no data, so they need no identity.

use std::collections::HashMap;
use std::io::Write;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use http::{HeaderMap, StatusCode, Uri};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;

/// Returns the file at a relative path.
pub type Files = fn(&str) -> Option<&'static [u8]>;

const INDEX: &str = "index.html";
/// The names of the files in this directory change with their content.
const HASHED: &str = "assets/";

struct Assets {
    files: Files,
    /// By path. It has at most one entry per embedded file.
    cache: Mutex<HashMap<String, Arc<File>>>,
}

struct File {
    content: Bytes,
    etag: String,
    /// Empty if the file is to be sent as it is.
    gzip: OnceCell<Option<Bytes>>,
}

pub fn routes(files: Files) -> Router {
    let home = get(async || Redirect::temporary("/ui/"));
    let icon = get(async || Redirect::temporary("/ui/favicon.svg"));
    let cache = Mutex::default();
    Router::new()
        .route("/", home.clone())
        .route("/ui", home)
        .route("/favicon.ico", icon)
        .route("/ui/", get(serve))
        .route("/ui/{*path}", get(serve))
        .with_state(Arc::new(Assets { files, cache }))
}

async fn serve(State(assets): State<Arc<Assets>>, uri: Uri, headers: HeaderMap) -> Response {
    let path = uri.path().strip_prefix("/ui/").unwrap_or_default();
    if let Some(file) = assets.find(path).await {
        return file.respond(path, &headers).await;
    }
    // Any other path is a page that the dashboard routes itself.
    match assets.find(INDEX).await {
        Some(index) if !path.starts_with(HASHED) => index.respond(INDEX, &headers).await,
        _ => (StatusCode::NOT_FOUND, "no such file; reload the page\n").into_response(),
    }
}

impl Assets {
    async fn find(&self, path: &str) -> Option<Arc<File>> {
        if path.split('/').any(|it| matches!(it, "" | "." | "..")) {
            return None;
        }
        // Lets a developer change the dashboard without building the binary.
        if cfg!(debug_assertions)
            && let Some(directory) = std::env::var_os("WEIR_DASHBOARD_DIR")
        {
            let content = tokio::fs::read(std::path::Path::new(&directory).join(path)).await;
            let mut file = File::new(content.ok()?.into());
            file.gzip = OnceCell::from(None);
            return Some(Arc::new(file));
        }
        let content = Bytes::from_static((self.files)(path)?);
        let mut cache = self.cache.lock();
        let entry = cache.entry(path.to_owned());
        Some(Arc::clone(
            entry.or_insert_with(|| Arc::new(File::new(content))),
        ))
    }
}

impl File {
    fn new(content: Bytes) -> Self {
        Self {
            // Weak, because both encodings share it.
            etag: format!("W/\"{}\"", hex::encode(&Sha256::digest(&content)[..16])),
            content,
            gzip: OnceCell::new(),
        }
    }

    async fn respond(&self, path: &str, request: &HeaderMap) -> Response {
        let caching = match path.starts_with(HASHED) {
            true => "public, max-age=31536000, immutable",
            false => "no-cache",
        };
        let headers = [
            (CONTENT_TYPE, content_type(path)),
            (CACHE_CONTROL, caching),
            (ETAG, self.etag.as_str()),
            (VARY, "accept-encoding"),
        ];
        let list = |name| {
            let value = request.get(name).and_then(|it| it.to_str().ok());
            value.unwrap_or_default().split(',').map(str::trim)
        };
        if list(IF_NONE_MATCH).any(|tag| tag == self.etag) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        if list(ACCEPT_ENCODING).any(is_gzip)
            && let Some(compressed) = self.compressed().await
        {
            return (headers, [(CONTENT_ENCODING, "gzip")], compressed).into_response();
        }
        (headers, self.content.clone()).into_response()
    }

    async fn compressed(&self) -> Option<Bytes> {
        let content = self.content.clone();
        let compress = || async {
            let compressed = tokio::task::spawn_blocking(move || gzip(&content)).await;
            compressed.ok().flatten()
        };
        self.gzip.get_or_init(compress).await.clone()
    }
}

/// Whether an entry of `Accept-Encoding` allows gzip.
fn is_gzip(entry: &str) -> bool {
    let (coding, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
    let weight = weight.trim().strip_prefix("q=");
    let weight = weight.and_then(|it| it.parse::<f32>().ok());
    coding.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|it| it > 0.0)
}

/// `None` if compression saves nothing.
fn gzip(content: &[u8]) -> Option<Bytes> {
    // Without optimization, the default level takes seconds.
    let level = match cfg!(debug_assertions) {
        true => Compression::fast(),
        false => Compression::default(),
    };
    let mut encoder = GzEncoder::new(Vec::new(), level);
    encoder.write_all(content).ok()?;
    let compressed = encoder.finish().ok()?;
    (compressed.len() < content.len()).then(|| compressed.into())
}

fn content_type(path: &str) -> &'static str {
    match path.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "txt" => "text/plain; charset=utf-8",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[tokio::test]
    async fn a_file_is_compressed_on_request_and_revalidated() {
        let text = "let a = 1;".repeat(100);
        let file = File::new(text.clone().into());
        let respond = async |name, value: &str| {
            let headers = HeaderMap::from_iter([(name, value.parse().unwrap())]);
            file.respond("assets/a.js", &headers).await
        };
        let plain = respond(ACCEPT_ENCODING, "br, gzip;q=0").await;
        assert!(!plain.headers().contains_key(CONTENT_ENCODING));
        let caching = plain.headers()[CACHE_CONTROL].to_str().unwrap();
        assert!(caching.contains("immutable"));

        let compressed = respond(ACCEPT_ENCODING, "br, gzip").await;
        assert_eq!(compressed.headers()[CONTENT_ENCODING], "gzip");
        let body = axum::body::to_bytes(compressed.into_body(), text.len()).await;
        let (body, mut decoded) = (body.unwrap(), String::new());
        let mut decoder = flate2::read::GzDecoder::new(&body[..]);
        decoder.read_to_string(&mut decoded).unwrap();
        assert_eq!(decoded, text);

        let again = respond(IF_NONE_MATCH, plain.headers()[ETAG].to_str().unwrap()).await;
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    }
}
