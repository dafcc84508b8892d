//! Interns profiles, because thousands of backends declare the same few.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use haptic_model::Digest;

use crate::records::ProfileSection;

/// The profiles in use, by the digest of their text.
#[derive(Clone, Default)]
pub(crate) struct ProfileInterner(HashMap<Digest, Weak<ProfileSection>>);

impl ProfileInterner {
    pub(crate) fn intern(&mut self, section: ProfileSection) -> Arc<ProfileSection> {
        if let Some(known) = self.0.get(&section.record.text).and_then(Weak::upgrade) {
            return known;
        }
        if self.0.len() == self.0.capacity() {
            self.0.retain(|_, section| section.strong_count() > 0);
            // Doubling the capacity amortizes the scan.
            self.0.reserve(self.0.len());
        }
        let section = Arc::new(section);
        self.0.insert(section.record.text, Arc::downgrade(&section));
        section
    }
}
