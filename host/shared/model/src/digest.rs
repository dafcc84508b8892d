use std::{cell::Cell, fmt, iter, str::FromStr};

use aws_lc_rs::digest::{self, Context, SHA256, SHA512_256};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

/// A SHA-256 digest, which identifies content throughout haptic. It is written as 64 lower-case hex digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Digest([u8; 32]);

/// The identity of a render: a digest that covers every byte of every file, in canonical framing.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, Debug)]
#[serde(transparent)]
pub struct PlanId(pub Digest);

#[derive(Debug, Error)]
#[error("`{0}` is not a SHA-256 digest of 64 hex digits")]
pub struct InvalidDigest(String);

/// A hasher for a list of fields. Each field is prefixed with its length, so that different lists never hash the same
/// bytes.
pub struct Framer {
    hasher: Context,
    /// The fields that are not hashed yet. SHA-256 is much faster on long inputs than on many short ones.
    pending: Vec<u8>,
}

const MAX_PENDING: usize = 4 << 10;

thread_local! {
    static HASHED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Runs `work`, and also returns the number of bytes that it hashed on this thread. Tests limit costs with it.
pub fn count_hashed_bytes<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = HASHED_BYTES.get();
    (work(), HASHED_BYTES.get().wrapping_sub(before))
}

fn update(hasher: &mut Context, content: &[u8]) {
    HASHED_BYTES.set(HASHED_BYTES.get().wrapping_add(content.len()));
    hasher.update(content);
}

// === impl Digest ===

impl Digest {
    pub fn compute(content: &[u8]) -> Self {
        Self::compute_from_parts(iter::once(content))
    }

    /// Returns the digest of the concatenated parts.
    pub(crate) fn compute_from_parts<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut hasher = Context::new(&SHA256);
        parts.for_each(|part| update(&mut hasher, part));
        Self::from_output(hasher.finish())
    }

    /// Hashes this digest with another function, so that nobody can find content that has the result as its SHA-256.
    pub(crate) fn derived(self) -> Self {
        Self::from_output(digest::digest(&SHA512_256, &self.0))
    }

    fn from_output(output: digest::Digest) -> Self {
        Self(output.as_ref().try_into().expect("both algorithms return 32 bytes"))
    }

    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the first twelve hex digits. Use them for display only, never for comparison.
    pub fn short(&self) -> String {
        hex::encode(&self.0[..6])
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [0; 64];
        hex::encode_to_slice(self.0, &mut digits).map_err(|_| fmt::Error)?;
        f.write_str(str::from_utf8(&digits).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

impl FromStr for Digest {
    type Err = InvalidDigest;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| InvalidDigest(text.to_owned()))?;
        Ok(Self(bytes))
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

// === impl PlanId ===

impl fmt::Display for PlanId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for PlanId {
    type Err = InvalidDigest;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

// === impl Framer ===

impl Framer {
    pub fn field(&mut self, content: impl AsRef<[u8]>) -> &mut Self {
        let content = content.as_ref();
        self.pending.extend_from_slice(&(content.len() as u64).to_be_bytes());
        if self.pending.len() + content.len() < MAX_PENDING {
            self.pending.extend_from_slice(content);
        } else {
            update(&mut self.hasher, &self.pending);
            update(&mut self.hasher, content);
            self.pending.clear();
        }
        self
    }

    pub fn finish(mut self) -> Digest {
        update(&mut self.hasher, &self.pending);
        Digest::from_output(self.hasher.finish())
    }
}

impl Default for Framer {
    fn default() -> Self {
        Self {
            hasher: Context::new(&SHA256),
            pending: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored state and agents of other releases have these digests.
    #[test]
    fn algorithms_are_sha256_and_sha512_256() {
        let digest = Digest::compute(b"abc");
        assert_eq!(
            digest.to_string(),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(
            digest.derived().to_string(),
            "8a65945a925fd83536df80dd5a91aa833d0b63f3917f79ca68f8d7daa3ebe344"
        );
    }

    #[test]
    fn framer_hashes_each_field_after_its_length() {
        let mut framer = Framer::default();
        let mut framed = Vec::new();
        for length in [0, 1, 100, MAX_PENDING - 200, 150, 3 * MAX_PENDING, 7] {
            let field = vec![b'x'; length];
            framer.field(&field);
            framed.extend((length as u64).to_be_bytes().into_iter().chain(field));
        }
        assert_eq!(framer.finish(), Digest::compute(&framed));
    }
}
