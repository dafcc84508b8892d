//! The option `firewall`. An external agent runs the check, so it is not declared for the request host.

use crate::translation::{Finding, Query, Reason, Result, Translation, to_text};
use route_model::Check;
use serde_json::Value;

use super::{CheckStage, DeclaredCheck};
use crate::{
    dependencies::{Dependency, Purpose},
    gateway::objects::items,
    options::OptionMap,
};

/// Returns the check for an application, or `None` after a finding.
pub(super) fn resolve(translation: &mut Translation, application: &str) -> Result<Option<DeclaredCheck>> {
    let application = application.to_owned();
    let agents = translation.get::<OptionMap>(Query::setting("firewall_agents"))?;
    let lists = agents.values().filter_map(|agent| agent["applications"].as_array());
    let known: Vec<_> = lists.flatten().map(to_text).collect();
    let hint = if known.is_empty() {
        "add it to the setting firewall_agents".to_owned()
    } else if !known.contains(&application) {
        format!(
            "use one of {}, or add it to the setting firewall_agents",
            known.join(", ")
        )
    } else {
        let services = find_service(translation, &agents, &application)?.into_iter().collect();
        let check = Check {
            id: application,
            name: Check::FIREWALL.to_owned(),
            ..Check::default()
        };
        return Ok(Some(DeclaredCheck {
            check,
            stage: CheckStage::Firewall,
            limit: None,
            callback: None,
            cookie_domain: None,
            services,
        }));
    };
    let message = format!("no firewall serves the application {application}");
    translation.warn(&Finding::warning(Reason::UnresolvedReference, message, &hint));
    Ok(None)
}

/// Returns the Service of the agent that serves an application. Of several agents, the first by name does.
fn find_service(translation: &mut Translation, agents: &OptionMap, application: &str) -> Result<Option<Dependency>> {
    let serves = |agent: &Value| items(&agent["applications"]).iter().any(|name| name == application);
    let serving = agents.iter().filter(|(_, agent)| serves(agent));
    let Some((_, agent)) = serving.min_by_key(|(name, _)| *name) else {
        return Ok(None);
    };

    let url = format!("http://{}", to_text(&agent["address"]));
    let dependency = Dependency::from_url(translation, Purpose::Firewall, &url)?;
    Ok(dependency.map(|dependency| dependency.named_by("firewall")))
}
