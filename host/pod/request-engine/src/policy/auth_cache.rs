//! Decides which requests share a response of the authentication service, and for how long.

use std::{rc::Rc, time::Duration};

use bstr::ByteSlice as _;
use route_model::{AuthCacheSettings, ExternalAuth};
use sha2::{Digest as _, Sha256};

use super::{PolicyEvaluation, PolicyResult};
use crate::{Subresponse, auth_cache::AuthCacheKey};

/// These headers are part of every key, so a key that omits one cannot admit another client.
const CREDENTIALS: [&str; 2] = ["authorization", "cookie"];

impl<'a> PolicyEvaluation<'a> {
    /// Returns a response that is still valid, or else the result of `call`.
    pub(super) fn with_auth_cache(
        &mut self,
        auth: &'a ExternalAuth,
        call: impl FnOnce(&mut Self) -> PolicyResult<Option<Rc<Subresponse>>>,
    ) -> PolicyResult<Option<Rc<Subresponse>>> {
        let Some(settings) = auth.cache() else {
            return call(self);
        };
        let Some(key) = self.auth_cache_key(auth, settings)? else {
            return call(self);
        };
        if let Some(response) = self.environment.cached_response(self.tenant(), &key)? {
            return Ok(Some(response));
        }

        let response = call(self)?;
        if let Some(response) = &response
            && let Some(lifetime) = lifetime(response, settings)
        {
            self.environment.cache_response(self.tenant(), key, response, lifetime);
        }
        Ok(response)
    }

    /// Returns `None` if the route's key is empty, because it then tells no clients apart.
    fn auth_cache_key(
        &mut self,
        auth: &ExternalAuth,
        settings: AuthCacheSettings<'_>,
    ) -> PolicyResult<Option<AuthCacheKey>> {
        let own_key = self.expand(settings.key)?;
        if own_key.is_empty() {
            return Ok(None);
        }

        let mut digest = Sha256::new();
        let mut add = |part: &[u8]| {
            digest.update(part.len().to_le_bytes());
            digest.update(part);
        };
        add(&own_key);
        for name in CREDENTIALS {
            add(&self.headers.joined(name).unwrap_or_default());
        }
        for part in self.identity_parts()? {
            add(&part);
        }

        // The route, its policies as they are now, and the level that asks.
        let request = self.request;
        add(request.route.as_bytes());
        add(request.parameters.as_bytes());
        add(request.host);
        add(self.scheme());
        add(&self.entered.to_le_bytes());
        if !self.target.model.policy.names_its_route() {
            add(self.raw_path());
        }

        add(&self.expand(&auth.destination.path)?);
        add(&self.expand(&auth.destination.host)?);
        Ok(Some(digest.finalize().into()))
    }
}

/// Returns `None` if the response is for this request alone.
fn lifetime(response: &Subresponse, settings: AuthCacheSettings<'_>) -> Option<Duration> {
    let configured = settings.lifetime(response.status)?;
    if items(response, "set-cookie").next().is_some() {
        return None;
    }

    let is_in_key = |name: &[u8]| name == b"accept-encoding" || CREDENTIALS.iter().any(|own| own.as_bytes() == name);
    if !items(response, "vary").all(|name| is_in_key(&name)) {
        return None;
    }

    let mut max_age = None;
    for directive in items(response, "cache-control") {
        let (name, value) = directive.split_once_str("=").unwrap_or((&directive, b""));
        match name {
            b"no-store" | b"no-cache" | b"private" => return None,
            b"max-age" | b"s-maxage" => {
                let age = Duration::from_secs(value.to_str().ok()?.parse().ok()?);
                max_age = Some(age.min(max_age.unwrap_or(configured)));
            }
            _ => {}
        }
    }

    // The engine has no calendar to compare `Expires` with.
    if max_age.is_none() && items(response, "expires").next().is_some() {
        return None;
    }
    Some(max_age.unwrap_or(configured))
}

/// Returns the comma-separated items of a header, in lower case.
fn items(response: &Subresponse, name: &str) -> impl Iterator<Item = Vec<u8>> {
    let fields = response.headers.iter().filter(move |(own, _)| own == name.as_bytes());
    let items = fields.flat_map(|(_, value)| value.split_str(","));
    items.map(|item| item.trim_ascii().to_ascii_lowercase())
}
