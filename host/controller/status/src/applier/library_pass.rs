//! Writes the progress of the operator's own libraries, and retracts it from objects that are no longer referenced.
//!
//! The bundled libraries get no status. They change only together with the controller, and after a rollback to a
//! controller that does not update it, a tool would wait for ever.

use std::{collections::BTreeMap, time::Duration};

use haptic_api::HAProxyTemplateLibraryStatus;
use haptic_config::BundledLibrary;
use haptic_kubernetes::{
    Api, ApiError,
    kinds::{LIBRARY, PLUGIN, StatusObject},
};
use haptic_pipeline::clock::WallClock;

use crate::{
    applier::{
        inputs::StatusInputs,
        pass::Pass,
        progress::{Progress, RECONCILING, STALLED, message_prefix},
    },
    condition::{merged, up_to_generation},
    config_inputs::InputVersion,
    config_state::ConfigOwner,
    own_writes::OwnWrites,
    update::update_status,
};

pub(super) struct LibraryPass {
    api: Api,
    own_writes: OwnWrites,
    clock: WallClock,
    /// By UID. The progress is `None` for an object that is not referenced.
    last_written: BTreeMap<String, (i64, Option<Progress>)>,
}

impl LibraryPass {
    pub(super) fn new(api: Api, own_writes: OwnWrites, clock: WallClock) -> Self {
        Self {
            api,
            own_writes,
            clock,
            last_written: BTreeMap::new(),
        }
    }

    async fn write_status(
        &self,
        owner: &ConfigOwner,
        input: &InputVersion,
        progress: Option<&Progress>,
    ) -> Result<(), ApiError> {
        let generation = Some(input.generation);
        let now = self.clock.timestamp();
        // A plugin's status has the same two fields, and a patch leaves the others alone.
        let desired = |object: &StatusObject<HAProxyTemplateLibraryStatus>| {
            let mut conditions = up_to_generation(&object.status.conditions, object.metadata.generation);
            if let Some(progress) = progress {
                conditions = merged(&conditions, &progress.drafts(generation), now)?;
                return Some(HAProxyTemplateLibraryStatus {
                    observed_generation: generation,
                    conditions,
                });
            }
            // Another configuration may reference the object.
            let is_progress = |kind: &str| [RECONCILING, STALLED].contains(&kind);
            let mut unfinished = conditions
                .iter()
                .filter(|known| is_progress(&known.type_) && known.status == "True");
            if unfinished.any(|known| !known.message.starts_with(&message_prefix(owner))) {
                return None;
            }
            conditions.retain(|known| !is_progress(&known.type_));
            Some(HAProxyTemplateLibraryStatus {
                observed_generation: None,
                conditions,
            })
        };
        let kind = if *input.kind == *PLUGIN.name { PLUGIN } else { LIBRARY };
        let objects = kind.objects(&self.api, &owner.namespace);
        update_status(&objects, &input.name, Some(&input.uid), &self.own_writes, desired).await
    }
}

impl Pass for LibraryPass {
    const WRITES: &'static str = "HAProxyTemplateLibrary.status";

    async fn write(&mut self, inputs: &StatusInputs) -> Result<Option<Duration>, ApiError> {
        let state = &inputs.config_state;
        let Some(owner) = &state.owner else { return Ok(None) };
        let libraries = state
            .latest
            .inputs
            .0
            .iter()
            .filter(|input| *input.kind == *LIBRARY.name);
        let referenced = libraries.map(|input| {
            (
                input,
                Some(Progress::for_input(
                    state,
                    LIBRARY.name,
                    &input.name,
                    Some(input.generation),
                )),
            )
        });
        let wanted = referenced.chain(state.latest.unreferenced.0.iter().map(|input| (input, None)));
        let is_bundled =
            |input: &InputVersion| *input.kind == *LIBRARY.name && BundledLibrary::find(&input.name).is_some();
        let wanted: Vec<_> = wanted.filter(|(input, _)| !is_bundled(input)).collect();
        self.last_written
            .retain(|uid, _| wanted.iter().any(|(input, _)| input.uid == *uid));
        for (input, progress) in wanted {
            let written = (input.generation, progress);
            if self.last_written.get(&input.uid) != Some(&written) {
                self.write_status(owner, input, written.1.as_ref()).await?;
                self.last_written.insert(input.uid.clone(), written);
            }
        }
        Ok(None)
    }
}
