//! Objects on whose output a validator fails.

use std::fs;

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, modules, on_haproxy};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::fixtures::{ingress, outcome, site, sync, wait_for_finding, wait_for_outcome, write};

/// Adds a validator that commits `fault` if haproxy.cfg has the word `poison`.
fn add_validator(shop: &Shop, fault: &str) -> Result<()> {
    let path = modules::guest("fault");
    let spec = json!({
        "module": { "file": { "path": path } }, "sha256": hex::encode(Sha256::digest(fs::read(&path)?)),
        "config": { "on_call": fault, "when": "poison" }, "limits": { "timeout": "300ms" },
    });
    shop.edit(CONFIG, "  validators:\n", "  validators:\n    - plugin: fragile\n")?;
    shop.add_plugin_with("fragile", &spec)
}

/// Builds an Ingress whose backend has its name.
fn named(name: &str, number: usize) -> Value {
    ingress(
        &format!("{name}{number}"),
        json!({ "rules": [site(&format!("site{number}.test"))] }),
    )
}

async fn failing_validator(haproxy: HaproxyBuild) -> Result<()> {
    for (fault, count) in [("panic", 20), ("loop", 1)] {
        let shop = Shop::open().await?;
        add_validator(&shop, fault)?;
        let haptic = Haptic::serve(&shop, &haproxy).await?;
        write(
            &shop,
            "bad",
            &(0..count).map(|number| named("poison", number)).collect::<Vec<_>>(),
        )?;
        wait_for_finding(&haptic, &format!("poison{}", count - 1)).await;
        for change in ["first", "second"] {
            sync(&shop, change).await?;
            assert_eq!(outcome(&shop, "site0.test", "/").await, "404", "{fault}");
        }
        write(&shop, "bad", &[named("harmless", 0)])?;
        wait_for_outcome(&shop, "site0.test", "/", "web").await;
    }
    Ok(())
}

on_haproxy!(failing_validator:
    #[ignore = "make test-proxy"]
    a_validator_that_traps_or_times_out_costs_only_its_objects = "3.4",
);
