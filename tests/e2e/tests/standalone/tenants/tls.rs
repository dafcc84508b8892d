//! An invalid TLS Secret affects only its own certificate.

use anyhow::Result;
use haptic_e2e::{CONFIG, Certificate, HaproxyBuild, Haptic, Shop, on_haproxy};
use serde_json::{Value, json};

use super::fixtures::{
    ingress, outcome, site, sync, tls_site, wait_for_certificate, wait_for_finding, wait_for_outcome, write,
};

fn placeholder(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "data": { "tls.crt": "", "tls.key": "" },
        "metadata": { "name": name, "namespace": "shop" },
    })
}

async fn bad_secrets(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let default = shop.issue("default-tls", "default.test")?;
    let good = shop.issue("good", "a.test")?;
    let by_rule = shop.issue("by-rule", "other.test")?;
    let hostless = shop.issue("hostless", "d.test")?;
    let tls = json!([{ "hosts": ["a.test"], "secretName": "good" }, { "hosts": ["b.test"], "secretName": "empty" }]);
    let mut objects = vec![
        placeholder("empty"),
        ingress("two", json!({ "rules": [site("a.test"), site("b.test")], "tls": tls })),
        ingress(
            "by-rule",
            json!({ "rules": [site("c.test")], "tls": [{ "secretName": "by-rule" }] }),
        ),
        ingress(
            "hostless",
            json!({ "rules": [{ "http": site("")["http"] }], "tls": [{ "secretName": "hostless" }] }),
        ),
    ];
    let mut mismatched = Vec::new();
    for number in 0..200 {
        let name = format!("bad{number}");
        let host = format!("bad{number}.test");
        mismatched.push(Certificate::issue(&host)?.with_key_from(&good).manifest(&name));
        objects.push(tls_site(&name, &host));
    }
    shop.write("common/mismatched.yaml", &mismatched.join("---\n"))?;
    write(&shop, "sites", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for (host, certificate) in [
        ("a.test", &good),
        ("b.test", &default),
        ("c.test", &by_rule),
        ("d.test", &hostless),
        ("bad199.test", &default),
    ] {
        wait_for_certificate(&shop, host, certificate).await;
        assert_eq!(outcome(&shop, host, "/").await, "web", "{host}");
    }
    wait_for_finding(&haptic, "does not match").await;

    // An invalid renewal changes nothing, so it causes no reload.
    let processes = haptic.processes()?;
    for (name, file) in [("good", "good"), ("default-tls", "default-tls")] {
        let broken = Certificate::issue("a.test")?.with_key_from(&by_rule);
        shop.write(&format!("common/generated/{file}.yaml"), &broken.manifest(name))?;
    }
    wait_for_finding(&haptic, "ssl/default.pem").await;
    wait_for_finding(&haptic, "ssl/shop_good.pem").await;
    assert_eq!(haptic.processes()?, processes);
    sync(&shop, "broken").await?;
    wait_for_certificate(&shop, "a.test", &good).await;
    wait_for_certificate(&shop, "b.test", &default).await;
    wait_for_certificate(&shop, "a.test", &shop.issue("good", "a.test")?).await;
    Ok(())
}

on_haproxy!(bad_secrets:
    #[ignore = "make test-proxy, long"]
    two_hundred_bad_secrets_affect_only_their_certificates_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    two_hundred_bad_secrets_affect_only_their_certificates_on_3_4 = "3.4",
);

async fn empty_default(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let own = shop.issue("shop-tls", "shop.localhost")?;
    write(&shop, "generated/default-tls", &[placeholder("default-tls")])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_certificate(&shop, "shop.localhost", &own).await;
    wait_for_finding(&haptic, "shop/default-tls").await;
    wait_for_certificate(&shop, "unknown.test", &shop.issue("default-tls", "default.test")?).await;
    Ok(())
}

on_haproxy!(empty_default:
    #[ignore = "make test-proxy, long"]
    starts_with_an_empty_default_certificate_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    starts_with_an_empty_default_certificate_on_3_4 = "3.4",
);

const PLUGIN: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata: {name: certificates, namespace: haptic}
spec: {module: {builtin: {name: certificates}}}
";

async fn expired_certificates(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.write("common/certificates.yaml", PLUGIN)?;
    shop.edit(CONFIG, "  plugins:\n", "  plugins:\n    - name: certificates\n")?;
    shop.edit(
        CONFIG,
        "  validators:\n",
        "  validators:\n    - {plugin: certificates, files: ['ssl/*.pem']}\n",
    )?;
    let default = shop.issue("default-tls", "default.test")?;
    let valid = shop.issue("later", "later.test")?;
    shop.write(
        "common/generated/first.yaml",
        &Certificate::expired("first.test")?.manifest("first"),
    )?;
    write(
        &shop,
        "sites",
        &[tls_site("first", "first.test"), tls_site("later", "later.test")],
    )?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_certificate(&shop, "first.test", &default).await;

    shop.write(
        "common/generated/later.yaml",
        &Certificate::expired("later.test")?.manifest("later"),
    )?;
    shop.write(
        "common/generated/default-tls.yaml",
        &Certificate::expired("default.test")?.manifest("default-tls"),
    )?;
    wait_for_finding(&haptic, "Secret shop/first").await;
    wait_for_finding(&haptic, "the previous certificate stays").await;
    sync(&shop, "expired").await?;
    wait_for_certificate(&shop, "later.test", &valid).await;
    wait_for_certificate(&shop, "first.test", &default).await;

    // Expired certificates do not block a configuration change, which inherits the last valid ones.
    shop.edit(
        CONFIG,
        "  templateSnippets:\n",
        "  templateSnippets:\n    frontend/45: {template: 'http-request deny if { path /x }'}\n",
    )?;
    wait_for_outcome(&shop, "first.test", "/x", "403").await;
    wait_for_certificate(&shop, "later.test", &valid).await;
    wait_for_certificate(&shop, "first.test", &shop.issue("first", "first.test")?).await;
    Ok(())
}

on_haproxy!(expired_certificates:
    #[ignore = "make test-proxy"]
    certificate_rejected_by_a_validator_blocks_nothing_else = "3.4",
);
