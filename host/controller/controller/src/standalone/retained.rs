//! Keeps the accepted state in the state directory.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_config::ConfigObjects;
use haptic_model::Finding;
use haptic_pipeline::{clock::sleep_until_due, load_gate::LastGood};
use haptic_plugin_fetch::Modules;
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind},
};
use haptic_util::AtomicFile;
use tokio::{fs, sync::watch, task::spawn_blocking, time::Instant};

use crate::accepted::{self, ConfigSource, Index, Restored, RetainedConfigWriter, Section, Storage};

const INDEX_FILE: &str = "index.v1.json";
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct RetainedDirectory {
    path: PathBuf,
    index: Index,
    /// Whether the index could not be read at the start, or was missing beside its parts.
    is_damaged: bool,
}

pub(super) struct Writer {
    directory: RetainedDirectory,
    retained_config: RetainedConfigWriter,
    events: Subscription,
    config: watch::Receiver<Arc<ConfigSource>>,
    last_good: Option<LastGood>,
    reported: Vec<Finding>,
}

impl RetainedDirectory {
    pub(super) async fn open(state_dir: &Path) -> Self {
        let path = state_dir.join("retained");
        let index: io::Result<Index> = fs::read(path.join(INDEX_FILE))
            .await
            .and_then(|json| Ok(serde_json::from_slice(&json)?));

        let mut is_damaged = false;
        if let Err(error) = &index {
            let first_part = path.join(&Section::LastGood.part_names()[0]);
            is_damaged = error.kind() != io::ErrorKind::NotFound || fs::metadata(first_part).await.is_ok();
            if is_damaged {
                tracing::warn!(%error, path = %path.display(), "cannot read the index of the retained configuration");
            }
        }
        Self {
            path,
            index: index.unwrap_or_default(),
            is_damaged,
        }
    }

    /// Reads the accepted state. If its configuration object is gone from `live`, only the owners of hosts remain.
    pub(super) async fn restore(&self, live: &ConfigObjects, modules: Arc<Modules>) -> Restored {
        let damaged = |part: String| Restored {
            damaged: vec![part],
            ..Restored::default()
        };
        if self.is_damaged {
            return damaged(INDEX_FILE.to_owned());
        }
        let restored = accepted::restore(self, live.clone(), modules)
            .await
            .unwrap_or_else(|error| {
                tracing::warn!(%error, path = %self.path.display(), "cannot read the retained configuration");
                damaged(self.path.display().to_string())
            });

        let mut stored = restored.objects.iter().flat_map(|objects| &objects.configs);
        let exists = stored.all(|stored| live.configs.iter().any(|config| config.key() == stored.key()));
        // An upgrade is compared with the stored configuration under any name.
        if exists || restored.last_good.rollback.has_tolerances {
            return restored;
        }
        Restored {
            objects: None,
            last_good: restored.last_good.only_decisions(),
            damaged: restored.damaged,
        }
    }
}

/// Reads the owners of hosts and the skipped violations from a state directory. They are empty if it has none.
///
/// # Errors
/// Fails if the state is damaged or cannot be read.
pub async fn stored_decisions(state_dir: &Path) -> io::Result<LastGood> {
    let directory = RetainedDirectory::open(state_dir).await;
    let mut damaged = Vec::new();
    let last_good = accepted::restore_last_good(&directory, &mut damaged).await?;
    if directory.is_damaged || !damaged.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the retained configuration is damaged",
        ));
    }
    Ok(last_good.only_decisions())
}

impl Storage for RetainedDirectory {
    type Error = io::Error;

    fn index(&self) -> &Index {
        &self.index
    }

    async fn put_index(&mut self, index: Index) -> io::Result<()> {
        if let Err(error) = self.put_part(INDEX_FILE, &serde_json::to_vec(&index)?).await {
            // An outdated configuration must not be restored. Removing a file needs no space.
            if index.parts.get(&Section::Config) != self.index.parts.get(&Section::Config) {
                let _ = fs::remove_file(self.path.join(&Section::Config.part_names()[0])).await;
            }
            return Err(error);
        }
        self.index = index;
        Ok(())
    }

    async fn part(&self, name: &str) -> io::Result<Vec<u8>> {
        match fs::read(self.path.join(name)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            result => result,
        }
    }

    async fn put_part(&self, name: &str, content: &[u8]) -> io::Result<()> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.path)
            .await?;
        let file = AtomicFile::new(self.path.join(name)).single_writer().owner_only();
        let content = content.to_vec();
        spawn_blocking(move || file.write(&content)).await?
    }
}

impl Writer {
    pub(super) fn new(
        bus: &EventBus,
        directory: RetainedDirectory,
        modules: Arc<Modules>,
        config: watch::Receiver<Arc<ConfigSource>>,
    ) -> Self {
        let events = bus.subscribe("RetainedConfig", &[EventKind::TemplateRendered]);
        let retained_config = RetainedConfigWriter::new(modules);
        Self {
            directory,
            retained_config,
            events,
            config,
            last_good: None,
            reported: Vec::new(),
        }
    }

    /// Runs until the bus is closed.
    pub(super) async fn run(mut self) {
        loop {
            let due = self.sync().await;
            tokio::select! {
                event = self.events.next() => match event {
                    Some(Event::TemplateRendered { render, .. }) => self.last_good = Some(render.output.last_good.clone()),
                    Some(_) => {}
                    None => break,
                },
                Ok(()) = self.config.changed() => {}
                () = sleep_until_due(due) => {}
            }
        }
        self.retained_config.expedite();
        self.sync().await;
    }

    async fn sync(&mut self) -> Option<Instant> {
        let config = self.config.borrow_and_update().clone();
        let due = self
            .retained_config
            .sync(&mut self.directory, &config, self.last_good.as_ref())
            .await;
        let warnings = self.retained_config.warnings();
        for warning in warnings.iter().filter(|warning| !self.reported.contains(warning)) {
            tracing::warn!(target: "haptic::config", "{warning}");
        }
        self.reported = warnings;
        due.unwrap_or_else(|error| {
            tracing::warn!(%error, path = %self.directory.path.display(), "cannot store the retained configuration");
            Some(Instant::now() + RETRY_INTERVAL)
        })
    }
}
