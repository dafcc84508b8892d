//! A seeded property test: whatever values an object has, the entries of other objects stay as they are.

use std::collections::BTreeSet;

use anyhow::Result;
use haptic_e2e::{Certificate, HaproxyBuild, Haptic, Shop, on_haproxy};
use serde_json::{Value, json};

use super::fixtures::{ingress, outcome, rule, site, sync, tls_site, wait_for_certificate, write};

const MAPS: [&str; 4] = ["path-exact", "path-prefix-exact", "path-prefix", "host-default"];
const VICTIM: &str = "shop.localhost";
/// The size limits of HAProxy's line buffer, a runtime command and a crt-list line.
const LIMITS: [usize; 3] = [16_383, 16_384, 65_535];
const FRAGMENTS: [&str; 14] = [
    " ",
    "\t",
    "\n",
    "\r",
    "#",
    ";",
    "\\",
    "\"",
    "'",
    "%",
    "%2e%2e/",
    "../",
    "é",
    "\nshop.localhost/login x",
];

/// `SplitMix64`.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) >> 32).expect("32 bits fit") % bound
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}

fn hostile(random: &mut Random, number: usize) -> Value {
    let name = format!("evil{number}{}", "n".repeat(random.pick(&[0, 0, 225, 240])));
    let mut host = format!("evil{number}.test");
    let padded = |length: usize, tail: &str| format!("/{}{tail}", "p".repeat(length - host.len() - 1));
    let path = match number % 4 {
        // The rest of a line that HAProxy splits would be a key of the victim.
        0 => padded(LIMITS[0], "shop.localhost/login"),
        1 => padded(random.pick(&LIMITS) - random.below(3), "shop.localhost/login"),
        // The whole line, with its value, is close to the limit.
        2 => padded(
            LIMITS[0] - format!(" shop_{name}_api_80").len() + 2 - random.below(6),
            "",
        ),
        _ => format!("/a{}b{}", random.pick(&FRAGMENTS), random.pick(&FRAGMENTS)),
    };
    let kind = if number.is_multiple_of(4) {
        "Exact"
    } else {
        random.pick(&["Exact", "Prefix"])
    };
    let count = random.pick(&[1, 199, 200, 201, 2047, 2049]);
    let mut hosts: Vec<_> = (0..count).map(|n| format!("{n}.{}.{host}", "h".repeat(30))).collect();
    hosts.push(
        random
            .pick(&["*", "SHOP.localhost", VICTIM, "!shop.localhost", "a shop.localhost"])
            .to_owned(),
    );
    hosts.push(format!(
        "{}.test",
        "a.".repeat(random.pick(&[123, 124, 125, 126, 40_000]))
            .trim_end_matches('.')
    ));
    if random.below(8) == 0 {
        host.push_str(random.pick(&FRAGMENTS));
    }
    let tls = json!([{ "hosts": hosts, "secretName": "evil" }]);
    ingress(
        &name,
        json!({ "rules": [rule(&host, &[(&path, kind, "api")])], "tls": tls }),
    )
}

/// Returns the worker's map entries, except for those that the hostile objects may legitimately own.
fn foreign_entries(haptic: &Haptic) -> Result<BTreeSet<String>> {
    let mut entries = BTreeSet::new();
    for map in MAPS {
        let shown = haptic.worker(&format!("show map maps/{map}.map"))?;
        let lines = shown.lines().filter_map(|line| Some(line.split_once(' ')?.1));
        let foreign = lines.filter(|entry| !entry.starts_with("evil") && !entry.contains(".sync.test"));
        entries.extend(foreign.map(|entry| format!("{map}: {entry:.200}")));
    }
    Ok(entries)
}

async fn hostile_values(haproxy: HaproxyBuild) -> Result<()> {
    let seed = haptic_e2e::seed()?;
    let mut random = Random(seed);
    let shop = Shop::open().await?;
    let own = shop.issue("shop-tls", VICTIM)?;
    let default = shop.issue("default-tls", "default.test")?;
    shop.issue("evil", VICTIM)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = foreign_entries(&haptic)?;
    assert!(before.iter().any(|entry| entry.contains(VICTIM)), "{before:?}");
    for round in 0..3 {
        let objects: Vec<_> = (0..12).map(|number| hostile(&mut random, number)).collect();
        write(&shop, "evil", &objects)?;
        // First through the runtime socket where HAProxy allows it, then from the files.
        for stage in ["applied", "restarted"] {
            if stage == "restarted" {
                haptic.stop().await;
                drop(haptic);
                haptic = Haptic::serve(&shop, &haproxy).await?;
            }
            sync(&shop, &format!("{stage}{round}")).await?;
            assert_eq!(foreign_entries(&haptic)?, before, "seed {seed}, round {round}, {stage}");
            assert_eq!(
                outcome(&shop, VICTIM, "/login").await,
                "web",
                "seed {seed}, round {round}, {stage}"
            );
            wait_for_certificate(&shop, VICTIM, &own).await;
            wait_for_certificate(&shop, "unknown.test", &default).await;
        }
    }
    Ok(())
}

on_haproxy!(hostile_values:
    #[ignore = "make test-proxy, long"]
    hostile_values_change_no_entry_of_another_object_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    hostile_values_change_no_entry_of_another_object_on_3_4 = "3.4",
);

async fn long_values(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let hosts: Vec<_> = (0..2500).map(|n| format!("customer-{n}.shops.example.test")).collect();
    let rules: Vec<_> = hosts.iter().map(|host| site(host)).collect();
    let wildcard = shop.issue("many", "*.shops.example.test")?;
    let mut objects = vec![ingress(
        "many",
        json!({ "rules": rules, "tls": [{ "hosts": hosts, "secretName": "many" }] }),
    )];
    // Test the longest name that is used unchanged as a file name, and the longest that Kubernetes allows.
    let mut expected = vec![(hosts[0].clone(), &wildcard), (hosts[2499].clone(), &wildcard)];
    let named = Certificate::issue("long.test")?;
    for length in [242, 253] {
        let name = "n".repeat(length);
        let host = format!("long{length}.test");
        shop.write(&format!("common/long{length}.yaml"), &named.manifest(&name))?;
        objects.push(tls_site(&name, &host));
        expected.push((host, &named));
    }
    write(&shop, "long", &objects)?;
    for stage in ["applied", "restarted"] {
        if stage == "restarted" {
            haptic.stop().await;
            drop(haptic);
            haptic = Haptic::serve(&shop, &haproxy).await?;
        }
        sync(&shop, stage).await?;
        for (host, certificate) in &expected {
            wait_for_certificate(&shop, host, certificate).await;
            assert_eq!(outcome(&shop, host, "/").await, "web", "{host}");
        }
    }
    Ok(())
}

on_haproxy!(long_values:
    #[ignore = "make test-proxy, long"]
    serves_2500_hosts_of_one_secret_and_names_of_253_bytes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    serves_2500_hosts_of_one_secret_and_names_of_253_bytes_on_3_4 = "3.4",
);
