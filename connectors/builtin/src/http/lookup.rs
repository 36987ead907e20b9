//! Rows by key: a request for each. How many are under way, and how often one is made again, is the caller's.

use std::error::Error as _;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, RequestBuilder, StatusCode};
use weir_dataflow::{Error, LookupFuture, LookupRows, LookupTable, Result};

use super::SYSTEM;
use super::answers::Answers;
use super::codes::Meaning;
use super::options::{HttpOptions, shown};
use super::template::Template;

/// Bytes of one answer.
const MAX_ANSWER: usize = 16 << 20;
/// Characters that are repeated of what the service says when it fails.
const MAX_SAID: usize = 200;

/// A service that is asked for one key at a time. Its futures need the runtime.
pub(super) struct Lookup(Arc<Asked>);

struct Asked {
    options: HttpOptions,
    client: Client,
    template: Template,
    answers: Answers,
    /// The URL without secrets.
    url: String,
}

impl Lookup {
    /// `schema`: what is delivered; `keys`: the columns of it whose values are known. Reads the certificates.
    pub(super) fn open(options: HttpOptions, schema: &SchemaRef, keys: &[usize]) -> Result<Self> {
        Ok(Self(Arc::new(Asked {
            client: client(&options)?,
            template: Template::new(&options, schema, keys)?,
            answers: Answers::new(&options, schema, keys)?,
            url: shown(&options.url),
            options,
        })))
    }
}

fn client(options: &HttpOptions) -> Result<Client> {
    let mut builder = Client::builder()
        .default_headers(options.headers.clone())
        // The headers are meant for this host only.
        .redirect(Policy::none())
        .timeout(options.timeout);
    if let Some(timeout) = options.connect_timeout {
        builder = builder.connect_timeout(timeout);
    }
    let builder = options.stores.load()?.apply(builder);
    let client = builder.and_then(ClientBuilder::build);
    client.map_err(|error| Error::Config(format!("connector 'http': TLS: {}", reason(error))))
}

impl LookupTable for Lookup {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        let asked = Arc::clone(&self.0);
        Box::pin(async move { asked.find(&keys).await })
    }
}

impl Asked {
    async fn find(&self, key: &RecordBatch) -> Result<LookupRows> {
        let answer = match self.template.request(&self.client, key)? {
            Some(request) => self.answer(request).await?,
            None => Vec::new(),
        };
        let rows = self.answers.rows(key, &answer)?;
        Ok(LookupRows {
            keys: vec![0; rows.num_rows()],
            rows,
        })
    }

    /// The content of the answer; empty if the status says that there is no row.
    async fn answer(&self, request: RequestBuilder) -> Result<Vec<u8>> {
        let (status, content) = self.send(request).await?;
        match self.options.codes.meaning(status.as_u16()) {
            Some(Meaning::Rows) => Ok(content),
            Some(Meaning::NoRow) => Ok(Vec::new()),
            Some(Meaning::Again) => {
                Err(self.unwell(&format!("returned {status}{}", said(&content))))
            }
            None => Err(self.refused(status, &content)),
        }
    }

    async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, Vec<u8>)> {
        let broken = |error| self.unwell(&format!("did not respond: {}", reason(error)));
        let mut response = request.send().await.map_err(broken)?;
        let mut content = Vec::new();
        while let Some(part) = response.chunk().await.map_err(broken)? {
            if content.len() + part.len() > MAX_ANSWER {
                return Err(Error::Data(format!(
                    "http: the response from {} exceeds {} MiB for one key; change 'url' to \
                     request less data",
                    self.url,
                    MAX_ANSWER >> 20
                )));
            }
            content.extend_from_slice(&part);
        }
        Ok((response.status(), content))
    }

    /// Worth another try.
    fn unwell(&self, what: &str) -> Error {
        Error::External {
            system: SYSTEM,
            message: format!(
                "{} {what}; 'lookup.max-retries' sets the number of retries",
                self.url
            ),
        }
    }

    /// The same again would be refused again.
    fn refused(&self, status: StatusCode, content: &[u8]) -> Error {
        let option = |name: &str| format!("'{}source.lookup.{name}'", self.options.prefix);
        let mend = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                format!("set credentials in {}", option("header.Authorization"))
            }
            StatusCode::METHOD_NOT_ALLOWED => "choose another 'lookup-method'".to_owned(),
            _ => format!(
                "correct 'url', or add the status to {} if it means that no row matches",
                option("ignored-response-codes")
            ),
        };
        let said = said(content);
        Error::Config(format!(
            "http: {} returned {status}{said}; {mend}",
            self.url
        ))
    }
}

/// The beginning of what the service says of its failure, on one line.
fn said(content: &[u8]) -> String {
    let text = String::from_utf8_lossy(&content[..content.len().min(4 * MAX_SAID)]);
    let words: Vec<&str> = text.split_whitespace().collect();
    match words.as_slice() {
        [] => String::new(),
        words => format!(
            ": {}",
            words.join(" ").chars().take(MAX_SAID).collect::<String>()
        ),
    }
}

/// With all causes, and without the URL, which has the key in it.
fn reason(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(&format!(": {error}"));
        cause = error.source();
    }
    text
}
