//! The library of `docs/haproxy/writing-a-library.md`, offline and in standalone mode: statuses and owned objects as files.

use std::{fs, path::PathBuf, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, Haptic, LibraryGuide, Shop, binary, builds, eventually, get};
use serde_json::{Value, json};

#[test]
#[ignore = "make test-proxy"]
fn commands_of_the_guide_work() -> Result<()> {
    let guide = LibraryGuide::read();
    let directory = tempfile::tempdir()?;
    let sites = directory.path().join("sites");
    fs::create_dir(&sites)?;
    for (name, text) in [
        ("site", &guide.site),
        ("config", &guide.config),
        ("library", &guide.library),
    ] {
        fs::write(sites.join(format!("{name}.yaml")), text)?;
    }
    let expected = [
        "a-site-gets-a-route",
        "blog.example.com site:shop:blog",
        "observedGeneration: 1",
        "services/haptic/site-",
    ];
    assert_eq!(guide.commands.len(), expected.len());
    for (command, expected) in guide.commands.iter().zip(expected) {
        let output = Command::new(binary())
            .args(command.split(' ').skip(1))
            .current_dir(&directory)
            .output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success() && printed.contains(expected),
            "{command}:\n{printed}\n{errors}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn files_follow_phases_failures_restarts_and_deletions() -> Result<()> {
    let guide = LibraryGuide::read();
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    // Only HAProxy finds the error in a Site for this Service.
    let quarantined =
        "%}\n          {% if item.spec.service == 'rejected' %}no-such-keyword{% endif %}\n\n          {% for slice";
    shop.write(
        "common/sites.yaml",
        &guide.library.replace("%}\n          {% for slice", quarantined),
    )?;
    shop.edit(CONFIG, "  libraryRefs:\n", "  libraryRefs:\n    - name: sites\n")?;
    let site = guide.site.replace("127.0.0.1", &shop.address(11));
    shop.write("common/site.yaml", &site)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;

    let first = wait_for_status(&shop, "Programmed", 1).await;
    let response = get(shop.http(), "blog.example.com", "/").await?;
    assert!(
        response.status == 200 && response.body.contains("web-1"),
        "{response:?}"
    );
    let service = eventually("the Service", async || files(&shop, "resources/services/haptic").pop()).await;
    let manifest: Value = serde_norway::from_str(&fs::read_to_string(&service)?)?;
    assert_eq!(manifest["spec"]["ports"][0]["targetPort"], 8080);

    shop.write(
        "common/site.yaml",
        &site
            .replace("generation: 1", "generation: 2")
            .replace("service: blog", "service: rejected"),
    )?;
    let rejected = wait_for_status(&shop, "Invalid", 2).await;
    assert!(
        rejected["message"]
            .as_str()
            .is_some_and(|message| message.contains("no-such-keyword")),
        "{rejected}"
    );
    shop.write(
        "common/site.yaml",
        &site
            .replace("generation: 1", "generation: 3")
            .replace("blog.example.com", "Not a host"),
    )?;
    assert_eq!(
        wait_for_status(&shop, "Invalid", 3).await["message"],
        "spec.host is not a host name"
    );
    assert!(haptic.status_text("objects").contains("reason: InvalidHost"));
    assert!(service.exists(), "the object of a failed unit stays");

    // After a restart, the files still hold the transition time and the unit of the Service. Stale files are removed.
    haptic.stop().await;
    let path = status_path(&shop);
    let stale = shop.state().join("status/statuses/sites/shop/deleted.yaml");
    let condition = json!({ "type": "Programmed", "status": "False", "lastTransitionTime": "2001-01-01T00:00:00Z" });
    fs::write(&path, json!({ "conditions": [condition] }).to_string())?;
    fs::write(&stale, "{}")?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(
        wait_for_status(&shop, "Invalid", 3).await["lastTransitionTime"],
        "2001-01-01T00:00:00Z"
    );
    eventually("the stale file to be removed", async || (!stale.exists()).then_some(())).await;
    assert!(service.exists(), "the object of a failed unit stays after a restart");

    shop.write("common/site.yaml", &site.replace("generation: 1", "generation: 4"))?;
    let since = |condition: &Value| {
        condition["lastTransitionTime"]
            .as_str()
            .map(str::to_owned)
            .context("no time")
    };
    assert!(since(&wait_for_status(&shop, "Programmed", 4).await)? >= since(&first)?);
    shop.remove("common/site.yaml")?;
    eventually("the files to be removed", async || {
        (!path.exists() && !service.exists()).then_some(())
    })
    .await;
    Ok(())
}

fn status_path(shop: &Shop) -> PathBuf {
    shop.state().join("status/statuses/sites/shop/blog.yaml")
}

fn files(shop: &Shop, directory: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(shop.state().join("status").join(directory))
        .into_iter()
        .flatten()
        .flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect()
}

/// Waits until the condition `Programmed` has this reason and generation, and returns it.
async fn wait_for_status(shop: &Shop, reason: &str, generation: u32) -> Value {
    eventually(
        &format!("the reason {reason} for generation {generation}"),
        async || {
            let status: Value = serde_norway::from_str(&fs::read_to_string(status_path(shop)).ok()?).ok()?;
            let condition = status["conditions"]
                .as_array()?
                .iter()
                .find(|condition| condition["type"] == "Programmed")?;
            (condition["reason"] == reason && condition["observedGeneration"] == generation).then(|| condition.clone())
        },
    )
    .await
}
