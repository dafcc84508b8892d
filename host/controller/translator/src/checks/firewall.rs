//! The option `firewall`. An external agent runs the check, so it is not declared for the request host.

use crate::translation::{Finding, Query, Reason, Result, Translation, to_text};
use route_model::Check;

use super::{CheckStage, DeclaredCheck};
use crate::options::OptionMap;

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
        }));
    };
    let message = format!("no firewall serves the application {application}");
    translation.warn(&Finding::warning(Reason::UnresolvedReference, message, &hint));
    Ok(None)
}
