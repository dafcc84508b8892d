//! Keeps the input of a plugin's last failed call, so that it can become a test case.

use std::{fmt, sync::Arc};

use haptic_model::{
    Digest, FileSet,
    traits::{FilterCall, Now, PluginFailure},
};
use parking_lot::Mutex;

use crate::{plugin::LoadedPlugin, validate::ValidatorRequest};

/// The last failed call of the plugins with one name. It outlasts a change of their module or config.
#[derive(Clone, Default)]
pub struct LastFailure(Arc<Mutex<Option<Arc<FailedCall>>>>);

/// A failed call. Nothing in it is masked.
pub struct FailedCall {
    pub failure: PluginFailure,
    pub module: Digest,
    /// The operator's config.
    pub config: serde_json::Value,
    pub input: FailedInput,
}

pub enum FailedInput {
    Validator {
        /// The file that was validated.
        path: String,
        /// All files of the request. They share their content with the render.
        files: FileSet,
        now: Now,
        /// The texts that the render took from Secrets.
        secret_texts: Arc<[Arc<str>]>,
    },
    /// Each value is JSON text.
    Filter {
        filter: String,
        value: String,
        positional: Vec<String>,
        named: Vec<(String, String)>,
    },
}

// === impl LastFailure ===

impl LastFailure {
    pub fn get(&self) -> Option<Arc<FailedCall>> {
        self.0.lock().clone()
    }

    /// Returns the call, and forgets it.
    pub fn take(&self) -> Option<Arc<FailedCall>> {
        self.0.lock().take()
    }
}

impl fmt::Debug for LastFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LastFailure").finish_non_exhaustive()
    }
}

// === impl LoadedPlugin ===

impl LoadedPlugin {
    pub fn last_failure(&self) -> &LastFailure {
        &self.totals.last_failure
    }

    pub(crate) fn record_failure(&self, failure: &PluginFailure, input: FailedInput) {
        *self.last_failure().0.lock() = Some(Arc::new(FailedCall {
            failure: failure.clone(),
            module: self.digest,
            config: self.operator_config.clone(),
            input,
        }));
    }
}

// === impl FailedInput ===

impl FailedInput {
    pub(crate) fn from_request(request: &ValidatorRequest<'_>, secret_texts: Arc<[Arc<str>]>) -> Self {
        let (files, now) = match request {
            ValidatorRequest::AuxiliaryFile { file, data_files, now } => {
                let files = data_files.iter().copied().chain([*file]);
                (files.map(|file| (file.path.clone(), file.clone())).collect(), *now)
            }
            ValidatorRequest::RenderedOutput { files, now } => ((*files).clone(), *now),
        };
        Self::Validator {
            path: request.path().to_owned(),
            files,
            now,
            secret_texts,
        }
    }

    pub(crate) fn from_filter_call(call: FilterCall<'_>) -> Self {
        Self::Filter {
            filter: call.filter.to_owned(),
            value: call.value.to_owned(),
            positional: call.positional.to_vec(),
            named: call.named.to_vec(),
        }
    }
}
