//! Selects the Ingresses on which a global setting acts.

use crate::{
    served::{ServedIngress, path_text},
    vocabulary::AffectedObjects,
};

impl AffectedObjects {
    /// Returns whether the setting `key` acts on an Ingress.
    pub(crate) fn includes(self, served: &ServedIngress<'_>, key: &str) -> bool {
        let Some(text) = served.global(key) else {
            return false;
        };
        let mut items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
        let ingress = served.ingress;

        match self {
            Self::All => true,
            Self::NoIngress => false,
            Self::DefaultBackends => ingress.has_default_backend(),
            Self::ExternalNames => served.get("@external-name").is_some(),
            Self::Tls => served.has_tls(),
            Self::ListedPaths => items.any(|item| ingress.routes().any(|(_, path)| path_text(path).starts_with(item))),
            Self::ListedWords => items.any(|item| ingress.annotations.values().any(|value| value.contains(item))),
        }
    }
}
