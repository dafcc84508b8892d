//! Reports the path patterns that lack some access control of a prefix which they name.
//!
//! The line of a prefix reports the patterns without any access control itself.

use route_model::{Match, PathType, Restrictions, Target, Winner};
use serde::{Deserialize, Serialize};
use serde_json::json;
use translation::{Finding, Query, Reason, Result, Translation, distinct};

use super::Scope;
use crate::objects::Input;

const PREFIXES: &str = "_gateway-guarded-prefixes";
const PATTERNS: &str = "_gateway-guarded-patterns";
const MAX_FINDINGS: usize = 8;

#[derive(Serialize, Deserialize)]
struct Prefix {
    route: String,
    /// The restrictions of each target.
    targets: Vec<Restrictions>,
}

#[derive(Serialize, Deserialize)]
struct Pattern {
    text: String,
    /// The pairs of a listener and a host name.
    places: Vec<[String; 2]>,
    prefixes: Vec<String>,
    targets: Vec<Restrictions>,
}

/// Compares the patterns of a route with the prefixes of all routes.
pub(crate) fn report(translation: &mut Translation, input: Input) -> Result<()> {
    let (metadata, kind) = (input.metadata()?, input.item["kind"].as_str().unwrap_or_default());
    let key = json!([resource_of(kind), metadata.namespace, metadata.name]);
    let mut messages = Vec::new();
    for pattern in translation.get::<Vec<Pattern>>(Query::collected(PATTERNS, key))? {
        for ([listener, host], path) in
            pattern.places.iter().flat_map(|it| pattern.prefixes.iter().map(move |path| (it, path)))
        {
            let prefixes: Vec<Prefix> = translation.get(Query::collected(PREFIXES, json!([listener, host, path])))?;
            messages.extend(prefixes.iter().filter_map(|prefix| pattern.conflict_with(prefix, path)));
        }
    }
    for message in distinct(messages).into_iter().take(MAX_FINDINGS) {
        let hint = "attach the prefix's policies to the pattern too, or use an exact path or a longer prefix";
        translation.warn(&Finding::warning(Reason::RouteConflict, message, hint));
    }
    Ok(())
}

fn resource_of(kind: &str) -> String {
    format!("{}s", kind.to_ascii_lowercase())
}

// === impl Scope ===

impl Scope<'_> {
    /// Emits the prefixes and the patterns of a rule with access control.
    pub(super) fn publish_restrictions(&self, translation: &mut Translation, matches: &[Match], targets: &[Target]) {
        let mut targets: Vec<_> = targets.iter().filter(|it| it.restricts_access()).map(Restrictions::of).collect();
        if targets.is_empty() {
            return;
        }
        targets.dedup();
        let places = self.group.iter().flat_map(|it| it.hosts.iter().map(|host| [it.listener.clone(), host.clone()]));
        let places: Vec<_> = places.collect();
        for matching in matches.iter().filter(|matching| matching.kind == PathType::Prefix) {
            let (stem, prefixes) = (matching.path.trim_end_matches('/'), matching.named_prefixes());
            if let Some(text) = matching.path_pattern().filter(|_| !prefixes.is_empty()) {
                let key =
                    json!([resource_of(self.route.kind), self.route.metadata.namespace, self.route.metadata.name]);
                let pattern =
                    Pattern { text: text.to_owned(), places: places.clone(), prefixes, targets: targets.clone() };
                translation.emit(PATTERNS, key, json!(pattern));
            }
            for [listener, host] in places.iter().filter(|_| !stem.is_empty()) {
                let prefix = Prefix { route: self.name.clone(), targets: targets.clone() };
                translation.emit(PREFIXES, json!([listener, host, format!("{stem}/")]), json!(prefix));
            }
        }
    }
}

// === impl Pattern ===

impl Pattern {
    fn conflict_with(&self, Prefix { route, targets }: &Prefix, path: &str) -> Option<String> {
        let winners = self.targets.iter().flat_map(|own| targets.iter().map(|other| own.against_prefix(other)));
        let (text, path) = (&self.text, path.trim_end_matches('/'));
        match winners.max()? {
            Winner::Pattern => None,
            Winner::Prefix => Some(format!(
                "the pattern {text} gets no requests under the prefix {path} of {route}, which has stricter access control"
            )),
            Winner::Neither => Some(format!(
                "the requests for the pattern {text} get 400 under the prefix {path} of {route}, because each has access \
                 control that the other lacks"
            )),
        }
    }
}
