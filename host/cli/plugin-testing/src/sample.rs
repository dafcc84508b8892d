//! Sample requests for the checks, taken from the author's cases or generated if there are none.

use std::sync::Arc;

use bytes::Bytes;
use haptic_api::RouteListVersion;
use haptic_model::{
    CONFIG_PATH, File, FilePath, FileSet, ROUTES_PATH,
    traits::{Contract, Now},
};
use haptic_plugin_host::{LoadedPlugin, ValidatorRequest, request::StartError};
use haptic_protocol_v1::{Subject, ValidationRequest};
use serde_json::Value;

use crate::{
    case::{Call, CaseKind, file},
    probe::{ConfiguredPlugin, PluginUnderTest},
    request::{Handler, HandlerEnvironment, RequestText},
};

/// The route list of a generic request.
const PLAIN_ROUTES: &str = concat!(
    r#"{"owner":{"kind":"Ingress","namespace":"shop","name":"web"},"host":"shop.example","protocol":"http","#,
    r#""match":{"type":"prefix","path":"/"},"action":"forward","backends":[{"name":"shop_web_web_80"}]}"#,
    "\n",
);

/// A validator request, and the plugin loaded with the matching config.
#[derive(Clone)]
pub(crate) struct Sample {
    /// The name of the case.
    pub(crate) name: String,
    pub(crate) config: Value,
    pub(crate) plugin: Arc<LoadedPlugin>,
    pub(crate) subject: Subject,
    pub(crate) now: Now,
    pub(crate) varied: VariedFile,
}

/// The file of a sample that the checks and the benchmarks replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VariedFile {
    Validated,
    RouteList,
}

/// A filter call, and the plugin loaded with the matching config.
pub(crate) struct FilterSample {
    pub(crate) name: String,
    pub(crate) config: Value,
    pub(crate) plugin: Arc<LoadedPlugin>,
    pub(crate) call: Call,
}

/// The inputs of a request handler that accepts its config and settings.
pub(crate) struct RequestSample {
    pub(crate) name: String,
    pub(crate) environment: HandlerEnvironment,
    /// Never empty.
    pub(crate) requests: Vec<haptic_request_api::CheckRequest>,
}

/// Collects the validator requests of all cases whose config the plugin accepts.
pub(crate) fn samples(probe: &PluginUnderTest<'_>, base: &ConfiguredPlugin<'_>) -> Vec<Sample> {
    let exported = probe.contracts();
    let mut samples = Vec::new();
    for case in &probe.project.cases {
        let Ok(contract) = case.contract(&exported) else {
            continue;
        };
        if !contract.is_validator() {
            continue;
        }
        let mut add = |config: &Value, now, subject| {
            if let Ok(plugin) = probe.load(config) {
                let name = case.name.clone();
                let config = config.clone();
                samples.push(Sample {
                    name,
                    config,
                    plugin,
                    subject,
                    now,
                    varied: VariedFile::Validated,
                });
            }
        };
        match case.kind() {
            CaseKind::Document { document, files } => {
                if let Ok(subject) = document.subject(files, contract) {
                    add(&document.config, document.clock(), subject);
                }
            }
            CaseKind::Transcript(transcript) => {
                for exchange in &transcript.exchanges {
                    let body = exchange.request.to_string();
                    let subject =
                        ValidationRequest::decode(body.as_bytes()).and_then(|request| request.subject(contract));
                    if let Ok(subject) = subject {
                        add(&exchange.config, Now(exchange.now), subject);
                    }
                }
            }
            CaseKind::Requests(_) => {}
        }
    }
    for contract in exported.into_iter().filter(|contract| contract.is_validator()) {
        let has_routes = contract == Contract::RenderedOutput && probe.project.routes.is_some();
        let is_complete = |sample: &Sample| !has_routes || sample.subject.file(ROUTES_PATH).is_some();
        if !samples
            .iter()
            .any(|sample| sample.contract() == contract && is_complete(sample))
        {
            samples.push(plain(base, contract, probe.project.routes));
        }
    }
    if probe.project.routes.is_none() {
        return samples;
    }
    // The lists come first, because some checks take only the first samples.
    let mut lists: Vec<Sample> = samples.iter().filter_map(Sample::with_route_list).collect();
    lists.extend(samples);
    lists
}

/// Collects the filter calls of all cases whose config the plugin accepts.
pub(crate) fn filter_samples(probe: &PluginUnderTest<'_>, base: &ConfiguredPlugin<'_>) -> Vec<FilterSample> {
    let mut samples = Vec::new();
    for case in &probe.project.cases {
        let CaseKind::Document { document, .. } = case.kind() else {
            continue;
        };
        let Ok(plugin) = probe.load(&document.config) else {
            continue;
        };
        samples.extend(document.calls.iter().map(|call| FilterSample {
            name: case.name.clone(),
            config: document.config.clone(),
            plugin: Arc::clone(&plugin),
            call: call.clone(),
        }));
    }
    for declared in base.plugin.filters() {
        if !samples.iter().any(|sample| sample.call.filter == declared.name) {
            samples.push(FilterSample {
                name: "a generic call".to_owned(),
                config: base.config.clone(),
                plugin: Arc::clone(&base.plugin),
                call: Call::plain(&declared.name, "10.0.0.1".into()),
            });
        }
    }
    samples
}

/// Collects the cases that a request handler accepts, or else a generic one. Returns none for other plugins.
pub(crate) fn request_samples(
    probe: &PluginUnderTest<'_>,
    base: &ConfiguredPlugin<'_>,
) -> Result<Vec<RequestSample>, StartError> {
    let mut samples = Vec::new();
    if base.plugin.request_module().is_none() {
        return Ok(samples);
    }
    for case in &probe.project.cases {
        let CaseKind::Requests(document) = case.kind() else {
            continue;
        };
        let Ok((environment, requests)) = document.inputs(&probe.project.request) else {
            continue;
        };
        if !requests.is_empty() && Handler::start(&base.plugin, &environment).is_ok() {
            samples.push(RequestSample {
                name: case.name.clone(),
                environment,
                requests,
            });
        }
    }
    if samples.is_empty() {
        let grants = probe.project.request.grants.to_grants();
        let environment = HandlerEnvironment {
            config: base.config.clone(),
            grants,
            data: probe.project.request.data.clone(),
            ..HandlerEnvironment::default()
        };
        Handler::start(&base.plugin, &environment)?;
        let request = RequestText {
            url: "https://shop.example/".to_owned(),
            ..RequestText::default()
        };
        let requests = vec![request.to_request().expect("the URL is valid")];
        samples.push(RequestSample {
            name: "a generic request".to_owned(),
            environment,
            requests,
        });
    }
    Ok(samples)
}

/// Selects the largest sample of each contract and varied file, because an empty one cannot be scaled up.
pub(crate) fn largest_of_each(samples: &[Sample]) -> Vec<&Sample> {
    let mut chosen: Vec<&Sample> = Vec::new();
    for sample in samples {
        match chosen
            .iter_mut()
            .find(|other| other.contract() == sample.contract() && other.varied == sample.varied)
        {
            Some(other) if other.content().len() < sample.content().len() => *other = sample,
            Some(_) => {}
            None => chosen.push(sample),
        }
    }
    chosen
}

/// Builds a generic request that suits any validator.
fn plain(base: &ConfiguredPlugin<'_>, contract: Contract, routes: Option<RouteListVersion>) -> Sample {
    let text = "# a plain file\nglobal\n  maxconn 100\n\ndefaults\n  mode http\n";
    let path = if contract == Contract::RenderedOutput {
        CONFIG_PATH
    } else {
        "general/plain.txt"
    };
    let path = FilePath::new(path).expect("the path is valid");
    let checked = file(&path, &Bytes::from_static(text.as_bytes()));
    let subject = match contract {
        Contract::RenderedOutput => {
            let mut files = FileSet::unit(path, checked);
            if routes.is_some() {
                let path = FilePath::new(ROUTES_PATH).expect("the path is valid");
                files.insert(path.clone(), file(&path, &Bytes::from_static(PLAIN_ROUTES.as_bytes())));
            }
            Subject::RenderedOutput { files }
        }
        _ => Subject::AuxiliaryFile {
            file: checked,
            data_files: Vec::new(),
        },
    };
    let config = base.config.clone();
    let plugin = Arc::clone(&base.plugin);
    Sample {
        name: "a generic file".to_owned(),
        config,
        plugin,
        subject,
        now: Now(0),
        varied: VariedFile::Validated,
    }
}

// === impl Sample ===

impl Sample {
    pub(crate) fn validator_request(&self) -> ValidatorRequest<'_> {
        self.subject.validator_request(self.now)
    }

    pub(crate) fn contract(&self) -> Contract {
        self.validator_request().contract()
    }

    /// Returns the content of the varied file.
    pub(crate) fn content(&self) -> &Bytes {
        match (self.varied, self.subject.file(ROUTES_PATH)) {
            (VariedFile::RouteList, Some(list)) => list.content.bytes(),
            _ => self.subject.content(),
        }
    }

    /// Returns the subject with other content in the varied file.
    pub(crate) fn with_content(&self, content: impl Into<Bytes>) -> Subject {
        let content = content.into();
        let replace = |other: &File| {
            Some(if other.path.as_str() == ROUTES_PATH {
                file(&other.path, &content)
            } else {
                other.clone()
            })
        };
        match self.varied {
            VariedFile::Validated => self.subject.with_content(content.clone()),
            VariedFile::RouteList => self.subject.with_data(replace),
        }
    }

    /// Returns the same request as a sample of its route list, if it has one.
    fn with_route_list(&self) -> Option<Self> {
        let name = format!("{} (route list)", self.name);
        self.subject.file(ROUTES_PATH).map(|_| Self {
            name,
            varied: VariedFile::RouteList,
            ..self.clone()
        })
    }
}
