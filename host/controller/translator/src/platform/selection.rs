//! Selects the platform policies of a route.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Mode, NAMESPACE, OPTIONS, POLICIES, PlatformPolicy, label};
use crate::{
    options::Options,
    policies::{RESTRICTS_ACCESS, merge},
    selectors::namespace_labels,
    translation::{Collection, Metadata, Result, Translation, policies::Level},
};

/// The policies whose `namespace_selector` matches, by namespace. A route reads this instead of the labels, so that
/// other labels render nothing again.
const MATCHED_SELECTORS: Collection<(String,), Vec<String>> = Collection::new("_platform-namespaces");

/// Each enforced policy with a check needs its own rules in the frontend.
const MAX_ENFORCED: usize = 8;

/// The names of the policies that select a route, in the order of the setting.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Selection {
    /// Later ones win.
    pub(crate) defaults: Vec<String>,
    /// The outermost is first.
    pub(crate) enforced: Vec<String>,
    /// Why the route must be closed.
    pub(crate) problem: Option<String>,
}

/// The policies that can select the routes of one namespace.
#[derive(Default)]
pub(super) struct NamespacePolicies<'a> {
    pub(super) selected: Vec<&'a PlatformPolicy>,
    /// Those that need the labels of a Namespace which is unknown.
    undecided: Vec<&'a PlatformPolicy>,
}

#[derive(Deserialize)]
pub(crate) struct Namespace {
    metadata: Metadata,
}

pub(crate) fn publish_namespace(translation: &mut Translation, Namespace { metadata }: Namespace) -> Result<()> {
    let labels = namespace_labels(&metadata.name, metadata.labels);

    let mut matched = Vec::new();
    for policy in &*POLICIES.get(translation)? {
        let selector = policy.namespace_selector.as_ref();
        if selector.is_some_and(|selector| selector.matches(&labels)) {
            matched.push(policy.name.clone());
        }
    }
    MATCHED_SELECTORS.emit(translation, (&metadata.name,), &matched);
    Ok(())
}

pub(super) fn for_namespace<'a>(
    translation: &mut Translation,
    policies: &'a [PlatformPolicy],
    namespace: &str,
) -> Result<NamespacePolicies<'a>> {
    let named: Vec<_> = policies.iter().filter(|policy| policy.names(namespace)).collect();
    let mut matched = None;
    if named.iter().any(|policy| policy.namespace_selector.is_some()) {
        matched = MATCHED_SELECTORS.first_shared(translation, (namespace,))?;
    }

    let mut found = NamespacePolicies::default();
    for policy in named {
        match &matched {
            _ if policy.namespace_selector.is_none() => found.selected.push(policy),
            Some(matched) if matched.contains(&policy.name) => found.selected.push(policy),
            Some(_) => {}
            None => found.undecided.push(policy),
        }
    }
    Ok(found)
}

// === impl PlatformPolicy ===

impl PlatformPolicy {
    fn names(&self, namespace: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(start) => namespace.starts_with(start),
            None => pattern == namespace,
        };
        self.namespaces.as_ref().is_none_or(|names| names.iter().any(matches))
            && !self.excluded_namespaces.iter().any(matches)
    }

    fn selects_route(&self, labels: &Value) -> bool {
        let selector = self.route_selector.as_ref();
        selector.is_none_or(|selector| selector.matches(labels))
    }
}

// === impl Selection ===

impl Selection {
    /// `labels` are those of the object that declares the route.
    pub(crate) fn read(translation: &mut Translation, namespace: &str, labels: &Value) -> Result<Self> {
        let policies = POLICIES.get(translation)?;
        let NamespacePolicies { selected, undecided } = for_namespace(translation, &policies, namespace)?;

        let mut selection = Self::default();
        for policy in selected.into_iter().filter(|policy| policy.selects_route(labels)) {
            match policy.mode {
                Mode::Default => selection.defaults.push(policy.name.clone()),
                Mode::Enforced => selection.enforced.push(policy.name.clone()),
            }
        }
        if selection.enforced.len() > MAX_ENFORCED {
            selection.problem = Some(format!(
                "more than {MAX_ENFORCED} enforced platform policies select the namespace {namespace}; combine some"
            ));
        }

        // The watch of Namespaces can be behind that of the routes.
        for policy in undecided.into_iter().filter(|policy| policy.selects_route(labels)) {
            let restricts = RESTRICTS_ACCESS.first(translation, (NAMESPACE, &policy.name))?;
            if policy.mode == Mode::Enforced || restricts != Some(false) {
                selection.problem = Some(format!(
                    "{} selects by the labels of the Namespace {namespace}, which is unknown; add its manifest",
                    label(&policy.name)
                ));
            }
        }
        Ok(selection)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.defaults.is_empty() && self.enforced.is_empty() && self.problem.is_none()
    }

    /// Returns one level for each enforced policy.
    pub(crate) fn outer_levels(&self) -> Vec<Level> {
        let level = |name| Level::from_scopes(NAMESPACE, std::slice::from_ref(name));
        self.enforced.iter().map(level).collect()
    }

    pub(crate) fn default_level(&self) -> Level {
        Level::from_scopes(NAMESPACE, &self.defaults)
    }

    /// Returns the merged options of the defaults, whose references an Ingress resolves together with its own.
    pub(crate) fn default_options(&self, translation: &mut Translation) -> Result<Options> {
        let mut all = Vec::new();
        for name in &self.defaults {
            all.extend(OPTIONS.first(translation, (name,))?);
        }
        Ok(merge::merge_options(all))
    }

    /// Returns the name and the options of each enforced policy.
    pub(crate) fn enforced_options(&self, translation: &mut Translation) -> Result<Vec<(String, Options)>> {
        let mut all = Vec::new();
        for name in &self.enforced {
            all.push((name.clone(), OPTIONS.first(translation, (name,))?.unwrap_or_default()));
        }
        Ok(all)
    }
}
