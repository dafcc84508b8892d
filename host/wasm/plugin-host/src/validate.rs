//! Validator calls. Each creates a fresh instance, configures it, calls it once and drops it.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::{
    CONFIG_PATH, File, FileSet,
    traits::{Contract, Now, PluginFailureKind, PluginReport},
};
use wasmtime::{Store, component::Resource};

use crate::{
    call::{self, Call},
    config_view,
    failure::{CallFailure, classify},
    last_failure::FailedInput,
    plugin::LoadedPlugin,
    report::{ValidatedReport, printable, validate_report},
    stack,
    v1::{
        HostFile, auxiliary_file_validator, rendered_output_validator,
        types::{PluginError, Report},
    },
};

/// Maximum length of an error message from a plugin.
const MAX_ERROR_BYTES: usize = 1024;

/// The input of a validator call.
#[derive(Clone, Debug)]
pub enum ValidatorRequest<'a> {
    /// One file and its data files.
    AuxiliaryFile {
        file: &'a File,
        data_files: Vec<&'a File>,
        now: Now,
    },
    /// `haproxy.cfg` and all other rendered files.
    RenderedOutput { files: &'a FileSet, now: Now },
}

// === impl LoadedPlugin ===

impl LoadedPlugin {
    /// Calls a validator in a fresh instance. Blocks until it returns or hits a limit.
    pub fn validate(&self, request: &ValidatorRequest<'_>) -> PluginReport {
        self.validate_render(request, &Arc::default())
    }

    /// Calls a validator with a part of a render, which has taken `secret_texts` from Secrets.
    pub(crate) fn validate_render(
        &self,
        request: &ValidatorRequest<'_>,
        secret_texts: &Arc<[Arc<str>]>,
    ) -> PluginReport {
        let started = Instant::now();
        let outcome = call_and_validate(self, request);
        let report = report(self, request, started.elapsed(), outcome);

        if let Some(failure) = &report.failure {
            self.record_failure(failure, FailedInput::from_request(request, Arc::clone(secret_texts)));
        }
        report
    }
}

/// Records the call in the metrics and builds its report.
pub(crate) fn report(
    plugin: &LoadedPlugin,
    request: &ValidatorRequest<'_>,
    elapsed: Duration,
    outcome: Result<ValidatedReport, CallFailure>,
) -> PluginReport {
    let (validated, failure) = match plugin.count(request.contract(), elapsed, outcome) {
        Ok(validated) => (validated, None),
        Err(failure) => (
            ValidatedReport {
                warnings: Vec::new(),
                errors: Vec::new(),
            },
            Some(failure),
        ),
    };
    PluginReport {
        plugin: plugin.name.clone(),
        contract: request.contract(),
        path: request.path().to_owned(),
        warnings: validated.warnings,
        errors: validated.errors,
        failure,
        failure_policy: plugin.failure_policy,
        elapsed,
    }
}

fn call_and_validate(plugin: &LoadedPlugin, request: &ValidatorRequest<'_>) -> Result<ValidatedReport, CallFailure> {
    let _in_flight = plugin.ticker.enter();
    let mut store = plugin.store();
    let report = guest_report(plugin, &mut store, request)?;
    validate_report(report, &request.files()).map_err(|message| PluginFailureKind::Contract { message }.into())
}

/// Calls the guest in a fresh `store` and returns its unvalidated report.
pub(crate) fn guest_report(
    plugin: &LoadedPlugin,
    store: &mut Store<Call>,
    request: &ValidatorRequest<'_>,
) -> Result<Report, CallFailure> {
    let result = stack::with_guest_stack(|| match request {
        ValidatorRequest::AuxiliaryFile { file, data_files, now } => {
            auxiliary_file(plugin, store, file, data_files, *now)
        }
        ValidatorRequest::RenderedOutput { files, now } => rendered_output(plugin, store, files, *now),
    });
    match result {
        Err(error) => Err(classify(store, &error)),
        Ok(Err(message)) => Err(PluginFailureKind::Reported {
            message: printable(&message, MAX_ERROR_BYTES),
        }
        .into()),
        Ok(Ok(report)) => Ok(report),
    }
}

/// A guest's report or its error message, wrapped in the runtime's result.
type GuestResult = wasmtime::Result<Result<Report, String>>;

fn auxiliary_file(
    plugin: &LoadedPlugin,
    store: &mut Store<Call>,
    file: &File,
    data_files: &[&File],
    now: Now,
) -> GuestResult {
    let Some(indices) = &plugin.exports.auxiliary_file else {
        return Ok(Err("the plugin does not export `auxiliary-file-validator`".to_owned()));
    };
    let guest = match plugin.start(store, Contract::AuxiliaryFile)? {
        Ok(instance) => indices.load(&mut *store, &instance)?,
        Err(message) => return Ok(Err(message)),
    };

    let file = lend(store, file)?;
    let data_files = data_files
        .iter()
        .map(|file| lend(store, file))
        .collect::<wasmtime::Result<_>>()?;
    let request = auxiliary_file_validator::Request {
        file,
        data_files,
        now: now.0,
    };
    Ok(guest
        .call_validate(&mut *store, &request)?
        .map_err(|PluginError { message }| message))
}

fn rendered_output(plugin: &LoadedPlugin, store: &mut Store<Call>, files: &FileSet, now: Now) -> GuestResult {
    let Some(indices) = &plugin.exports.rendered_output else {
        return Ok(Err("the plugin does not export `rendered-output-validator`".to_owned()));
    };
    let Some(config) = files.get(CONFIG_PATH) else {
        return Ok(Err(format!("the rendered files do not include `{CONFIG_PATH}`")));
    };

    let mut files = Cow::Borrowed(files);
    if plugin.reads_config_view {
        match config_view::add(&files, config) {
            Ok(extended) => files = Cow::Owned(extended),
            Err(message) => return Ok(Err(message)),
        }
        store.data_mut().restart_deadline();
    }

    let guest = match plugin.start(store, Contract::RenderedOutput)? {
        Ok(instance) => indices.load(&mut *store, &instance)?,
        Err(message) => return Ok(Err(message)),
    };
    let others = files.values().filter(|file| file.path != config.path);
    let others = others.map(|file| lend(store, file)).collect::<wasmtime::Result<_>>()?;
    let config = lend(store, config)?;
    let request = rendered_output_validator::Request {
        config,
        files: others,
        now: now.0,
    };
    Ok(guest
        .call_validate(&mut *store, &request)?
        .map_err(|PluginError { message }| message))
}

/// Creates a guest handle for a file without copying its content.
fn lend(store: &mut Store<Call>, file: &File) -> wasmtime::Result<Resource<HostFile>> {
    let file = HostFile {
        path: file.path.clone(),
        content: file.content.clone(),
    };
    call::lend(store, file)
}

// === impl ValidatorRequest ===

impl<'a> ValidatorRequest<'a> {
    /// Returns the contract that handles this request.
    pub fn contract(&self) -> Contract {
        match self {
            Self::AuxiliaryFile { .. } => Contract::AuxiliaryFile,
            Self::RenderedOutput { .. } => Contract::RenderedOutput,
        }
    }

    /// Returns the path of the validated file.
    pub fn path(&self) -> &'a str {
        match self {
            Self::AuxiliaryFile { file, .. } => file.path.as_str(),
            Self::RenderedOutput { .. } => CONFIG_PATH,
        }
    }

    pub(crate) fn files(&self) -> BTreeMap<&'a str, &'a haptic_model::Content> {
        let entry = |file: &'a File| (file.path.as_str(), &file.content);
        match self {
            Self::AuxiliaryFile { file, data_files, .. } => std::iter::once(entry(file))
                .chain(data_files.iter().map(|file| entry(file)))
                .collect(),
            Self::RenderedOutput { files, .. } => files.values().map(entry).collect(),
        }
    }
}
