//! A key of a user's `extraContext` keeps its meaning when a release adds a setting or a built-in of that name.

use anyhow::{Context as _, Result};
use haptic_test_support::releases;
use serde_json::{Value, json};

use crate::{
    misspellings::{findings, with_config},
    product::templates::{manifest, names},
};

/// Returns a configuration with the chart's default libraries, whose own snippet prints `expression` as a comment.
fn spec(settings: &Value, expression: &str) -> Value {
    json!({
        "libraryRefs": (["base", "ssl", "ingress", "annotations"].map(|name| json!({ "name": name, "bundled": true }))),
        "extraContext": settings,
        "templateSnippets": { "global/90-own": { "template": format!("# own: {expression}\n") } },
    })
}

#[test]
#[ignore = "make test-proxy, core"]
fn own_keys_reach_only_the_users_templates() -> Result<()> {
    let settings = json!({ "compression": true, "hsts": { "age": 60 }, "threads": "many" });
    let mut spec = spec(&settings, "{{ 'on' if compression == true }} {{ hsts.age }} {{ extraContext.threads }}");
    spec["validationTests"] = json!({ "own": {
        "extraContext": { "threads": "few", "hsts": { "age": 5 } },
        "assertions": [{ "type": "contains", "pattern": "own: on 5 few" }, { "type": "haproxy_valid" }],
    } });
    let workspace = with_config(spec)?;
    let (code, found) = findings(&workspace)?;
    assert_eq!(code, Some(0), "{found:#?}");
    assert_eq!(found.len(), 3, "{found:#?}");
    for key in ["compression", "hsts", "threads"] {
        assert!(found.iter().any(|line| line.starts_with("warning config.json") && line.contains(key)), "{found:#?}");
    }
    let (_, own) = workspace.run(&["render"])?;
    let (_, plain) = with_config(self::spec(&json!({}), "on 60 many"))?.run(&["render"])?;
    assert_eq!(own, plain, "the libraries use their defaults");
    Ok(())
}

#[test]
#[ignore = "make test-proxy, core"]
fn own_library_keeps_its_setting_and_schema() -> Result<()> {
    let library = json!({
        "revision": "1",
        "extraContext": { "threads": "some" },
        "extraContextSchema": { "threads": { "type": "string", "enum": ["some", "many"] } },
        "templateSnippets": { "global/80-threads": { "template": "# threads: {{ threads }}\n" } },
    });
    for (settings, expected) in [(json!({}), Some(0)), (json!({ "threads": "all" }), Some(1))] {
        let mut spec = spec(&settings, "");
        spec["libraryRefs"] =
            json!([{ "name": "mine" }, { "name": "base", "bundled": true }, { "name": "ingress", "bundled": true }]);
        let workspace = with_config(spec)?;
        workspace.write_manifest("mine.json", &manifest("HAProxyTemplateLibrary", "mine", library.clone()))?;
        let (code, output) = workspace.run(&["render"])?;
        assert_eq!((code, output.contains("# threads: some")), (expected, expected == Some(0)), "{output}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy, core"]
fn invalid_value_for_a_library_is_still_an_error() -> Result<()> {
    for (settings, expression) in [
        (json!({ "threads": "many" }), "threads {% set threads = 1 %}{{ threads }}"),
        (json!({ "http_port": "eighty" }), "{{ http_port }}"),
        (json!({ "compression": { "enabeld": true } }), "{{ compression.enabled }}"),
    ] {
        let (code, found) = findings(&with_config(spec(&settings, expression))?)?;
        assert!(code == Some(1) && found[0].starts_with("error config.json"), "{settings}: {found:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy, core"]
fn no_newer_function_or_variable_takes_a_users_key() -> Result<()> {
    let released = releases::names("templates.txt");
    let mut newer = names()?.globals;
    newer.retain(|name| !released.contains(&(super::FIRST_RELEASE, format!("global {name}"))));
    assert!(newer.contains("emit"), "{newer:?}");
    let settings: Value = newer.iter().map(|name| (name.clone(), json!("mine"))).collect();
    let expression: String =
        newer.iter().map(|name| format!("{{{{ {name} }}}}{{{{ extraContext.{name} }}}}")).collect();
    let mut spec = spec(&settings, &expression);
    spec["libraryRefs"]
        .as_array_mut()
        .context("there are no libraries")?
        .push(json!({ "name": "gateway", "bundled": true }));
    let workspace = with_config(spec)?;
    assert_eq!(findings(&workspace)?, (Some(0), Vec::new()), "the libraries pass their tests");
    assert!(workspace.render("haproxy.cfg")?.contains(&format!("# own: {}\n", "mine".repeat(2 * newer.len()))));
    Ok(())
}
