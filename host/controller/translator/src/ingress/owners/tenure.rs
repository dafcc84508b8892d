//! The namespaces that use a name, in the form in which the render retains them.

use std::{collections::BTreeSet, fmt};

/// The first word if there is no owner.
const NO_OWNER: &str = "?";
const CO_OWNER: char = '&';
const SUCCESSOR: char = '>';
const ROUTES: &str = "+routes";
/// The mark with which release 0.6 has stored the namespaces that it skipped.
const SKIPPED: char = '!';

#[derive(Clone, Default, PartialEq)]
pub(super) struct Tenure {
    /// There are several if they share the name with each other, and none has come first.
    pub(super) owners: BTreeSet<String>,
    pub(super) guests: BTreeSet<String>,
    /// The namespace to which the name is moving. It serves the name, and owns it unless an owner returns in time.
    pub(super) successor: Option<String>,
    /// Whether a Gateway's `allowedRoutes` decide which routes have the name.
    pub(super) admits_routes: bool,
}

impl Tenure {
    pub(super) fn parse(stored: &str) -> Self {
        let mut words = stored.split_whitespace();
        let first_owner = words.next().filter(|word| *word != NO_OWNER);
        let mut tenure = Self::owned_by(first_owner.map(str::to_owned));

        for word in words {
            if let Some(owner) = word.strip_prefix(CO_OWNER) {
                tenure.owners.insert(owner.to_owned());
            } else if let Some(successor) = word.strip_prefix(SUCCESSOR) {
                tenure.successor = Some(successor.to_owned());
            } else if word == ROUTES {
                tenure.admits_routes = true;
            } else if !word.starts_with(SKIPPED) {
                tenure.guests.insert(word.to_owned());
            }
        }
        tenure
    }

    pub(super) fn owned_by(owners: impl IntoIterator<Item = String>) -> Self {
        Self {
            owners: owners.into_iter().collect(),
            ..Self::default()
        }
    }

    pub(super) fn includes(&self, namespace: &str) -> bool {
        self.owners.contains(namespace)
            || self.guests.contains(namespace)
            || self.successor.as_deref() == Some(namespace)
    }
}

impl fmt::Display for Tenure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut owners = self.owners.iter();
        f.write_str(owners.next().map_or(NO_OWNER, String::as_str))?;
        for owner in owners {
            write!(f, " {CO_OWNER}{owner}")?;
        }
        for guest in &self.guests {
            write!(f, " {guest}")?;
        }
        if let Some(successor) = &self.successor {
            write!(f, " {SUCCESSOR}{successor}")?;
        }
        if self.admits_routes {
            write!(f, " {ROUTES}")?;
        }
        Ok(())
    }
}
