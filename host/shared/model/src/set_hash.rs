//! A collision-resistant hash of a set that is updated without visiting the other members.
//!
//! This is LtHash (Bellare and Micciancio, 1997; Lewi et al., 2019): each member is expanded to 1,024 16-bit numbers,
//! and the state is their sum. A sum or XOR of plain digests would let a tenant construct a collision.

use crate::Digest;

const LANES: usize = 1024;

/// The hash of a set of digests. It does not depend on the order of the updates.
#[derive(Clone, Debug)]
pub struct SetHash(Box<[u16; LANES]>);

impl SetHash {
    /// The number of files up to which a set is identified by hashing its list, as in every release.
    pub const MAX_LISTED: usize = 100;

    /// Adds a digest that is not in the set.
    pub fn insert(&mut self, member: Digest) {
        self.combine(member, u16::wrapping_add);
    }

    /// Removes a digest that is in the set.
    pub fn remove(&mut self, member: Digest) {
        self.combine(member, u16::wrapping_sub);
    }

    pub fn digest(&self) -> Digest {
        Digest::compute(self.0.map(u16::to_le_bytes).as_flattened()).derived()
    }

    fn combine(&mut self, member: Digest, operation: impl Fn(u16, u16) -> u16) {
        let mut input = [0; 33];
        input[..32].copy_from_slice(member.as_bytes());
        for (lanes, counter) in self.0.as_chunks_mut::<16>().0.iter_mut().zip(0..) {
            input[32] = counter;
            let block = Digest::compute(&input);
            for (lane, bytes) in lanes.iter_mut().zip(block.as_bytes().as_chunks::<2>().0) {
                *lane = operation(*lane, u16::from_le_bytes(*bytes));
            }
        }
    }
}

impl Default for SetHash {
    fn default() -> Self {
        Self(Box::new([0; LANES]))
    }
}
