//! Stands in for the Secrets and Services that were not read, so that their absence closes no route in the preview.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::{Finding, FindingCode};
use haptic_store::RawObject;
use serde_json::{Value, json};

use super::{
    findings::{CLOSED, referenced},
    input::MigrationInput,
    objects::{object, qualified_name, split_name},
};

const KINDS: [&str; 2] = ["Secret", "Service"];

pub(crate) struct Placeholders {
    /// The kinds that were not read.
    kinds: Vec<&'static str>,
    /// The objects of the input, by their kind and `NAMESPACE/NAME`.
    known: BTreeSet<(&'static str, String)>,
    /// The `data` of every Secret: a certificate, a CA, a user in both formats, and an OIDC client's secret.
    secret_data: Value,
    secrets: BTreeSet<String>,
    /// The Services with the names or numbers of their ports.
    services: BTreeMap<String, BTreeSet<String>>,
}

// === impl Placeholders ===

impl Placeholders {
    pub(crate) fn new(input: &MigrationInput) -> anyhow::Result<Self> {
        let issued = rcgen::generate_simple_self_signed(["placeholder.invalid".to_owned()])
            .context("generating a placeholder certificate")?;
        let certificate = issued.cert.pem();
        let key = issued.signing_key.serialize_pem();
        let entries = [
            ("tls.crt", &*certificate),
            ("tls.key", &*key),
            ("ca.crt", &*certificate),
            ("auth", "user:{PLAIN}placeholder"),
            ("user", "{PLAIN}placeholder"),
            ("client-secret", "{PLAIN}placeholder"),
        ];
        Ok(Self {
            kinds: KINDS.into_iter().filter(|kind| input.is_unread(kind)).collect(),
            known: KINDS
                .into_iter()
                .flat_map(|kind| {
                    input
                        .objects_by_kind(kind)
                        .map(move |object| (kind, qualified_name(object)))
                })
                .collect(),
            secret_data: entries
                .into_iter()
                .map(|(name, text)| (name, BASE64_STANDARD.encode(text)))
                .collect(),
            secrets: BTreeSet::new(),
            services: BTreeMap::new(),
        })
    }

    /// Also creates placeholders for the missing objects of a kind that the input has in part.
    pub(crate) fn cover_partial_input(&mut self) {
        self.kinds = KINDS.to_vec();
    }

    /// Returns the `NAMESPACE/NAME` of each Secret that has a placeholder.
    pub(crate) fn secrets(&self) -> &BTreeSet<String> {
        &self.secrets
    }

    /// Removes the findings about references that cannot be checked, and adds placeholders for them. Returns whether
    /// any is new, in which case another render is needed.
    pub(crate) fn add_missing(&mut self, findings: &mut Vec<Finding>) -> bool {
        let closed: BTreeSet<_> = findings
            .iter()
            .filter(|finding| finding.reason() == CLOSED)
            .map(|finding| finding.object.clone())
            .collect();
        let mut is_changed = false;
        findings.retain(|finding| {
            let reference = self
                .kinds
                .iter()
                .find_map(|kind| Some((*kind, referenced(finding, kind)?)));
            let reference = reference.filter(|(kind, name)| !self.known.contains(&(*kind, name.clone())));
            match reference.filter(|_| finding.code == FindingCode::UnresolvedReference) {
                None => return true,
                Some(("Secret", name)) => is_changed |= self.secrets.insert(name),
                // A missing Service matters only if it authenticates the requests.
                Some((_, name)) if closed.contains(&finding.object) => {
                    let port = finding
                        .reference
                        .as_ref()
                        .and_then(|reference| reference.port.as_deref());
                    let ports = self.services.entry(name).or_default();
                    is_changed |= ports.insert(port.unwrap_or("80").to_owned());
                }
                Some(_) => {}
            }
            false
        });
        is_changed
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = Arc<RawObject>> {
        let secrets = self
            .secrets
            .iter()
            .map(|name| ("Secret", name, "data", self.secret_data.clone()));
        let services = self.services.iter().map(|(name, ports)| {
            let port = |(text, spare): (&String, u16)| match text.parse::<u16>() {
                Ok(number) => json!({ "port": number }),
                Err(_) => json!({ "name": text, "port": spare }),
            };
            (
                "Service",
                name,
                "spec",
                json!({ "ports": ports.iter().zip(1..).map(port).collect::<Value>() }),
            )
        });
        secrets.chain(services).filter_map(|(kind, name, field, content)| {
            let (namespace, name) = split_name(name)?;
            let metadata = json!({ "namespace": namespace, "name": name });
            object(&json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, field: content }))
        })
    }
}
