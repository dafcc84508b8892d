//! What a platform policy cannot have, because a tenant could evade it or would get another result than intended.

use route_options::{OptionGroup, OptionName, OptionScope};

use super::{Mode, PlatformPolicy};
use crate::{
    annotations::fields::option_path,
    ingress::url,
    options::Options,
    translation::{Result, Translation, settings::EXTERNAL_NAMES},
};

pub(super) struct Violation {
    pub(super) problem: String,
    pub(super) hint: &'static str,
}

pub(super) fn find_violation(
    translation: &mut Translation,
    policy: &PlatformPolicy,
    options: &Options,
) -> Result<Option<Violation>> {
    if policy.spec.get("targetRefs").is_some() {
        return Ok(Some(Violation {
            problem: "spec.targetRefs selects nothing here".to_owned(),
            hint: "use namespaces, namespace_selector or route_selector",
        }));
    }
    if options.is_empty() {
        return Ok(Some(Violation {
            problem: "spec has no field".to_owned(),
            hint: "add the fields of a RoutePolicy, or remove the policy",
        }));
    }
    if policy.mode == Mode::Enforced
        && let Some(violation) = find_unenforceable(policy, options)
    {
        return Ok(Some(violation));
    }

    let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;
    let urls = [("auth-url", &options.auth_url), ("mirror-url", &options.mirror_url)];
    Ok(urls
        .into_iter()
        .find_map(|(option, text)| check_url(policy.mode, option, text.as_deref()?, domain)))
}

fn find_unenforceable(policy: &PlatformPolicy, options: &Options) -> Option<Violation> {
    if policy.route_selector.is_some() {
        return Some(Violation {
            problem: "a team could leave an enforced policy with route_selector by changing its labels".to_owned(),
            hint: "select namespaces, or set `mode: default`",
        });
    }

    let needs_own_level = |name: &String| {
        name.ends_with("-snippet")
            || name.ends_with("-block")
            || name == "default-auth"
            || OptionGroup::ClientCertificate.contains(name)
            || OptionName::find(name).is_some_and(|option| matches!(option.scope(), OptionScope::Ingress(_)))
    };
    let name = options.names().into_iter().find(needs_own_level)?;
    let field = match name.strip_suffix("-block") {
        Some(kind) => option_path(&format!("nginx-{kind}-snippet")),
        None => option_path(&name),
    };
    Some(Violation {
        problem: format!("{field} works only at a route's own level, so it cannot be enforced"),
        hint: "move it to a policy with `mode: default`, and require it with a route rule",
    })
}

fn check_url(mode: Mode, option: &str, text: &str, cluster_domain: &str) -> Option<Violation> {
    let read_in = |namespace| url::read(option, text, namespace, &[], cluster_domain).ok();
    let (first, second) = read_in("first").zip(read_in("second"))?;
    let field = option_path(option);

    if first.service != second.service {
        return Some(Violation {
            problem: format!("{field} names a Service without its namespace"),
            hint: "write the name as SERVICE.NAMESPACE.svc",
        });
    }
    if mode == Mode::Enforced && first.remote.name.as_deref() == Some("$host") {
        return Some(Violation {
            problem: format!("{field} has $host, with which a team would choose the server"),
            hint: "write the server's name into the URL",
        });
    }
    None
}
