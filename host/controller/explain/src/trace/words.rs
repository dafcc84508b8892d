//! Describes filters and policies in words. Header values and query strings are omitted, because they may be credentials.

use haptic_route_reader::display::{distinct, printable};
use route_model::{
    AddressAction, Block, Canary, Check, Destination, Filters, Level, Limits, ListReference, Policy, Target,
};

#[derive(Default)]
struct Sentences(Vec<String>);

pub(super) fn describe(target: &Target) -> Vec<String> {
    [describe_access(target), describe_filters(&target.filters)].concat()
}

/// Describes the policy and the checks, in the order in which they apply.
pub(super) fn describe_access(target: &Target) -> Vec<String> {
    let (firewalls, checks): (Vec<_>, Vec<_>) = target.checks.iter().partition(|check| check.is_firewall());
    let mut counts: Vec<_> = target.levels.iter().map(Level::check_count).collect();
    if counts.is_empty() && target.check_level() <= target.policy.guards.len() {
        counts = vec![0; target.check_level() - 1];
        counts.push(checks.len());
    }
    let mut all = Sentences::default();
    let mut inner = target.policy.clone();
    let mut checks = checks
        .into_iter()
        .zip(1..)
        .map(|(check, number): (_, u32)| format!("check {number}: {}", describe_check(check)));
    let outer_access: Vec<_> = inner.guards.drain(..counts.len().min(inner.guards.len())).collect();
    for (access, count) in outer_access.into_iter().zip(counts) {
        all.0.extend(describe_policy(&Policy {
            guards: vec![access],
            ..Policy::default()
        }));
        all.0.extend(checks.by_ref().take(count));
    }
    let own: Vec<_> = checks.collect();
    if !own.is_empty() {
        all.0
            .extend(describe_policy(&std::mem::take(&mut inner)).into_iter().chain(own));
    }
    all.add_if(
        target.checks.iter().any(|check| check.reads_body),
        "sends the body to the checks",
    );
    all.add_if(
        target.checks.iter().any(|check| check.sees_responses),
        "shows the response to a plugin",
    );
    all.add_if(
        target.checks.iter().any(|check| check.is_optional),
        "continues if the checks fail",
    );
    all.0.extend(describe_policy(&inner));
    all.add(firewalls, |firewall| {
        format!("sends the request to the firewall application {}", firewall.id)
    });
    all.0
}

fn describe_check(Check { id, name, .. }: &Check) -> String {
    let action = match name.as_str() {
        "jwt" => "requires a valid JWT".to_owned(),
        "oidc" => "requires an OIDC login".to_owned(),
        "jwt-or-oidc" => "requires a valid JWT or an OIDC login".to_owned(),
        "rate-limit" => "applies a rate limit that all pods share".to_owned(),
        _ => format!("runs the plugin {}", name.trim_start_matches("plugin:")),
    };
    format!("{action} (ID {id})")
}

fn describe_address_rule((access, list): &(AddressAction, String)) -> String {
    let verb = if *access == AddressAction::Allow {
        "allows"
    } else {
        "denies"
    };
    if list == "all" {
        format!("{verb} all other clients")
    } else if let Some(ListReference { digest, is_inverted }) = ListReference::parse(list) {
        format!(
            "{verb} clients {} the stored list @{digest}",
            if is_inverted { "outside" } else { "in" }
        )
    } else {
        format!("{verb} clients in {}", list.replace(',', ", "))
    }
}

fn describe_canary(canary: &Canary) -> String {
    let header = canary.header.iter().map(|name| format!(", or by the header {name}"));
    let selectors: String = header
        .chain(canary.cookie.iter().map(|name| format!(", or by the cookie {name}")))
        .collect();
    format!(
        "sends {} of {} requests to the canary {}{selectors}",
        canary.weight, canary.total, canary.backend
    )
}

fn describe_policy(policy: &Policy) -> Vec<String> {
    // The pattern has no `..`, so that a new field does not compile until it has a description.
    let Policy {
        guards,
        addresses,
        address_header,
        trusted_proxies,
        basic,
        api_key,
        auth,
        certificate,
        satisfy_any,
        limits,
        bandwidth,
        server,
        location,
        rules,
        pattern: _,
        path: _,
        replace_path,
        replace_once: _,
        preserve_path,
        fixed_response,
        request,
        response,
        replace,
        canary,
        affinity,
        hash,
        mirror,
        errors,
        silent,
        variables: _,
    } = policy;
    let mut all = Sentences::default();
    all.add(
        guards.iter().flat_map(|access| describe_policy(&access.clone().into())),
        |words| format!("first {words}"),
    );
    all.add(addresses, describe_address_rule);
    all.add(address_header, |name| {
        format!("reads the client's address from the header {name}")
    });
    all.add(trusted_proxies, |list| {
        format!("trusts the forwarding headers of {}", list.replace(',', ", "))
    });
    all.add(certificate, |certificate| {
        format!(
            "{} a client certificate",
            if certificate.required { "requires" } else { "requests" }
        )
    });
    all.add(basic, |basic| match basic.realm.as_str() {
        "" => "requires a password".to_owned(),
        realm => format!("requires a password for the realm {realm}"),
    });
    all.add(api_key, |key| {
        format!("requires an API key in the header {}", key.header)
    });
    all.add(auth, |auth| {
        let cache = auth.cache().map_or("", |_| ", and caches it");
        format!("requires the approval of {}{cache}", url(&auth.destination))
    });
    all.add_if(*satisfy_any, "admits a client that passes any one of these checks");
    all.add(limits, describe_limits);
    all.add_if(
        *bandwidth > 0,
        &format!("limits a response to {bandwidth} bytes per second"),
    );
    let has_blocks = [server, location].iter().any(|block| **block != Block::default());
    all.add_if(
        has_blocks || !rules.is_empty(),
        "runs rules that may rewrite the request or respond to it",
    );
    all.add(replace_path, |[pattern, text]| {
        format!("replaces {pattern} in the path with {}", without_query(text))
    });
    all.add_if(*preserve_path, "sends the path as the client has spelt it");
    all.add(fixed_response, |response| {
        let exempt = response.exempt.as_ref();
        let exception = exempt.map_or_default(|networks| format!(", except to {networks}"));
        format!("responds with status {} itself{exception}", response.status)
    });
    all.add_names("sets the request headers", request.iter().map(|[name, _]| name));
    all.add_names("edits the response headers", response.iter().map(|[_, name, _]| name));
    all.add_if(replace.is_some(), "rewrites the redirects or cookies of the response");
    all.add(canary, describe_canary);
    all.add(affinity, |affinity| {
        format!("keeps a client on its server with the cookie {}", affinity.name)
    });
    all.add(hash, |key| format!("selects the server by a hash of {key}"));
    all.add(mirror, |destination| {
        format!("copies the request to {}", url(destination))
    });
    all.add(errors, |pages| {
        format!(
            "gets the pages for status {} from Service {}",
            pages.statuses, pages.service
        )
    });
    all.add_if(*silent, "writes no access log");
    all.0
}

fn describe_filters(filters: &Filters) -> Vec<String> {
    let mut all = Sentences::default();
    all.add(filters.https.filter(|status| *status > 0), |status| {
        format!("redirects HTTP to HTTPS with {status}")
    });
    all.add(&filters.hsts, |value| {
        format!("sends Strict-Transport-Security: {value}")
    });
    all.add(filters.body.filter(|bytes| *bytes > 0), |bytes| {
        format!("limits the request body to {bytes} bytes")
    });
    all.add(filters.redirect, |status| format!("redirects with {status}"));
    for (part, value) in [
        ("scheme", &filters.scheme),
        ("host", &filters.host),
        ("port", &filters.port),
        ("path", &filters.path),
    ] {
        all.add(value, |value| {
            format!("changes the {part} to {}", value.trim_start_matches(':'))
        });
    }
    all.add(filters.cut, |_| {
        format!(
            "replaces the path's prefix with {}",
            filters.prefix.as_deref().unwrap_or("/")
        )
    });
    for (side, added, removed) in [
        ("request", &filters.request_add, &filters.request_remove),
        ("response", &filters.response_add, &filters.response_remove),
    ] {
        all.add_names(
            &format!("removes the {side} headers"),
            removed.iter().flat_map(|names| &names.0),
        );
        all.add_names(
            &format!("adds the {side} headers"),
            added.iter().flat_map(|headers| &headers.0).map(|[name, _]| name),
        );
    }
    all.add_names(
        "allows CORS requests from",
        filters.cors.iter().flatten().chain(&filters.cors_pattern),
    );
    all.add_names("copies requests to", filters.mirror.iter().flatten());
    all.add(&filters.nginx, |exceptions| match exceptions.join(", ") {
        list if list.is_empty() => "applies the defaults of nginx".to_owned(),
        list => format!("applies the defaults of nginx, except for {list}"),
    });
    all.add(filters.deadline, |milliseconds| {
        format!("ends the request after {milliseconds} ms")
    });
    all.add(filters.attempt, |milliseconds| {
        format!("ends each attempt after {milliseconds} ms")
    });
    all.add(filters.retries, |count| format!("retries up to {count} times"));
    all.add(filters.backoff, |milliseconds| {
        format!("waits {milliseconds} ms before a retry")
    });
    all.add(filters.codes.iter().flatten(), |status| {
        format!("retries after the status {status}")
    });
    let timeouts = [
        ("connect", filters.connect),
        ("queue", filters.queue),
        ("server", filters.timeout),
        ("tunnel", filters.tunnel),
    ];
    for (name, milliseconds) in timeouts {
        all.add(milliseconds, |milliseconds| {
            format!("sets the {name} timeout to {milliseconds} ms")
        });
    }
    all.0
}

fn describe_limits(limits: &Limits) -> String {
    let rate = |rate: &str| {
        let (microseconds, burst) = rate.split_once(':')?;
        let at_once = burst.parse::<u64>().ok()? + 1;
        let milliseconds = microseconds.parse::<f64>().ok()? / 1000.0;
        Some(format!("one request every {milliseconds} ms and {at_once} at once"))
    };
    let rates = limits.rates.iter().flat_map(|rates| rates.split(',')).filter_map(rate);
    let connections = (limits.connections > 0).then(|| format!("{} concurrent requests", limits.connections));
    format!(
        "limits each client to {}, and then responds with {}",
        rates.chain(connections).collect::<Vec<_>>().join(" and "),
        limits.status
    )
}

fn url(destination: &Destination) -> String {
    format!("{}{}", destination.host, without_query(&destination.path))
}

fn without_query(path: &str) -> &str {
    path.split('?').next().unwrap_or(path)
}

impl Sentences {
    fn add<T>(&mut self, items: impl IntoIterator<Item = T>, describe: impl Fn(T) -> String) {
        self.0.extend(items.into_iter().map(|item| printable(&describe(item))));
    }

    fn add_if(&mut self, applies: bool, sentence: &str) {
        self.add(applies.then_some(sentence), str::to_owned);
    }

    fn add_names<'a>(&mut self, start: &str, names: impl Iterator<Item = &'a String>) {
        let names = distinct(names.cloned().collect());
        self.add_if(!names.is_empty(), &format!("{start} {}", names.join(", ")));
    }
}
