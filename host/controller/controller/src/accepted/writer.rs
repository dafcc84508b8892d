//! Writes the accepted state to storage when it changes. A change of endpoints causes no write.

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::{Finding, FindingCode};
use haptic_pipeline::load_gate::LastGood;
use haptic_plugin_fetch::Modules;
use tokio::{task::spawn_blocking, time::Instant};

use super::{
    ConfigSource, Index, Section, Storage, objects,
    parts::{read, write},
};
use crate::archive::{self, Encoder, PART_BYTES, Part, next_write};

/// With more changed entries than this, the section is written at once, which bounds the size of the index.
const MAX_POSTPONED: usize = 1_000;

pub(crate) struct RetainedConfigWriter {
    modules: Arc<Modules>,
    /// The index as last written. `config` and `last_good` describe the stored content only while the stored index
    /// equals it.
    index: Index,
    config: Option<Arc<ConfigSource>>,
    last_good: Option<LastGood>,
    encoder: Encoder,
    next_write: Instant,
    /// A description of the content that was omitted from each section because of its size.
    omitted: BTreeMap<Section, String>,
}

impl RetainedConfigWriter {
    pub(crate) fn new(modules: Arc<Modules>) -> Self {
        Self {
            modules,
            index: Index::default(),
            config: None,
            last_good: None,
            encoder: Encoder::default(),
            next_write: Instant::now(),
            omitted: BTreeMap::new(),
        }
    }

    /// Brings the storage up to date. Returns when a postponed write is due.
    pub(crate) async fn sync<S: Storage>(
        &mut self,
        storage: &mut S,
        config: &Arc<ConfigSource>,
        last_good: Option<&LastGood>,
    ) -> Result<Option<Instant>, S::Error> {
        if *storage.index() != self.index {
            self.config = None;
            self.last_good = None;
        }
        if !self.config.as_ref().is_some_and(|known| Arc::ptr_eq(known, config)) {
            self.write_config(storage, config).await?;
        }
        let due = match last_good {
            Some(last_good) => self.sync_last_good(storage, last_good).await?,
            None => None,
        };
        self.index.clone_from(storage.index());
        Ok(due)
    }

    /// Reads all parts, so that the next [`Self::sync`] repairs damaged ones.
    pub(crate) async fn verify<S: Storage>(&mut self, storage: &S) -> Result<(), S::Error> {
        let mut damaged = Vec::new();
        for section in Section::ALL {
            read(storage, section, &mut damaged).await?;
        }
        if !damaged.is_empty() {
            self.config = None;
            self.last_good = None;
        }
        Ok(())
    }

    /// Makes a postponed write due now.
    pub(crate) fn expedite(&mut self) {
        self.next_write = Instant::now();
    }

    /// Returns a warning for each section that exceeds its limit.
    pub(crate) fn warnings(&self) -> Vec<Finding> {
        let warning = |(section, omitted): (&Section, &String)| {
            let limit = section.part_names().len();
            let message = format!("a restart would lose {omitted}, because at most {limit} MB of them are retained");
            Finding::warning(FindingCode::ConfigInvalid, message)
                .hint("reduce their size, or restart only while all objects are valid and all sources are reachable")
        };
        self.omitted.iter().map(warning).collect()
    }

    async fn write_config<S: Storage>(&mut self, storage: &mut S, config: &Arc<ConfigSource>) -> Result<(), S::Error> {
        let source = config.clone();
        let modules = self.modules.clone();
        let encode = move || {
            (
                archive::parts(&[&objects::to_file(&source.objects)]),
                encode_modules(&modules, &source),
            )
        };
        // The task is lost only when the runtime shuts down.
        let Ok((objects, (plugins, omitted))) = spawn_blocking(encode).await else {
            return Ok(());
        };
        let objects = self.within_limit(Section::Config, objects, "the objects of the accepted configuration");
        self.omitted.remove(&Section::Plugins);
        if !omitted.is_empty() {
            self.omitted.insert(
                Section::Plugins,
                format!("modules or data files of the plugins {}", omitted.join(", ")),
            );
        }
        write(storage, &[(Section::Config, objects), (Section::Plugins, plugins)]).await?;
        self.config = Some(config.clone());
        Ok(())
    }

    async fn sync_last_good<S: Storage>(
        &mut self,
        storage: &mut S,
        last_good: &LastGood,
    ) -> Result<Option<Instant>, S::Error> {
        let started = Instant::now();
        if let Some(changes) = self.last_good.as_ref().map(|stored| last_good.changes_since(stored))
            && !changes.is_urgent
            && (changes.is_empty() || started < self.next_write)
            && changes.outdated.len() + changes.decided.len() <= MAX_POSTPONED
        {
            let due = (!changes.is_empty()).then_some(self.next_write);
            let index = Index {
                outdated: changes.outdated,
                decided: changes.decided,
                parts: storage.index().parts.clone(),
            };
            if index != *storage.index() {
                storage.put_index(index).await?;
            }
            return Ok(due);
        }
        let mut encoder = std::mem::take(&mut self.encoder);
        let current = last_good.clone();
        let encode = move || (encoder.encode(&current.to_files()), encoder);
        let Ok((parts, encoder)) = spawn_blocking(encode).await else {
            return Ok(None);
        };
        self.encoder = encoder;
        let mut parts = self.within_limit(
            Section::LastGood,
            parts,
            "the last good certificates, objects and URL contents",
        );
        if parts.is_empty() {
            let decisions = last_good.only_decisions().to_files();
            parts = archive::parts(&decisions.values().collect::<Vec<_>>());
        }
        write(storage, &[(Section::LastGood, parts)]).await?;
        self.last_good = Some(last_good.clone());
        self.next_write = next_write(started);
        Ok(None)
    }

    fn within_limit(&mut self, section: Section, parts: Vec<Part>, content: &str) -> Vec<Part> {
        if parts.len() > section.part_names().len() {
            self.omitted.insert(section, content.to_owned());
            return Vec::new();
        }
        self.omitted.remove(&section);
        parts
    }
}

/// Encodes as many modules as fit, the smallest first. Also returns the plugins of the others.
fn encode_modules(modules: &Modules, source: &ConfigSource) -> (Vec<Part>, Vec<String>) {
    let compress = |request| archive::compress(&Vec::from_iter(&modules.export(request)));
    let mut frames: Vec<_> = source
        .modules
        .iter()
        .map(|request| (compress(request), &request.name))
        .collect();
    if let Some(cache) = modules.cache() {
        let pins: Vec<_> = source.modules.iter().filter_map(|request| request.pin).collect();
        for slot in &source.data {
            frames.push((
                archive::compress(&Vec::from_iter(&cache.export_last_good(slot, &pins))),
                &slot.plugin,
            ));
        }
    }
    frames.sort_by_key(|(frame, _)| frame.len());
    let limit = Section::Plugins.part_names().len() * PART_BYTES;
    let mut archive = Vec::new();
    let mut omitted = Vec::new();
    for (frame, plugin) in frames {
        if archive.len() + frame.len() <= limit {
            archive.extend(frame);
        } else {
            omitted.push(format!("`{plugin}`"));
        }
    }
    (archive::split(archive), omitted)
}
