//! The defaults of an Ingress, which a route selects with the annotation `haptic.rs/ingress-defaults`.
//!
//! They have no access control. That of `default_annotations` applies to every route, and no route can replace it.

use std::collections::BTreeMap;

use crate::translation::{Query, Result, Translation};
use route_options::{OptionName, OptionScope};

use super::outer::default_options;
use crate::options::{HttpsRedirect, OptionMap, Options};

/// Returns the defaults for each table of annotations.
pub(crate) fn all(translation: &mut Translation) -> Result<BTreeMap<String, Options>> {
    let mut defaults = BTreeMap::new();
    for table in table_names(translation)? {
        defaults.insert(table.clone(), read(translation, &table)?);
    }
    Ok(defaults)
}

/// Returns the defaults of one table, or `None` if no library has it.
pub(super) fn find(translation: &mut Translation, table: &str) -> Result<Option<Options>> {
    let is_known = table_names(translation)?.iter().any(|name| name == table);
    let defaults = read(translation, table)?;
    Ok(is_known.then_some(defaults))
}

fn table_names(translation: &mut Translation) -> Result<Vec<String>> {
    translation.get(Query::setting_keys("annotation_vocabularies"))
}

/// Computes the defaults as for an Ingress. In rising precedence, they come from the controller's defaults, the
/// settings and `default_annotations`.
fn read(translation: &mut Translation, table: &str) -> Result<Options> {
    let controller_defaults: OptionMap =
        translation.get(Query::setting("annotation_vocabularies").field(&[table, "defaults"]))?;
    let mut options = Options::default();
    options.set_all(&controller_defaults)?;
    if translation.get(Query::setting("https_redirect"))? {
        options.https_redirect = Some(HttpsRedirect::Always);
    }
    let hsts: String = translation.get(Query::setting("hsts"))?;
    if !hsts.is_empty() {
        options.hsts = Some(hsts);
        options.hsts_behind_proxy = options.like_nginx;
    }
    let port: Option<u64> = translation.get(Query::setting("public_https_port"))?;
    options.https_redirect_port = port.filter(|port| *port != 443);
    options.overlay(default_options(translation)?);
    options.retain(|name| OptionName::find(name).is_some_and(|option| option.scope() == OptionScope::Inherited));
    Ok(options)
}
