//! A user's session, and the bytes that its cookies hold.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};

use crate::claims::Claims;

const VERSION: u8 = 1;
/// An encrypted token has five parts, and a signed one has three.
const MAX_PARTS: usize = 5;

/// It has no `Debug`, because it contains tokens. Times are in Unix milliseconds.
#[derive(Clone)]
pub(super) struct Session {
    pub(super) logged_in_at: u64,
    /// When the provider issued the tokens.
    pub(super) issued_at: u64,
    /// When the access token expires.
    pub(super) expires_at: u64,
    pub(super) id_token: String,
    /// Empty if the provider gave none.
    pub(super) refresh_token: String,
    /// Empty unless the backend gets it.
    pub(super) access_token: String,
}

pub(super) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis().try_into().unwrap_or(u64::MAX))
}

// === impl Session ===

impl Session {
    /// Returns the claims of the ID token, which was verified before it became part of the session.
    pub(super) fn claims(&self) -> Claims {
        jsonwebtoken::dangerous::insecure_decode_claims(&self.id_token).unwrap_or_default()
    }

    /// Decodes the tokens' Base64, because encoding it twice would make the cookies a third larger.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend([self.logged_in_at, self.issued_at, self.expires_at].into_iter().flat_map(u64::to_be_bytes));
        for token in [&self.id_token, &self.refresh_token, &self.access_token] {
            for part in token.splitn(MAX_PARTS, '.') {
                let (tag, part) = URL_SAFE_NO_PAD.decode(part).map_or_else(|_| (b't', part.into()), |it| (b'b', it));
                bytes.push(tag);
                // A session with a longer part is too large for the cookies anyway.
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
        parts.push(if tag == b'b' { URL_SAFE_NO_PAD.encode(part) } else { str::from_utf8(part).ok()?.to_owned() });
    }
}
