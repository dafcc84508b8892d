//! Parses and verifies crypt(3) hashes. Only the spelling that libxcrypt prints is accepted, because no password matches
//! any other there.

use std::ops::RangeInclusive;

use base64ct::{Base64Bcrypt, Base64ShaCrypt, Encoding as _};
use subtle::ConstantTimeEq as _;

const BCRYPT_COST: RangeInclusive<u32> = 4..=12;
/// bcrypt ignores any further bytes.
const BCRYPT_PASSWORD_BYTES: usize = 72;
const SHA_ROUNDS: RangeInclusive<u32> = 1_000..=499_999;
const SHA_SALT_BYTES: usize = 16;
const YESCRYPT_SALT_BYTES: usize = 64;

/// The order in which `$5$` encodes the bytes of its digest.
const SHA256_ORDER: [usize; 32] = [
    20, 10, 0, 11, 1, 21, 2, 22, 12, 23, 13, 3, 14, 4, 24, 5, 25, 15, 26, 16, 6, 17, 7, 27, 8, 28, 18, 29, 19, 9, 30,
    31,
];
/// The order in which `$6$` encodes the bytes of its digest.
const SHA512_ORDER: [usize; 64] = [
    42, 21, 0, 1, 43, 22, 23, 2, 44, 45, 24, 3, 4, 46, 25, 26, 5, 47, 48, 27, 6, 7, 49, 28, 29, 8, 50, 51, 30, 9, 10,
    52, 31, 32, 11, 53, 54, 33, 12, 13, 55, 34, 35, 14, 56, 57, 36, 15, 16, 58, 37, 38, 17, 59, 60, 39, 18, 19, 61, 40,
    41, 20, 62, 63,
];

/// A hash whose cost is within the limits.
pub(super) struct PasswordHash {
    scheme: Scheme,
    /// The encoded digest.
    checksum: String,
}

enum Scheme {
    Bcrypt { cost: u32, salt: [u8; 16] },
    Sha256(ShaSetting),
    Sha512(ShaSetting),
    Yescrypt { params: yescrypt::Params, salt: Vec<u8> },
}

struct ShaSetting {
    params: sha_crypt::Params,
    salt: String,
}

// === impl PasswordHash ===

impl PasswordHash {
    /// Parses a hash. Returns `None` if it is malformed, has another format or costs too much.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let fields: Vec<_> = text.strip_prefix('$')?.split('$').collect();
        let (scheme, checksum) = match fields[..] {
            ["2a" | "2b" | "2y", cost, rest] => {
                let (salt, checksum) = rest.split_at_checked(22)?;
                let cost = BCRYPT_COST.into_iter().find(|known| format!("{known:02}") == cost)?;
                (
                    Scheme::Bcrypt {
                        cost,
                        salt: Base64Bcrypt::decode_vec(salt).ok()?.try_into().ok()?,
                    },
                    checksum,
                )
            }
            ["5", ref setting @ .., checksum] => (Scheme::Sha256(ShaSetting::parse(setting)?), checksum),
            ["6", ref setting @ .., checksum] => (Scheme::Sha512(ShaSetting::parse(setting)?), checksum),
            ["y", params, salt, checksum] => {
                let blocks = match params {
                    "j7T" => 1024,
                    "j9T" => 4096,
                    _ => return None,
                };
                let params = yescrypt::Params::new(yescrypt::Mode::default(), blocks, 32, 1).ok()?;
                let salt = Base64ShaCrypt::decode_vec(salt)
                    .ok()
                    .filter(|salt| salt.len() <= YESCRYPT_SALT_BYTES)?;
                (Scheme::Yescrypt { params, salt }, checksum)
            }
            _ => return None,
        };
        Some(Self {
            scheme,
            checksum: checksum.to_owned(),
        })
    }

    /// Hashes `password` and compares the result in constant time. This can take seconds.
    pub(super) fn matches(&self, password: &[u8]) -> bool {
        self.scheme
            .checksum(password)
            .is_some_and(|found| found.as_bytes().ct_eq(self.checksum.as_bytes()).into())
    }
}

// === impl Scheme ===

impl Scheme {
    fn checksum(&self, password: &[u8]) -> Option<String> {
        Some(match self {
            Self::Bcrypt { cost, salt } => {
                let key: Vec<u8> = password
                    .iter()
                    .copied()
                    .chain([0])
                    .take(BCRYPT_PASSWORD_BYTES)
                    .collect();
                // The format omits the last byte.
                Base64Bcrypt::encode_string(&bcrypt::bcrypt(*cost, *salt, &key)[..23])
            }
            Self::Sha256(ShaSetting { params, salt }) => {
                let digest = sha_crypt::sha256_crypt(password, salt.as_bytes(), *params);
                Base64ShaCrypt::encode_string(&SHA256_ORDER.map(|index| digest[index]))
            }
            Self::Sha512(ShaSetting { params, salt }) => {
                let digest = sha_crypt::sha512_crypt(password, salt.as_bytes(), *params);
                Base64ShaCrypt::encode_string(&SHA512_ORDER.map(|index| digest[index]))
            }
            Self::Yescrypt { params, salt } => {
                let mut digest = [0; 32];
                yescrypt::yescrypt(password, salt, params, &mut digest).ok()?;
                Base64ShaCrypt::encode_string(&digest)
            }
        })
    }
}

// === impl ShaSetting ===

impl ShaSetting {
    fn parse(fields: &[&str]) -> Option<Self> {
        let (params, salt) = match *fields {
            [salt] if !salt.starts_with("rounds=") => (sha_crypt::Params::new(5_000).ok()?, salt),
            [rounds, salt] => {
                let digits = rounds
                    .strip_prefix("rounds=")
                    .filter(|digits| !digits.starts_with(['0', '+']))?;
                let rounds = digits.parse().ok().filter(|rounds| SHA_ROUNDS.contains(rounds))?;
                (sha_crypt::Params::new(rounds).ok()?, salt)
            }
            _ => return None,
        };
        let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"!*:;\\".contains(&byte);
        (salt.len() <= SHA_SALT_BYTES && salt.bytes().all(is_allowed)).then(|| Self {
            params,
            salt: salt.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn agrees_with_libxcrypt() {
        let vectors = include_str!("vectors.txt")
            .lines()
            .filter(|line| !line.starts_with('#'));
        let vectors: Vec<Vec<_>> = vectors.map(|line| line.split(' ').collect()).collect();
        assert!(vectors.len() > 50);
        for vector in vectors {
            let password = hex::decode(vector.get(2).unwrap_or(&"")).unwrap();
            let matches = PasswordHash::parse(vector[1]).is_some_and(|hash| hash.matches(&password));
            assert_eq!(matches, vector[0] == "valid", "{vector:?}");
        }
    }

    #[test]
    fn rejects_costs_above_the_limits_without_hashing() {
        for (within, above) in [
            ("$2b$12$abcdefghijklmnopqrstuu", "$2b$13$abcdefghijklmnopqrstuu"),
            ("$5$rounds=499999$salt$", "$5$rounds=500000$salt$"),
            ("$6$rounds=499999$salt$", "$6$rounds=4294968296$salt$"),
            ("$y$j9T$salt$", "$y$jAT$salt$"),
        ] {
            assert!(PasswordHash::parse(within).is_some(), "{within}");
            assert!(PasswordHash::parse(above).is_none(), "{above}");
        }
    }
}
