//! Reads and writes the encrypted cookies of one check on one host.

use std::time::Duration;

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Prk, Salt},
    rand::{SecureRandom as _, SystemRandom},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_request_api::{CheckError, CheckRequest, HeaderEdit, Headers};

use crate::{
    cache::{CacheKey, cache_key},
    response::header,
};

/// Browsers keep 4,096 bytes for a cookie's name and value.
const CHUNK_BYTES: usize = 3800;
const SESSION_COOKIES: [&str; 3] = ["0", "1", "2"];
const SALT_BYTES: usize = 24;
const TAG_BYTES: usize = 16;
/// The largest session that fits into the cookies. The first character of the first cookie is the number of chunks.
pub(super) const MAX_SESSION_BYTES: usize = (SESSION_COOKIES.len() * CHUNK_BYTES - 1) / 4 * 3 - SALT_BYTES - TAG_BYTES;
const LOGIN: &str = "login-";
pub(super) const LOGIN_SECONDS: u64 = 15 * 60;
/// Unfinished logins must not make the requests too large.
const MAX_LOGIN_BYTES: usize = 7800;
/// The end of the name of a login's second cookie.
const OVERFLOW: &str = "-1";
const LAST_LOGIN: &str = "last";
const LOGOUT: &str = "out";
/// The request engine moves the cookies of all logins into this header, so that nothing else reads them.
pub const SESSIONS_HEADER: &str = "x-haptic-sessions";

/// The key of a check's cookies. Every pod derives the same one.
pub(super) struct CookieKey {
    secret: Prk,
    /// Separates the cookies of several policies on one host.
    pub(super) name: String,
    /// The hosts of this domain share their cookies.
    domain: Option<String>,
}

/// Encrypts the values of one check for one host or domain.
#[derive(Clone)]
pub(super) struct Cipher {
    secret: Prk,
    /// The prefix of the cookies' names, and the host or domain.
    pub(super) scope: String,
}

/// The cookies of one request.
pub(super) struct Cookies<'a> {
    pub(super) cipher: Cipher,
    /// Whether the browser sends them to all hosts of a domain.
    pub(super) has_domain: bool,
    prefix: String,
    /// The attributes that depend on the request.
    attributes: String,
    /// The check's cookies, without the prefix of their names.
    own: Vec<(&'a str, &'a str)>,
    others: Vec<&'a [u8]>,
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], CheckError> {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| CheckError::Unavailable("no random numbers".to_owned()))?;
    Ok(bytes)
}

pub(super) fn random_text<const N: usize>() -> Result<String, CheckError> {
    Ok(URL_SAFE_NO_PAD.encode(random::<N>()?))
}

pub(super) fn is_in_domain(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain)
        .is_some_and(|start| start.is_empty() || start.ends_with('.'))
}

// === impl CookieKey ===

impl CookieKey {
    /// `identity` is a digest of everything that a session is bound to, except for the host.
    pub(super) fn new(secret: &str, identity: &CacheKey, domain: Option<String>) -> Self {
        let name: String = identity[..4].iter().map(|byte| format!("{byte:02x}")).collect();
        Self {
            secret: Salt::new(HKDF_SHA256, identity).extract(secret.as_bytes()),
            name,
            domain,
        }
    }
}

// === impl Cookies ===

impl<'a> Cookies<'a> {
    pub(super) fn new(key: &'a CookieKey, request: &'a CheckRequest, host: &str) -> Self {
        let is_secure = request.scheme == "https";
        let domain = key.domain.as_deref().filter(|domain| is_in_domain(host, domain));
        // Browsers do not let plain HTTP set a cookie with either prefix, nor another host one with `__Host-`.
        let restriction = if domain.is_some() { "__Secure-" } else { "__Host-" };
        let prefix = format!("{}haptic-{}-", if is_secure { restriction } else { "" }, key.name);
        let attributes = domain.map_or_default(|domain| format!("; Domain={domain}"));
        let attributes = attributes + if is_secure { "; Secure" } else { "" };
        let cipher = Cipher {
            secret: key.secret.clone(),
            scope: format!("{prefix}{}", domain.unwrap_or(host)),
        };
        let pairs = |name| {
            let pairs = request
                .header_values(name)
                .flat_map(|value| value.split(|byte| *byte == b';'));
            pairs.map(<[u8]>::trim_ascii).filter(|pair| !pair.is_empty())
        };
        let parse = |pair: &'a [u8]| {
            str::from_utf8(pair.strip_prefix(prefix.as_bytes())?)
                .ok()?
                .split_once('=')
        };
        let own = pairs(SESSIONS_HEADER)
            .chain(pairs("cookie"))
            .filter_map(parse)
            .collect();
        let others = pairs("cookie")
            .filter(|pair| !pair.starts_with(prefix.as_bytes()))
            .collect();
        Self {
            cipher,
            has_domain: domain.is_some(),
            prefix,
            attributes,
            own,
            others,
        }
    }

    /// Returns the edits that hide the cookies from later checks and from the backend.
    pub(super) fn hide(&self) -> [HeaderEdit; 2] {
        let cookie_edit = if self.others.is_empty() {
            HeaderEdit::Remove("cookie".to_owned())
        } else {
            HeaderEdit::Set("cookie".to_owned(), self.others.join(b"; ".as_slice()))
        };
        [cookie_edit, HeaderEdit::Remove(SESSIONS_HEADER.to_owned())]
    }

    pub(super) fn session(&self) -> Option<Vec<u8>> {
        let (count, first) = self.get(SESSION_COOKIES[0])?.split_at_checked(1)?;
        let mut text = first.to_owned();
        for name in SESSION_COOKIES.get(1..count.parse().ok()?)? {
            text.push_str(self.get(name)?);
        }
        self.cipher.open("session", &text)
    }

    /// `session` must not be larger than [`MAX_SESSION_BYTES`].
    pub(super) fn set_session(&self, session: &[u8], lifetime: Duration) -> Result<Headers, CheckError> {
        let sealed = self.cipher.seal("session", session)?;
        let seconds = lifetime.as_secs() + 1;
        // With the count, a chunk that remains from a larger session is harmless.
        let count = (sealed.len() + 1).div_ceil(CHUNK_BYTES);
        let text = format!("{count}{sealed}");
        let chunks = SESSION_COOKIES.iter().zip(text.as_bytes().chunks(CHUNK_BYTES));
        let unused = SESSION_COOKIES
            .iter()
            .skip(count)
            .filter(|name| self.get(name).is_some());
        let set = chunks.map(|(name, chunk)| self.set(name, &String::from_utf8_lossy(chunk), seconds));
        Ok(set.chain(unused.map(|name| self.set(name, "", 0))).collect())
    }

    /// Returns whether the request has a session's cookie, valid or not.
    pub(super) fn has_session(&self) -> bool {
        self.get(SESSION_COOKIES[0]).is_some()
    }

    pub(super) fn clear_session(&self) -> Headers {
        SESSION_COOKIES
            .iter()
            .chain(&[LAST_LOGIN])
            .map(|name| self.set(name, "", 0))
            .collect()
    }

    /// Returns the login that this browser began with `state`.
    pub(super) fn login(&self, state: &str) -> Option<Vec<u8>> {
        let [first, second] = login_names(state).map(|name| self.get(&name));
        self.cipher.open(
            &format!("{LOGIN}{state}"),
            &[first?, second.unwrap_or_default()].concat(),
        )
    }

    /// Gives each login its own cookie, so that several tabs can log in at once, and removes the oldest ones.
    pub(super) fn set_login(&self, state: &str, login: &[u8]) -> Result<Headers, CheckError> {
        let sealed = self.cipher.seal(&format!("{LOGIN}{state}"), login)?;
        let chunks = login_names(state)
            .into_iter()
            .zip(sealed.as_bytes().chunks(CHUNK_BYTES));
        let mut headers: Headers = chunks
            .map(|(name, chunk)| self.set(&name, &String::from_utf8_lossy(chunk), LOGIN_SECONDS))
            .collect();
        let mut bytes = sealed.len();
        // Browsers send the oldest cookie first.
        for (name, value) in self.own.iter().rev().filter(|(name, _)| is_login_name(name)).take(32) {
            bytes += self.prefix.len() + name.len() + value.len();
            if bytes > MAX_LOGIN_BYTES {
                headers.push(self.set(name, "", 0));
            }
        }
        Ok(headers)
    }

    pub(super) fn clear_login(&self, state: &str) -> Headers {
        login_names(state)
            .iter()
            .filter(|name| self.get(name).is_some())
            .map(|name| self.set(name, "", 0))
            .collect()
    }

    /// Returns the time at which a login finished in the last few seconds, and the number of logins directly before it.
    /// This detects redirect loops.
    pub(super) fn last_login(&self) -> Option<[u64; 2]> {
        let (time, loops) = self.get(LAST_LOGIN)?.split_once('.')?;
        Some([time.parse().ok()?, loops.parse::<u8>().ok()?.into()])
    }

    pub(super) fn set_last_login(&self, [time, loops]: [u64; 2]) -> (String, Vec<u8>) {
        self.set(LAST_LOGIN, &format!("{time}.{loops}"), 5)
    }

    /// Records the post-logout page. The cookie lasts long enough for the user to finish logging out at the provider.
    pub(super) fn set_logout_page(&self, page: &str) -> (String, Vec<u8>) {
        self.set(LOGOUT, &short_digest(page), LOGIN_SECONDS)
    }

    pub(super) fn is_logout_page(&self, page: &str) -> bool {
        self.get(LOGOUT).is_some_and(|value| value == short_digest(page))
    }

    pub(super) fn clear_logout_page(&self) -> Option<(String, Vec<u8>)> {
        self.get(LOGOUT).map(|_| self.set(LOGOUT, "", 0))
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        self.own.iter().find(|(own, _)| *own == name).map(|(_, value)| *value)
    }

    fn set(&self, name: &str, value: &str, seconds: u64) -> (String, Vec<u8>) {
        let Self { prefix, attributes, .. } = self;
        // With `Strict`, the browser would send no cookie when it returns from the provider.
        header(
            "set-cookie",
            format!("{prefix}{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{attributes}"),
        )
    }
}

// === impl Cipher ===

impl Cipher {
    pub(super) fn seal(&self, purpose: &str, plain: &[u8]) -> Result<String, CheckError> {
        let salt = random::<SALT_BYTES>()?;
        let mut sealed = plain.to_vec();
        self.key(purpose, &salt)
            .and_then(|(key, nonce)| key.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed).ok())
            .ok_or_else(|| CheckError::Unavailable("cannot encrypt a cookie".to_owned()))?;
        Ok(URL_SAFE_NO_PAD.encode([salt.as_slice(), &sealed].concat()))
    }

    pub(super) fn open(&self, purpose: &str, text: &str) -> Option<Vec<u8>> {
        let mut bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (salt, sealed) = bytes.split_at_mut_checked(SALT_BYTES)?;
        let (key, nonce) = self.key(purpose, salt)?;
        Some(key.open_in_place(nonce, Aad::empty(), sealed).ok()?.to_vec())
    }

    /// Derives a key for a single value. Anyone can make the check encrypt, so random nonces under one key could repeat.
    fn key(&self, purpose: &str, salt: &[u8]) -> Option<(LessSafeKey, Nonce)> {
        let context = [self.scope.as_bytes(), b"\0", purpose.as_bytes(), b"\0", salt];
        let key = UnboundKey::from(self.secret.expand(&context, &AES_256_GCM).ok()?);
        Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }
}

fn short_digest(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(&cache_key(&[text.as_bytes()])[..6])
}

fn login_names(state: &str) -> [String; 2] {
    let name = format!("{LOGIN}{}", short_digest(state));
    [name.clone(), name + OVERFLOW]
}

fn is_login_name(name: &str) -> bool {
    let parts = name.strip_prefix(LOGIN).and_then(|rest| rest.split_at_checked(8));
    parts.is_some_and(|(id, end)| URL_SAFE_NO_PAD.decode(id).is_ok() && ["", OVERFLOW].contains(&end))
}
