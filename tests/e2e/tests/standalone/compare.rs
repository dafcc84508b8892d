//! `haptic migrate compare` against Debian's nginx and haptic.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_e2e::{Certificate, CommandOutput, HaproxyBuild, Haptic, Network, Shop, binary, eventually, on_haproxy};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{net::TcpStream, process::Child};

/// One nginx process, which plays the old controller on the ports 8080 and 8443, and the new one on 9080 and 9443.
struct Nginx {
    ip: String,
    directory: TempDir,
    _process: Child,
}

const NGINX_CONFIG: &str = r"
daemon off; master_process off; pid nginx.pid; events {}
http {
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  log_format requests '$server_port $request_method $server_protocol [$http_authorization$http_cookie$args] $host$uri';
  access_log requests.log requests;
  port_in_redirect off;
  server { <old> <certificate old> return 404; }
  server { <new> <certificate new> return 404; }
  server { listen <ip>:9444 ssl; <certificate a> return 200; }
  server { listen <ip>:9081; return 444; }
  <servers>
}";

impl Nginx {
    /// Starts nginx. `<certificate NAME>` selects one of `issued`, or `a` or `b` for `a.example`.
    async fn start(ip: String, servers: &str, issued: &[(&str, Certificate)]) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let mut config = NGINX_CONFIG.replace("<servers>", servers);
        config = config.replace("<old>", "listen <ip>:8080; listen <ip>:8443 ssl http2;");
        config = config
            .replace("<new>", "listen <ip>:9080; listen <ip>:9443 ssl http2;")
            .replace("<ip>", &ip);
        let mut own = Vec::new();
        for (name, host) in [
            ("old", "old.local"),
            ("new", "new.local"),
            ("a", "a.example"),
            ("b", "a.example"),
        ] {
            own.push((name, Certificate::issue(host)?));
        }
        for (name, certificate) in own.iter().chain(issued) {
            let der = STANDARD.encode(&certificate.der);
            let key = certificate.key();
            let pem = format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----\n{key}");
            fs::write(directory.path().join(name), pem)?;
            let directives = format!("ssl_certificate {name}; ssl_certificate_key {name};");
            config = config.replace(&format!("<certificate {name}>"), &directives);
        }
        fs::write(directory.path().join("nginx.conf"), config)?;
        let mut command = tokio::process::Command::new("nginx");
        command
            .args(["-e", "stderr", "-c", "nginx.conf", "-p"])
            .arg(directory.path())
            .stdin(Stdio::null());
        let process = command.kill_on_drop(true).spawn().context("start nginx")?;
        eventually("nginx to listen", async || {
            TcpStream::connect((ip.as_str(), 9081)).await.ok()
        })
        .await;
        Ok(Self {
            ip,
            directory,
            _process: process,
        })
    }

    /// Starts nginx with these directives for `a.example` on the old and the new side.
    async fn with_host(network: &Network, old: &str, new: &str) -> Result<Self> {
        let server = |side, directives| format!("server {{ <{side}> server_name a.example; {directives} }}");
        Self::start(
            network.address(1).to_string(),
            &(server("old", old) + &server("new", new)),
            &[],
        )
        .await
    }

    fn old(&self) -> String {
        format!("{},http=8080,https=8443", self.ip)
    }

    fn compare(&self, ingresses: &[Value], arguments: &[&str]) -> Result<CommandOutput> {
        compare(
            &self.old(),
            &format!("{},http=9080,https=9443", self.ip),
            ingresses,
            arguments,
        )
    }

    fn log(&self) -> Result<String> {
        Ok(fs::read_to_string(self.directory.path().join("requests.log"))?)
    }
}

fn compare(old: &str, new: &str, ingresses: &[Value], arguments: &[&str]) -> Result<CommandOutput> {
    let directory = tempfile::tempdir()?;
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": ingresses });
    fs::write(directory.path().join("all.json"), list.to_string())?;
    let mut command = Command::new(binary());
    command
        .args(["migrate", "compare", "--old", old, "--new", new, "--resources"])
        .arg(directory.path());
    if !arguments.contains(&"--rate") {
        command.args(["--rate", "500"]);
    }
    // The command fails if it uses this proxy.
    CommandOutput::capture(
        command
            .args(arguments)
            .envs(["http_proxy", "https_proxy"].map(|name| (name, "not a URL"))),
    )
}

fn report(output: &CommandOutput, code: i32) -> Result<Value> {
    assert_eq!(output.code, code, "{}{}", output.out, output.err);
    Ok(serde_json::from_str(&output.out)?)
}

/// Returns the aspect and the Ingresses of each entry.
fn causes(groups: &Value) -> Vec<String> {
    let groups = groups.as_array().into_iter().flatten();
    groups
        .map(|group| format!("{} {}", group["aspect"], group["ingresses"]).replace('"', ""))
        .collect()
}

fn ingress(name: &str, host: &str, path: &str) -> Value {
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let paths = json!([{ "path": path, "pathType": "Prefix", "backend": backend }]);
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": name, "namespace": "shop" },
        "spec": { "ingressClassName": "nginx", "rules": [{ "host": host, "http": { "paths": paths } }] },
    })
}

const JSON: [&str; 2] = ["--output", "json"];
const PLAIN: &str = "<certificate a> return 200;";

on_haproxy!(haptic_equals_nginx_except_for_a_lost_password:
    #[ignore = "make test-proxy"]
    haptic_equals_nginx_except_for_a_lost_password_on_3_4 = "3.4",
);

async fn haptic_equals_nginx_except_for_a_lost_password(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let certificate = shop.issue("shop-tls", "shop.localhost")?;
    let servers = format!(
        "server {{ <old> server_name shop.localhost; <certificate shop> location / {{ proxy_pass http://{}:9001; }}
           location /admin {{ auth_basic staff; auth_basic_user_file none; }} }}",
        shop.address(11)
    );
    let nginx = Nginx::start(shop.address(2), &servers, &[("shop", certificate)]).await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let new = format!(
        "{},http={},https={}",
        shop.http().ip(),
        shop.http().port(),
        shop.https().port()
    );

    // The second Ingress has no host, so each side presents its own default certificate.
    let mut ingresses = vec![ingress("web", "shop.localhost", "/"), ingress("any", "", "/")];
    let same = report(&compare(&nginx.old(), &new, &ingresses, &JSON)?, 0)?;
    assert_eq!(
        same["summary"]["same_by_status"],
        json!({ "200": 9, "404": 9 }),
        "{same}"
    );

    ingresses.push(ingress("admin", "shop.localhost", "/admin"));
    let different = report(&compare(&nginx.old(), &new, &ingresses, &JSON)?, 1)?;
    assert_eq!(causes(&different["differences"]), ["status [shop/admin]"]);
    assert_eq!(
        [&different["differences"][0]["old"], &different["differences"][0]["new"]],
        ["401", "200"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn each_cause_is_reported_once_for_its_ingress() -> Result<()> {
    let cases = [
        ("status", "return 200;", "return 503;"),
        ("status", "return 200;", "return 444;"),
        (
            "location",
            "return 302 https://one.example$request_uri;",
            "return 302 https://two.example$request_uri;",
        ),
        (
            "access-control-allow-origin",
            "add_header Access-Control-Allow-Origin $http_origin; return 200;",
            "return 200;",
        ),
        ("content-type", "default_type text/html; return 200;", "return 200;"),
        (
            "set-cookie",
            "add_header Set-Cookie a=1; return 200;",
            "add_header Set-Cookie b=1; return 200;",
        ),
        (
            "strict-transport-security",
            "add_header Strict-Transport-Security max-age=1; return 200;",
            "return 200;",
        ),
        (
            "www-authenticate",
            "add_header WWW-Authenticate Basic always; return 401;",
            "add_header WWW-Authenticate Bearer always; return 401;",
        ),
        (
            "x-own",
            "add_header X-Own \"a\u{9b}2J\u{202e}\"; return 200;",
            "return 200;",
        ),
    ];
    let mut old = "<certificate a>".to_owned();
    let mut new = "<certificate a>".to_owned();
    let mut ingresses = Vec::new();
    let mut expected = Vec::new();
    for (number, (aspect, on_old, on_new)) in cases.into_iter().enumerate() {
        old += &format!("location /{number} {{ {on_old} }}");
        new += &format!("location /{number} {{ {on_new} }}");
        ingresses.push(ingress(&format!("n{number}"), "a.example", &format!("/{number}")));
        expected.push(format!("{aspect} [shop/n{number}]"));
    }
    let network = Network::claim()?;
    let nginx = Nginx::with_host(&network, &old, &new).await?;
    let found = report(
        &nginx.compare(&ingresses, &["--compare-header", "X-Own", "--output", "json"])?,
        1,
    )?;
    assert_eq!(causes(&found["differences"]), expected);

    let text = nginx.compare(&ingresses[8..], &["--compare-header", "X-Own"])?.out;
    assert!(
        text.contains(r"a\u009b2J\u202e") && text.contains("shop/n8: GET http://a.example/8"),
        "{text}"
    );
    assert_eq!(
        nginx
            .compare(&ingresses[6..7], &["--ignore", "Strict-Transport-Security"])?
            .code,
        0
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn another_certificate_and_a_missing_protocol_differ() -> Result<()> {
    let network = Network::claim()?;
    let nginx = Nginx::with_host(&network, PLAIN, "<certificate b> return 200;").await?;
    let ingresses = [ingress("web", "a.example", "/")];
    let found = report(&nginx.compare(&ingresses, &JSON)?, 1)?;
    assert_eq!(causes(&found["differences"]), ["certificate [shop/web]"]);
    let without_http2 = format!("{},http=off,https=9444", nginx.ip);
    let found = report(&compare(&nginx.old(), &without_http2, &ingresses, &JSON)?, 1)?;
    assert_eq!(causes(&found["differences"]), ["protocol [shop/web]"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn volatile_values_and_other_spellings_are_no_difference() -> Result<()> {
    let both = "<certificate a> add_header Set-Cookie id=$request_id always;
        location /login { return 302 https://login.example/?state=$request_id&rd=$uri; }";
    let old = format!("{both} location /moved {{ return 301 /to; }} location /flaps {{ return 200; }}");
    // `/flaps` fails until nginx has logged the first failure.
    let new = format!(
        "{both} location /moved {{ absolute_redirect off; return 301 /to; }}
         location /flaps {{ root .; if (!-f $document_root/seen) {{ access_log seen$is_args; return 503; }} return 200; }}"
    );
    let network = Network::claim()?;
    let nginx = Nginx::with_host(&network, &old, &new).await?;
    // The worker, which may run as another user, creates the file.
    fs::set_permissions(
        nginx.directory.path(),
        std::os::unix::fs::PermissionsExt::from_mode(0o777),
    )?;
    let ingresses = ["login", "moved", "flaps"].map(|name| ingress(name, "a.example", &format!("/{name}")));
    let found = report(&nginx.compare(&ingresses, &JSON)?, 0)?;
    assert_eq!(causes(&found["unstable"]), ["status [shop/flaps]"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn requests_are_safe_and_rate_limited() -> Result<()> {
    let network = Network::claim()?;
    let directives = "<certificate a> add_header Set-Cookie id=1; return 302 /followed;";
    let nginx = Nginx::with_host(&network, directives, directives).await?;
    let start = Instant::now();
    let found = report(
        &nginx.compare(
            &[ingress("web", "a.example", "/a")],
            &["--rate", "8", "--output", "json"],
        )?,
        0,
    )?;
    let allowed = 8 * (start.elapsed().as_secs() + 1);
    assert_eq!(found["summary"]["requests"], 18);
    let log = eventually("the log of both sides", async || {
        nginx.log().ok().filter(|log| log.lines().count() == 36)
    })
    .await;
    assert!(
        allowed >= 18,
        "each side got 18 requests, but the rate allowed {allowed}"
    );
    assert!(!log.contains("followed"), "{log}");
    let kinds: BTreeSet<_> = log
        .lines()
        .filter_map(|line| Some(line.split_once(' ')?.1.rsplit_once(' ')?.0))
        .collect();
    assert_eq!(
        Vec::from_iter(kinds),
        [
            "GET HTTP/1.1 [---]",
            "GET HTTP/2.0 [---]",
            "HEAD HTTP/1.1 [---]",
            "HEAD HTTP/2.0 [---]"
        ]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn exits_with_2_if_it_cannot_compare() -> Result<()> {
    let network = Network::claim()?;
    let nginx = Nginx::with_host(&network, PLAIN, PLAIN).await?;
    let web = [ingress("web", "a.example", "/")];
    let old = nginx.old();
    let at = |ports: &str| format!("{}{ports}", nginx.ip);
    let silent = at(",http=9081,https=off");
    for (output, message) in [
        (
            compare(&old, &at(",http=9080,https=9999"), &web, &[])?,
            "new controller is unreachable",
        ),
        (compare(&silent, &silent, &web, &[])?, "sent no response"),
        (
            compare(&old, &at(",http=off,https=9080"), &web, &[])?,
            "sent no response",
        ),
        (compare(&old, &at(",http=off,https=off"), &web, &[])?, "no scheme"),
        (compare(&old, &at(":9080"), &web, &[])?, "http=8080"),
        (nginx.compare(&[], &[])?, "no Ingress"),
        (nginx.compare(&[ingress("web", "a b", "/")], &[])?, "no host or path"),
        (
            nginx.compare(&[web[0].clone(), json!({ "kind": "Ingress" })], &[])?,
            "InvalidManifest",
        ),
        (nginx.compare(&web, &["--class", "nginx", "--class", "other"])?, "other"),
        (nginx.compare(&web, &["--rate", "0"])?, "--rate"),
        (nginx.compare(&web, &["--ignore", "status"])?, "cannot ignore"),
    ] {
        assert!(
            output.code == 2 && output.out.is_empty() && output.err.contains(message),
            "{message}: {output:?}"
        );
    }
    assert_eq!(nginx.compare(&web, &["--class", "nginx"])?.code, 0);
    Ok(())
}
