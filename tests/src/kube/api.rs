//! Direct requests to the API server, which cost far less than starting `kubectl`.

use std::sync::Arc;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::NAMESPACE;
use crate::service::TIMEOUT;

/// As in `services/kube.sh`.
const ADMIN_TOKEN: &str = "weir-admin-token";

/// A client with the administrator's rights.
#[derive(Clone)]
pub struct Api {
    url: String,
    http: reqwest::Client,
    runtime: Arc<Runtime>,
}

impl Api {
    pub(super) fn new(port: u16) -> Self {
        // The server signs its own certificate.
        let http = reqwest::Client::builder().danger_accept_invalid_certs(true);
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        Self {
            url: format!("https://127.0.0.1:{port}"),
            http: http.no_proxy().timeout(TIMEOUT).build().unwrap(),
            runtime: Arc::new(runtime.worker_threads(1).enable_all().build().unwrap()),
        }
    }

    /// A PATCH is a merge patch.
    pub fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let content_type = match method == Method::PATCH {
            true => "application/merge-patch+json",
            false => "application/json",
        };
        let request = self.http.request(method, format!("{}{path}", self.url));
        let mut request = request.bearer_auth(ADMIN_TOKEN);
        if let Some(body) = body {
            request = request
                .header("content-type", content_type)
                .body(body.to_string());
        }
        self.runtime.block_on(async {
            let response = request.send().await?;
            let status = response.status();
            let text = response.text().await?;
            anyhow::ensure!(status.is_success(), "{path}: {status}: {text}");
            Ok(serde_json::from_str(&text)?)
        })
    }

    pub fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.request(Method::GET, path, None)
    }

    /// The path of core objects in the release's namespace, such as `pods/NAME`.
    pub fn core(object: &str) -> String {
        format!("/api/v1/namespaces/{NAMESPACE}/{object}")
    }

    pub fn items(&self, path: &str) -> anyhow::Result<Vec<Value>> {
        Ok(serde_json::from_value(self.get(path)?["items"].take())?)
    }

    /// A kubeconfig with a token of a service account of the release.
    pub(super) fn kubeconfig(&self, account: &str) -> anyhow::Result<Value> {
        let path = Self::core(&format!("serviceaccounts/{account}/token"));
        let answer = self.request(Method::POST, &path, Some(&json!({"spec": {}})))?;
        Ok(json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "pod",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "insecure-skip-tls-verify": true}}],
            "users": [{"name": "pod", "user": {"token": answer["status"]["token"]}}],
            "contexts": [{"name": "pod", "context": {"cluster": "test", "user": "pod", "namespace": NAMESPACE}}],
        }))
    }
}
