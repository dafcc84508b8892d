//! Access control: client certificates, address lists, passwords and API keys, and how their results combine.

use std::{net::IpAddr, rc::Rc};

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use bstr::ByteSlice as _;
use route_model::{AddressAction, ApiKey, BasicAuth, ClientCertificate, text};
use sha2::{Digest as _, Sha256};

use super::{PolicyEvaluation, PolicyExit, PolicyResult};
use crate::{
    Engine, EngineError, Environment, Field, Interrupt, MapName, Reason,
    passwords::{PasswordAttempt, PasswordVerdict, StoredHash},
    paths,
};

const MAX_PASSWORD_BYTES: usize = 256;
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// The result of one kind of access control.
pub(super) enum AccessVerdict {
    NotApplicable,
    Allow,
    Deny(Denial),
}

pub(super) struct Denial {
    pub(super) reason: Reason,
    pub(super) status: u16,
    pub(super) headers: Vec<Field>,
    pub(super) body: Option<Vec<u8>>,
}

/// A user of a Secret, and the password that the client has sent.
struct BasicCredentials {
    user: Vec<u8>,
    password: Vec<u8>,
    hash: String,
    slow_hash: Option<Rc<str>>,
}

/// Returns whether the first list that includes the client allows it.
pub(super) fn first_rule<'r>(
    engine: &Engine,
    environment: &mut dyn Environment,
    client: Option<IpAddr>,
    rules: impl Iterator<Item = (bool, &'r String)>,
) -> Result<Option<bool>, Interrupt> {
    for (is_allowed, list) in rules {
        if engine.rule_includes(environment, list, client)? {
            return Ok(Some(is_allowed));
        }
    }
    Ok(None)
}

impl AccessVerdict {
    pub(super) fn deny(reason: Reason, status: u16) -> Self {
        Self::Deny(Denial::new(reason, status))
    }
}

impl Denial {
    pub(super) fn new(reason: Reason, status: u16) -> Self {
        Self {
            reason,
            status,
            headers: Vec::new(),
            body: None,
        }
    }
}

impl PolicyEvaluation<'_> {
    /// Responds unless the current level admits the request.
    pub(super) fn enforce_access(&mut self) -> PolicyResult {
        let policy = &self.level.policy;
        self.remove_forged_headers(self.copied_names());
        let consumer_header = policy.api_key.as_ref().and_then(|key| key.consumer.as_deref());
        if let Some(name) = consumer_header {
            self.reserve_header(name);
        }
        if policy.auth.is_some() || policy.certificate.is_some() || consumer_header.is_some() {
            // A proxy behind this one would drop the identity headers that a client lists here.
            self.headers
                .set("connection", if self.headers.has("upgrade") { b"upgrade" } else { b"" });
        }
        let mut denied: Option<Denial> = None;
        for check in [
            Self::check_addresses,
            Self::check_password,
            Self::check_api_key,
            Self::check_external_auth,
        ] {
            match check(self)? {
                AccessVerdict::Allow if policy.satisfy_any => {
                    denied = None;
                    break;
                }
                AccessVerdict::Allow | AccessVerdict::NotApplicable => {}
                AccessVerdict::Deny(denial) if !policy.satisfy_any => return Err(self.deny(denial)),
                // A challenge lets the client try again, so it wins over other denials.
                AccessVerdict::Deny(denial) => {
                    let is_challenge = |challenge: &Denial| {
                        challenge.status == 401 && (!challenge.headers.is_empty() || denial.headers.is_empty())
                    };
                    denied = denied.filter(is_challenge).or(Some(denial));
                }
            }
        }
        if let Some(denial) = denied {
            return Err(self.deny(denial));
        }
        if policy.auth.is_some() {
            self.identity
                .reserve_copied(self.copied_names(), self.rules.auth_response.clone());
        }
        Ok(())
    }

    fn deny(&mut self, denial: Denial) -> PolicyExit {
        let signin = self.level.policy.auth.as_ref().and_then(|auth| auth.signin.as_deref());
        match signin.filter(|_| denial.status == 401).map(|url| self.expand(url)) {
            Some(Ok(url)) => self.redirect(denial.reason, 302, &url),
            Some(Err(stop)) => stop,
            None => self.reply_with(denial.reason, denial.status, denial.headers, denial.body),
        }
    }

    fn check_addresses(&mut self) -> PolicyResult<AccessVerdict> {
        let engine = self.engine;
        let client = self.client;
        let snippet_rules = self
            .rules
            .blocks
            .iter()
            .map(|block| &block.access)
            .rfind(|list| !list.is_empty());
        let snippet_rules = snippet_rules
            .into_iter()
            .flatten()
            .map(|[access, list]| (access == "allow", list));
        let by_snippet = first_rule(engine, self.environment, client, snippet_rules)?;
        if by_snippet == Some(false) && self.rules.is_in_location {
            return Err(self.reply(Reason::AddressDenied, 403));
        }
        let own = self
            .level
            .policy
            .addresses
            .iter()
            .map(|(access, list)| (*access == AddressAction::Allow, list));
        let result = if by_snippet == Some(false) {
            by_snippet
        } else {
            first_rule(engine, self.environment, client, own)?.or(by_snippet)
        };
        let Some(is_allowed) = result else {
            return Ok(AccessVerdict::NotApplicable);
        };
        self.environment.note(format_args!(
            "an address list {} the client",
            if is_allowed { "allows" } else { "denies" }
        ));
        Ok(if is_allowed {
            AccessVerdict::Allow
        } else {
            AccessVerdict::deny(Reason::AddressDenied, 403)
        })
    }

    fn check_password(&mut self) -> PolicyResult<AccessVerdict> {
        let Some(BasicAuth { secret, realm, .. }) = &self.level.policy.basic else {
            return Ok(AccessVerdict::NotApplicable);
        };
        if let Some(BasicCredentials {
            user,
            password,
            hash,
            slow_hash,
        }) = self.find_basic_credentials(secret)?
        {
            let hash = match hash.strip_prefix("{CRYPT}") {
                Some(user) => StoredHash::Slow {
                    user,
                    hash: slow_hash.as_deref(),
                },
                None => StoredHash::Quick(&hash),
            };
            let tenant = secret.split('/').next().unwrap_or_default();
            match self.environment.verify_password(PasswordAttempt {
                tenant,
                hash,
                password: &password,
            })? {
                PasswordVerdict::Valid => {
                    self.environment.note(format_args!("the password is valid"));
                    self.identity.user = user;
                    return Ok(AccessVerdict::Allow);
                }
                PasswordVerdict::Invalid => self.identity.user.clear(),
                PasswordVerdict::Busy => return Err(self.reply(Reason::RateLimit, 429)),
                PasswordVerdict::Unavailable => return Err(self.reply(Reason::AuthUnavailable, 503)),
            }
        }
        self.environment.note(format_args!("the request has no valid password"));
        let challenge = format!("Basic realm=\"{}\"", realm.replace('\\', r"\\").replace('"', "\\\""));
        Ok(AccessVerdict::Deny(Denial {
            headers: vec![(b"www-authenticate".to_vec(), challenge.into())],
            ..Denial::new(Reason::Unauthenticated, 401)
        }))
    }

    fn find_basic_credentials(&mut self, secret: &str) -> PolicyResult<Option<BasicCredentials>> {
        let header = self.authorization();
        let encoded = header
            .split_once_str(" ")
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case(b"basic"));
        let decoded = encoded
            .and_then(|(_, text)| BASE64.decode(text.trim_ascii_start()).ok())
            .unwrap_or_default();
        let is_usable = |(user, password): &(&[u8], &[u8])| {
            !user.is_empty() && password.len() <= MAX_PASSWORD_BYTES && !password.contains(&0)
        };
        let Some((user, password)) = decoded.split_once_str(":").filter(is_usable) else {
            return Ok(None);
        };
        let name = paths::encode(user, |byte| !byte.is_ascii_alphanumeric() && !b"._~-".contains(&byte));
        let Some(entry) = self
            .environment
            .lookup(MapName::Credentials, &[secret.as_bytes(), b"|", &name].concat())?
        else {
            return Ok(None);
        };
        let hash = text::decode(&entry).ok_or(EngineError::InvalidTarget)?;
        let slow_key = hash.strip_prefix("{CRYPT}").map(|digest| format!("crypt|{digest}"));
        let slow_hash = slow_key
            .map(|key| self.environment.lookup(MapName::Credentials, key.as_bytes()))
            .transpose()?;
        Ok(Some(BasicCredentials {
            user: user.to_vec(),
            password: password.to_vec(),
            hash,
            slow_hash: slow_hash.flatten(),
        }))
    }

    fn check_api_key(&mut self) -> PolicyResult<AccessVerdict> {
        let Some(wanted) = &self.level.policy.api_key else {
            return Ok(AccessVerdict::NotApplicable);
        };
        let key = self.take_key(wanted);
        let Some(consumer) = self.find_consumer(wanted, &key)? else {
            self.environment.note(format_args!("the request has no valid API key"));
            return Ok(AccessVerdict::deny(Reason::Unauthenticated, 401));
        };
        self.environment.note(format_args!("the API key is valid"));
        wanted
            .consumer
            .iter()
            .for_each(|name| self.headers.set(name, &paths::decode(consumer.as_bytes())));
        Ok(AccessVerdict::Allow)
    }

    /// The map has digests, so the time of the lookup reveals nothing about a key. A key may also be a bearer token.
    fn find_consumer(&mut self, wanted: &ApiKey, value: &[u8]) -> PolicyResult<Option<Rc<str>>> {
        let is_bearer = |scheme: &[u8]| {
            scheme.eq_ignore_ascii_case(b"bearer ") && wanted.header.eq_ignore_ascii_case("authorization")
        };
        let token = value
            .split_at_checked(7)
            .filter(|(scheme, _)| is_bearer(scheme))
            .map(|(_, token)| token.trim_ascii());
        for key in [value].into_iter().chain(token).filter(|key| !key.is_empty()) {
            let entry = format!("{}|{}", wanted.secret, text::hex(&Sha256::digest(key)));
            if let Some(consumer) = self.environment.lookup(MapName::Credentials, entry.as_bytes())? {
                return Ok(Some(consumer));
            }
        }
        Ok(None)
    }

    /// Looks up all credentials before the request waits. After a wait, the map may have been updated for a newer
    /// policy.
    pub(super) fn read_credentials(&mut self) -> PolicyResult {
        for policy in self.target.levels.iter().map(|level| &level.policy) {
            if let Some(basic) = &policy.basic {
                self.find_basic_credentials(&basic.secret)?;
            }
            if let Some(key) = &policy.api_key {
                self.find_consumer(key, &self.headers.joined(&key.header).unwrap_or_default())?;
            }
        }
        Ok(())
    }

    pub(super) fn check_certificate(&mut self, wanted: &ClientCertificate) -> PolicyResult {
        let session = self.environment.tls_session()?;
        self.identity.has_verified_certificate = if wanted.ca.is_empty() {
            session.is_verified_by_listener
        } else {
            if !session.protocol.is_empty() && !session.server_name.eq_ignore_ascii_case(self.request.host) {
                return Err(self.reply(Reason::Misdirected, 421));
            }
            // A wildcard certificate may win over an exact one, so the CA is uncertain if the two differ.
            let is_wanted =
                |cas: &[String; 2]| cas.contains(&wanted.ca) && cas.iter().all(|ca| *ca == wanted.ca || ca == "-");
            session.verified_cas.as_ref().is_some_and(is_wanted)
        };
        if wanted.required && !self.identity.has_verified_certificate {
            self.environment
                .note(format_args!("the client has no verified certificate"));
            if let Some(url) = &wanted.error_page {
                let url = self.expand(url)?;
                return Err(self.redirect(Reason::ClientCertificate, 302, &url));
            }
            let body = b"a client certificate is required\n".to_vec();
            return Err(self.reply_with(Reason::ClientCertificate, 400, Vec::new(), Some(body)));
        }
        let subject = if self.identity.has_verified_certificate {
            &session.subject[..]
        } else {
            &[]
        };
        match &wanted.subject {
            Some(pattern) if self.find(pattern, subject)?.is_none() => Err(self.reply(Reason::ClientCertificate, 403)),
            _ => Ok(()),
        }
    }
}
