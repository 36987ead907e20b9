//! Roles of client certificates, and certificate renewal.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::{Value, json};
use tonic::Code;
use weir_proto::transport::{Credentials, TlsMaterial};
use weir_tests::said::said;

use super::site::*;

struct Authority {
    pem: String,
    der: Vec<u8>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut parameters = CertificateParams::new(Vec::new()).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.self_signed(&key).unwrap();
        Self {
            pem: certificate.pem(),
            der: certificate.der().to_vec(),
            issuer: Issuer::new(parameters, key),
        }
    }

    /// Writes `NAME.crt` and `NAME.key` for the subject `CN=NAME,OU=UNIT` and the names `NAME.test` and `127.0.0.1`.
    fn issue(&self, site: &Site, name: &str, unit: &str) {
        let names = vec![format!("{name}.test"), "127.0.0.1".to_owned()];
        let mut parameters = CertificateParams::new(names).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters
            .distinguished_name
            .push(DnType::OrganizationalUnitName, unit);
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        site.write(&format!("{name}.crt"), certificate.pem());
        site.write(&format!("{name}.key"), key.serialize_pem());
    }
}

fn server_tls(site: &Site) -> Value {
    json!({"ca": site.path("ca.crt"), "certificate": site.path("node.crt"), "key": site.path("node.key")})
}

fn holder(site: &Site, name: &str, ca: &str) -> Credentials {
    let [certificate, key] = ["crt", "key"].map(|kind| site.path(&format!("{name}.{kind}")));
    let tls = TlsMaterial::read(&site.path(ca), &certificate, &key, None).unwrap();
    credentials(None, Some(tls))
}

#[test]
#[ignore = "long: make test-full"]
fn certificates_have_roles_and_a_follower_does_not_lend_its_own() {
    let site = Site::new();
    let authority = Authority::new("first");
    site.write("ca.crt", &authority.pem);
    for (name, unit) in [
        ("node", "cluster"),
        ("deployer", "data"),
        ("analyst", "data"),
        ("guest", "other"),
    ] {
        authority.issue(&site, name, unit);
    }
    Authority::new("foreign").issue(&site, "forged", "cluster");
    let auth = json!({"tokens": site.tokens()["tokens"], "certificates": [
        {"san": "node.test", "role": "member"},
        {"subject": "CN=deployer,OU=data", "role": "operator"},
        {"subject": "OU=data", "role": "viewer"},
        {"subject": "CN=first", "role": "admin"},
    ]});
    let cluster = site.cluster(json!({"auth": auth, "tls": server_tls(&site)}), 3, 1);
    let [node, deployer, analyst, guest, forged] =
        ["node", "deployer", "analyst", "guest", "forged"]
            .map(|name| holder(&site, name, "ca.crt"));
    let follower = &follower(&cluster, &analyst);
    let leader = &describe(follower, &analyst).leader;
    let ca_only = |token| {
        credentials(
            token,
            Some(TlsMaterial::read_ca(&site.path("ca.crt"), None).unwrap()),
        )
    };

    for address in [follower, leader] {
        for (who, expected) in [
            (&node, [false, false, true]),
            (&deployer, [true, true, false]),
            (&analyst, [true, false, false]),
            (&guest, [false; 3]),
            (&forged, [false; 3]),
            (&ca_only(None), [false; 3]),
            (&ca_only(Some(VIEWER)), [true, false, false]),
        ] {
            let statuses =
                [LIST_JOBS, CANCEL_JOB, DESCRIBE_MEMBER].map(|path| call(address, who, path));
            assert_eq!(
                statuses.each_ref().map(is_admitted),
                expected,
                "{statuses:?}"
            );
        }
    }
    let relayed = |line: &Value| line["principal"] == "deployer" && line["via"].is_string();
    assert!(audit(&cluster).iter().any(relayed));

    // The CA's certificate is public, and has the role admin here. Only a member may vouch for a certificate.
    let stolen = hex::encode(&authority.der);
    let claims = [
        ("weir-forwarded", "1"),
        ("weir-caller-certificate", stolen.as_str()),
    ];
    assert_eq!(
        call_with(leader, &node, LIST_JOBS, &claims, &[]).code(),
        Code::Ok
    );
    assert_eq!(
        call_with(leader, &node, DESCRIBE_MEMBER, &claims[..1], &[]).code(),
        Code::Unauthenticated
    );
    for address in [follower, leader] {
        for headers in [&claims[..], &claims[1..]] {
            assert!(!is_admitted(&call_with(
                address,
                &analyst,
                CANCEL_JOB,
                headers,
                &[]
            )));
        }
    }

    let mut query = command(
        follower,
        &[
            "sql",
            "--quiet",
            "--format",
            "json",
            "-e",
            "SELECT 7 AS seven;",
        ],
    );
    query
        .env("WEIR_TOKEN", OPERATOR)
        .env("WEIR_TLS__CA", site.path("ca.crt"));
    assert_eq!(said(&mut query).fine().trim(), "{\"seven\":7}");
}

#[test]
fn the_ca_and_certificates_are_replaced_without_a_restart() {
    let site = Site::new();
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    site.write("old.crt", &old.pem);
    site.write("new.crt", &new.pem);
    site.write("ca.crt", &old.pem);
    old.issue(&site, "node", "cluster");
    old.issue(&site, "before", "data");
    new.issue(&site, "after", "data");
    old.issue(&site, "renewing", "data");
    let cluster = site.cluster(json!({"tls": server_tls(&site)}), 1, 0);
    let address = &cluster.addresses[0];
    let (before, after) = (
        holder(&site, "before", "old.crt"),
        holder(&site, "after", "new.crt"),
    );
    let renewing = holder(&site, "renewing", "ca.crt");
    let served =
        || [&before, &after, &renewing].map(|who| call(address, who, LIST_JOBS).code() == Code::Ok);
    describe(address, &before);
    assert_eq!(served(), [true, false, true]);
    call(address, &before, CANCEL_JOB);
    assert_eq!(
        summary(&audit(&cluster), "CancelJob"),
        ["before job/ failed"]
    );

    let old_key = std::fs::read(site.path("node.key")).unwrap();
    new.issue(&site, "node", "cluster");
    let [certificate, key] =
        ["node.crt", "node.key"].map(|it| std::fs::read(site.path(it)).unwrap());
    site.write("node.key", old_key);
    assert_eq!(served(), [true, false, true], "a mismatched pair");
    site.write("node.key", key);
    site.write("node.crt", &certificate[..certificate.len() / 2]);
    assert_eq!(served(), [true, false, true], "half a certificate");
    site.write("ca.crt", &new.pem[..new.pem.len() / 2]);
    site.write("node.crt", certificate);
    assert_eq!(served(), [true, false, true], "half a CA");
    assert!(cluster.logs_contain("keeping the previous TLS certificates"));

    site.write("ca.crt", &new.pem);
    new.issue(&site, "renewing", "data");
    assert_eq!(served(), [false, true, true]);
}
