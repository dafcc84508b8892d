//! Marks: the settings that ingress-nginx applies to a whole host if one Ingress has them. Here, they apply to all
//! Ingresses for that host in the same namespace.
//!
//! Each mark is a key of the collection `ingress-host-marks`. An Ingress reads only the keys and the oldest value, so
//! that its cost does not grow with the number of Ingresses on the host.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Collection, Finding, KeyPart, Metadata, Reason, Result, Translation};
use route_model::Block;
use serde::{Deserialize, Serialize};

use super::{Spec, parent_wildcard};
use crate::options::{OptionMap, Options, is_on};

/// The options that each mark shares, by namespace, host and mark.
const MARKS: Collection<(String, String, HostMark), Options> = Collection::new("ingress-host-marks");

const SERVER_OPTIONS: [&str; 4] = [
    "server-block",
    "server-block-closes",
    "underscores-in-headers",
    "backend-server-header",
];

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum HostMark {
    Regex,
    Tls,
    Server,
    AppRoot,
}

impl KeyPart<Self> for HostMark {}

/// The marks of an Ingress's hosts and of their wildcards.
#[derive(Default)]
pub(super) struct HostMarks {
    namespace: String,
    by_host: BTreeMap<String, Vec<HostMark>>,
}

/// Emits the marks of an Ingress. `own` has its options without the defaults.
pub(super) fn publish(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    options: &Options,
    own: &Options,
    annotations: &OptionMap,
) {
    let is_native_regex = annotations.contains_key("haptic.rs/use-regex");
    let marks = [
        (HostMark::Tls, spec.has_tls(), &[][..]),
        (
            HostMark::Regex,
            is_on(options.like_nginx) && is_on(options.use_regex) && !is_native_regex,
            &[],
        ),
        (HostMark::Server, own.server_block.is_some(), &SERVER_OPTIONS),
        (
            HostMark::AppRoot,
            is_on(options.like_nginx) && own.app_root.is_some(),
            &["app-root"],
        ),
    ];
    for (mark, _, names) in marks.into_iter().filter(|(_, applies, _)| *applies) {
        let shared = options.only(|name| names.contains(&name));
        for host in spec.served_hosts() {
            MARKS.emit(translation, (&metadata.namespace, host, mark), &shared);
        }
    }
}

impl HostMarks {
    pub(super) fn read(translation: &mut Translation, namespace: &str, spec: &Spec) -> Result<Self> {
        let names = spec.hosts().flat_map(|host| [host.to_owned(), parent_wildcard(host)]);
        let mut by_host = BTreeMap::new();
        for name in names.collect::<BTreeSet<_>>() {
            let keys = MARKS.keys(translation, (namespace, &name))?;
            by_host.insert(name, keys.into_iter().map(|(_, _, mark)| mark).collect());
        }

        Ok(Self {
            namespace: namespace.to_owned(),
            by_host,
        })
    }

    pub(super) fn is_regex(&self, host: &str) -> bool {
        self.has(host, HostMark::Regex)
    }

    pub(super) fn has_snippet(&self, host: Option<&str>) -> bool {
        host.is_some_and(|host| self.has(host, HostMark::Server))
    }

    /// Returns whether an Ingress with a rule for the host or its wildcard has `spec.tls`.
    pub(super) fn has_tls(&self, host: &str) -> bool {
        self.has(host, HostMark::Tls) || self.has(&parent_wildcard(host), HostMark::Tls)
    }

    /// Returns the options with the host's server snippet and `app-root`, or `None` if the host has neither.
    pub(super) fn apply(&self, translation: &mut Translation, host: &str, own: &Options) -> Result<Option<Options>> {
        let mut shared = Vec::new();
        for mark in [HostMark::Server, HostMark::AppRoot] {
            if self.has(host, mark) {
                shared.push(
                    MARKS
                        .first(translation, (&self.namespace, host, mark))?
                        .unwrap_or_default(),
                );
            }
        }
        if shared.iter().all(Options::is_empty) {
            return Ok(None);
        }

        let mut options = own.clone();
        for mark_options in shared {
            options.overlay(mark_options);
        }

        if own.app_root.is_some() && own.app_root != options.app_root {
            let message = format!("app-root has no effect on host {host}, because another Ingress sets it");
            translation.warn(&Finding::warning(
                Reason::IgnoredAnnotation,
                message,
                "set it on one Ingress",
            ));
        }
        if is_on(options.server_block_closes) {
            let message = format!("the server snippet for host {host} may restrict access, and is not translated");
            let hint = "fix the findings of the oldest Ingress with a server snippet for this host";
            translation.warn(&Finding::warning(Reason::UntranslatedSnippet, message, hint));
        }

        if let Some(block) = options.server_block.take() {
            options.server_block = combine(translation, host, block, own.server_block.clone().unwrap_or_default());
            options.server_block_closes = options
                .server_block_closes
                .or(options.server_block.is_none().then_some(true));
        }
        Ok(Some(options))
    }

    fn has(&self, host: &str, mark: HostMark) -> bool {
        self.by_host.get(host).is_some_and(|marks| marks.contains(&mark))
    }
}

/// Returns the server snippet for an Ingress's paths, or `None` if they must be closed. ingress-nginx uses only the
/// `oldest` of a host, but a restriction in the Ingress's `own` must hold too.
fn combine(translation: &mut Translation, host: &str, oldest: Block, own: Block) -> Option<Block> {
    let joined = |mut first: Block, second: &Block| {
        first.append(second.clone());
        first
    };
    let both = joined(oldest.clone(), &own);
    let hint = "merge the two snippets";
    if both == oldest {
        Some(oldest)
    } else if !own.may_deny() {
        let message = format!("the server snippet is skipped, because an older Ingress has one for host {host}");
        translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, hint));
        Some(oldest)
    } else if !oldest.would_shadow(&own) {
        Some(both)
    } else if !own.would_shadow(&oldest) {
        Some(joined(own, &oldest))
    } else {
        let message =
            format!("the server snippet and that of an older Ingress for host {host} cannot both be enforced");
        translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
        None
    }
}
