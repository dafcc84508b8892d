//! The page escapes markup and scripts, and never shows secrets.

use anyhow::{Result, ensure};
use haptic_e2e::{CONFIG, Scripts, Shop, eventually, get, ingress};

use super::Fixture;

pub(super) const MARKUP: &str =
    r#"<img src=x onerror="document.title='owned'"><script>document.title='owned'</script>"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn escapes_markup_in_objects_and_searches() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let browser = &fixture.browser;
    fixture
        .shop
        .write("common/hostile.yaml", &ingress("hostile", MARKUP, "/", &[], "web"))?;
    let text = fixture
        .eventually("/", "#objects", "host is not a lower-case DNS name")
        .await;
    ensure!(text.contains(MARKUP), "the markup must be shown as text:\n{text}");
    check_no_injection(&fixture).await?;
    // The same applies to content that the live refresh inserts.
    fixture
        .shop
        .write("common/hostile-2.yaml", &ingress("hostile-2", MARKUP, "/", &[], "web"))?;
    eventually("the second Ingress", async || {
        browser
            .text("#objects")
            .await
            .ok()
            .filter(|all| all.contains("Ingress shop/hostile-2"))
    })
    .await;
    check_no_injection(&fixture).await?;
    for field in ["line", "host"] {
        ensure!(
            fixture.search(&[(field, MARKUP)]).await?.contains("onerror"),
            "the query must be shown"
        );
        check_no_injection(&fixture).await?;
    }
    Ok(())
}

pub(super) async fn check_no_injection(fixture: &Fixture) -> Result<()> {
    ensure!(
        fixture.browser.title().await?.ends_with("· haptic"),
        "an injected script ran"
    );
    ensure!(
        fixture.browser.count("img[src=x]").await? == 0,
        "an injected element was created"
    );
    ensure!(
        fixture.browser.count("script").await? == 1,
        "the page must have only its own script"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn page_and_debug_endpoints_do_not_leak_secrets() -> Result<()> {
    let shop = Shop::open().await?;
    let people = "  templateSnippets:\n    sections/10-people:\n      template: |\n        userlist people\n          \
                  user bob insecure-password planted-password\n";
    shop.edit(CONFIG, "  templateSnippets:\n", people)?;
    let fixture = Fixture::with_shop(shop, Scripts::Off).await?;
    ensure!(
        fixture.haptic.config()?.contains("planted-password"),
        "the password must be in the configuration"
    );
    let (key_path, key) = fixture
        .haptic
        .file_set()?
        .into_iter()
        .find(|(path, _)| path.ends_with("default.pem"))
        .unwrap();
    let key = String::from_utf8(key)?;
    let key_line = key
        .lines()
        .skip_while(|line| !line.contains("PRIVATE KEY"))
        .nth(1)
        .unwrap()
        .to_owned();
    let queries = [
        String::new(),
        "?line=planted".to_owned(),
        "?line=user+bob".to_owned(),
        "?line=PRIVATE+KEY".to_owned(),
        format!("?line={}", &key_line[..8]),
        format!("?line={}:2", key_path.display()),
        "?line=default.pem".to_owned(),
        "?host=shop.localhost&path=/".to_owned(),
    ];
    for query in queries {
        for page in [
            "/",
            "/debug/explain",
            "/debug/status",
            "/debug/routes",
            "/debug/vars",
            "/debug/events",
        ] {
            let response = get(fixture.shop.debug(), "localhost", &format!("{page}{query}")).await?;
            ensure!(
                !response.body.contains("planted-password"),
                "{page}{query}: {}",
                response.body
            );
            ensure!(!response.body.contains(&key_line), "{page}{query} shows a key");
        }
    }
    let line = fixture
        .haptic
        .config()?
        .lines()
        .position(|line| line.contains("planted-password"))
        .unwrap()
        + 1;
    fixture.navigate(&format!("/?line={line}")).await?;
    ensure!(
        fixture
            .browser
            .text("#answer")
            .await?
            .contains("user bob insecure-password ***"),
        "the password must be masked"
    );
    ensure!(
        !fixture.browser.source().await?.contains("planted-password"),
        "the page source contains the password"
    );
    Ok(())
}
