//! The steps after an import: following a Service, renewing a certificate, and making mistakes.

use std::{fs, net::SocketAddr, os::unix::fs::MetadataExt as _, process::Stdio};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Echo, HaproxyBuild, Network, eventually, get, on_haproxy,
    tls::{self, Sni},
};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::DEFAULTS;
use crate::first_use::Directory;

const VALUES: &str = "edge/values.haptic.yaml";

/// An imported configuration in `edge`. The pod `app-N` has the address N of the network.
struct Site {
    directory: Directory,
    network: Network,
    haproxy: HaproxyBuild,
}

impl Site {
    fn new(haproxy: HaproxyBuild) -> Result<Self> {
        Ok(Self {
            directory: Directory::new()?,
            network: Network::claim()?,
            haproxy,
        })
    }

    /// Writes a file. `IP` stands for the site's address, and `DIR` for its directory.
    fn write(&self, name: &str, text: &str) -> Result<()> {
        let path = self.directory.0.path().join(name);
        fs::create_dir_all(path.with_file_name(""))?;
        let text = text.replace("IP:", &format!("{}:", self.network.address(1)));
        Ok(fs::write(
            path,
            text.replace("DIR/", &format!("{}/", self.directory.0.path().display())),
        )?)
    }

    fn read(&self, name: &str) -> Result<String> {
        Ok(fs::read_to_string(self.directory.0.path().join(name))?)
    }

    fn edit(&self, name: &str, from: &str, to: &str) -> Result<()> {
        let text = self.read(name)?;
        assert!(text.contains(from), "{text}");
        Ok(fs::write(self.directory.0.path().join(name), text.replace(from, to))?)
    }

    /// Imports `config`, replaces its line `SERVERS` with `call`, and returns what `init` prints.
    fn import(&self, config: &str, call: &str) -> Result<String> {
        self.write("haproxy.cfg", config)?;
        let printed = self.directory.ok("haptic init edge --from haproxy.cfg")?;
        self.edit(VALUES, "SERVERS", call)?;
        self.edit(
            VALUES,
            "config:\n",
            "config:\n  deployment: {driftPreventionInterval: 1s}\n",
        )?;
        Ok(printed)
    }

    fn set_pods(&self, pods: &[u8]) -> Result<()> {
        let metadata = json!({ "name": "app", "labels": { "kubernetes.io/service-name": "app" } });
        let ports = json!([{ "name": "web", "port": 80, "targetPort": 9000 }, { "name": "api", "port": 81 }]);
        let service =
            json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": ports } });
        let endpoint = |pod: &u8| json!({ "addresses": [self.network.address(*pod)], "targetRef": { "name": format!("app-{pod}") } });
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
            "ports": [{ "name": "web", "port": 9000 }, { "name": "api", "port": 9001 }],
            "endpoints": pods.iter().map(endpoint).collect::<Value>(),
        });
        self.write("edge/app.yaml", &format!("{service}\n---\n{slice}\n"))
    }

    async fn start_pods(&self) -> Result<Vec<Echo>> {
        let mut pods = Vec::new();
        for pod in 2..=4 {
            pods.push(Echo::start(&format!("app-{pod}"), (self.network.address(pod), 9000).into()).await?);
        }
        Ok(pods)
    }

    async fn run(&self) -> Result<Child> {
        let script = format!(
            "exec haptic run edge --state \"$PWD/state\" --haproxy {} 2>log",
            self.haproxy.path.display()
        );
        let child = Command::from(self.directory.shell(&script)?)
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        eventually("a response", async || get(self.address(8080), "a.test", "/").await.ok()).await;
        Ok(child)
    }

    fn validate(&self) -> Result<(i32, Vec<Value>)> {
        let command = format!(
            "haptic validate edge --output json --haproxy {}",
            self.haproxy.path.display()
        );
        let output = self.directory.run(&command)?;
        let report: Value = serde_json::from_str(&output.out)?;
        Ok((output.code, report["findings"].as_array().cloned().unwrap_or_default()))
    }

    fn address(&self, port: u16) -> SocketAddr {
        (self.network.address(1), port).into()
    }

    fn show(&self, words: &str) -> Result<String> {
        self.directory.ok(&format!("haptic show {words} --state state"))
    }

    fn worker(&self) -> Result<String> {
        Ok(self
            .show("info")?
            .lines()
            .find_map(|line| line.strip_prefix("Pid: "))
            .context("no pid")?
            .to_owned())
    }

    async fn wait_for_pod(&self, path: &str, pod: &str) {
        let response = async || get(self.address(8080), "a.test", path).await.ok();
        eventually(pod, async || {
            response().await.filter(|response| response.served_by() == Some(pod))
        })
        .await;
    }

    /// Sends a request with the cookie jar `session`, and returns the response's body.
    fn request_as(&self, session: usize) -> Result<String> {
        let jar = format!("session-{session}");
        self.directory.ok(&format!(
            "curl -sSf --noproxy '*' -b {jar} -c {jar} http://{}/",
            self.address(8080)
        ))
    }
}

/// Returns a PEM file with a new certificate and its key, and the certificate's DER.
fn key_pair(host: &str) -> Result<([String; 2], Vec<u8>)> {
    let issued = rcgen::generate_simple_self_signed([host.to_owned()])?;
    Ok((
        [issued.cert.pem(), issued.signing_key.serialize_pem()],
        issued.cert.der().to_vec(),
    ))
}

fn backend(lines: &str) -> String {
    format!("{DEFAULTS}frontend web\nbind IP:8080\ndefault_backend app\nbackend app\n{lines}\nSERVERS\n")
}

const CALL: &str = r#"{{ service_servers("default/app", 80, "check") }}"#;

async fn sessions_stay_on_their_pods(haproxy: HaproxyBuild) -> Result<()> {
    for cookie in ["cookie SRV insert indirect nocache", "cookie SRV insert dynamic"] {
        let site = Site::new(haproxy.clone())?;
        let _pods = site.start_pods().await?;
        site.import(&backend(&format!("balance roundrobin\n{cookie}")), CALL)?;
        site.set_pods(&[2, 3])?;
        assert_eq!(site.validate()?, (0, vec![]));
        let _haptic = site.run().await?;
        let worker = site.worker()?;
        site.set_pods(&[4, 2, 3])?;
        site.wait_for_pod("/", "app-4").await;
        let pod_of = |session| anyhow::Ok(site.request_as(session)?.split_whitespace().next().map(str::to_owned));
        let sessions = || {
            [0, 1, 2, 2, 2, 1, 0]
                .into_iter()
                .map(pod_of)
                .collect::<Result<Vec<_>>>()
        };
        let first = sessions()?;
        assert!(
            first[0] != first[1] && first[2] == first[4] && first[0] == first[6],
            "{first:?}"
        );

        site.edit(VALUES, "\"check\")", "\"check\", drained=[\"app-2\"])")?;
        eventually("the drain", async || {
            site.show("stat").ok().filter(|rows| rows.contains(",UP,0,"))
        })
        .await;
        assert_eq!(sessions()?, first);
        assert_eq!(site.worker()?, worker);

        // A fresh worker stands for another pod of the fleet.
        site.edit(VALUES, "timeout client 30s", "timeout client 31s")?;
        eventually("a reload", async || {
            site.worker().ok().filter(|current| *current != worker)
        })
        .await;
        assert_eq!(sessions()?, first);
    }
    Ok(())
}

on_haproxy!(sessions_stay_on_their_pods:
    #[ignore = "make test-proxy"] sessions_stay_on_their_pods_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] sessions_stay_on_their_pods_on_3_0 = "3.0",
);

async fn bad_inputs_stop_no_endpoint_change(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::new(haproxy)?;
    let _pods = site.start_pods().await?;
    let ([certificate, key], der) = key_pair("a.test")?;
    site.write("site.pem", &format!("{certificate}{key}"))?;
    let rules =
        "use-server app-3 if { path /three } { srv_is_up(app/app-3) }\nuse-server %[hdr(pod)] if { hdr(pod) -m found }";
    site.import(
        &backend(rules).replace("default_backend", "bind IP:8443 ssl crt site.pem\ndefault_backend"),
        CALL,
    )?;
    site.set_pods(&[2, 3])?;
    let _haptic = site.run().await?;
    let worker = site.worker()?;
    let presented = async || {
        anyhow::Ok(
            tls::get(site.address(8443), Sni::Name("a.test"), "a.test")
                .await?
                .1
                .to_vec(),
        )
    };
    let renew = |certificate: &str, key: &str| {
        let metadata = json!({ "name": "haproxy-site", "namespace": "haproxy" });
        let data = json!({ "tls.crt": certificate, "tls.key": key });
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": metadata, "stringData": data });
        site.write("edge/secrets.yaml", &secret.to_string())
    };

    let ([renewed, renewed_key], renewed_der) = key_pair("a.test")?;
    renew(&renewed, &key)?;
    site.set_pods(&[4])?;
    site.wait_for_pod("/three", "app-4").await;
    site.write("edge/secrets.yaml", "{apiVersion: v1, kind: List, items: []}")?;
    site.set_pods(&[2])?;
    site.wait_for_pod("/three", "app-2").await;
    assert_eq!(presented().await?, der);
    assert!(site.read("log")?.contains("the previous certificate stays in use"));

    renew(&renewed, &renewed_key)?;
    site.set_pods(&[2, 3])?;
    site.wait_for_pod("/three", "app-3").await;
    eventually("the renewal", async || {
        presented().await.ok().filter(|der| *der == renewed_der)
    })
    .await;
    assert_eq!(site.worker()?, worker, "{}", site.read("log")?);

    // Only HAProxy rejects a key of this size.
    site.directory
        .ok("openssl req -x509 -newkey rsa:512 -noenc -keyout weak.key -out weak.crt -subj /CN=a.test 2>&1")?;
    renew(&site.read("weak.crt")?, &site.read("weak.key")?)?;
    eventually("the rejection", async || {
        site.read("log")
            .ok()
            .filter(|log| log.contains("HAProxy rejects ssl/site.pem"))
    })
    .await;
    site.set_pods(&[4])?;
    site.wait_for_pod("/", "app-4").await;
    assert_eq!(presented().await?, renewed_der);
    Ok(())
}

on_haproxy!(bad_inputs_stop_no_endpoint_change:
    #[ignore = "make test-proxy"] bad_inputs_stop_no_endpoint_change_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] bad_inputs_stop_no_endpoint_change_on_3_0 = "3.0",
);

#[expect(clippy::unused_async, reason = "`on_haproxy` awaits it")]
async fn errors_of_a_call_name_its_line(haproxy: HaproxyBuild) -> Result<()> {
    for (call, pods, code, text) in [
        (
            r#"("default/app", 9000) }}"#,
            &[2][..],
            0,
            r#"80 or \"web\" (target port 9000), 81"#,
        ),
        (r#"("default/app", 80, "weight 300") }}"#, &[2], 1, "0 to 256"),
        (r#"("default/app", 80) }} check"#, &[2], 1, "third argument"),
        (r#"("default/app", 80, "chekc") }}"#, &[], 1, "chekc"),
        (
            r#"("default/app", 80, "check cookie s1") }}"#,
            &[2, 3],
            0,
            "each pod then gets its own",
        ),
        (r#"("default/app", 80, "id 7") }}"#, &[2, 3], 0, "must be unique"),
    ] {
        let site = Site::new(haproxy.clone())?;
        site.import(
            &backend("# {{ not Jinja }}\ncookie S insert"),
            &format!("{{{{ service_servers{call}"),
        )?;
        site.set_pods(pods)?;
        let line = site
            .read(VALUES)?
            .lines()
            .position(|line| line.contains(call))
            .context("no call")?
            + 1;
        let (exit_code, findings) = site.validate()?;
        assert_eq!(exit_code, code, "{findings:#?}");
        let finding = findings.iter().find(|finding| finding.to_string().contains(text));
        assert_eq!(
            finding.map(|finding| &finding["location"]["line"]),
            Some(&json!(line)),
            "{findings:#?}"
        );
    }
    Ok(())
}

on_haproxy!(errors_of_a_call_name_its_line:
    #[ignore = "make test"] errors_of_a_call_name_its_line_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] errors_of_a_call_name_its_line_on_3_0 = "3.0",
);

async fn two_calls_add_pods_without_a_reload(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::new(haproxy)?;
    let _pods = site.start_pods().await?;
    let secure = "ssl verify required ca-file /etc/ssl/certs/ca-certificates.crt backup";
    let calls = format!(
        r#"{{{{ service_servers("default/app", "80") }}}}{{{{ service_servers("default/app", 81, "{secure}") }}}}"#
    );
    site.import(&backend("option allbackups"), &calls)?;
    site.set_pods(&[])?;
    let _haptic = site.run().await?;
    let worker = site.worker()?;
    site.set_pods(&[2])?;
    site.wait_for_pod("/", "app-2").await;
    eventually("both servers", async || {
        site.show("servers state")
            .ok()
            .filter(|rows| rows.contains(" app-2_2 "))
    })
    .await;
    assert_eq!(site.worker()?, worker, "{}", site.read("log")?);
    Ok(())
}

on_haproxy!(two_calls_add_pods_without_a_reload:
    #[ignore = "make test-proxy"] two_calls_add_pods_without_a_reload_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] two_calls_add_pods_without_a_reload_on_3_0 = "3.0",
);

async fn undoing_a_drain_keeps_the_stick_table(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::new(haproxy)?;
    let _pods = site.start_pods().await?;
    let config = backend("stick-table type ip size 1k\nstick on src\nstats uri /stats\nstats admin if TRUE");
    let printed = site.import(&config, CALL)?;
    assert!(printed.contains("#changes-by-hand"), "{printed}");
    site.set_pods(&[2, 3])?;
    let _haptic = site.run().await?;
    let worker = site.worker()?;
    let drain = format!(
        "curl -si --noproxy '*' -d 's=app-2&action=drain&b=app' http://{}/stats",
        site.address(8080)
    );
    assert!(site.directory.ok(&drain)?.contains("st=DONE"));
    eventually("the repair", async || {
        site.show("stat").ok().filter(|rows| !rows.contains(",DRAIN,"))
    })
    .await;
    assert_eq!(site.worker()?, worker);
    assert!(site.show("table app")?.contains("used:1"));
    Ok(())
}

on_haproxy!(undoing_a_drain_keeps_the_stick_table:
    #[ignore = "make test-proxy"] undoing_a_drain_keeps_the_stick_table_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] undoing_a_drain_keeps_the_stick_table_on_3_0 = "3.0",
);

async fn no_file_or_setting_is_dropped(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::new(haproxy)?;
    let mut expected = Vec::new();
    for host in ["a", "b", "c"] {
        let ([certificate, key], der) = key_pair(&format!("{host}.test"))?;
        site.write(&format!("old/{host}/fullchain.pem"), &certificate)?;
        site.write(&format!("old/{host}/privkey.pem"), &key)?;
        site.write(&format!("old/{host}.pem.ecdsa"), &format!("{certificate}{key}"))?;
        expected.push((format!("{host}.test"), der));
    }
    let store = |name| {
        format!(
            "crt-store {name}\ncrt-base DIR/old/{name}\nkey-base DIR/old/{name}\nload crt fullchain.pem key privkey.pem\n"
        )
    };
    let global = "global\nuser nobody\nchroot DIR/empty\nlog /dev/log local0\nlog 127.0.0.1 local1 notice\n";
    site.write("empty/.keep", "")?;
    site.write(
        "old/conf.d/10-global.cfg",
        &format!("{global}{}{}", store("a"), store("b")),
    )?;
    site.write("old/conf.d/20-defaults.cfg", DEFAULTS)?;
    site.write("old/conf.d/20-defaults.cfg.orig", "not a configuration")?;
    site.write("old/paths.map", "/two two\n")?;
    fs::write(
        site.directory.0.path().join("old/blocked.list"),
        b"# B\xfcro\n/blocked\n",
    )?;
    site.write(
        "old/web.cfg",
        "frontend web\nbind IP:8080\nbind IP:8443 ssl crt @a/fullchain.pem crt @b/fullchain.pem crt c.pem\n\
         log global\nlog-format \"${HAPROXY_HTTP_LOG_FMT}\"\nhttp-request deny if { path -f opt@blocked.list -f opt@absent.list }\n\
         http-request return status 200 content-type text/plain lf-string %[path,map_beg(opt@paths.map,one)]\n",
    )?;
    let printed = site
        .directory
        .ok("haptic init edge --from old/conf.d --from old/web.cfg && rm -r old")?;
    assert!(
        printed.contains("absent.list") && !printed.contains("LOG_FMT"),
        "{printed}"
    );
    assert_eq!(site.validate()?, (0, vec![]));
    let config = site.directory.ok("haptic render edge")?;
    let logs: Vec<_> = config.lines().filter(|line| line.starts_with("  log ")).collect();
    assert_eq!(logs, ["  log stdout format raw local0", "  log global"]);

    let _haptic = site.run().await?;
    assert_eq!(get(site.address(8080), "a.test", "/two").await?.body, "two");
    assert_eq!(get(site.address(8080), "a.test", "/blocked").await?.status, 403);
    for (host, der) in expected {
        assert_eq!(
            tls::get(site.address(8443), Sni::Name(&host), &host).await?.1.to_vec(),
            der,
            "{host}"
        );
    }
    let status = fs::read_to_string(format!("/proc/{}/status", site.worker()?))?;
    let own_user = fs::metadata("/proc/self")?.uid();
    assert!(
        status.contains(&format!("Uid:\t{}\t", if own_user == 0 { 65534 } else { own_user })),
        "{status}"
    );
    Ok(())
}

on_haproxy!(no_file_or_setting_is_dropped:
    #[ignore = "make test-proxy"] no_file_or_setting_is_dropped_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] no_file_or_setting_is_dropped_on_3_0 = "3.0",
);

#[expect(clippy::unused_async, reason = "`on_haproxy` awaits it")]
async fn later_lines_without_effect_get_warnings(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::new(haproxy)?;
    let config = format!(
        "{DEFAULTS}listen web\nbind :8080\nSERVERS\nserver a 127.0.0.1:1\nlisten stats\nbind :8404\nstats enable\n"
    );
    let printed = site.import(
        &config,
        "bind :8081\n      http-request deny if { src -f opt@blocked.list }",
    )?;
    let (public, internal) = printed
        .split_once("stay off the Service")
        .context("no internal ports")?;
    assert!(
        public.contains("8080/TCP") && internal.contains("8404/TCP"),
        "{printed}"
    );
    let (code, findings) = site.validate()?;
    assert_eq!((code, findings.len()), (0, 2), "{findings:#?}");
    assert!(
        ["8081", "blocked.list"]
            .iter()
            .all(|text| json!(findings).to_string().contains(text)),
        "{findings:#?}"
    );
    Ok(())
}

on_haproxy!(later_lines_without_effect_get_warnings:
    #[ignore = "make test"] later_lines_without_effect_get_warnings_on_3_4 = "3.4",
);
