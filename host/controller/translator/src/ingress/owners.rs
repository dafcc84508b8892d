//! Gives each host name to one namespace, for the setting `untrusted_tenants`. The empty name stands for rules without
//! a host.

use crate::translation::{Collection, Finding, Metadata, Reason, Result, Translation, non_empty, parse};
use route_model::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Ingress, Spec, Tls, parent_wildcard, redirects::www_counterpart, summary::SUMMARIES};
use crate::options::{OptionMap, Options, is_on};

/// The claims of Ingresses and of routes on the shared ports, by host name.
pub(crate) const CLAIMS: Collection<(String,), Claim> = Collection::new("ingress-host-claims");

/// The claims of routes to wildcards, by wildcard and namespace.
pub(crate) const DOMAIN_CLAIMS: Collection<(String, String), Claim> = Collection::new("_ingress-domain-claims");

/// The sorted host names that each Ingress claims, by its namespace and name.
pub(crate) const CLAIMED_HOSTS: Collection<(String, String), Vec<String>> = Collection::new("ingress-claimed-hosts");

/// The namespace that owns each claimed host name, by that name.
pub(crate) const OWNERS: Collection<(String,), String> = Collection::new("ingress-host-owners");

/// The claim of an object to a host name.
#[derive(Serialize, Deserialize)]
pub(crate) struct Claim {
    namespace: String,
    age: String,
    /// Whether the Ingress handles the requests that no path matches.
    has_default: bool,
}

pub(crate) fn claim(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    let spec = Spec::read(&spec)?;
    let options: Option<Options> =
        SUMMARIES.first_field(translation, (&metadata.namespace, &metadata.name), "options")?;
    let options = options.unwrap_or_default();

    let hosts = spec.served_hosts();
    let mut redirected = options.redirect_from.unwrap_or_default();
    redirected.extend(
        hosts
            .iter()
            .filter(|host| is_on(options.www_redirect) && !host.is_empty())
            .map(|host| www_counterpart(host)),
    );
    let serves_whole_hosts = !spec.default_backend.is_null() || is_on(options.like_nginx);
    let with_tls = spec
        .tls
        .iter()
        .flatten()
        .flat_map(Tls::hosts)
        .map(str::to_owned)
        .collect();
    let mut names = [
        hosts.clone(),
        redirected.clone(),
        options.host_aliases.unwrap_or_default(),
        with_tls,
    ]
    .concat();
    names.sort();
    names.dedup();
    translation.spend_comparisons(names.len(), redirected.len() + hosts.len())?;
    for name in &names {
        let has_default = redirected.contains(name) || (serves_whole_hosts && hosts.contains(name));
        CLAIMS.emit(
            translation,
            (name,),
            &Claim {
                has_default,
                ..Claim::new(&metadata)
            },
        );
    }
    CLAIMED_HOSTS.emit(translation, (&metadata.namespace, &metadata.name), &names);
    Ok(())
}

/// Emits the namespace that owns a host name. The oldest claim wins, whether it is for the name or for a wildcard that
/// covers it.
pub(crate) fn decide_owner(translation: &mut Translation, key: Value) -> Result<()> {
    let (host,): (String,) = parse(&key)?;
    let wildcard = if host.is_empty() || host.starts_with('.') {
        host.clone()
    } else {
        parent_wildcard(&host)
    };
    let wider = CLAIMS.first(translation, (&wildcard,))?;
    let widest = CLAIMS.first(translation, ("",))?;
    let claims = CLAIMS.all(translation, (&host,))?;
    let domains = domain_claims(translation, &host)?;
    let Some(own) = claims.first() else { return Ok(()) };
    let older = wider.iter().chain(&domains).filter(|wider| wider.age < own.age);
    let owner = &older.min_by_key(|wider| &wider.age).unwrap_or(own).namespace;
    OWNERS.emit(translation, (&host,), owner);
    // The host's other paths must not reach another namespace's wildcard, or its rules without a host.
    let is_exposed = wider.iter().chain(&widest).any(|claim| claim.namespace != *owner);
    let is_covered = (host != wildcard && wider.as_ref().is_some_and(|wider| wider.namespace == *owner))
        || claims
            .iter()
            .any(|claim| claim.namespace == *owner && claim.has_default);
    if is_exposed && !is_covered && text::is_lower_word(&host, 1..=253, "*.-") {
        translation.guard_entry("host-default.map", &host, "haptic-default");
    }
    Ok(())
}

/// Returns the claims of routes whose wildcards cover a name. Unlike that of an Ingress, such a wildcard stands for any
/// number of labels. It does not count if another namespace has claimed the same wildcard earlier.
fn domain_claims(translation: &mut Translation, host: &str) -> Result<Vec<Claim>> {
    let mut claims = Vec::new();
    for (dot, _) in host.rmatch_indices('.').take_while(|(dot, _)| host.len() - dot < 253) {
        let wildcard = format!("*{}", &host[dot..]);
        if let Some(oldest) = CLAIMS.first(translation, (&wildcard,))? {
            claims.extend(DOMAIN_CLAIMS.first(translation, (wildcard, oldest.namespace))?);
        }
    }
    Ok(claims)
}

/// Returns the spec with the rules and certificates for the hosts that the namespace owns.
pub(crate) fn remove_foreign_hosts(translation: &mut Translation, metadata: &Metadata, spec: &Value) -> Result<Value> {
    let mut spec = parse::<Option<OptionMap>>(spec)
        .map_err(|error| format!("spec: {error}"))?
        .unwrap_or_default();
    let mut foreign = CLAIMED_HOSTS
        .first(translation, (&metadata.namespace, &metadata.name))?
        .unwrap_or_default();
    foreign.retain(|host| {
        let owner = OWNERS.find(translation, (host,)).unwrap_or_default();
        if owner != metadata.namespace {
            let subject = if host.is_empty() {
                "rules without a host are".to_owned()
            } else {
                format!("host {host} is")
            };
            let message = format!("{subject} skipped, because the older namespace {owner} has that name");
            let hint = "use another host; the setting untrusted_tenants gives each host to one namespace";
            translation.warn(&Finding::error(Reason::RouteConflict, message, hint));
        }
        owner != metadata.namespace
    });
    let is_own = |host: &Value| {
        foreign
            .binary_search_by(|other| other.as_str().cmp(host.as_str().unwrap_or_default()))
            .is_err()
    };
    let list = |field: Option<&Value>| field.and_then(Value::as_array).cloned().unwrap_or_default();
    let rules: Vec<_> = list(spec.get("rules"))
        .into_iter()
        .filter(|rule| is_own(&rule["host"]))
        .collect();
    let mut certificates = Vec::new();
    for (index, mut tls) in list(spec.get("tls")).into_iter().enumerate() {
        let rule_hosts = || {
            rules
                .iter()
                .map(|rule| rule["host"].clone())
                .filter(|host| !host.is_null() && host != "")
                .collect()
        };
        let mut names = non_empty(list(tls.get("hosts"))).unwrap_or_else(rule_hosts);
        translation.spend_names(names.len())?;
        names.retain(is_own);
        if !names.is_empty() && tls.is_object() {
            tls["hosts"] = names.into();
            certificates.push(tls);
        } else if foreign.is_empty() {
            translation.warn(
                &Finding::invalid(
                    format!("spec.tls[{index}] is skipped, because it names no host"),
                    "list its hosts",
                )
                .at(format!("spec.tls[{index}]")),
            );
        }
    }
    if rules.is_empty() && !foreign.is_empty() {
        spec.clear();
    }
    spec.extend([
        ("rules".to_owned(), rules.into()),
        ("tls".to_owned(), certificates.into()),
    ]);
    Ok(spec.into())
}

impl Claim {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        Self {
            namespace: metadata.namespace.clone(),
            age: metadata.age(),
            has_default: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::translation::testing::translate;
    use serde_json::json;

    #[test]
    fn only_the_wildcard_of_a_route_covers_all_depths() {
        let claim = |namespace: &str, age: &str| json!({ "namespace": namespace, "age": age, "has_default": false });
        for (route, host, age, expected) in [
            ("old", "a.b.test", "2025", "old"),
            ("old", "*.b.test", "2025", "old"),
            ("old", "a.b.test", "2019", "own"),
            ("loser", "a.b.test", "2025", "own"),
            ("loser", "b.test", "2025", "old"),
        ] {
            let world = json!({
                "first ingress-host-claims *.test": claim("old", "2020"),
                format!("first _ingress-domain-claims *.test {route}"): claim(route, "2021"),
                format!("collected ingress-host-claims {host}"): [claim("own", age)],
            });
            let decision = translate(super::decide_owner, &json!([host]), &world);
            assert_eq!(
                decision.emitted("ingress-host-owners"),
                [expected],
                "{route} {host} {age}"
            );
        }
    }
}
