//! The routes of the HTTP port. An item is `METHOD PATH`, or `MSF OPERATION`. It ends with ` ok` if
//! the request succeeds, which tells a fixed path from a parameter that has taken its place.

use std::path::Path;

use serde_json::json;
use weir_tests::gateway::{Reply, Request};
use weir_tests::ports::free_port;

use super::cluster::{SCRIPT, wait_for_state_and_checkpoint};
use super::source::literals;
use super::{Items, grpc};
use crate::compatibility::site::{STORAGE, Site};

const UNKNOWN_ID: &str = "00000000000000000000000000000000";

const SINGLE_ROUTES: [&str; 11] = [
    "GET /",
    "GET /favicon.ico",
    "GET /healthz",
    "GET /metrics",
    "GET /readyz",
    "GET /ui/",
    "GET /auth/presigned",
    "GET /auth/session",
    "POST /auth/session",
    "DELETE /auth/session",
    "POST /api/artifacts",
];

/// A cluster with a running job.
struct Gateway {
    _site: Site,
    address: String,
    job: String,
    vertex: String,
}

impl Gateway {
    fn start() -> Self {
        let (mut site, address) = (Site::new(), format!("127.0.0.1:{}", free_port()));
        let configuration = format!("{STORAGE}\ngateway: {{bind: '{address}'}}");
        site.start("127.0.0.1", &configuration);
        let job = site.submit(SCRIPT);
        wait_for_state_and_checkpoint(&site, &job);
        let details = Request::new(&address, "GET", &format!("/jobs/{job}")).send();
        let vertex = &details.expect(200)["vertices"][0]["id"];
        let gateway = Self {
            vertex: vertex.as_str().unwrap().to_owned(),
            _site: site,
            address,
            job,
        };
        for unknown in [
            "GET /no-such",
            "PUT /overview",
            "GET /jars",
            "GET /sessions/{session}/no-such",
            "POST /api/weir.v1.JobService/NoSuch",
            "MSF NoSuch",
            "MSF DiscoverInputSchema",
        ] {
            assert_eq!(gateway.items(unknown), [""; 0]);
        }
        gateway
    }

    fn send(&self, route: &str) -> Reply {
        let (method, path) = route.split_once(' ').unwrap();
        if method == "MSF" {
            let request = Request::new(&self.address, "POST", "/")
                .header("x-amz-target", format!("KinesisAnalytics_20180523.{path}"))
                .header("content-type", "application/x-amz-json-1.1");
            return request.json(&json!({})).send();
        }
        // Only reads get the running job, so that it keeps running.
        let is_read = method == "GET" && !path.ends_with("cancel");
        let segments = path.split('/').map(|segment| match segment {
            "{job}" if is_read => self.job.as_str(),
            "{vertex}" => self.vertex.as_str(),
            "{index}" => "0",
            _ if segment.starts_with('{') => UNKNOWN_ID,
            _ => segment,
        });
        // Without a content type, a gRPC method is looked up but not called.
        Request::new(
            &self.address,
            method,
            &segments.collect::<Vec<_>>().join("/"),
        )
        .send()
    }

    /// The items of a route, or none if the binary does not know it or refuses it as unsupported.
    fn items(&self, route: &str) -> Vec<String> {
        let reply = self.send(route);
        let marks = [
            "not found: /",
            "there is no method",
            "UnknownOperationException",
            "UnsupportedOperationException",
        ];
        let text = reply.text();
        match reply.status {
            200..300 => vec![route.to_owned(), format!("{route} ok")],
            405 | 501 => Vec::new(),
            _ if marks.iter().any(|mark| text.contains(mark)) => Vec::new(),
            _ => vec![route.to_owned()],
        }
    }
}

/// Every route that the literals in the gateway's source could form.
fn candidates(source: &Path) -> Items {
    let gateway = source.join("service/gateway/src");
    let mut routes: Items = SINGLE_ROUTES.map(str::to_owned).into();
    let mut add = |file: &str, prefixes: &[&str], parents: &[&str]| {
        let texts = literals(&gateway.join(file));
        let texts = texts.iter().map(|text| text.trim_start_matches("{prefix}"));
        let is_path = |text: &&str| text.starts_with('/') && !text.contains("{{");
        for end in texts.filter(is_path).chain([""]) {
            for prefix in prefixes {
                for parent in parents {
                    let methods = ["GET", "POST", "PUT", "PATCH", "DELETE"];
                    routes.extend(methods.map(|method| format!("{method} {prefix}{parent}{end}")));
                }
            }
        }
    };
    add("flink_rest/mod.rs", &["", "/v1"], &["", "/jobs/{job}"]);
    let operation = "/sessions/{session}/operations/{operation}";
    add(
        "sql_gateway/mod.rs",
        &["", "/v1", "/v2", "/v3", "/v4"],
        &["", "/sessions/{session}", operation],
    );
    // An empty path is invalid, `POST /` is the MSF API, and `{it}` is part of a format string.
    routes.retain(|route| !route.ends_with(' ') && route != "POST /" && !route.contains("{it}"));

    let words = literals(&gateway.join("msf/operations.rs")).into_iter();
    let operations = words.filter(|word| word.chars().all(char::is_alphabetic));
    routes.extend(operations.map(|operation| format!("MSF {operation}")));

    let descriptors = grpc::list(source);
    let unary = descriptors.iter().filter(|item| !item.contains("(stream "));
    let methods = unary.filter_map(|item| item.strip_prefix("rpc ")?.split(' ').next());
    let methods = methods.filter_map(|method| method.rsplit_once('.'));
    routes.extend(methods.map(|(service, method)| format!("POST /api/{service}/{method}")));
    routes
}

pub fn list(source: &Path) -> Items {
    let (routes, gateway) = (candidates(source), Gateway::start());
    let items = routes.iter().flat_map(|route| gateway.items(route));
    items.collect()
}

pub fn missing(listed: &Items, _: &Path) -> Items {
    let gateway = Gateway::start();
    let routes = listed.iter().filter(|item| !item.ends_with(" ok"));
    let found: Items = routes.flat_map(|route| gateway.items(route)).collect();
    listed.difference(&found).cloned().collect()
}
