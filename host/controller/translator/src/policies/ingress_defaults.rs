//! The defaults of an Ingress, which a route selects with the annotation `haptic.rs/ingress-defaults`.
//!
//! They have no access control. That of `default_annotations` applies to every route, and no route can replace it.

use std::collections::BTreeMap;

use route_options::{OptionName, OptionScope};

use crate::{
    annotations::{self, Table},
    options::{HttpsRedirect, Options},
    translation::{
        Result, Translation,
        settings::{HSTS, HTTPS_REDIRECT, PUBLIC_HTTPS_PORT},
    },
};

/// Returns the defaults for each table of annotations.
pub(crate) fn all(translation: &mut Translation) -> Result<BTreeMap<String, Options>> {
    let mut defaults = BTreeMap::new();
    for (name, table) in &*annotations::vocabularies(translation)? {
        defaults.insert(name.clone(), read(translation, table)?);
    }
    Ok(defaults)
}

/// Returns the defaults of one table, or `None` if no library has it.
pub(super) fn find(translation: &mut Translation, name: &str) -> Result<Option<Options>> {
    let tables = annotations::vocabularies(translation)?;
    tables.get(name).map(|table| read(translation, table)).transpose()
}

/// Computes the defaults as for an Ingress. In rising precedence, they come from the controller's defaults, the
/// settings and `default_annotations`.
fn read(translation: &mut Translation, table: &Table) -> Result<Options> {
    let mut options = Options::default();
    options.set_all(&table.defaults)?;
    if HTTPS_REDIRECT.value(translation)? {
        options.https_redirect = Some(HttpsRedirect::Always);
    }
    let hsts = HSTS.value(translation)?;
    if !hsts.is_empty() {
        options.hsts = Some(hsts);
        options.hsts_behind_proxy = options.like_nginx;
    }
    let port = PUBLIC_HTTPS_PORT.value(translation)?;
    options.https_redirect_port = port.filter(|port| *port != 443);
    options.overlay(crate::platform::default_annotations(translation)?);
    options.retain(|name| OptionName::find(name).is_some_and(|option| option.scope() == OptionScope::Inherited));
    Ok(options)
}
