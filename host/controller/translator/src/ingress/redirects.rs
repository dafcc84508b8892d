//! Redirects for requests that no path matches. Any rule of their host wins over them.

use route_model::{Block, Policy, Rule, Target, text};

use crate::options::{Options, is_on};

pub(super) struct Redirects {
    /// Each name that redirects, the host that it leads to, and its target.
    pub(super) hosts: Vec<(String, String, Target)>,
    /// The target for the path `/`.
    pub(super) root: Option<Target>,
}

pub(super) fn list(hosts: &[String], options: &Options) -> Redirects {
    let target = |rule| Target {
        policy: Policy {
            rules: vec![rule],
            ..Policy::default()
        },
        ..Target::new("haptic-default")
    };
    let www = hosts
        .iter()
        .filter(|_| is_on(options.www_redirect))
        .map(|host| (www_counterpart(host), host));
    let first = hosts.iter().find(|host| !host.is_empty());
    let listed = options
        .redirect_from
        .iter()
        .flatten()
        .filter_map(|source| Some((source.clone(), first?)));
    let mut redirects = Redirects {
        hosts: Vec::new(),
        root: options.app_root.as_deref().map(from_root).map(target),
    };
    // ingress-nginx has one setting for this redirect and that to HTTPS.
    let nginx_status = options
        .https_redirect_code
        .filter(|_| is_on(options.like_nginx))
        .and_then(|code| code.try_into().ok());
    let status = options.redirect_from_code.or(nginx_status).unwrap_or(308);
    for (source, host) in www.chain(listed) {
        if text::is_host(&source) && text::is_host(host) && !host.starts_with('*') && !hosts.contains(&source) {
            let text = format!("$scheme://{host}$request_uri");
            redirects
                .hosts
                .push((source, host.clone(), target(Rule::Return { status, text })));
        }
    }
    redirects
}

/// Returns the name with `www.` added or removed.
pub(super) fn www_counterpart(host: &str) -> String {
    host.strip_prefix("www.")
        .map_or_else(|| format!("www.{host}"), str::to_owned)
}

/// Returns the rule that redirects `/` to `path`.
pub(super) fn from_root(path: &str) -> Rule {
    let rules = vec![Rule::Return {
        status: 302,
        text: format!("$scheme://$http_host{path}"),
    }];
    Rule::If {
        condition: ["$uri", "=", "/"].map(str::to_owned),
        block: Box::new(Block {
            rules,
            ..Block::default()
        }),
    }
}
