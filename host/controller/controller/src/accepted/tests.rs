#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};

use haptic_model::{File, FileKind, FilePath};
use haptic_pipeline::{load_gate::LastGood, testing::raw};
use haptic_plugin_fetch::{ContentKind, DataSlot, Modules, Source};
use haptic_plugin_loader::create_fetcher;
use serde_json::json;
use tempfile::TempDir;

use super::*;

#[derive(Default)]
struct Memory {
    index: Index,
    parts: RefCell<BTreeMap<String, Vec<u8>>>,
    is_full: bool,
    writes_until_crash: Cell<Option<usize>>,
}

impl Memory {
    fn count_write(&self) -> Result<(), ()> {
        if let Some(writes) = self.writes_until_crash.get() {
            self.writes_until_crash.set(Some(writes.checked_sub(1).ok_or(())?));
        }
        Ok(())
    }
}

#[expect(
    clippy::unused_async_trait_impl,
    reason = "a write must happen only when it is awaited"
)]
impl Storage for Memory {
    type Error = ();

    fn index(&self) -> &Index {
        &self.index
    }

    async fn put_index(&mut self, index: Index) -> Result<(), ()> {
        self.count_write()?;
        self.index = index;
        Ok(())
    }

    async fn part(&self, name: &str) -> Result<Vec<u8>, ()> {
        Ok(self.parts.borrow().get(name).cloned().unwrap_or_default())
    }

    async fn put_part(&self, name: &str, content: &[u8]) -> Result<(), ()> {
        if self.is_full {
            return Err(());
        }
        self.count_write()?;
        self.parts.borrow_mut().insert(name.to_owned(), content.to_vec());
        Ok(())
    }
}

fn modules() -> (Arc<Modules>, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (create_fetcher(directory.path()).unwrap(), directory)
}

fn config(text: &str) -> Arc<ConfigSource> {
    let object = |version: &str, kind: &str, field: &str, content| {
        raw(&json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "a" }, field: content }))
    };
    let objects = ConfigObjects::select([
        object("haptic.rs/v1alpha1", "HAProxyTemplateConfig", "spec", json!(text)),
        object(
            "haptic.rs/v1alpha1",
            "HAProxyPlugin",
            "spec",
            json!({ "module": { "oci": { "pullSecret": "a" } } }),
        ),
        object("v1", "Secret", "data", json!({ ".dockerconfigjson": "password" })),
    ]);
    Arc::new(ConfigSource {
        objects,
        modules: Vec::new(),
        data: Vec::new(),
    })
}

fn certificates(contents: &[(&str, &str)]) -> LastGood {
    let mut files = LastGood::default().to_files();
    for (name, content) in contents {
        let path = FilePath::new(&format!("ssl/{name}")).unwrap();
        files.insert(path.clone(), File::new(path, FileKind::Cert, (*content).to_owned()));
    }
    LastGood::from_files(files, &BTreeSet::new()).unwrap()
}

async fn restored(storage: &Memory) -> Restored {
    restore(storage, ConfigObjects::default(), modules().0).await.unwrap()
}

#[tokio::test]
async fn unchanged_objects_are_the_live_ones_and_credentials_are_not_stored() {
    let mut storage = Memory::default();
    RetainedConfigWriter::new(modules().0)
        .sync(&mut storage, &config("old"), None)
        .await
        .unwrap();
    for (text, is_same) in [("old", true), ("new", false)] {
        let live = config(text).objects.clone();
        let objects = restore(&storage, live.clone(), modules().0)
            .await
            .unwrap()
            .objects
            .unwrap();
        assert_eq!(
            (objects.is_same(&live), &objects.configs[0].value()["spec"]),
            (is_same, &json!("old"))
        );
    }
    assert!(
        !restored(&storage).await.objects.unwrap().attached[0]
            .value()
            .to_string()
            .contains("password")
    );
}

#[tokio::test]
async fn an_interrupted_write_never_restores_the_older_configuration() {
    let mut storage = Memory::default();
    let mut config_writer = RetainedConfigWriter::new(modules().0);
    config_writer.sync(&mut storage, &config("open"), None).await.unwrap();
    storage.is_full = true;
    config_writer
        .sync(&mut storage, &config("protected"), None)
        .await
        .unwrap_err();
    let Restored { objects, damaged, .. } = restored(&storage).await;
    assert_eq!((objects.is_none(), damaged), (true, vec!["config-0".to_owned()]));
}

#[tokio::test]
async fn crashes_during_writes_leave_the_old_or_the_new_section() {
    let section = Section::LastGood;
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..2_000 {
        let mut storage = Memory::default();
        let mut old = Vec::new();
        for writes_until_crash in [None, Some(random.usize(..10)), Some(random.usize(..10)), None] {
            let new: Vec<u8> = (0..random.usize(..5)).map(|_| random.u8(..5)).collect();
            let new_parts = new.iter().flat_map(|&byte| crate::archive::split(vec![byte])).collect();
            storage.writes_until_crash.set(writes_until_crash);
            let result = parts::write(&mut storage, &[(section, new_parts)]).await;

            let mut damaged = Vec::new();
            let stored = parts::read(&storage, section, &mut damaged).await.unwrap();
            assert!(damaged.is_empty(), "{old:?} to {new:?} damages {damaged:?}");
            assert!(stored == new || (result.is_err() && stored == old));
            old = stored;
        }

        let used_slots = storage.parts.borrow().values().filter(|part| !part.is_empty()).count();
        assert_eq!(used_slots, old.len(), "no copy remains");
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_and_deleted_keys_are_withdrawn_before_the_next_write() {
    let mut storage = Memory::default();
    let mut config_writer = RetainedConfigWriter::new(modules().0);
    let config = config("");
    let before = certificates(&[("kept", "1"), ("replaced", "1"), ("deleted", "1")]);
    let after = certificates(&[("kept", "1"), ("replaced", "2")]);
    config_writer.sync(&mut storage, &config, Some(&before)).await.unwrap();
    let due = config_writer.sync(&mut storage, &config, Some(&after)).await.unwrap();
    assert!(
        restored(&storage)
            .await
            .last_good
            .changes_since(&certificates(&[("kept", "1")]))
            .is_empty()
    );

    tokio::time::sleep_until(due.unwrap()).await;
    assert_eq!(config_writer.sync(&mut storage, &config, Some(&after)).await, Ok(None));
    assert!(restored(&storage).await.last_good.changes_since(&after).is_empty());

    storage.parts.borrow_mut().clear();
    config_writer.verify(&storage).await.unwrap();
    config_writer.sync(&mut storage, &config, Some(&after)).await.unwrap();
    assert!(
        restored(&storage).await.last_good.changes_since(&after).is_empty(),
        "the damage must be repaired"
    );
}

#[tokio::test(start_paused = true)]
async fn a_decision_survives_a_crash_before_the_next_write() {
    let with_owners = |owners: &[(&str, &str)]| {
        let mut last_good = LastGood::default();
        last_good.add_decisions(
            owners
                .iter()
                .map(|&(host, owner)| (host.into(), owner.into()))
                .collect(),
        );
        last_good
    };
    let before = with_owners(&[("kept", "a"), ("contested", "a"), ("deleted", "a")]);
    let after = with_owners(&[("kept", "a"), ("contested", "a !b"), ("new", "b")]);

    let mut storage = Memory::default();
    let mut config_writer = RetainedConfigWriter::new(modules().0);
    let config = config("");
    config_writer.sync(&mut storage, &config, Some(&before)).await.unwrap();
    let due = config_writer.sync(&mut storage, &config, Some(&after)).await.unwrap();

    assert!(due.is_some(), "the write of the section is postponed");
    assert!(restored(&storage).await.last_good.changes_since(&after).is_empty());
}

#[tokio::test]
async fn a_module_that_does_not_fit_is_reported_and_the_others_are_kept() {
    let (first, directory) = modules();
    let requests = [("large", 33_000_000), ("small", 100)].map(|(name, size)| {
        let path = directory.path().join(name);
        let mut content = vec![0; size];
        fastrand::Rng::with_seed(1).fill(&mut content);
        std::fs::write(&path, &content).unwrap();
        let source = Source::File { path };
        let pin = Some(Digest::compute(&content));
        ModuleRequest {
            name: name.to_owned(),
            source,
            pin,
            cosign_key: None,
            kind: ContentKind::Data,
        }
    });
    let config = Arc::new(ConfigSource {
        objects: ConfigObjects::default(),
        modules: requests.to_vec(),
        data: Vec::new(),
    });
    let mut storage = Memory::default();
    let mut config_writer = RetainedConfigWriter::new(first);
    config_writer.sync(&mut storage, &config, None).await.unwrap();
    assert!(
        config_writer.warnings()[0]
            .message
            .contains("plugins `large`, because at most 32 MB")
    );

    drop(directory);
    let (second, _cache) = modules();
    restore(&storage, ConfigObjects::default(), second.clone())
        .await
        .unwrap();
    assert_eq!(requests.map(|request| second.open(&request).is_some()), [false, true]);
}

#[tokio::test]
async fn the_last_good_version_of_a_data_file_survives_a_restart() {
    let (first, _directory) = modules();
    let slot = DataSlot::new("haptic", "country", "country.mmdb");
    let digest = Digest::compute(b"database");
    first
        .cache()
        .unwrap()
        .set_last_good(&slot, digest, b"database")
        .unwrap();
    let config = ConfigSource {
        objects: ConfigObjects::default(),
        modules: Vec::new(),
        data: vec![slot.clone()],
    };
    let mut storage = Memory::default();
    RetainedConfigWriter::new(first)
        .sync(&mut storage, &Arc::new(config), None)
        .await
        .unwrap();

    let (second, _cache) = modules();
    restore(&storage, ConfigObjects::default(), second.clone())
        .await
        .unwrap();
    assert_eq!(second.cache().unwrap().last_good(&slot).unwrap().0, digest);
}

#[tokio::test]
async fn only_a_damaged_part_is_reported() {
    let mut storage = Memory::default();
    assert!(
        restored(&storage).await.report_damage().is_empty(),
        "a first start loses nothing"
    );
    RetainedConfigWriter::new(modules().0)
        .sync(&mut storage, &config(""), None)
        .await
        .unwrap();
    assert_eq!(restored(&storage).await.report_damage(), []);
    storage
        .parts
        .borrow_mut()
        .insert("config-0".to_owned(), b"damaged".to_vec());
    assert!(
        restored(&storage).await.report_damage()[0]
            .message
            .contains("`config-0`")
    );
}
