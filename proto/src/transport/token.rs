//! Bearer tokens and the files that hold them.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::time::Instant;
use tonic::codegen::http::HeaderValue;

use super::TransportError;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
const MAX_FILE_BYTES: u64 = 64 << 10;

/// The token that a client sends.
#[derive(Clone)]
pub struct Token(Source);

#[derive(Clone)]
enum Source {
    Fixed(Arc<str>),
    File(TokenFile),
    Results(Arc<Token>),
}

/// The token that is valid only for sending query results, derived from a cluster token.
pub fn results_token(cluster_token: &str) -> String {
    hex::encode(Sha256::digest(format!("weir-results:{cluster_token}")))
}

impl Token {
    /// A token that never changes. `origin` says in an error where it came from.
    pub fn fixed(token: &str, origin: &str) -> Result<Self, TransportError> {
        let token = token.trim();
        check(token, 1).map_err(|problem| TransportError::Token(format!("{origin}: {problem}")))?;
        Ok(Self(Source::Fixed(token.into())))
    }

    /// The value of an `authorization` header.
    pub fn header(&self) -> Option<HeaderValue> {
        let mut value = HeaderValue::try_from(format!("Bearer {}", self.text()?)).ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    pub(super) fn for_results(self) -> Self {
        Self(Source::Results(Arc::new(self)))
    }

    fn text(&self) -> Option<String> {
        match &self.0 {
            Source::Fixed(token) => Some(token.to_string()),
            Source::File(file) => file.last_valid().first().cloned(),
            Source::Results(token) => token.text().as_deref().map(results_token),
        }
    }
}

impl From<TokenFile> for Token {
    /// Sends the first token of the file.
    fn from(file: TokenFile) -> Self {
        Self(Source::File(file))
    }
}

/// A file with one token per line. It is read again, at most once per second, when it is used.
#[derive(Clone)]
pub struct TokenFile(Arc<Shared>);

struct Shared {
    path: PathBuf,
    min_length: usize,
    loaded: Mutex<Loaded>,
}

struct Loaded {
    tokens: Arc<[String]>,
    read_at: Instant,
    /// Why the file is unusable at present, so that each reason is logged once.
    problem: Option<String>,
}

impl TokenFile {
    /// Reads the file, which must hold at least one token and none shorter than `min_length`.
    pub fn open(path: &Path, min_length: usize) -> Result<Self, TransportError> {
        let loaded = Loaded {
            tokens: read(path, min_length)?,
            read_at: Instant::now(),
            problem: None,
        };
        Ok(Self(Arc::new(Shared {
            path: path.to_owned(),
            min_length,
            loaded: Mutex::new(loaded),
        })))
    }

    /// The tokens in the file, or none while it is missing or invalid.
    pub fn current(&self) -> Arc<[String]> {
        let loaded = self.reload();
        match loaded.problem {
            None => Arc::clone(&loaded.tokens),
            Some(_) => Arc::default(),
        }
    }

    /// The tokens that the file held when it was last valid.
    pub fn last_valid(&self) -> Arc<[String]> {
        Arc::clone(&self.reload().tokens)
    }

    fn reload(&self) -> MutexGuard<'_, Loaded> {
        let mut loaded = self.0.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.read_at.elapsed() < RELOAD_INTERVAL {
            return loaded;
        }
        let reloaded = read(&self.0.path, self.0.min_length).map(|tokens| {
            if tokens != loaded.tokens {
                tracing::info!("reloaded the tokens in {}", self.0.path.display());
                loaded.tokens = tokens;
            }
        });
        let problem = reloaded.err().map(|error| error.to_string());
        if problem != loaded.problem
            && let Some(problem) = &problem
        {
            tracing::warn!("failed to reload a token file: {problem}");
        }
        loaded.problem = problem;
        loaded.read_at = Instant::now();
        loaded
    }
}

fn read(path: &Path, min_length: usize) -> Result<Arc<[String]>, TransportError> {
    let mut text = String::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_string(&mut text))
        .map_err(|error| TransportError::Read(path.to_owned(), error))?;
    let invalid = |problem: &str| TransportError::Token(format!("{}: {problem}", path.display()));
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(invalid("the file is larger than 64 KiB"));
    }
    let mut tokens = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if !line.is_empty() {
            check(line, min_length)
                .map_err(|problem| invalid(&format!("line {}: {problem}", index + 1)))?;
            tokens.push(line.to_owned());
        }
    }
    if tokens.is_empty() {
        return Err(invalid("the file is empty"));
    }
    Ok(tokens.into())
}

/// The error never quotes the token.
fn check(token: &str, min_length: usize) -> Result<(), String> {
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("expected printable ASCII characters without spaces".to_owned());
    }
    if token.len() < min_length {
        return Err(format!(
            "expected at least {min_length} characters; create a token with `openssl rand -hex 32`"
        ));
    }
    Ok(())
}
