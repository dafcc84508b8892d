//! The address lists in ConfigMaps. An option names one as `NAMESPACE/NAME[:KEY]`.

use crate::translation::{Collection, Detail, Finding, Reason, Resource, Result, Translation};
use route_model::{MAX_NETWORKS, text};
use serde::{Deserialize, Serialize};

use crate::{ingress::references::References, options::Options};

/// The set of the lists that Ingresses have requested, by source.
pub(crate) const REQUESTED: Collection<(String,), bool> = Collection::new("_address-list-sources");

/// The result of loading each requested list, by source.
const LOADED: Collection<(String,), LoadedList> = Collection::new("_address-lists");

const DEFAULT_KEY: &str = "networks";

/// The unit that reads a ConfigMap and declares its pages.
#[derive(Clone, Copy)]
pub(crate) enum Loader {
    /// The current unit, such as that of a RoutePolicy, whose result many routes use.
    ThisUnit,
    /// A separate unit that [`request`] has triggered. All Ingresses share its result.
    SharedUnit,
}

/// The reference to a list, or why there is none.
type LoadedList = std::result::Result<String, ListProblem>;

/// A finding that each user of a list reports.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct ListProblem {
    reason: Reason,
    message: String,
    hint: String,
}

/// Makes a later unit load the lists that the options name.
pub(crate) fn request(translation: &mut Translation, options: &Options) {
    let denied = options.deny_list_config_map.iter().flatten();
    for source in options.allow_list_config_map.iter().chain(denied) {
        REQUESTED.insert(translation, (source,));
    }
}

/// Loads a requested list, and emits the result.
pub(crate) fn share(translation: &mut Translation, (source,): (String,)) -> Result<()> {
    let loaded = load(translation, &source)?;
    LOADED.emit(translation, (source,), &loaded);
    Ok(())
}

/// Replaces the name of each ConfigMap with the reference to its list. Returns false after a finding if one has none.
pub(crate) fn resolve(
    translation: &mut Translation,
    references: References<'_>,
    options: &mut Options,
    loader: Loader,
) -> Result<bool> {
    let allowed = options.allow_list_config_map.iter_mut();
    let denied = options.deny_list_config_map.iter_mut().flatten();
    let sources = allowed
        .map(|source| ("allow-list-config-map", source))
        .chain(denied.map(|source| ("deny-list-config-map", source)));

    let mut is_resolved = true;
    for (option, source) in sources {
        if !references.may_read_config_map(translation, option, split(source).0, source)? {
            is_resolved = false;
            continue;
        }
        let result = match loader {
            Loader::ThisUnit => load(translation, source)?,
            Loader::SharedUnit => find_shared(translation, source)?,
        };
        match result {
            Ok(reference) => *source = reference,
            Err(ListProblem { reason, message, hint }) => {
                // This is a warning, because with an error the webhook would deny this object for a fault in the
                // ConfigMap.
                let mut finding = Finding::warning(reason, format!("{option}: {message}"), &hint);
                if !translation.exists(Resource::ConfigMaps, &object_key(split(source).0))? {
                    finding = finding.with_detail(Detail::NotFound);
                }
                translation.warn_at_option(option, finding.referring_to("ConfigMap", split(source).0));
                is_resolved = false;
            }
        }
    }
    Ok(is_resolved)
}

/// Returns the ConfigMap as `NAMESPACE/NAME`, and the key.
fn split(source: &str) -> (&str, &str) {
    source.split_once(':').unwrap_or((source, DEFAULT_KEY))
}

fn object_key(config_map: &str) -> Vec<&str> {
    config_map.splitn(2, '/').collect()
}

fn find_shared(translation: &mut Translation, source: &str) -> Result<LoadedList> {
    let loaded = LOADED.first(translation, (source,))?;
    Ok(loaded.unwrap_or_else(|| {
        let message = format!("ConfigMap {} cannot be read", split(source).0);
        Err(ListProblem::new(
            Reason::UnresolvedReference,
            message,
            "see the findings of the configuration",
        ))
    }))
}

fn load(translation: &mut Translation, source: &str) -> Result<LoadedList> {
    let (config_map, key) = split(source);
    let content: Option<String> =
        translation.object_field(Resource::ConfigMaps, &object_key(config_map), &["data", key])?;
    let unresolved = |message: String, hint: &str| -> LoadedList {
        Err(ListProblem::new(Reason::UnresolvedReference, message, hint))
    };

    if !translation.exists(Resource::ConfigMaps, &object_key(config_map))? {
        let message = format!("ConfigMap {config_map} does not exist, or is not watched");
        let hint = "create it; the configuration needs `watchedResources.configmaps: {apiVersion: v1, resources: \
            configmaps, store: on-demand}`, which the Helm chart and the library gateway set";
        return Ok(unresolved(message, hint));
    }
    let Some(content) = content.as_deref() else {
        let message = format!("ConfigMap {config_map} has no text under the key {key}");
        return Ok(unresolved(
            message,
            "add the key to its data, or name another as NAME:KEY",
        ));
    };
    Ok(match parse(content) {
        Ok(networks) => Ok(super::store(translation, networks)?),
        Err(problem) => Err(ListProblem {
            message: format!("ConfigMap {config_map}, key {key}: {}", problem.message),
            ..problem
        }),
    })
}

/// Returns the networks of a text. Commas and white space separate them, and `#` starts a comment.
fn parse(content: &str) -> std::result::Result<Vec<&str>, ListProblem> {
    let content = content.trim_start_matches('\u{feff}');
    // An empty text is more likely a failed download than a wish for an empty list.
    if content.trim().is_empty() {
        let hint = "add networks, or a line that starts with # for an empty list";
        return Err(ListProblem::new(
            Reason::InvalidValue,
            "the text is empty".to_owned(),
            hint,
        ));
    }
    let mut networks = Vec::new();
    let lines = content.lines().flat_map(|line| line.split('\r'));
    for (index, line) in lines.enumerate() {
        let number = index + 1;
        let items = line.split_once('#').map_or(line, |(items, _)| items);
        let items = items
            .split(|c: char| c == ',' || c.is_whitespace())
            .filter(|item| !item.is_empty());
        for (position, item) in (1_usize..).zip(items) {
            if !text::is_network(item) {
                // Whoever reads the finding may have no access to the ConfigMap.
                let message = format!("line {number}, item {position} is not an IP address or network");
                return Err(ListProblem::new(Reason::InvalidValue, message, "fix the ConfigMap"));
            }
            if networks.len() == MAX_NETWORKS {
                let message = format!("line {number} exceeds the limit of {MAX_NETWORKS} networks");
                return Err(ListProblem::new(
                    Reason::LimitExceeded,
                    message,
                    "merge or remove some networks",
                ));
            }
            networks.push(item);
        }
    }
    Ok(networks)
}

impl ListProblem {
    fn new(reason: Reason, message: String, hint: &str) -> Self {
        Self {
            reason,
            message,
            hint: hint.to_owned(),
        }
    }
}
