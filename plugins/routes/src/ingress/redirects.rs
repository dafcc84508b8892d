//! Redirects for requests that no path takes. Any rule of their host wins over them.

use route_model::{Block, Policy, Rule, Target, text};
use serde::{Deserialize, Serialize};

use crate::options::{Options, is_on};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    hosts: Vec<String>,
    options: Options,
}

#[derive(Serialize)]
pub(crate) struct Redirects {
    /// Each name that redirects, the host that it leads to, and its target.
    hosts: Vec<(String, String, Target)>,
    /// The target for the path `/`.
    root: Option<Target>,
}

#[expect(clippy::unnecessary_wraps, reason = "every filter returns a result")]
pub(crate) fn list(Input { hosts, options }: Input) -> Result<Redirects, String> {
    let target =
        |rule| Target { policy: Policy { rules: vec![rule], ..Policy::default() }, ..Target::new("haptic-default") };
    let counterpart = |host: &str| host.strip_prefix("www.").map_or_else(|| format!("www.{host}"), str::to_owned);
    let www = hosts.iter().filter(|_| is_on(options.www_redirect)).map(|host| (counterpart(host), host));
    let first = hosts.iter().find(|host| !host.is_empty());
    let listed = options.redirect_from.iter().flatten().filter_map(|source| Some((source.clone(), first?)));
    let mut redirects = Redirects { hosts: Vec::new(), root: options.app_root.as_deref().map(from_root).map(target) };
    for (source, host) in www.chain(listed) {
        if text::is_host(&source) && text::is_host(host) && !host.starts_with('*') && !hosts.contains(&source) {
            let (status, text) = (options.redirect_from_code.unwrap_or(308), format!("$scheme://{host}$request_uri"));
            redirects.hosts.push((source, host.clone(), target(Rule::Return { status, text })));
        }
    }
    Ok(redirects)
}

/// Returns the rule that redirects `/` to `path`.
pub(super) fn from_root(path: &str) -> Rule {
    let rules = vec![Rule::Return { status: 302, text: format!("$scheme://$http_host{path}") }];
    Rule::If { condition: ["$uri", "=", "/"].map(str::to_owned), block: Box::new(Block { rules, ..Block::default() }) }
}
