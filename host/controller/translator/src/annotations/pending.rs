//! The lookups that only some annotations need.

use std::collections::BTreeMap;

use crate::translation::{Query, Result, Translation, parse};
use serde_json::{Value, json};

use super::{AnnotationInput, nginx_snippets::Snippet};
use crate::ingress::{Path, ServiceRef, Spec};

/// The lookups that the first pass over the annotations has found to be necessary.
#[derive(Default, PartialEq)]
pub(super) struct PendingLookups {
    /// The nginx snippets to translate, by context.
    pub(super) snippets: BTreeMap<&'static str, String>,
    /// The path whose Service is oauth2-proxy.
    pub(super) oauth_path: Option<String>,
    /// The entries of the setting `annotation_forms` that findings quote.
    pub(super) forms: Vec<String>,
    /// The YAML texts to parse, by their key.
    pub(super) documents: BTreeMap<String, String>,
    /// The patterns and texts to match with Unicode support.
    pub(super) matches: Vec<[String; 2]>,
}

#[derive(Default)]
pub(super) struct LookupResults {
    pub(super) snippets: BTreeMap<&'static str, Snippet>,
    /// The variables that the snippets define.
    pub(super) variables: Vec<String>,
    pub(super) oauth_service: Option<ServiceRef>,
    pub(super) forms: Value,
    pub(super) documents: Value,
    /// The patterns and texts that match.
    pub(super) matches: Vec<[String; 2]>,
}

impl PendingLookups {
    pub(super) fn resolve(self, translation: &mut Translation, input: &AnnotationInput) -> Result<LookupResults> {
        let form = |name: String| {
            (
                name.clone(),
                translation.value(Query::setting("annotation_forms").field(&[&name])),
            )
        };
        let mut resolved = LookupResults {
            forms: self.forms.into_iter().map(form).collect(),
            matches: self.matches,
            ..LookupResults::default()
        };
        for (key, text) in &self.documents {
            resolved.documents[key] = translation.value(Query::yaml(&format!("annotation {key}"), text));
        }
        resolved
            .matches
            .retain(|[pattern, text]| translation.value(Query::filter("regex_match", json!([text, pattern]))) == true);
        if let Some(path) = &self.oauth_path {
            // Only a Service in the Ingress's namespace may authenticate its clients.
            let others: Vec<Value> =
                translation.get(Query::objects("ingresses", &[&input.namespace]).field(&["spec"]))?;
            let in_others = || others.iter().find_map(|spec| service_at(&Spec::parse(spec)?, path));
            resolved.oauth_service = service_at(&input.spec, path).or_else(in_others);
        }
        // A snippet may use the variables of the others.
        let mut variables = Vec::new();
        for (context, text) in &self.snippets {
            let query = Query::filter("nginx_snippet", json!([text, context])).field(&["variables"]);
            variables.extend(translation.get::<Vec<String>>(query)?);
        }
        for (context, text) in self.snippets {
            let snippet = translation.value(Query::filter("nginx_snippet", json!([text, context, variables])));
            resolved
                .snippets
                .extend(parse::<Option<Snippet>>(&snippet)?.map(|snippet| (context, snippet)));
        }
        Ok(LookupResults { variables, ..resolved })
    }
}

fn service_at(spec: &Spec, wanted: &str) -> Option<ServiceRef> {
    let is_wanted = |path: &&Path| path.written().unwrap_or_default().trim_end_matches('/') == wanted;
    spec.paths()
        .filter(is_wanted)
        .find_map(|path| ServiceRef::parse(&path.backend))
}
