//! The headers that carry credentials or an identity. No client and no inner level can forge or read them.

use std::{borrow::Cow, rc::Rc};

use route_model::ApiKey;

use super::{PolicyEvaluation, PolicyResult};
use crate::{
    Field, Reason, Subresponse,
    headers::{is_hop_header, is_same_name},
};

const CERTIFICATE_HEADERS: [&str; 4] = [
    "ssl-client-verify",
    "ssl-client-subject-dn",
    "ssl-client-issuer-dn",
    "ssl-client-cert",
];
/// The headers that a client's credentials and an authentication service's result may share.
const CREDENTIAL_HEADERS: [&[u8]; 3] = [b"authorization", b"proxy-authorization", b"cookie"];

#[derive(Default)]
pub(super) struct IdentityState<'a> {
    reservations: Vec<HeaderReservation<'a>>,
    /// The `Authorization` header that an outer level has taken out of the request, and the number of that level.
    pub(super) hidden_password: Option<(Vec<u8>, usize)>,
    /// The client's headers that the current level's authentication service reads, and then replaces.
    exchanged: Vec<Field>,
    /// The API keys that levels have taken out of the request, by their header.
    keys: Vec<(&'a str, Vec<u8>)>,
    pub(super) user: Vec<u8>,
    pub(super) has_verified_certificate: bool,
    /// The response of the authentication service of the first level.
    pub(super) default_response: Option<Rc<Subresponse>>,
}

/// Headers that one level controls, so that later levels cannot set them.
enum HeaderReservation<'a> {
    Name(Vec<u8>),
    /// The names that are copied from the response of an authentication service.
    Copied(&'a [String], Option<Rc<Subresponse>>),
}

/// Returns whether a list of names covers a header. A name may end with `*`. A lone `*` stands for the headers that the
/// service has returned, except those that describe its response.
fn is_copied(names: &[String], name: &[u8], is_returned: impl Fn() -> bool) -> bool {
    let has_start = |start: &str| {
        name.get(..start.len())
            .is_some_and(|own| is_same_name(own, start.as_bytes()))
    };
    let is_any = |list: &[&str]| list.iter().any(|listed| is_same_name(name, listed.as_bytes()));
    let covers = |text: &String| match text.strip_suffix('*') {
        Some("") => is_returned() && !has_start("content-") && !is_any(&["date", "server", "set-cookie"]),
        Some(start) => has_start(start),
        None => is_same_name(name, text.as_bytes()),
    };
    names.iter().any(covers) && !is_hop_header(&bstr::ByteSlice::replace(name, "_", "-"))
}

// === impl IdentityState ===

impl<'a> IdentityState<'a> {
    pub(super) fn reserve(&mut self, name: &[u8]) {
        self.reservations.push(HeaderReservation::Name(name.to_vec()));
    }

    pub(super) fn reserve_copied(&mut self, names: &'a [String], response: Option<Rc<Subresponse>>) {
        self.reservations.push(HeaderReservation::Copied(names, response));
    }

    pub(super) fn reservation_count(&self) -> usize {
        self.reservations.len()
    }

    pub(super) fn is_reserved_by_first(&self, count: usize, name: &[u8]) -> bool {
        self.reservations[..count].iter().any(|reservation| match reservation {
            HeaderReservation::Name(own) => is_same_name(own, name) && !is_hop_header(name),
            HeaderReservation::Copied(names, response) => is_copied(names, name, || {
                response
                    .iter()
                    .flat_map(|response| &response.headers)
                    .any(|(returned, _)| is_same_name(returned, name))
            }),
        })
    }

    fn is_reserved(&self, name: &[u8]) -> bool {
        self.is_reserved_by_first(self.reservations.len(), name)
    }
}

// === impl PolicyEvaluation ===

impl<'a> PolicyEvaluation<'a> {
    /// Runs first on each level, so that no variable, service or check can read its credentials or a forged identity.
    pub(super) fn hide_identity(&mut self) {
        let policy = &self.level.policy;
        if policy.basic.is_some() && self.entered < self.target.levels.len() && self.identity.hidden_password.is_none()
        {
            let is_basic = |header: &&[u8]| {
                header
                    .get(..6)
                    .is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"basic "))
            };
            if let Some(header) = self.headers.last("authorization").filter(is_basic) {
                self.identity.hidden_password = Some((header.to_vec(), self.entered));
                self.headers.remove("authorization");
            }
        }
        for name in &self.level.claim_headers {
            self.reserve_header(name);
        }
        if let Some(key) = &policy.api_key {
            self.take_key(key);
            key.consumer.iter().for_each(|name| self.headers.remove_spellings(name));
        }
        for name in CERTIFICATE_HEADERS.iter().filter(|_| policy.certificate.is_some()) {
            self.headers.remove_spellings(name);
        }
        self.identity.exchanged = self.exchanged_headers();
        self.remove_forged_headers(self.copied_names());
    }

    /// Returns the client's headers that are sent to the level's authentication service although its response may
    /// replace them. For nginx routes, that is all such headers.
    fn exchanged_headers(&self) -> Vec<Field> {
        let names = self.copied_names();
        if names.is_empty() {
            return Vec::new();
        }
        let requested = self
            .level
            .policy
            .auth
            .as_ref()
            .and_then(|auth| auth.only.as_deref())
            .unwrap_or_default();
        let is_read = |name: &[u8]| {
            CREDENTIAL_HEADERS.contains(&name)
                || requested.iter().any(|own| own.as_bytes() == name)
                || self.target.is_nginx()
        };
        let is_exchanged =
            |name: &[u8]| is_copied(names, name, || false) && !self.identity.is_reserved(name) && is_read(name);
        let fields = self.headers.iter().filter(|(name, _)| is_exchanged(name));
        fields.map(|(name, value)| (name.to_vec(), value.to_vec())).collect()
    }

    /// Runs a step with the headers that only the level's authentication service may read.
    pub(super) fn with_exchanged_headers<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> T {
        let exchanged = std::mem::take(&mut self.identity.exchanged);
        for (name, value) in &exchanged {
            self.headers.add(name, &**value);
        }
        let read_before = self.rules.read_headers.len();
        let result = step(self);
        // Reads of these headers by the `auth-snippet` do not count as reads of a forged identity.
        let read_since = self.rules.read_headers.split_off(read_before);
        let is_exchanged = |read: &[u8]| exchanged.iter().any(|(name, _)| is_same_name(name, read));
        self.rules
            .read_headers
            .extend(read_since.into_iter().filter(|(name, _)| !is_exchanged(name)));
        for (name, _) in &exchanged {
            self.headers.remove(name);
        }
        result
    }

    /// Returns the names that the level copies from its authentication service.
    pub(super) fn copied_names(&self) -> &'a [String] {
        self.level
            .policy
            .auth
            .as_ref()
            .and_then(|auth| auth.copy.as_deref())
            .unwrap_or_default()
    }

    /// Removes the client's own identity header, and keeps later authentication services from setting it.
    pub(super) fn reserve_header(&mut self, name: &str) {
        self.headers.remove_spellings(name);
        self.identity.reserve(name.as_bytes());
    }

    /// Takes an API key out of the request, and returns it. Several levels may read the same header.
    pub(super) fn take_key(&mut self, key: &'a ApiKey) -> Vec<u8> {
        if let Some((_, taken)) = self.identity.keys.iter().find(|(header, _)| *header == key.header) {
            return taken.clone();
        }
        let value = self.headers.joined(&key.header).unwrap_or_default();
        self.headers.remove_spellings(&key.header);
        self.identity.keys.push((&key.header, value.clone()));
        value
    }

    /// Returns all that tells clients apart by now: the credentials that were taken out of the request, and the
    /// identities that were established from them.
    pub(super) fn identity_parts(&mut self) -> PolicyResult<Vec<Vec<u8>>> {
        let mut certificate = Vec::new();
        if self.identity.has_verified_certificate {
            certificate.clone_from(&self.environment.tls_session()?.certificate);
        }

        let identity = &self.identity;
        let password = identity
            .hidden_password
            .as_ref()
            .map_or_default(|(header, _)| header.clone());
        let mut parts = vec![certificate, password, identity.user.clone()];
        parts.extend(identity.keys.iter().map(|(_, key)| key.clone()));
        for (name, value) in self.headers.iter().filter(|(name, _)| identity.is_reserved(name)) {
            parts.extend([name.to_vec(), value.to_vec()]);
        }
        Ok(parts)
    }

    pub(super) fn authorization(&self) -> Cow<'_, [u8]> {
        let hidden = self.identity.hidden_password.as_ref().map(|(header, _)| &header[..]);
        let exchanged = self
            .identity
            .exchanged
            .iter()
            .rfind(|(name, _)| name == b"authorization");
        let exchanged = exchanged.map(|(_, header)| &header[..]);
        hidden
            .or(exchanged)
            .or(self.headers.last("authorization"))
            .unwrap_or_default()
            .into()
    }

    /// Removes the client's own headers with the names that a service may set.
    pub(super) fn remove_forged_headers(&mut self, names: &[String]) {
        if !names.is_empty() {
            self.headers
                .remove_where(|name| is_copied(names, name, || false) && !self.identity.is_reserved(name));
        }
    }

    /// Copies headers from a service's response, except those that an earlier level has reserved.
    pub(super) fn copy_headers(&mut self, names: &[String], response: &Subresponse) -> PolicyResult {
        for (name, _) in &response.headers {
            if !is_copied(names, name, || true) || self.identity.is_reserved(name) {
                continue;
            }
            let values = response
                .headers
                .iter()
                .filter(|(other, _)| other == name)
                .map(|(_, value)| value);
            let value = bstr::join(", ", values);
            // With a lone `*`, the identity headers are known only now. Reject the request if a rule has already read a
            // different, forged value.
            if self
                .rules
                .read_headers
                .iter()
                .any(|(read, used)| is_same_name(read, name) && *used != value)
            {
                return Err(self.reply(Reason::BadRequest, 400));
            }
            self.headers.set(name, &value);
        }
        Ok(())
    }

    /// Copies further headers from the service of `default_annotations`, for an object without one of its own.
    pub(super) fn copy_default_headers(&mut self, names: &'a [String]) -> PolicyResult {
        self.remove_forged_headers(names);
        let response = self.identity.default_response.clone();
        response
            .iter()
            .try_for_each(|response| self.copy_headers(names, response))?;
        self.identity.reserve_copied(names, response);
        Ok(())
    }
}
