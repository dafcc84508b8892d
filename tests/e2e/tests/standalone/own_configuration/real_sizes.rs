//! Common customisations, with input of the size and form that operators have.

use std::fs;

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, Shop, builds, get, on_haproxy};
use serde_json::{Value, json};

use super::{
    DEFAULTS, PAGE, bundled, example,
    findings::validate,
    patterns::{PATTERNS, serve_with},
};
use crate::first_use::Directory;

const RECIPE: &str = include_str!("../../../../../docs/recipes/custom-rule.md");
const TRAFFIC: &str = include_str!("../../../../../docs/routing/traffic.md");
const ROUTES: &str = include_str!("../../../../../docs/reference/routes.md");

fn block<'a>(page: &'a str, start: &str) -> Result<&'a str> {
    let (_, rest) = page.split_once(start).context("the block is missing")?;
    Ok(rest.split_once("```").context("the block has no end")?.0)
}

async fn customised(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut spec = serde_norway::from_str::<Value>(block(RECIPE, "```yaml\n")?)?["config"].take();
    let fields: Value = serde_norway::from_str(example(TRAFFIC, "Your own fields")?)?;
    let page = "<p>".repeat(15_000);
    spec["extraContext"] = json!({
        "blocked_agents": (0..200).map(|number| format!("Greedy Crawler {number}/")).collect::<Value>(),
        "error_pages": { "404": { "body": page } },
        "access_log": fields["access_log"],
    });
    spec["extraContext"]["access_log"]["own_fields"]["pod"] = "res.fhdr(x-served-by)".into();

    let route = block(ROUTES, "### Passwords\n\n```jinja\n")?;
    let template = format!(
        "{{% from 'route-declarations' import declare_route, declare_backend %}}\n\
         {{{{ declare_backend('shop_admin_web_80', {{'namespace': 'shop', 'name': 'web', 'port': 80}}) }}}}\n{route}{}",
        route
            .replace("admin.example", "closed.example")
            .replace("\"staff\"", "\"absent\"")
    );
    spec["templateSnippets"]["units/60-admin"]["template"] = template.into();
    let metadata = json!({ "namespace": "shop", "name": "staff" });
    let users = json!({ "auth": "ann:{PLAIN}secret" });
    shop.apply(
        "staff",
        &[json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": users })],
    )?;
    let haptic = serve_with(&shop, &haproxy, &[&spec.to_string()]).await?;

    let request = |header| shop.curl("shop.localhost", "/logged").header(header);
    let served = request("X-Tenant: \"a\"").send().await?;
    let line: Value = serde_json::from_str(&haptic.wait_for_message(0, &["/logged"]).await)?;
    assert_eq!(
        [&line["x_tenant"], &line["pod"], &line["cache"]],
        [&json!("\"a\""), &json!(served.served_by()), &json!("-")]
    );
    assert_eq!(request("User-Agent: a greedy crawler 199/1").send().await?.status, 403);
    assert_eq!(get(shop.http(), "unknown.example", "/").await?.body, page);

    for (host, user, status) in [
        ("admin.example", "ann:secret", 200),
        ("admin.example", "ann:a", 401),
        ("closed.example", "ann:secret", 403),
    ] {
        assert_eq!(
            shop.curl(host, "/").arguments(&["--user", user]).send().await?.status,
            status,
            "{host} {user}"
        );
    }
    Ok(())
}

on_haproxy!(customised:
    #[ignore = "make test"] customised_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] customised_on_3_2 = "3.2",
);

#[tokio::test]
#[ignore = "make test-proxy"]
async fn a_log_format_gets_the_fields_that_it_names() -> Result<()> {
    let shop = Shop::open().await?;
    let log = json!({ "fields": ["time"], "log_format": "${uri} ${scheme} ${request_id} ${user_agent}" });
    let spec = json!({ "extraContext": { "access_log": log } }).to_string();
    let haptic = serve_with(&shop, &builds(&["3.4"])[0], &[&spec]).await?;

    let request = shop.curl("shop.localhost", "/logged?a").header("X-Request-ID: a;b");
    request.header("User-Agent: \"c\"").send().await?;
    assert_eq!(
        haptic.wait_for_message(0, &["/logged"]).await,
        r#"/logged?a http a;b \"c\""#
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn findings_name_a_cache_that_mixes_routes_and_a_line_that_is_too_long() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let check = |text: &str| {
        let mut spec: Value = serde_norway::from_str(text)?;
        spec["libraryRefs"] = bundled(&["base", "ssl", "annotations"]);
        validate(&haproxy, &spec)
    };

    let cache = example(PATTERNS, "A cache")?;
    assert_eq!(check(cache)?, (0, vec![]));
    let (_, findings) = check(&cache.replace("/%[be_name]", ""))?;
    assert!(
        matches!(&findings[..], [finding] if finding.contains("patterns#a-cache")),
        "{findings:#?}"
    );

    let rule = format!(
        "http-request deny if {{ req.fhdr(user-agent) -m sub {}}}",
        "bot ".repeat(70)
    );
    let (code, findings) =
        check(&json!({ "templateSnippets": { "frontend/40-long": { "template": rule } } }).to_string())?;
    assert!(code == 1 && findings[0].contains("-f {{ file("), "{findings:#?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_imported_site_with_a_certificate_takes_ingresses() -> Result<()> {
    let directory = Directory::new()?;
    let path = directory.0.path();
    let issued = rcgen::generate_simple_self_signed(["site.test".to_owned()])?;
    fs::write(
        path.join("site.pem"),
        issued.cert.pem() + &issued.signing_key.serialize_pem(),
    )?;
    let config = format!(
        "global\nmaxconn 100000\nnbthread 8\ncpu-map 1/all 0\npeers pair\npeer lb1 192.0.2.1:10000\n{DEFAULTS}\
         listen shop\nbind :8443 ssl crt site.pem\nserver old 127.0.0.1:9000\n"
    );
    fs::write(path.join("haproxy.cfg"), config)?;

    let notes = directory.run("haptic init edge --from haproxy.cfg")?.out;
    for line in [2, 3, 4, 5, 14] {
        assert!(notes.contains(&format!("haproxy.cfg:{line}: ")), "{line}: {notes}");
    }

    let file = path.join("edge/values.haptic.yaml");
    let mut values: Value = serde_norway::from_str(&fs::read_to_string(&file)?)?;
    let added: Value = serde_norway::from_str(example(PAGE, "Add Ingresses")?)?;
    let template = added["haproxyConfig"]["template"]
        .as_str()
        .context("the template is missing")?;
    let bind = block(PAGE.split_once("## Add Ingresses").unwrap_or_default().1, "```jinja\n")?;
    values["config"]["haproxyConfig"]["template"] = template.replace("bind :8080\n", bind).into();
    values["libraries"] = json!(["service-servers", "base", "ingress", "annotations"]);
    values["haproxy"]["ports"]["http"] = 8080.into();
    fs::write(&file, serde_norway::to_string(&values)?)?;

    let output = directory.run("haptic validate --strict edge")?;
    assert_eq!(output.code, 0, "{}{}", output.out, output.err);
    Ok(())
}
