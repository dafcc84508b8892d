//! Makes the options of the enforced platform policies win over those of a route.

use route_model::Filters;
use serde_json::{Value, json};

use super::{ParsedPolicy, filters::ReservedHeaders, merge, outer};
use crate::{
    ingress::target::TargetSettings,
    options::{Options, option_role},
    platform,
    translation::{Result, parse},
};

/// An option or a header edit of a route that has no effect.
pub(crate) struct Overruled {
    /// The option, or `None` for a header.
    pub(crate) option: Option<String>,
    /// The phrase that follows "served without".
    pub(crate) description: String,
}

/// Applies the enforced policies, the outermost first, to the options of an Ingress.
pub(crate) fn apply_to_options(options: &mut Options, enforced: &[(String, Options)]) -> Vec<Overruled> {
    let mut overruled = Vec::new();
    for (name, outer) in enforced.iter().rev() {
        let label = platform::label(name);
        for header in ReservedHeaders::from_outer([outer]).remove_from_options(options) {
            overruled.push(Overruled {
                option: None,
                description: format!("its edit of the header {header}, which {label} decides on"),
            });
        }

        let mut lost = Vec::new();
        if outer.client_address_header.is_some() || outer.trusted_proxies.is_some() {
            lost.extend(
                options
                    .client_address_header
                    .take()
                    .map(|_| "client-address-header".to_owned()),
            );
            lost.extend(options.trusted_proxies.take().map(|_| "trusted-proxies".to_owned()));
        }

        let mut inner = ParsedPolicy {
            options: std::mem::take(options),
            ..ParsedPolicy::default()
        };
        let outer = ParsedPolicy {
            options: outer.clone(),
            enforced: Some(name.clone()),
            ..ParsedPolicy::default()
        };
        lost.extend(merge::inherit(&mut inner, &outer));
        *options = inner.options;

        overruled.extend(lost.into_iter().map(|option| Overruled {
            description: format!("its option {option}, which {label} decides on"),
            option: Some(option),
        }));
    }
    overruled
}

/// Removes the filters of a rule that would win over the options of an enforced policy. Returns their descriptions.
pub(crate) fn remove_filters(filters: &mut Filters, policy: &ParsedPolicy) -> Result<Vec<String>> {
    let Some(name) = &policy.enforced else {
        return Ok(Vec::new());
    };
    let options = &policy.options;
    let is_fixed = |name: &str| option_role(name).is_none() && !name.ends_with("-headers") && name != "max-body-size";
    let decided = json!(outer::filters(options, is_fixed, &TargetSettings::neutral())?);
    let edits_path = options.rewrite_target.is_some()
        || options.replace_prefix.is_some()
        || options.replace_path.is_some()
        || options.redirect.is_some();

    let is_decided = |field: &str| match field {
        "plain" => false,
        "mirror" => options.mirror_url.is_some(),
        "path" | "prefix" | "cut" | "redirect" | "scheme" | "port" => edits_path,
        "deadline" | "attempt" => options.response_timeout.is_some(),
        _ if field.starts_with("cors") => options.cors.is_some(),
        _ => decided.get(field).is_some(),
    };
    let Value::Object(fields) = json!(filters) else {
        return Ok(Vec::new());
    };
    let (lost, kept): (Vec<_>, Vec<_>) = fields.into_iter().partition(|(field, _)| is_decided(field));
    *filters = parse(&kept.into_iter().collect())?;

    let label = platform::label(name);
    let describe = |(field, _)| format!("its filter's {field}, which {label} decides on");
    Ok(lost.into_iter().map(describe).collect())
}
