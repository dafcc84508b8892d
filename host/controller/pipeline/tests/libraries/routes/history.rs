//! The same manifests give the same routes, whatever edits, renames, restarts and losses of state came before.

use haptic_model::{FindingCode, HOST_OWNERS_MAP, traits::Enforcement};
use haptic_render::RESERVATION_SECONDS;

use super::{
    hosts::{SHARE, describe, tenant, with_settings},
    modes::{NamedRules, object_scope},
    *,
};

const NAMESPACES: [&str; 3] = ["blog", "rival", "shop"];
const HOSTS: [&str; 5] = ["a.test", "a.test", "b.test", "x.wild.test", "*.wild.test"];
const EXCEPTED: &str = "Ingress/shop/two";
const STEPS: usize = 150;

/// A running haptic with its manifests.
struct Scene {
    running: Installation,
    /// By namespace and name.
    manifests: BTreeMap<(String, String), Value>,
    /// Whether the objects have ages, as in a cluster.
    has_ages: bool,
    rule_name: &'static str,
    settings: Value,
    now: u64,
    random: u64,
}

impl Scene {
    fn new(seed: u64, has_ages: bool) -> Self {
        Self {
            running: configure("label", &json!({})),
            manifests: BTreeMap::new(),
            has_ages,
            rule_name: "label",
            settings: json!({}),
            now: 0,
            random: seed,
        }
    }

    fn draw(&mut self, limit: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.random >> 33).unwrap() % limit
    }

    fn step(&mut self) {
        self.now += [1, 30, RESERVATION_SECONDS][self.draw(3)];
        match self.draw(20) {
            0 => self.reconfigure(Self::rename_rule),
            1 => self.reconfigure(Self::declare),
            2 | 3 => *self.running.0.memo.lock() = self.running.stored_memo(),
            4 => self.lose_state(),
            5 | 6 => self.rename_object(),
            7..14 => drop(self.delete_any()),
            _ => self.edit(),
        }
    }

    fn edit(&mut self) {
        let namespace = NAMESPACES[self.draw(3)];
        let name = ["one", "two"][self.draw(2)];
        let annotations = match self.draw(6) {
            0 | 1 => vec![(SHARE, NAMESPACES[self.draw(3)])],
            2 => vec![(SHARE, "blog, rival, shop")],
            3 => vec![("haptic.rs/move-hosts-from", NAMESPACES[self.draw(3)])],
            _ => Vec::new(),
        };
        let path = format!("/{namespace}-{}", self.now);
        let object = tenant(namespace, HOSTS[self.draw(HOSTS.len())], &path, &annotations);
        let label = if self.draw(6) == 0 { "other" } else { "public" };
        self.write(labelled(object, label), name);
    }

    fn write(&mut self, mut object: Value, name: &str) {
        let key = (
            object["metadata"]["namespace"].as_str().unwrap().to_owned(),
            name.to_owned(),
        );
        object["metadata"]["name"] = name.into();
        if self.has_ages {
            let now = haptic_pipeline::clock::Timestamp(self.now).to_string().into();
            let created = self
                .manifests
                .get(&key)
                .map(|old| old["metadata"]["creationTimestamp"].clone());
            object["metadata"]["creationTimestamp"] = created.unwrap_or(now);
        }
        self.running.apply([object.clone()]);
        self.manifests.insert(key, object);
    }

    fn delete_any(&mut self) -> Option<Value> {
        let position = self.draw(self.manifests.len().max(1));
        let key = self.manifests.keys().nth(position)?.clone();
        let object = self.manifests.remove(&key)?;
        self.running.delete(&object);
        Some(object)
    }

    fn rename_object(&mut self) {
        if let Some(object) = self.delete_any() {
            self.execute();
            let name = if object["metadata"]["name"] == "one" {
                "two"
            } else {
                "one"
            };
            self.write(object, name);
        }
    }

    fn rename_rule(&mut self) {
        self.rule_name = if self.rule_name == "label" { "renamed" } else { "label" };
    }

    fn declare(&mut self) {
        let owner = NAMESPACES[self.draw(3)];
        let choices = [
            json!({}),
            json!({ "a.test": { "owner": owner, "guests": ["blog"] } }),
            json!({ "*.wild.test": { "owner": owner } }),
            json!({ "*": { "guests": ["blog"] } }),
        ];
        self.settings = json!({ "host_owners": choices[self.draw(choices.len())] });
    }

    fn reconfigure(&mut self, change: fn(&mut Self)) {
        change(self);
        let successor = configure(self.rule_name, &self.settings);
        *successor.0.memo.lock() = self.running.0.memo.lock().for_successor();
        successor.apply(self.manifests.values().cloned());
        self.running = successor;
    }

    /// Without ages, a host that the manifests contest must get no route that it did not have.
    fn lose_state(&mut self) {
        let before = self.routes(&self.execute());
        *self.running.0.memo.lock() = Memo::default();
        let output = self.execute();

        let contested = self.hosts_with_conflicts(&output);
        for route in self.running.served(&output) {
            let is_new = !before.contains(&describe(&route));
            let is_contested = contested.contains(&&route["host"])
                && self.settings["host_owners"]
                    .as_object()
                    .is_none_or(serde_json::Map::is_empty);
            assert!(
                self.has_ages || !is_new || !is_contested,
                "{route}: {:#?}",
                self.manifests
            );
        }
    }

    fn execute(&self) -> Output {
        let output = self.running.execute_at(Now(self.now));
        for route in self.running.served(&output) {
            let owner = &route["owner"];
            let is_excepted = owner["namespace"] == "shop" && owner["name"] == "two";
            assert!(
                is_excepted || owner["labels"]["public"] == "true",
                "a violation is served: {route}"
            );
        }
        output
    }

    /// Returns the output of `haptic validate`, if it passes.
    fn validate(&self) -> Option<Output> {
        let snapshot = self.running.0.store.lock().snapshot();
        let pipeline = Pipeline::new(
            self.running.0.pipeline.renderer.clone(),
            Arc::new(rules(self.rule_name)),
            self.running.0.settings.check_budget,
        );
        let output = pipeline.execute(
            &snapshot,
            HAPROXY,
            Exclusions::default(),
            &mut Memo::default(),
            Now(self.now),
        );
        Some(output.unwrap()).filter(|output| objects_with_errors(&output.findings).is_empty())
    }

    /// Waits until no reservation is left.
    fn settle(&mut self) -> Output {
        for _ in 0..3 {
            let output = self.execute();
            let Some(next) = output.next_change else { return output };
            assert!((self.now + 1..=self.now + RESERVATION_SECONDS).contains(&next.0));
            self.now = next.0;
        }
        panic!("the routes do not settle: {:#?}", self.manifests);
    }

    fn routes(&self, output: &Output) -> BTreeSet<String> {
        self.running.served(output).iter().map(describe).collect()
    }

    fn conflicts<'a>(&'a self, output: &'a Output) -> impl Iterator<Item = &'a Value> {
        let conflicts = output
            .findings
            .iter()
            .filter(|finding| finding.code == FindingCode::RouteConflict);
        let objects = conflicts.filter_map(|finding| finding.object.as_ref());
        objects.map(|object| &self.manifests[&(object.namespace.to_string(), object.name.to_string())])
    }

    fn hosts_with_conflicts<'a>(&'a self, output: &'a Output) -> Vec<&'a Value> {
        self.conflicts(output).map(host).collect()
    }

    /// Returns whether the manifests of a host claim a precedence that anyone could write: a guest list with another
    /// namespace of that host, or an age against a wildcard.
    fn may_be_hostile(&self, skipped: &Value) -> bool {
        let namespace = |object: &Value| object["metadata"]["namespace"].as_str().unwrap().to_owned();
        let on_host = || self.manifests.values().filter(|object| host(object) == host(skipped));
        let names_another = on_host().any(|object| {
            let guests = object["metadata"]["annotations"][SHARE].as_str().unwrap_or_default();
            on_host().any(|other| namespace(other) != namespace(object) && guests.contains(&namespace(other)))
        });
        let has_wildcard = self.manifests.values().any(|object| host(object) == "*.wild.test");
        names_another || (host(skipped) == "x.wild.test" && has_wildcard)
    }
}

fn host(object: &Value) -> &Value {
    &object["spec"]["rules"][0]["host"]
}

fn rules(name: &str) -> NamedRules {
    NamedRules::new(&[(name, Enforcement::Enforce)]).except([object_scope(EXCEPTED)], None)
}

fn configure(rule_name: &str, settings: &Value) -> Installation {
    with_settings(settings.clone(), rules(rule_name))
}

#[test]
fn valid_manifests_settle_on_the_routes_of_a_fresh_start() {
    let seed = std::env::var("HAPTIC_SEED").map_or(1, |seed| seed.parse().unwrap());
    for has_ages in [false, true] {
        let mut scene = Scene::new(seed, has_ages);
        let mut equal_steps = 0;
        for step in 0..STEPS {
            scene.step();
            scene.execute();
            // Some changes arrive while a host is still reserved.
            let Some(fresh) = scene.validate().filter(|_| scene.draw(3) > 0) else {
                continue;
            };
            let running = scene.settle();
            let context = format!(
                "seed {seed}, step {step}: {:#?}\n{}\n{:#?}",
                running.findings, scene.settings, scene.manifests
            );

            let skipped: Vec<_> = scene.conflicts(&running).collect();
            if skipped.is_empty() {
                let owners = format!("maps/{HOST_OWNERS_MAP}");
                let [running, fresh] = [running, fresh].map(|output| {
                    let files = output.rendered.files.without(owners.as_str());
                    Vec::from_iter(files.iter().map(|(path, file)| (path.clone(), file.digest)))
                });
                assert_eq!(running, fresh, "{context}");
                equal_steps += 1;
            } else {
                assert!(skipped.iter().all(|object| scene.may_be_hostile(object)), "{context}");
                assert!(scene.routes(&running).is_subset(&scene.routes(&fresh)), "{context}");
            }
        }
        assert!(equal_steps > STEPS / 10, "only {equal_steps} steps were compared");
    }
}
