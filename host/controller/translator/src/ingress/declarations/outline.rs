//! The routes of an Ingress with their options, from which `haptic migrate convert` writes Gateway API objects.

use serde::Serialize;
use serde_json::{Value, json};

use super::{admission::AppliedAnnotations, tls::Certificate};
use crate::{
    ingress::plan::Plan,
    options::{Options, option_role},
    platform,
    policies::ingress_defaults,
    translation::{Result, Setting, Translation},
};

pub(super) const IS_REQUESTED: Setting<bool> = Setting::new(IngressOutline::SETTING);

/// The report about one Ingress, in the form that the crate `haptic-convert` reads.
#[derive(PartialEq, Serialize)]
pub struct IngressOutline(pub Value);

impl IngressOutline {
    /// The private setting that requests these reports.
    pub const SETTING: &str = "_ingress_outlines";
}

/// `own` has the options of an Ingress whose paths have none of their own.
pub(super) fn build(
    translation: &mut Translation,
    plan: &Plan,
    applied: &AppliedAnnotations,
    own: &Options,
    certificates: &[Certificate],
) -> Result<IngressOutline> {
    let defaults = platform::default_annotations(translation)?;
    let route_defaults = ingress_defaults::all(translation)?;
    let used = plan
        .paths
        .iter()
        .filter_map(|path| path.target.as_ref()?.options.as_ref())
        .chain([own]);
    let roles = used
        .flat_map(Options::names)
        .filter_map(|name| Some((option_role(&name)?, name)));

    Ok(IngressOutline(json!({
        "plan": plan,
        "plain": own,
        "defaults": defaults,
        "route_defaults": route_defaults,
        "roles": roles.map(|(role, name)| (name, json!(role))).collect::<Value>(),
        "certificates": certificates,
        "is_closed": applied.is_closed,
        "is_canary": applied.is_canary,
        "is_passthrough": applied.passthrough.is_some(),
    })))
}
