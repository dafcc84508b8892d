//! Random numbers and request IDs that no client can predict.

use std::{
    cell::Cell,
    hash::{BuildHasher as _, RandomState},
};

const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";
const UUID_GROUP_BYTES: [usize; 5] = [4, 2, 2, 2, 6];
const UUID_TEXT_BYTES: usize = 36;

/// A keyed hash of a counter. The key comes from the operating system.
#[derive(Default)]
pub(crate) struct RandomSource {
    key: RandomState,
    counter: Cell<u64>,
}

impl RandomSource {
    pub(crate) fn next(&self) -> u64 {
        self.key
            .hash_one(self.counter.replace(self.counter.get().wrapping_add(1)))
    }

    /// Returns a UUID of version 4.
    pub(crate) fn uuid(&self) -> Vec<u8> {
        let mut bytes = (u128::from(self.next()) << 64 | u128::from(self.next())).to_be_bytes();
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        let mut remaining = bytes.into_iter();
        let mut text = Vec::with_capacity(UUID_TEXT_BYTES + 1);
        for length in UUID_GROUP_BYTES {
            for byte in remaining.by_ref().take(length) {
                text.extend([HEX_DIGITS[usize::from(byte >> 4)], HEX_DIGITS[usize::from(byte & 0x0f)]]);
            }
            text.push(b'-');
        }
        text.truncate(UUID_TEXT_BYTES);
        text
    }
}
