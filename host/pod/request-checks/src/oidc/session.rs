//! A user's session, and the bytes that its cookies or the store hold.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use miniz_oxide::{deflate::compress_to_vec, inflate::decompress_to_vec_with_limit};
use serde::{Deserialize, Serialize};

use super::needs::SessionNeeds;
use crate::{claims::Claims, token::unverified_claims};

const VERSION: u8 = 1;
/// An encrypted token has five parts, and a signed one has three.
const MAX_PARTS: usize = 5;
/// A session that needs more than one cookie is compressed.
const MAX_PLAIN_BYTES: usize = 2800;
const MAX_PART_BYTES: usize = 128 << 10;

/// A user's session. It has no `Debug`, because it contains tokens. Times are in Unix milliseconds.
#[derive(Clone, Default)]
pub(super) struct Session {
    pub(super) logged_in_at: u64,
    /// When the provider issued the tokens.
    pub(super) issued_at: u64,
    /// When the access token expires.
    pub(super) expires_at: u64,
    /// Empty if it was dropped to meet the size limit.
    pub(super) id_token: String,
    /// Empty if the provider gave none.
    pub(super) refresh_token: String,
    /// Empty unless the backend gets it.
    pub(super) access_token: String,
    pub(super) details: SessionDetails,
}

/// Further data of a session. It is encoded as JSON after the tokens, and omitted if empty.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SessionDetails {
    /// The claims from UserInfo, or those that remain of a dropped ID token.
    pub(super) claims: Claims,
    /// Identifies the claim rules to which the claims were reduced. Other rules need a new login.
    pub(super) reduced_for: Option<String>,
    /// Whether `claims` are from an earlier refresh, because UserInfo was unavailable.
    pub(super) is_stale: bool,
    /// The user of an outer policy's login. A logout there does not reach this session, so it is bound to that user.
    pub(super) outer_user: Option<String>,
    /// The needs for which the session was created or last refreshed. Sessions from earlier releases lack them.
    pub(super) needs: Option<SessionNeeds>,
    /// Identifies the login parameters that the ID token has confirmed. Sessions from earlier releases lack it.
    pub(super) login_rules: Option<String>,
}

pub(super) fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |time| time.as_millis().try_into().unwrap_or(u64::MAX))
}

// === impl Session ===

impl Session {
    /// Returns the claims, which were verified before they became part of the session. The ID token's claims override
    /// those from UserInfo, unless they are null.
    pub(super) fn claims(&self) -> Claims {
        let mut claims = self.details.claims.clone();
        let is_added = |name: &String| self.details.claims.contains_key(name);
        let token_claims = unverified_claims(self.id_token.as_bytes()).into_iter();
        claims.extend(token_claims.filter(|(name, value)| !value.is_null() || !is_added(name)));
        claims
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let details = serde_json::to_vec(&self.details).map_or(0, |json| 4 * json.len());
        self.id_token.len() + self.refresh_token.len() + self.access_token.len() + details
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let plain = self.encode(|_| None);
        // Each part is compressed on its own, so that a user's claims reveal nothing about another token.
        if plain.len() <= MAX_PLAIN_BYTES {
            plain
        } else {
            self.encode(|part| Some(compress_to_vec(part, 6)))
        }
    }

    /// Decodes the tokens' Base64, because encoding it twice would make the cookies a third larger.
    fn encode(&self, compress: fn(&[u8]) -> Option<Vec<u8>>) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(
            [self.logged_in_at, self.issued_at, self.expires_at]
                .into_iter()
                .flat_map(u64::to_be_bytes),
        );
        let details = serde_json::to_vec(&self.details)
            .ok()
            .filter(|_| self.details != SessionDetails::default());
        let details = details.map(|json| URL_SAFE_NO_PAD.encode(json));
        for token in [&self.id_token, &self.refresh_token, &self.access_token]
            .into_iter()
            .chain(&details)
        {
            for part in token.splitn(MAX_PARTS, '.') {
                let (tag, part) = match URL_SAFE_NO_PAD.decode(part) {
                    Ok(plain) => {
                        match compress(&plain)
                            .filter(|compressed| compressed.len() < plain.len() && plain.len() <= MAX_PART_BYTES)
                        {
                            Some(compressed) => (b'z', compressed),
                            None => (b'b', plain),
                        }
                    }
                    Err(_) => (b't', part.into()),
                };
                bytes.push(tag);
                // A session with a longer part is too large to be saved anyway.
                bytes.extend(u16::try_from(part.len()).unwrap_or(u16::MAX).to_be_bytes());
                bytes.extend(part);
            }
            bytes.push(0);
        }
        bytes
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let rest = &mut bytes.strip_prefix(&[VERSION])?;
        Some(Self {
            logged_in_at: u64::from_be_bytes(take(rest)?),
            issued_at: u64::from_be_bytes(take(rest)?),
            expires_at: u64::from_be_bytes(take(rest)?),
            id_token: take_token(rest)?,
            refresh_token: take_token(rest)?,
            access_token: take_token(rest)?,
            details: if rest.is_empty() {
                SessionDetails::default()
            } else {
                serde_json::from_slice(&URL_SAFE_NO_PAD.decode(take_token(rest)?).ok()?).ok()?
            },
        })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

fn take_token(rest: &mut &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    loop {
        let [tag] = take(rest)?;
        if tag == 0 {
            return Some(parts.join("."));
        }
        let length = usize::from(u16::from_be_bytes(take(rest)?));
        let part = rest.split_off(..length)?;
        parts.push(match tag {
            b'b' => URL_SAFE_NO_PAD.encode(part),
            b'z' => URL_SAFE_NO_PAD.encode(decompress_to_vec_with_limit(part, MAX_PART_BYTES).ok()?),
            _ => str::from_utf8(part).ok()?.to_owned(),
        });
    }
}
