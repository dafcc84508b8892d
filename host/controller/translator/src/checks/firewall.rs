//! The option `firewall`. An external agent runs the check, so it is not declared for the request host.

use std::collections::BTreeMap;

use route_model::Check;
use serde::Deserialize;

use super::{CheckStage, DeclaredCheck};
use crate::{
    dependencies::{Dependency, Purpose},
    translation::{Finding, Reason, Result, Setting, Translation},
};

const FIREWALL_AGENTS: Setting<BTreeMap<String, Agent>> = Setting::new("firewall_agents");

#[derive(Default, Deserialize)]
#[serde(default)]
struct Agent {
    address: String,
    applications: Vec<String>,
}

/// Returns the check for an application, or `None` after a finding. Of several agents, the first by name serves it.
pub(super) fn resolve(translation: &mut Translation, application: &str) -> Result<Option<DeclaredCheck>> {
    let agents = FIREWALL_AGENTS.get(translation)?;
    let serving = agents
        .values()
        .find(|agent| agent.applications.iter().any(|name| name == application));
    let Some(agent) = serving else {
        translation.warn(&unknown_application(&agents, application));
        return Ok(None);
    };

    let service = Dependency::from_url(translation, Purpose::Firewall, &format!("http://{}", agent.address))?;
    Ok(Some(DeclaredCheck {
        check: Check {
            id: application.to_owned(),
            name: Check::FIREWALL.to_owned(),
            ..Check::default()
        },
        stage: CheckStage::Firewall,
        limit: None,
        callback: None,
        cookie_domain: None,
        services: service
            .map(|service| service.named_by("firewall"))
            .into_iter()
            .collect(),
    }))
}

fn unknown_application(agents: &BTreeMap<String, Agent>, application: &str) -> Finding {
    let known: Vec<_> = agents
        .values()
        .flat_map(|agent| &agent.applications)
        .map(String::as_str)
        .collect();
    let hint = if known.is_empty() {
        "add it to the setting firewall_agents".to_owned()
    } else {
        format!(
            "use one of {}, or add it to the setting firewall_agents",
            known.join(", ")
        )
    };
    let message = format!("no firewall serves the application {application}");
    Finding::warning(Reason::UnresolvedReference, message, &hint)
}
