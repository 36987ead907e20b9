//! Keeps other web pages from using the gateway through a visitor's browser.

use std::net::SocketAddr;

use http::header::{CONTENT_TYPE, COOKIE, HOST, ORIGIN, REFERER};
use http::request::Parts;
use tonic::Status;
use url::Url;
use weir_common::config::GatewayConfig;

/// The content types that an HTML form can send without the server's consent.
const FORM_TYPES: [&str; 3] = [
    "application/x-www-form-urlencoded",
    "multipart/form-data",
    "text/plain",
];

/// Where the gateway is reached.
pub struct Site {
    bind: SocketAddr,
    has_tls: bool,
    public_url: Option<Url>,
}

/// A header's text. One that is not ASCII is empty, so that it matches nothing.
fn header(request: &Parts, name: impl http::header::AsHeaderName) -> Option<&str> {
    let value = request.headers.get(name)?;
    Some(value.to_str().unwrap_or_default())
}

pub fn host(request: &Parts) -> Option<&str> {
    header(request, HOST).or_else(|| request.uri.authority().map(|it| it.as_str()))
}

/// The content type without parameters, in lower case.
pub fn media_type(request: &Parts) -> String {
    let value = header(request, CONTENT_TYPE).unwrap_or_default();
    let essence = value.split(';').next().unwrap_or_default();
    essence.trim().to_ascii_lowercase()
}

/// Whether `host`, the value of a `Host` header, names the server of `url`.
fn is_host_of(host: &str, url: &Url) -> bool {
    let named = Url::parse(&format!("{}://{host}", url.scheme()));
    named.is_ok_and(|named| named.origin() == url.origin())
}

fn cross_origin() -> Status {
    Status::permission_denied(
        "cross-origin requests are not allowed; behind a proxy, set gateway.public_url",
    )
}

impl Site {
    /// Fails if `public_url` is not an origin.
    pub fn new(config: &GatewayConfig, bind: SocketAddr) -> Option<Self> {
        let public_url = config.public_url.as_deref().map(Url::parse);
        let public_url = public_url.transpose().ok()?;
        let is_origin = |url: &Url| {
            matches!(url.scheme(), "http" | "https")
                && url.as_str() == format!("{}/", url.origin().ascii_serialization())
        };
        public_url.as_ref().is_none_or(is_origin).then_some(Self {
            bind,
            has_tls: config.certificate.is_some(),
            public_url,
        })
    }

    /// On loopback, a foreign `Host` reveals DNS rebinding. Browsers always send one, but some probes do not.
    pub fn check_host(&self, request: &Parts) -> Result<(), Status> {
        let is_known = |host| weir_access::is_loopback(host) || self.is_public_host(host);
        match !self.bind.ip().to_canonical().is_loopback() || host(request).is_none_or(is_known) {
            true => Ok(()),
            false => Err(Status::permission_denied(
                "the Host header must be localhost, a loopback address or the host of gateway.public_url",
            )),
        }
    }

    /// Refuses what a browser sends for another page. `is_linkable` admits links to a page that holds no data.
    pub fn check_origin(&self, request: &Parts, is_linkable: bool) -> Result<(), Status> {
        // This GET of Flink's API cancels a job, and a browser does not always tell where a link or an image came from.
        let is_browser =
            request.headers.contains_key(COOKIE) || request.headers.contains_key("sec-fetch-site");
        if is_browser && request.uri.path().ends_with("/yarn-cancel") {
            return Err(Status::permission_denied(
                "a browser cannot cancel a job with a link; use PATCH /jobs/:jobid",
            ));
        }
        let is_safe = request.method.is_safe();
        let is_own = match header(request, "sec-fetch-site") {
            // The browser's verdict also holds behind a proxy that rewrites `Host`.
            Some("same-origin") => true,
            Some(site) if site != "none" && !(is_safe && is_linkable) => false,
            _ => match (header(request, ORIGIN), header(request, REFERER)) {
                (Some(origin), _) => self.is_own(origin, request),
                (None, Some(page)) if !(is_safe && is_linkable) => self.is_own(page, request),
                (None, _) => true,
            },
        };
        is_own.then_some(()).ok_or_else(cross_origin)
    }

    /// A request that a cookie authenticates must not be one that a form could have sent. Others may be, because
    /// `curl --data` labels JSON as a form, and Flink accepts that.
    pub fn check_not_form(request: &Parts) -> Result<(), Status> {
        match FORM_TYPES.contains(&media_type(request).as_str()) {
            true => Err(Status::permission_denied(
                "a browser session cannot submit a form; send the content type application/json",
            )),
            false => Ok(()),
        }
    }

    /// Whether the client's own connection is encrypted, be it to a proxy.
    pub fn is_secure(&self, request: &Parts) -> bool {
        let public = self.public_url.as_ref().filter(|it| it.scheme() == "https");
        self.has_tls
            || header(request, "x-forwarded-proto") == Some("https")
            || header(request, ORIGIN).is_some_and(|it| it.starts_with("https://"))
            || (public.zip(host(request))).is_some_and(|(url, host)| is_host_of(host, url))
    }

    /// The gateway's URL for the sender of `request`, without a trailing slash.
    pub fn base_url(&self, request: &Parts) -> String {
        if let Some(url) = &self.public_url {
            return url.origin().ascii_serialization();
        }
        let scheme = match self.is_secure(request) {
            true => "https",
            false => "http",
        };
        match host(request).and_then(|host| Url::parse(&format!("{scheme}://{host}")).ok()) {
            Some(url) => url.origin().ascii_serialization(),
            None => format!("{scheme}://{}", self.bind),
        }
    }

    fn is_public_host(&self, host: &str) -> bool {
        (self.public_url.as_ref()).is_some_and(|url| is_host_of(host, url))
    }

    /// A proxy may have removed TLS, so `https` is accepted on a plain port, but not the reverse.
    fn is_own(&self, page: &str, request: &Parts) -> bool {
        let Ok(page) = Url::parse(page) else {
            return false;
        };
        let is_public = (self.public_url.as_ref()).is_some_and(|it| it.origin() == page.origin());
        let has_scheme = match page.scheme() {
            "https" => true,
            scheme => scheme == "http" && !self.is_secure(request),
        };
        is_public || (has_scheme && host(request).is_some_and(|host| is_host_of(host, &page)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(bind: &str, public_url: Option<&str>) -> Option<Site> {
        let config = GatewayConfig {
            public_url: public_url.map(str::to_owned),
            ..GatewayConfig::default()
        };
        Site::new(&config, bind.parse().unwrap())
    }

    fn post(headers: &str) -> Parts {
        let mut request = http::Request::post("/");
        for (name, value) in headers.split(' ').filter_map(|it| it.split_once('=')) {
            request = request.header(name, value);
        }
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn loopback_accepts_only_its_own_names() {
        let local = site("127.0.0.1:8081", Some("https://weir.test")).unwrap();
        for (host, expected) in [
            ("127.0.0.1:8081", true),
            ("localhost", true),
            ("[::1]:8081", true),
            ("weir.test", true),
            ("rebound.test:8081", false),
            ("127.0.0.1.rebound.test", false),
        ] {
            let request = post(&format!("host={host}"));
            assert_eq!(local.check_host(&request).is_ok(), expected, "{host}");
        }
        let exposed = site("[::]:8081", None).unwrap();
        assert!(exposed.check_host(&post("host=any.test")).is_ok());
    }

    #[test]
    fn only_the_own_origin_is_accepted_also_behind_a_proxy() {
        let site = site("[::]:8081", Some("https://weir.test")).unwrap();
        for (headers, expected) in [
            ("host=a:1", true),
            ("host=a:1 origin=http://a:1", true),
            ("host=a origin=https://a", true),
            ("host=inner:1 origin=https://weir.test", true),
            (
                "host=inner origin=https://a sec-fetch-site=same-origin",
                true,
            ),
            ("host=a:1 referer=http://a:1/ui/", true),
            ("host=a:1 origin=http://a:2", false),
            ("host=a:1 origin=http://b:1", false),
            ("host=a:1 origin=null", false),
            ("host=a:1 referer=http://b/", false),
            ("host=weir.test origin=http://weir.test", false),
            ("host=a:1 sec-fetch-site=same-site", false),
            (
                "host=a:1 origin=http://a:1 sec-fetch-site=cross-site",
                false,
            ),
        ] {
            let verdict = site.check_origin(&post(headers), true);
            assert_eq!(verdict.is_ok(), expected, "{headers}");
        }
    }

    #[test]
    fn the_public_url_is_an_origin() {
        for url in ["weir.test", "ftp://a", "https://a/weir", "https://u@a"] {
            assert!(site("[::]:1", Some(url)).is_none(), "{url}");
        }
    }
}
