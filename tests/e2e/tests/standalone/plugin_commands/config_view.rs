//! Tests that config rules agree with a running HAProxy about the same haproxy.cfg.

use std::{
    fs,
    net::SocketAddr,
    process::{Child, Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{Curl, Network, builds};
use serde_json::{Value, json};

use super::plugin;

const CONFIG: &str = r"global
  ssl-default-bind-ciphers ECDHE-ECDSA-AES128-SHA
userlist staff
  user ann insecure-password example
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
frontend mutual
  bind ADDRESS:8443 ssl crt-list site.list ca-file site.pem verify required ssl-max-ver TLSv1.2
  http-request return status 200
frontend admin
  bind ADDRESS:8080
  http-request deny if { path_reg ^/v\d+$ }
.if defined(LOGIN)
  http-request auth unless { http_auth(staff) }
.endif
  http-request return status 200
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
  stats uri /stats
listen shop
  bind ADDRESS:8081
listen replaced
  bind ADDRESS:8082
  stats uri /other
";

struct Haproxy(Child);

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn rules() -> Value {
    let rules = [
        (
            "certificates",
            "binds",
            "!bind.ssl || bind.options[?'verify'].orValue('') == 'required'",
        ),
        (
            "ciphers",
            "binds",
            "!bind.options[?'ciphers'].orValue('').endsWith('-SHA')",
        ),
        ("stats", "frontends", "!('stats uri /stats' in frontend.directives)"),
        (
            "login",
            "frontends",
            "frontend.name != 'admin' || frontend.directives.exists(line, line.startsWith('http-request auth'))",
        ),
        (
            "pattern",
            "frontends",
            r"frontend.name != 'admin' || frontend.directives.exists(line, line.contains('^/v\\d+$'))",
        ),
    ];
    let rules = rules.map(|(name, elements, expression)| {
        json!({ "name": name, "for": elements, "expression": expression, "message": "is wrong" })
    });
    json!({ "configRules": rules })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_rule_fails_exactly_where_haproxy_does_what_it_forbids() -> Result<()> {
    let network = Network::claim()?;
    let address = network.address(1);
    let directory = tempfile::tempdir()?;
    fs::write(
        directory.path().join("haproxy.cfg"),
        CONFIG.replace("ADDRESS", &address.to_string()),
    )?;
    fs::write(directory.path().join("site.list"), "site.pem [verify none] a.test\n")?;
    let issued = rcgen::generate_simple_self_signed(["a.test".to_owned()])?;
    fs::write(
        directory.path().join("site.pem"),
        issued.cert.pem() + &issued.signing_key.serialize_pem(),
    )?;

    let mut command = Command::new(builds(&["3.4"]).remove(0).path);
    command.args(["-db", "-f", "haproxy.cfg"]).current_dir(&directory);
    let _haproxy = Haproxy(command.stdout(Stdio::null()).spawn()?);
    let get = |port, url| Curl::new(SocketAddr::from((address, port)), url);
    get(8080, "http://a.test/").until(200).await;
    get(8080, "http://a.test/v1").until(403).await;
    get(8081, "http://a.test/stats").until(200).await;
    get(8082, "http://a.test/stats").until(503).await;
    let without_certificate =
        get(8443, "https://a.test/").arguments(&["--ciphers", "ECDHE-ECDSA-AES128-SHA", "--http1.1"]);
    without_certificate.until(200).await;

    let config = rules().to_string();
    let arguments = [
        "run",
        "route-rules",
        "haproxy.cfg",
        "--data",
        "site.list",
        "--config",
        &config,
    ];
    let ran = plugin(
        &directory,
        &[&arguments[..], &["--limits", "timeout=10s", "--output", "json"]].concat(),
    )?;
    let report: Value = serde_json::from_str(&ran.out).with_context(|| format!("{ran:?}"))?;
    let findings = report["findings"].as_array().context("no findings")?;

    let mut violations: Vec<_> = findings
        .iter()
        .filter_map(|finding| finding["message"].as_str())
        .collect();
    violations.sort_unstable();
    let expected = [
        format!("bind {address}:8443 of frontend mutual is wrong (rule certificates)"),
        format!("bind {address}:8443 of frontend mutual is wrong (rule ciphers)"),
        "frontend admin is wrong (rule login)".to_owned(),
        "listen shop is wrong (rule stats)".to_owned(),
    ];
    ensure!(violations == expected, "{violations:#?}");
    Ok(())
}
