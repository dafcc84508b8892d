//! `haptic init --from`.

use std::{fs, net::SocketAddr, path::Path};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Guide, HaproxyBuild, Network, eventually, get, on_haproxy,
    tls::{self, Sni},
};

use super::{DEFAULTS, PAGE};
use crate::first_use::Directory;

#[test]
#[ignore = "make test"]
fn the_page_works_as_written() -> Result<()> {
    let directory = Directory::new()?;
    let network = Network::claim()?;
    let (steps, _) = PAGE
        .split_once("## Run it in a cluster")
        .context("the heading is missing")?;
    let shell = directory.shell("")?;
    Guide::parse(
        Path::new("docs/haproxy/own-configuration.md"),
        &steps.replace("127.0.0.", &network.prefix()),
    )?
    .run(|guide| {
        guide
            .current_dir(&directory.0)
            .envs(shell.get_envs().filter_map(|(name, value)| Some((name, value?))));
    })
}

async fn runs_without_the_original_files(haproxy: HaproxyBuild) -> Result<()> {
    let directory = Directory::new()?;
    let network = Network::claim()?;
    let ip = network.address(1);
    let old = directory.0.path().join("old");
    let config = format!(
        r#"global
  # {{{{ not Jinja }}}} {{% endraw %}}
  user nobody
  stats socket /run/haproxy/admin.sock group haproxy
  crt-base OLD/tls
  lua-prepend-path OLD/lua/?.lua
  lua-load OLD/main.lua
{DEFAULTS}  errorfile 403 OLD/403.http
frontend web
  bind {ip}:${{PORT}}
  bind {ip}:8443 ssl crt OLD/tls/
  bind {ip}:8444 ssl crt-list OLD/list
  http-request deny if {{ path -f denied }}
  http-request return status 200 content-type text/plain lf-string "{{%[path,map_reg(OLD/paths.map)]}} %[lua.two] $API_TOKEN""#
    );
    let issued = rcgen::generate_simple_self_signed(["a.test".to_owned()])?;
    for (name, text) in [
        (
            "haproxy.cfg",
            &*config.replace("OLD", &old.to_string_lossy()).replace('\n', "\r\n"),
        ),
        ("tls/a.pem", &issued.cert.pem()),
        ("tls/a.pem.key", &issued.signing_key.serialize_pem()),
        ("list", "# note\na.pem [alpn http/1.1] a.test\n"),
        (
            "403.http",
            "HTTP/1.1 403 Forbidden\r\ncontent-length: 6\r\n\r\n{#{\r\n.",
        ),
        ("denied", "/denied\n"),
        ("paths.map", "^/z first\n. second\n"),
        (
            "main.lua",
            "local pairs = require('my.pairs')\ncore.register_fetches('two', function() return pairs[1][2] end)\n",
        ),
        ("lua/my/pairs.lua", "return {{1, require 'beside' + 0}}\n"),
        ("beside.lua", "return 2\n"),
    ] {
        fs::create_dir_all(old.join(name).with_file_name(""))?;
        fs::write(old.join(name), text)?;
    }
    let environment = "export PORT=8080 API_TOKEN=hidden";
    directory.ok(&format!(
        "{environment}; haptic init new --from old/haproxy.cfg && rm -r old"
    ))?;
    assert_eq!(
        directory.ok("grep -rlE 'PRIVATE KEY|hidden' new | xargs stat -c '%a %n'")?,
        "600 new/secrets.yaml\n"
    );

    let script = format!(
        "{environment}; exec haptic run new --state \"$PWD/state\" --haproxy {}",
        haproxy.path.display()
    );
    let _haptic = tokio::process::Command::from(directory.shell(&script)?)
        .kill_on_drop(true)
        .spawn()?;
    let address = |port| SocketAddr::from((ip, port));
    let response = eventually("a response", async || get(address(8080), "a.test", "/z").await.ok()).await;
    assert_eq!(response.body, "{first} 2 hidden");
    assert_eq!(get(address(8080), "a.test", "/denied").await?.body, "{#{\r\n.");
    for port in [8443, 8444] {
        assert_eq!(
            tls::get(address(port), Sni::Name("a.test"), "a.test").await?.1,
            *issued.cert.der()
        );
    }
    assert!(
        directory
            .ok("haptic show stat -1 1 -1 --state state")?
            .contains("web,FRONTEND")
    );
    assert_eq!(directory.run("haptic show nothing --state state")?.code, 1);
    assert_eq!(
        directory
            .run("haptic show 'stat; disable frontend web' --state state")?
            .code,
        2
    );
    Ok(())
}

on_haproxy!(runs_without_the_original_files:
    #[ignore = "make test"] runs_without_the_original_files_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] runs_without_the_original_files_on_3_0 = "3.0",
);

#[tokio::test]
#[ignore = "make test"]
async fn a_site_does_not_start_without_the_variable_of_a_condition() -> Result<()> {
    let directory = Directory::new()?;
    let network = Network::claim()?;
    let address = SocketAddr::from((network.address(1), 8080));
    let rules = ".if defined(OFFICE)\n  http-request deny\n.endif\n  http-request return status 200\n";
    fs::write(
        directory.0.path().join("haproxy.cfg"),
        format!("{DEFAULTS}frontend web\n  bind {address}\n{rules}"),
    )?;
    directory.ok("OFFICE=1 haptic init edge --from haproxy.cfg 2>&1")?;

    let run = "haptic run edge --once --state \"$PWD/state\"";
    let without = directory.run(run)?;
    assert!(
        without.code == 1 && without.err.contains("needs the variable OFFICE"),
        "{}",
        without.err
    );
    assert!(
        !get(address, "a.test", "/")
            .await
            .is_ok_and(|response| response.status == 200)
    );

    directory.ok(&format!("OFFICE=1 {run} >log 2>&1"))?;
    assert_eq!(get(address, "a.test", "/").await?.status, 403);
    Ok(())
}
