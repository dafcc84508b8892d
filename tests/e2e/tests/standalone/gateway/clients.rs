//! Client certificates: TLS listeners, revocation, and the identity that backends receive.

use std::{fs, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Curl, HaproxyBuild, Haptic, Shop, eventually, on_haproxy, service, tls};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, ChildStdout, Command},
};

use super::{
    PORT, address, expect_condition, gateway, http_listener, open,
    tls::{attached, listener, s_client},
};

const HTTPS: u16 = PORT + 1;
const STREAM: u16 = PORT + 2;
const OPTIONAL: u16 = PORT + 3;
const PASSTHROUGH: u16 = PORT + 4;
const PLAIN: u16 = PORT + 5;
/// An HTTPS listener that trusts another CA.
const OTHER: u16 = PORT + 6;
const FORGED: [&str; 5] = [
    "ssl-client-verify",
    "SSL_Client_Verify",
    "ssl_client-subject-dn",
    "ssl-client_cert",
    "ssl-client-issuer-dn",
];

struct Ca {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// The Gateway `mtls`, which trusts `ca` and has the clients `alice` and `bob`, and `mallory` of the CA `other`.
struct Scene {
    shop: Shop,
    clients: TempDir,
    ca: Ca,
    other: Ca,
}

/// An HTTP/1.1 connection with a client certificate, which stays open between requests.
struct KeptConnection {
    client: Child,
    responses: BufReader<ChildStdout>,
}

// === impl KeptConnection ===

impl KeptConnection {
    /// Connects, and checks that a first request is served.
    async fn open(scene: &Scene, port: u16, certificate: &str) -> Result<Self> {
        let mut client = Command::new("openssl")
            .args(["s_client", "-quiet", "-servername", "mtls.test", "-cert", certificate])
            .args(["-connect", &address(&scene.shop, port).to_string()])
            .current_dir(scene.clients.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let responses = BufReader::new(client.stdout.take().context("standard output is piped")?);

        let mut connection = Self { client, responses };
        assert_eq!(connection.status().await?, 200);
        Ok(connection)
    }

    async fn status(&mut self) -> Result<u16> {
        let requests = self.client.stdin.as_mut().context("standard input is piped")?;
        requests.write_all(b"GET / HTTP/1.1\r\nHost: mtls.test\r\n\r\n").await?;

        loop {
            let mut line = String::new();
            ensure!(
                self.responses.read_line(&mut line).await? > 0,
                "the connection is closed"
            );
            if let Some((_, status)) = line.split_once("HTTP/1.1 ") {
                return Ok(status[..3].parse()?);
            }
        }
    }
}

// === impl Ca ===

impl Ca {
    fn new(name: &str) -> Result<Self> {
        let mut params = named(name);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Ok(Self {
            pem: params.self_signed(&key)?.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    fn issue(&self, name: &str, serial: u64) -> Result<String> {
        let mut params = named(name);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        params.serial_number = Some(serial.into());
        Ok(params.signed_by(&key, &self.issuer)?.pem() + &key.serialize_pem())
    }

    fn revoke(&self, serial: u64) -> Result<String> {
        let revoked = RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(3000, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(list.signed_by(&self.issuer)?.pem()?)
    }
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

// === impl Scene ===

impl Scene {
    async fn open() -> Result<Self> {
        let shop = open(http_listener()).await?;
        let clients = tempfile::tempdir()?;
        let ca = Ca::new("ca")?;
        let other = Ca::new("other")?;
        for (name, ca, serial) in [("alice", &ca, 1), ("bob", &ca, 2), ("mallory", &other, 3)] {
            fs::write(clients.path().join(name), ca.issue(name, serial)?)?;
        }
        shop.issue("server", "mtls.test")?;
        let validation = |name: &str, mode: &str| json!({ "validation": { "mode": mode, "caCertificateRefs": [{ "group": "", "kind": "ConfigMap", "name": name }] } });
        let mut gateway = gateway(
            "mtls",
            json!([
                listener("passthrough", "TLS", PASSTHROUGH, Some("shop.localhost"), &[]),
                listener("https", "HTTPS", HTTPS, None, &["server"]),
                listener("stream", "TLS", STREAM, Some("mtls.test"), &["server"]),
                listener("optional", "HTTPS", OPTIONAL, None, &["server"]),
                listener("other", "HTTPS", OTHER, None, &["server"]),
                { "name": "plain", "protocol": "HTTP", "port": PLAIN },
            ]),
        );
        gateway["spec"]["tls"]["frontend"] = json!({ "default": validation("ca", "AllowValidOnly"), "perPort": [
            { "port": STREAM, "tls": validation("ca", "AllowValidOnly") },
            { "port": PASSTHROUGH, "tls": validation("ca", "AllowValidOnly") },
            { "port": OPTIONAL, "tls": validation("ca", "AllowInsecureFallback") },
            { "port": OTHER, "tls": validation("other", "AllowValidOnly") },
            { "port": PLAIN, "tls": validation("ca", "AllowValidOnly") },
        ] });
        let section = |name| json!({ "name": "mtls", "sectionName": name });
        let routes = [
            attached("HTTPRoute", "web", &json!({ "name": "mtls" }), "web-1"),
            attached("TLSRoute", "stream", &section("stream"), "plain"),
            attached("TLSRoute", "passthrough", &section("passthrough"), "inner"),
        ];
        // Unlike the echo backends, the HTTP listener closes the connection after its response.
        shop.apply(
            "inner",
            &[
                service("inner", shop.https(), None),
                service("plain", address(&shop, PLAIN), None),
            ],
        )?;
        shop.apply("mtls", &[&routes[..], &[gateway]].concat())?;
        let scene = Self {
            shop,
            clients,
            ca,
            other,
        };
        scene.trust("ca", &json!({ "ca.crt": scene.ca.pem }))?;
        scene.trust("other", &json!({ "ca.crt": scene.other.pem }))?;
        Ok(scene)
    }

    fn trust(&self, name: &str, data: &Value) -> Result<()> {
        let metadata = json!({ "name": name, "namespace": "shop" });
        self.shop.apply(
            name,
            &[json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })],
        )
    }

    async fn send(&self, port: u16, arguments: &[&str]) -> Result<String> {
        s_client(&self.shop, self.clients.path(), port, arguments).await
    }

    async fn is_served(&self, port: u16, arguments: &[&str]) -> Result<bool> {
        Ok(self.send(port, arguments).await?.contains("200 OK"))
    }

    /// Returns the identity headers that the backend receives from a client that forges them.
    async fn identity(&self, scheme: &str, port: u16, client: Option<&str>) -> Result<Vec<String>> {
        let mut request = Curl::new(address(&self.shop, port), &format!("{scheme}://mtls.test/"));
        for name in FORGED {
            request = request.header(&format!("{name}: forged"));
        }
        if let Some(client) = client {
            request = request.arguments(&["--cert", &self.clients.path().join(client).to_string_lossy()]);
        }
        let headers = request
            .reflect()
            .await?
            .headers
            .into_iter()
            .filter(|(name, _)| name.starts_with("ssl"));
        Ok(headers.map(|(name, value)| format!("{name}: {value}")).collect())
    }

    /// Saves a session of `client` for each port and TLS version, and returns the arguments that resume them.
    async fn sessions(&self, client: &str) -> Result<Vec<(u16, [String; 3])>> {
        let mut sessions = Vec::new();
        for (port, version) in [HTTPS, STREAM]
            .into_iter()
            .flat_map(|port| [(port, "-tls1_2"), (port, "-tls1_3")])
        {
            let file = format!("{client}-{port}{version}");
            assert!(
                self.is_served(port, &[version, "-cert", client, "-sess_out", &file])
                    .await?,
                "{file}"
            );
            let resumed = self
                .send(port, &[version, "-sess_in", &file, "-sess_out", &file])
                .await?;
            assert!(
                resumed.contains("Reused,") && resumed.contains("200 OK"),
                "{file}: {resumed}"
            );
            sessions.push((port, [version.to_owned(), "-sess_in".to_owned(), file]));
        }
        Ok(sessions)
    }

    /// Changes the trusted CAs, and checks that this ends the sessions and connections of `rejected` and admits `accepted`.
    async fn withdraw(&self, haptic: &Haptic, data: &Value, rejected: &str, accepted: &str) -> Result<()> {
        let sessions = self.sessions(rejected).await?;
        let mut affected = KeptConnection::open(self, HTTPS, rejected).await?;
        let mut unaffected = KeptConnection::open(self, OTHER, "mallory").await?;
        let reloads = haptic.processes()?.reloads;
        self.trust("ca", data)?;
        eventually("a reload", async || {
            haptic.processes().ok().filter(|now| now.reloads > reloads)
        })
        .await;
        for port in [HTTPS, STREAM] {
            eventually("the new worker", async || {
                let is_rejected = !self.is_served(port, &["-cert", rejected]).await.ok()?;
                (is_rejected && self.is_served(port, &["-cert", accepted]).await.ok()?).then_some(())
            })
            .await;
        }
        for (port, arguments) in sessions {
            assert!(
                !self.is_served(port, &arguments.each_ref().map(String::as_str)).await?,
                "{arguments:?}"
            );
        }
        assert_eq!([affected.status().await?, unaffected.status().await?], [421, 200]);
        Ok(())
    }
}

async fn validates_clients(haproxy: HaproxyBuild) -> Result<()> {
    let scene = Scene::open().await?;
    let haptic = Haptic::serve(&scene.shop, &haproxy).await?;
    listeners_enforce_or_close(&scene, &haptic).await?;
    backends_get_the_verified_identity(&scene).await?;

    let revoked = json!({ "ca.crt": scene.ca.pem, "ca.crl": scene.ca.revoke(1)? });
    scene.withdraw(&haptic, &revoked, "alice", "bob").await?;
    assert_eq!(
        scene.identity("https", OPTIONAL, Some("alice")).await?,
        ["ssl-client-verify: FAILED"]
    );
    scene
        .withdraw(&haptic, &json!({ "ca.crt": scene.other.pem }), "bob", "mallory")
        .await?;

    scene.trust("ca", &json!({ "ca.crt": scene.other.pem, "ca.crl": "not a list" }))?;
    for listener in ["/listeners/1", "/listeners/2"] {
        expect_condition(
            &haptic,
            "gateways/shop/mtls",
            listener,
            "Accepted=False/NoValidCACertificate",
        )
        .await;
    }
    Ok(())
}

async fn listeners_enforce_or_close(scene: &Scene, haptic: &Haptic) -> Result<()> {
    assert!(scene.is_served(STREAM, &["-cert", "alice"]).await?);
    assert!(
        scene
            .is_served(OTHER, &["-cert", "mallory", "-sess_out", "foreign"])
            .await?
    );
    for arguments in [&[][..], &["-cert", "mallory"], &["-sess_in", "foreign"]] {
        assert!(!scene.is_served(STREAM, arguments).await?, "{arguments:?}");
    }
    expect_condition(
        haptic,
        "gateways/shop/mtls",
        "/listeners/0",
        "Accepted=False/UnsupportedValue",
    )
    .await;
    let host = "shop.localhost";
    assert!(
        tls::get(address(&scene.shop, PASSTHROUGH), tls::Sni::Name(host), host)
            .await
            .is_err()
    );
    Ok(())
}

async fn backends_get_the_verified_identity(scene: &Scene) -> Result<()> {
    let alice = [
        "ssl-client-verify: SUCCESS",
        "ssl-client-subject-dn: CN=alice",
        "ssl-client-issuer-dn: CN=ca",
    ];
    for port in [HTTPS, OPTIONAL] {
        assert_eq!(scene.identity("https", port, Some("alice")).await?, alice);
    }
    assert_eq!(
        scene.identity("https", OPTIONAL, Some("mallory")).await?,
        ["ssl-client-verify: FAILED"]
    );
    assert_eq!(
        scene.identity("https", OPTIONAL, None).await?,
        ["ssl-client-verify: NONE"]
    );
    assert_eq!(scene.identity("http", PLAIN, None).await?, [""; 0]);

    // Another listener has verified this session with its own CA.
    assert!(
        scene
            .is_served(OTHER, &["-cert", "mallory", "-sess_out", "foreign"])
            .await?
    );
    let resumed = scene.send(OPTIONAL, &["-sess_in", "foreign"]).await?;
    assert!(
        resumed.contains("ssl-client-verify: ") && !resumed.contains("SUCCESS"),
        "{resumed}"
    );
    Ok(())
}

on_haproxy!(validates_clients:
    #[ignore = "make test-proxy, long"]
    validates_clients_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    validates_clients_on_3_4 = "3.4",
);
