//! Declares a backend with its servers. Templates print its lines, once for all backends without rules of their own.

use std::sync::Arc;

use haptic_model::translation::{self as host, MapEntries};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Backend, BackendInput, BackendKind, ExternalName, ResolvedBackend, endpoints::Server, into_map, resolve,
    rules::BackendRules,
};
use crate::{
    ingress::references::SHARED_SERVICES,
    options::OptionMap,
    services::{EndpointSlice, ServiceSpec},
    translation::{Collection, PartLabel, Resource, Result, Setting, Translation, parse, settings::EXTERNAL_NAMES},
};

/// The lines of the HTTP backends without rules of their own, by `plain` or `timed`.
const COMMON_LINES: Collection<(String,), Lines> = Collection::new("_backend-lines");

const AFFINITY_COOKIE_KEY: Setting<Option<String>> = Setting::new("affinity_cookie_key");
const HTTP2_CHECK_MILLISECONDS: Setting<u64> = Setting::new("http2_check_milliseconds");
const SERVER_WEIGHT: Setting<u64> = Setting::new("server_weight");
const USE_APP_PROTOCOL: Setting<bool> = Setting::new("use_app_protocol");

/// The hook for the backends of all routes, and the hook and the snippet for those of Ingresses.
const ROUTE_HOOKS: [&str; 1] = ["route-backend"];
const INGRESS_HOOKS: [&str; 3] = ["route-backend", "ingress-backend-lines", "ingress-backend-rules"];

/// What declares a backend. It selects the operator's hooks.
#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BackendOwner {
    Ingress,
    Route,
    /// An option that names a Service, such as `auth-url`.
    Option,
    /// `declare_backend`, which may run before [`publish_common_lines`].
    Template,
}

/// The argument of the snippet `_backend-lines`.
#[derive(Serialize)]
struct LineRequest<'a> {
    is_http: bool,
    has_default_retries: bool,
    rules: &'a BackendRules,
    external: Option<&'a ExternalName>,
    own_rules: &'a str,
}

/// The lines around the operator's own, and what all of them mean for HTTP/2 servers.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Lines {
    before: Vec<String>,
    after: String,
    reuses_for_unsafe_methods: bool,
    allows_default_check: bool,
}

/// What a backend and its copies have in common.
struct Section<'a> {
    resolved: &'a ResolvedBackend,
    lines: String,
    weight: u64,
    /// The interval of the check that takes a dead HTTP/2 server out of the rotation.
    check_milliseconds: Option<u64>,
}

pub(crate) fn publish_common_lines(translation: &mut Translation) -> Result<()> {
    for (name, rules) in [("plain", &BackendRules::default()), ("timed", &BackendRules::timed())] {
        let request = LineRequest {
            is_http: true,
            has_default_retries: true,
            rules,
            external: None,
            own_rules: "",
        };
        let lines = request.render(translation)?;
        COMMON_LINES.emit(translation, (name,), &lines);
    }
    Ok(())
}

/// Declares the backend for a Service that options name. The key has its namespace, name, port and variant.
pub(crate) fn declare_shared(translation: &mut Translation, key: Value) -> Result<()> {
    let key: (String, String, u64, String) = parse(&key)?;
    let policy = into_map(SHARED_SERVICES.first(translation, &key)?.unwrap_or_default());

    let (namespace, service, port, variant) = key;
    let name = format!("{namespace}_-_{service}_{port}:{variant}");
    let kind = BackendKind::Shared;
    let backend = Backend {
        name,
        namespace,
        service,
        port: port.into(),
        kind,
        policy,
        ..Backend::default()
    };
    declare(translation, backend, BackendOwner::Option)
}

pub(crate) fn declare_for_template(translation: &mut Translation, backend: Backend) -> Result<()> {
    declare(translation, backend, BackendOwner::Template)
}

pub(crate) fn declare(translation: &mut Translation, backend: Backend, owner: BackendOwner) -> Result<()> {
    let own_rules = own_rules(translation, &backend, owner)?;
    let mut input = read_service(translation, backend, own_rules)?;
    let mut resolved = resolve(translation, &mut input)?;
    let BackendInput { backend, own_rules, .. } = &input;

    let request = LineRequest {
        is_http: backend.kind != BackendKind::Tcp,
        has_default_retries: resolved.has_default_retries,
        rules: &resolved.rules,
        external: resolved.external.as_ref(),
        own_rules,
    };
    let lines = request.find_or_render(translation, owner)?;
    declare_retry_hop(translation, &backend.name, &resolved.rules);

    let mut check_milliseconds = None;
    if is_http2(&resolved.keywords) {
        // HTTP/2 has no header that ends a connection after one request.
        if !resolved.rules.is_repeatable && !lines.reuses_for_unsafe_methods {
            resolved.keywords.insert("pool_max_conn".to_owned(), 0.into());
        }

        // HAProxy cannot send a stream to another HTTP/2 server, so a dead one must leave the rotation.
        let has_pods = resolved.external.is_none() && !backend.is_upstream;
        if has_pods && lines.allows_default_check && !has_flag(&resolved.keywords, "check") {
            let interval = HTTP2_CHECK_MILLISECONDS.value(translation)?;
            check_milliseconds = (interval > 0).then_some(interval);
        }
    }

    let lines = [&lines.before.join("\n"), own_rules.as_str(), &lines.after].join("\n");
    let weight = SERVER_WEIGHT.value(translation)?;
    let section = Section {
        resolved: &resolved,
        lines,
        weight,
        check_milliseconds,
    };
    section.declare(translation, &backend.name, &resolved.servers)?;
    section.declare_copies(translation, backend)
}

/// Returns the text of the operator's hooks.
fn own_rules(translation: &mut Translation, backend: &Backend, owner: BackendOwner) -> Result<String> {
    let hooks: &[&str] = match owner {
        _ if backend.kind == BackendKind::Tcp => &[],
        BackendOwner::Option => &[],
        BackendOwner::Ingress => &INGRESS_HOOKS,
        BackendOwner::Route | BackendOwner::Template => &ROUTE_HOOKS,
    };
    for hook in hooks {
        if !translation.is_blank(hook)? {
            return translation.evaluate("_own-rules", json!({ "wanted": backend, "owner": owner }));
        }
    }
    Ok(String::new())
}

fn read_service(translation: &mut Translation, backend: Backend, own_rules: String) -> Result<BackendInput> {
    let Backend { namespace, service, .. } = &backend;
    let mode = ["metadata", "annotations", "service.kubernetes.io/topology-mode"];
    Ok(BackendInput {
        service: ServiceSpec::read(translation, namespace, service)?,
        topology_mode: translation.object_field(Resource::Services, &[namespace, service], &mode)?,
        slices: EndpointSlice::read_all(translation, namespace, service)?,
        haproxy: translation.host.haproxy_version()?,
        use_app_protocol: USE_APP_PROTOCOL.value(translation)?,
        backend,
        own_rules,
    })
}

/// Returns a map entry that exists only while a backend does.
fn entry_for(backend: &str, value: &str) -> MapEntries {
    MapEntries {
        value: value.to_owned(),
        backends: vec![backend.to_owned()],
        ..MapEntries::default()
    }
}

/// Selects the hop that retries the POST and PATCH requests of a backend on the statuses of its route.
fn declare_retry_hop(translation: &mut Translation, backend: &str, rules: &BackendRules) {
    if let [count, conditions @ ..] = &rules.route_retry[..]
        && !conditions.is_empty()
    {
        let codes: String = conditions
            .iter()
            .filter(|name| *name != "response-timeout")
            .cloned()
            .collect();
        translation.map_entry(
            "retried-backends.map",
            backend,
            &format!("retries={count}&codes={codes}"),
        );
    }
}

fn is_http2(keywords: &OptionMap) -> bool {
    keywords.get("proto").is_some_and(|protocol| protocol == "h2")
}

fn has_flag(keywords: &OptionMap, name: &str) -> bool {
    keywords.get(name).is_some_and(|flag| flag == true)
}

// === impl LineRequest ===

impl LineRequest<'_> {
    fn find_or_render(&self, translation: &mut Translation, owner: BackendOwner) -> Result<Arc<Lines>> {
        if let Some(name) = self.common_name().filter(|_| owner != BackendOwner::Template)
            && let Some(lines) = COMMON_LINES.first_shared(translation, (name,))?
        {
            return Ok(lines);
        }

        self.render(translation).map(Arc::new)
    }

    fn common_name(&self) -> Option<&'static str> {
        if !self.has_default_retries || self.external.is_some() || !self.own_rules.trim().is_empty() {
            None
        } else if *self.rules == BackendRules::default() {
            Some("plain")
        } else {
            (*self.rules == BackendRules::timed()).then_some("timed")
        }
    }

    fn render(&self, translation: &mut Translation) -> Result<Lines> {
        let lines: Option<Lines> = translation.evaluate("_backend-lines", json!({ "request": self }))?;
        Ok(lines.unwrap_or_default())
    }
}

// === impl Section ===

impl Section<'_> {
    fn declare(&self, translation: &mut Translation, name: &str, endpoints: &[Server]) -> Result<()> {
        let ResolvedBackend {
            profile,
            external,
            keywords,
            ..
        } = self.resolved;
        let mut servers = Vec::new();
        if let Some(external) = external.as_ref().filter(|external| !external.is_address) {
            servers.push(external.cache_server(translation)?);
        }
        for endpoint in endpoints {
            servers.push(self.server(endpoint));
            servers.extend(self.spare_server(translation, endpoint)?);
        }
        translation.host.backend(&host::Backend {
            name,
            from: profile.from,
            mode: profile.mode,
            balance: &profile.balance,
            hash_type: profile.hash_type,
            lines: &self.lines,
            servers,
        })?;

        if is_http2(keywords) {
            let scheme = if has_flag(keywords, "ssl") { "https" } else { "http" };
            translation.declare_entry("haptic-schemes.map", name.to_owned(), &entry_for(name, scheme));
        }
        Ok(())
    }

    /// Declares the copies, of which `routed/99-nearby` selects that for the zone or the node of the HAProxy pod.
    fn declare_copies(&self, translation: &mut Translation, backend: &Backend) -> Result<()> {
        if self.resolved.copies.is_empty() {
            return Ok(());
        }

        let label = PartLabel::new(format!("the traffic distribution of Service {}", backend.service)).optional();
        translation.try_part(label, |translation| {
            for copy in &self.resolved.copies {
                self.declare(translation, &copy.name, &copy.servers)?;
                if let Some(place) = copy.place.as_ref().filter(|place| !place.is_empty()) {
                    let key = format!("{}|{place}", backend.name);
                    translation.declare_entry("nearby.map", key, &entry_for(&copy.name, &copy.name));
                }
            }
            Ok(())
        })?;
        Ok(())
    }

    fn server(&self, endpoint: &Server) -> host::Server {
        let mut keywords = self.resolved.keywords.clone();
        if let Some(interval) = self.check_milliseconds {
            // With `port`, the check needs no TLS handshake.
            keywords.extend(into_map(json!({
                "check": true, "port": endpoint.port, "inter": format!("{interval}ms"), "fastinter": "50ms", "fall": 2,
                "rise": 1,
            })));
        }
        self.with_keywords(&endpoint.name, endpoint, keywords)
    }

    /// Returns the server that takes the requests while outlier detection has ejected all others. A cookie of its own lets
    /// affinity leave an ejected one.
    fn spare_server(&self, translation: &mut Translation, endpoint: &Server) -> Result<Option<host::Server>> {
        let Some(name) = &endpoint.spare else {
            return Ok(None);
        };
        let key = AFFINITY_COOKIE_KEY.get(translation)?;
        let digest = translation.hmac_sha256(name, key.as_deref().unwrap_or("haptic"))?;

        let mut keywords = self.resolved.spare_keywords.clone();
        keywords.insert("cookie".to_owned(), digest.get(..16).into());
        Ok(Some(self.with_keywords(name, endpoint, keywords)))
    }

    fn with_keywords(&self, name: &str, endpoint: &Server, mut keywords: OptionMap) -> host::Server {
        keywords.insert("weight".to_owned(), self.weight.into());
        keywords.insert("merge".to_owned(), true.into());
        keywords.insert("disabled".to_owned(), endpoint.is_disabled.into());
        host::Server {
            name: name.to_owned(),
            address: endpoint.address.clone(),
            port: endpoint.port,
            keywords,
        }
    }
}

// === impl ExternalName ===

impl ExternalName {
    /// Returns a server without weight, which keeps the name in HAProxy's DNS cache.
    fn cache_server(&self, translation: &mut Translation) -> Result<host::Server> {
        let settings = EXTERNAL_NAMES.get(translation)?;
        Ok(host::Server {
            name: "dns_cache".to_owned(),
            address: self.host.clone(),
            port: self.port,
            keywords: into_map(json!({ "weight": 0, "resolve_prefer": settings.prefer })),
        })
    }
}
