//! The fallback certificate, pairs of RSA and ECDSA certificates, and ciphers.

use std::{fs, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{
    HaproxyBuild, Haptic, Shop, eventually, ingress, on_haproxy,
    tls::{self, Sni},
};
use serde_json::{Value, json};

use super::{SHOP, reconfigure};

fn rsa_secret(name: &str) -> Result<String> {
    let directory = tempfile::tempdir()?;
    let arguments = "req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -days 2 -subj /CN=rsa".split(' ');
    let output = Command::new("openssl")
        .args(arguments)
        .current_dir(&directory)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    let read = |file| fs::read_to_string(directory.path().join(file));
    let data = json!({ "tls.crt": read("crt")?, "tls.key": read("key")? });
    let metadata = json!({ "name": name, "namespace": "shop" });
    Ok(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string())
}

fn tls_ingress(name: &str, host: &str, secrets: &[&str]) -> Result<String> {
    let mut object: Value = serde_json::from_str(&ingress(name, host, &format!("/{name}"), &[], "web"))?;
    object["spec"]["tls"] = secrets
        .iter()
        .map(|secret| json!({ "hosts": [host], "secretName": secret }))
        .collect();
    Ok(object.to_string())
}

async fn fallback(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "default_certificate": {} }))?;
    let own = shop.issue("shop-tls", SHOP)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let (response, generated) = tls::get(shop.https(), Sni::Absent, SHOP).await?;
    assert_eq!(response.status, 200);
    assert!(String::from_utf8_lossy(&generated).contains("haptic fallback certificate"));
    assert_eq!(
        tls::get(shop.https(), Sni::Name("unknown.test"), SHOP).await?.1,
        generated
    );
    assert_eq!(tls::get(shop.https(), Sni::Name(SHOP), SHOP).await?.1, own.der);

    // The first entry of the crt-list is not the default, so it changes without a reload.
    let processes = haptic.processes()?;
    let first = shop.issue("a", SHOP)?;
    shop.apply(
        "first",
        &[{
            let mut object: Value = serde_json::from_str(&ingress("first", "first.test", "/", &[], "web"))?;
            object["spec"]["tls"] = json!([{ "secretName": "a" }]);
            object
        }],
    )?;
    eventually("the new certificate", async || {
        (tls::get(shop.https(), Sni::Name("first.test"), SHOP).await.ok()?.1 == first.der).then_some(())
    })
    .await;
    assert_eq!(tls::get(shop.https(), Sni::Absent, SHOP).await?.1, generated);
    assert!(!haproxy.has_dynamic_backends() || haptic.processes()? == processes);

    reconfigure(&shop, json!({ "fallback_certificate": false })).await?;
    assert!(tls::get(shop.https(), Sni::Absent, SHOP).await.is_err());
    Ok(())
}

on_haproxy!(fallback:
    #[ignore = "make test-proxy, long"]
    serves_a_fallback_certificate_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    serves_a_fallback_certificate_on_3_4 = "3.4",
);

async fn algorithms(haproxy: HaproxyBuild) -> Result<()> {
    const RSA: &str = "ECDHE-RSA-AES128-GCM-SHA256";
    const ECDSA: &str = "ECDHE-ECDSA-AES128-GCM-SHA256";
    let shop = Shop::open().await?;
    let ecdsa = shop.issue("ecdsa", "both.test")?;
    let objects = [
        rsa_secret("rsa")?,
        ecdsa
            .manifest("release")
            .replace("kubernetes.io/tls", "helm.sh/release.v1"),
        tls_ingress("unwatched", "unwatched.test", &["release"])?,
        tls_ingress("both", "both.test", &["rsa", "ecdsa"])?,
        tls_ingress("a-owner", "one.test", &["ecdsa"])?,
        tls_ingress("b-other", "one.test", &["rsa"])?,
    ];
    shop.apply("sites", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let connects =
        async |host: &str, options: &[&str]| shop.curl_tls(host, "/").arguments(options).send().await.is_ok();
    let tls_1_2 = |cipher| ["--tls-max", "1.2", "--ciphers", cipher];
    assert!(connects("both.test", &tls_1_2(RSA)).await && connects("both.test", &tls_1_2(ECDSA)).await);
    assert_eq!(tls::get(shop.https(), Sni::Name("both.test"), SHOP).await?.1, ecdsa.der);
    // Secrets without a type are watched, and Helm's are not.
    haptic
        .wait_for_message(0, &["Secret shop/release does not exist"])
        .await;
    // Another object cannot add a certificate to a host.
    haptic
        .wait_for_message(0, &["shop/b-other", "one.test", "already set"])
        .await;
    assert!(!connects("one.test", &tls_1_2(RSA)).await);
    assert!(!haptic.status_text("objects").contains("both.test"));

    reconfigure(
        &shop,
        json!({ "tls_ciphers": [RSA], "tls_ciphersuites": ["TLS_AES_128_GCM_SHA256"] }),
    )
    .await?;
    assert!(connects("both.test", &tls_1_2(RSA)).await && !connects("both.test", &tls_1_2(ECDSA)).await);
    let tls_1_3 = |suite| ["--tlsv1.3", "--tls13-ciphers", suite];
    assert!(connects(SHOP, &tls_1_3("TLS_AES_128_GCM_SHA256")).await);
    assert!(!connects(SHOP, &tls_1_3("TLS_AES_256_GCM_SHA384")).await);
    Ok(())
}

on_haproxy!(algorithms:
    #[ignore = "make test-proxy, long"]
    serves_rsa_and_ecdsa_with_the_configured_ciphers_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    serves_rsa_and_ecdsa_with_the_configured_ciphers_on_3_4 = "3.4",
);
