//! The policy of a target, which is JSON in its text. The order of the fields is part of that text.

mod access;
mod auth_cache;
mod traffic;

use serde::{Deserialize, Serialize};

pub(crate) use self::access::Condition;
pub use self::{
    access::{AccessControl, AddressAction, ApiKey, BasicAuth, ClientCertificate, ExternalAuth, Limits},
    auth_cache::AuthCacheSettings,
    traffic::{Affinity, Canary, Destination, ErrorPages, FixedResponse, Replacement, Replacements},
};
use crate::{Block, Header, ListReference, Rule, text};

/// What a target does with a request, besides its [`Filters`](crate::Filters).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Policy {
    /// The access control of enclosing objects, the outermost first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub guards: Vec<AccessControl>,
    /// Address lists in order. The first list that contains the client allows or denies it. Each list is `all`,
    /// comma-separated networks, or a [`ListReference`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub addresses: Vec<(AddressAction, String)>,
    /// The request header from which the client's address is read. Without `trusted_proxies`, any peer can set it. With
    /// them, the default is `X-Forwarded-For`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address_header: Option<String>,
    /// The comma-separated networks of the proxies that may supply the client's address and `X-Forwarded-Proto`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trusted_proxies: Option<String>,
    /// A password check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub basic: Option<BasicAuth>,
    /// An API key check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub api_key: Option<ApiKey>,
    /// An authentication service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub auth: Option<ExternalAuth>,
    /// A client certificate check, which `satisfy_any` does not affect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub certificate: Option<ClientCertificate>,
    /// Whether one of `addresses`, `basic`, `api_key` and `auth` is enough.
    #[serde(default, skip_serializing_if = "is_default")]
    pub satisfy_any: bool,
    /// The limits of one client.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: Option<Limits>,
    /// The bytes per second of a response, or 0 for no limit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bandwidth: u64,
    /// The directives of an nginx server snippet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub server: Block,
    /// The directives of an nginx configuration snippet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub location: Block,
    /// The rules that options produce, such as a redirect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rules: Vec<Rule>,
    /// The route's path pattern. The engine matches it again on the decoded path to set `$1` to `$9`, and responds with
    /// 400 if it does not match.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pattern: Option<String>,
    /// The route's own path, or the literal start of its pattern. It is set only with snippets. A prefix `location` of
    /// `server` must be at least this long to win over the route, and a rewritten path that no longer starts with it
    /// has left the route.
    #[serde(default, skip_serializing_if = "is_default")]
    pub path: Option<String>,
    /// Rewrites of the path, in order. If a pattern matches, its text replaces the whole path.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replace_path: Vec<Replacement>,
    /// Whether only the first matching item of `replace_path` applies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replace_once: bool,
    /// Whether the backend gets the path as the client sent it, instead of the normalized one. The engine ignores this
    /// for a spelling that could bypass access control.
    #[serde(default, skip_serializing_if = "is_default")]
    pub preserve_path: bool,
    /// The response that HAProxy sends in place of the backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fixed_response: Option<FixedResponse>,
    /// The request headers to set. A value may contain variables, and an empty one removes the header.
    #[serde(default, skip_serializing_if = "is_default")]
    pub request: Vec<Header>,
    /// The edits of response headers: the operation (`set`, `add`, `always` or `hide`), the name and the value.
    #[serde(default, skip_serializing_if = "is_default")]
    pub response: Vec<[String; 3]>,
    /// The edits of redirects and cookies in a response.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replace: Option<Replacements>,
    /// A second backend for some of the requests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub canary: Option<Canary>,
    /// A cookie that keeps a client on one server.
    #[serde(default, skip_serializing_if = "is_default")]
    pub affinity: Option<Affinity>,
    /// The text whose hash selects the server. It may contain variables.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hash: Option<String>,
    /// The host, path and body of mirrored requests. The filter `mirror` selects the backend and the share of requests,
    /// and nothing is mirrored without it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mirror: Option<Destination>,
    /// The source of error pages.
    #[serde(default, skip_serializing_if = "is_default")]
    pub errors: Option<ErrorPages>,
    /// Whether requests are omitted from the access log.
    #[serde(default, skip_serializing_if = "is_default")]
    pub silent: bool,
    /// The names and values of nginx variables that are constant for the route.
    #[serde(default, skip_serializing_if = "is_default")]
    pub variables: Vec<[String; 2]>,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

// === impl Policy ===

impl Policy {
    /// Returns the policy that admits no client.
    pub fn deny_all() -> Self {
        Self {
            addresses: vec![(AddressAction::Deny, "all".to_owned())],
            ..Self::default()
        }
    }

    /// Returns whether the policy has no effect. Empty items of `guards` do not count, because they only record the
    /// level at which checks run.
    pub fn is_empty(&self) -> bool {
        *self
            == Self {
                guards: vec![AccessControl::default(); self.guards.len()],
                ..Self::default()
            }
    }

    /// Returns whether the policy can deny a client. Any rule of a block might.
    pub fn restricts_access(&self) -> bool {
        self.has_condition()
            || !(is_default(&self.server) && is_default(&self.location))
            || self
                .guards
                .iter()
                .any(|access| Self::from(access.clone()).restricts_access())
    }

    /// Returns whether a field of [`AccessControl::conditions`] is set.
    fn has_condition(&self) -> bool {
        // The pattern names every field, so that a new one does not compile until it is classified here.
        let Self {
            guards: _,
            addresses,
            address_header: _,
            trusted_proxies: _,
            basic,
            api_key,
            auth,
            certificate,
            satisfy_any: _,
            limits: _,
            bandwidth: _,
            server: _,
            location: _,
            rules: _,
            pattern: _,
            path: _,
            replace_path: _,
            replace_once: _,
            preserve_path: _,
            fixed_response: _,
            request: _,
            response: _,
            replace: _,
            canary: _,
            affinity: _,
            hash: _,
            mirror: _,
            errors: _,
            silent: _,
            variables: _,
        } = self;
        !addresses.is_empty() || basic.is_some() || api_key.is_some() || auth.is_some() || certificate.is_some()
    }

    pub(crate) fn backends(&self) -> impl Iterator<Item = &str> {
        let auth = self
            .guards
            .iter()
            .flat_map(|access| &access.auth)
            .chain(&self.auth)
            .map(|auth| &auth.destination);
        let destinations = auth
            .chain(self.errors.iter().map(|errors| &errors.destination))
            .chain(&self.mirror);
        destinations
            .map(|destination| destination.backend.as_str())
            .chain(self.canary.iter().map(|canary| canary.backend.as_str()))
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        self.guards
            .iter()
            .try_for_each(|access| Self::from(access.clone()).validate())?;
        let inline = self
            .addresses
            .iter()
            .map(|(_, list)| list)
            .filter(|list| ListReference::parse(list).is_none());
        let lists = inline.chain(self.limits.iter().flat_map(|limit| &limit.exempt));
        let mut networks = lists
            .chain(&self.trusted_proxies)
            .chain(self.fixed_response.iter().flat_map(|response| &response.exempt))
            .filter(|list| *list != "all")
            .flat_map(|list| list.split(','));
        if let Some(invalid) = networks.find(|network| !text::is_network(network)) {
            return Err(format!("`{invalid}` is not an IP address or network"));
        }
        if matches!(self.addresses.last(), Some((AddressAction::Allow, list)) if list != "all") {
            return Err("`addresses` admits all other clients too; end it with [\"deny\", \"all\"]".to_owned());
        }
        let names = self
            .request
            .iter()
            .map(|[name, _]| name)
            .chain(self.response.iter().map(|[_, name, _]| name));
        let api_key_headers = self
            .api_key
            .iter()
            .flat_map(|key| key.consumer.iter().chain([&key.header]));
        if let Some(name) = names
            .chain(api_key_headers)
            .chain(&self.address_header)
            .find(|name| !text::is_token(name))
        {
            return Err(format!("`{name}` is not a header name"));
        }
        let is_response = |response: &FixedResponse| {
            (200..600).contains(&response.status) && response.content_type.iter().all(|kind| text::is_line(kind, 1024))
        };
        if !self.fixed_response.iter().all(is_response) {
            return Err("`fixed_response` needs a status from 200 to 599, and a content type of one line".to_owned());
        }
        let is_rate = |rate: &str| {
            rate.split(':')
                .map(|number| number.parse::<u64>().is_ok())
                .eq([true, true])
        };
        if !self
            .limits
            .iter()
            .flat_map(|limits| &limits.rates)
            .flat_map(|rates| rates.split(','))
            .all(is_rate)
        {
            return Err("`limits.rates` must list MICROSECONDS:BURST".to_owned());
        }
        Ok(())
    }
}

impl From<AccessControl> for Policy {
    fn from(access: AccessControl) -> Self {
        let AccessControl {
            addresses,
            address_header,
            trusted_proxies,
            basic,
            api_key,
            auth,
            certificate,
            satisfy_any,
            limits,
        } = access;
        Self {
            addresses,
            address_header,
            trusted_proxies,
            basic,
            api_key,
            auth,
            certificate,
            satisfy_any,
            limits,
            ..Self::default()
        }
    }
}

impl From<Policy> for AccessControl {
    fn from(policy: Policy) -> Self {
        let Policy {
            addresses,
            address_header,
            trusted_proxies,
            basic,
            api_key,
            auth,
            certificate,
            satisfy_any,
            limits,
            ..
        } = policy;
        Self {
            addresses,
            address_header,
            trusted_proxies,
            basic,
            api_key,
            auth,
            certificate,
            satisfy_any,
            limits,
        }
    }
}
