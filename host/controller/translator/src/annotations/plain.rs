//! The options that apply to all backends of an Ingress. An Ingress that has no others keeps its plain routes, and
//! these options alone do not change the names of its backends.

use route_options::OptionName;
use serde::{Deserialize, Serialize};

use super::{fields::annotation_key, spellings::with_unit};
use crate::{
    backends::Backend,
    options::{HttpsRedirect, OptionMap, Options, is_on},
    translation::to_text,
};

const NAMES: [&str; 9] = [
    "backend-snippet",
    "check",
    "hsts",
    "https-redirect",
    "load-balance",
    "request-header",
    "timeout-connect",
    "timeout-server",
    "tls-passthrough",
];

/// The plain options from an Ingress's native keys, and those defaults that become rules of its backends.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct PlainOptions {
    backend_snippet: Option<String>,
    /// Whether the snippet is from the Ingress or its policies, and not from the operator.
    has_own_snippet: bool,
    check: Option<bool>,
    hsts: Option<String>,
    https_redirect: Option<HttpsRedirect>,
    load_balance: Option<String>,
    request_header: Option<String>,
    timeout_connect: Option<String>,
    timeout_server: Option<String>,
    tls_passthrough: Option<bool>,
}

pub(super) fn is_plain(option: &str) -> bool {
    NAMES.contains(&option)
}

impl PlainOptions {
    pub(super) fn from_native(options: &Options, annotations: &OptionMap) -> Self {
        let mut backend_snippet = options.backend_snippet.clone();
        // The name of a backend has a digest of the text, including its outer white space.
        if let Some(snippet) = &mut backend_snippet
            && let Some(written) = annotations.get(&annotation_key(OptionName::BackendSnippet))
        {
            *snippet = to_text(written);
        }

        Self {
            has_own_snippet: backend_snippet.is_some(),
            backend_snippet,
            check: options.check,
            hsts: options.hsts.clone(),
            https_redirect: options.https_redirect,
            load_balance: options.load_balance.clone(),
            request_header: options.request_header.clone(),
            timeout_connect: options.timeout_connect.clone(),
            timeout_server: options.timeout_server.clone(),
            tls_passthrough: options.tls_passthrough,
        }
    }

    /// Adds the defaults that become rules. The others apply through the targets and the variants of the backends.
    pub(super) fn add_defaults(&mut self, defaults: &Options) {
        for (own, default) in [
            (&mut self.backend_snippet, &defaults.backend_snippet),
            (&mut self.request_header, &defaults.request_header),
            (&mut self.timeout_connect, &defaults.timeout_connect),
            (&mut self.timeout_server, &defaults.timeout_server),
        ] {
            if own.is_none() {
                own.clone_from(default);
            }
        }
    }

    /// Replaces each option that `winner` sets.
    pub(super) fn overlay(&mut self, winner: &Options) {
        let mut options = self.to_options();
        options.overlay(winner.clone());
        *self = Self {
            has_own_snippet: self.has_own_snippet,
            ..Self::from_native(&options, &OptionMap::new())
        };
    }

    pub(crate) fn snippet(&self) -> Option<&str> {
        self.backend_snippet.as_deref()
    }

    pub(crate) fn has_own_snippet(&self) -> bool {
        self.has_own_snippet
    }

    pub(crate) fn has_passthrough(&self) -> bool {
        is_on(self.tls_passthrough)
    }

    pub(crate) fn to_options(&self) -> Options {
        Options {
            backend_snippet: self.backend_snippet.clone(),
            check: self.check,
            hsts: self.hsts.clone(),
            https_redirect: self.https_redirect,
            load_balance: self.load_balance.clone(),
            request_header: self.request_header.clone(),
            timeout_connect: self.timeout_connect.clone(),
            timeout_server: self.timeout_server.clone(),
            tls_passthrough: self.tls_passthrough,
            ..Options::default()
        }
    }

    /// Returns the settings that all backends of the Ingress have.
    pub(crate) fn to_backend(&self) -> Backend {
        let mut backend = Backend {
            balance: self.load_balance.clone(),
            ..Backend::default()
        };
        if let Some(redirect) = self.https_redirect {
            let is_enabled = redirect != HttpsRedirect::Never;
            backend
                .policy
                .insert("redirect".to_owned(), is_enabled.to_string().into());
        }
        if let Some(hsts) = &self.hsts {
            backend.policy.insert("hsts".to_owned(), hsts.as_str().into());
        }
        if is_on(self.check) {
            backend.keywords.insert("check".to_owned(), true.into());
        }

        let rules = Options {
            timeout_server: self
                .timeout_server
                .as_deref()
                .map(|time| with_unit("timeout-server", time)),
            timeout_connect: self
                .timeout_connect
                .as_deref()
                .map(|time| with_unit("timeout-connect", time)),
            request_header: self.request_header.clone(),
            backend_snippet: self.backend_snippet.clone(),
            ..Options::default()
        };
        if !rules.is_empty() {
            backend.rules = Some(Box::new(rules));
        }
        backend
    }
}
