//! Gives the planned paths their backends, and declares both.

use std::collections::BTreeMap;

use crate::translation::{Finding, Metadata, PartLabel, Reason, Result, Stop, Translation};
use route_model::{CLOSED_BACKEND, Route, RouteEntries, Target, text};
use serde_json::{Value, json};

use super::admission::AppliedAnnotations;
use crate::{
    annotations::unenforced::UnenforcedKeys,
    backends::{
        Backend, BackendKind,
        declaration::{self, BackendOwner},
        into_map,
        rules::BackendRules,
        shortened,
    },
    closing::{ClosedRequests, close_route, guard_all_spellings},
    entries::{Encoder, EntryGroup, FIX_ROUTE, declare_entries},
    ingress::{
        ServiceRef, Spec,
        backend::BackendVariant,
        guards::closed_routes,
        plan::{AnnotatedPlan, PartialRoute, Plan, PlannedPath},
        spec::IngressBackend,
    },
    listed,
    options::{OptionMap, Options},
};

/// The size limit for the settings of all paths.
const MAX_BYTES: usize = 14_000_000;
/// The length of a backend's name before the suffix of its variant.
const MAX_NAME: usize = 246;

pub(super) struct RouteBuilder<'a> {
    metadata: &'a Metadata,
    applied: &'a AppliedAnnotations,
    encoder: Encoder,
    /// The plain options, if a validator reads the route list.
    listed_options: Option<Options>,
    /// The position of each backend, by its name.
    positions: BTreeMap<String, usize>,
    backends: Vec<UsedBackend>,
    /// Whether the keys of a Service close its paths, by its name.
    closed_services: BTreeMap<String, bool>,
    parts: Vec<Part>,
    implicit_routes: Vec<Route>,
}

/// A backend, and the paths that are skipped if it fails.
struct UsedBackend {
    backend: Backend,
    field: String,
    /// The path of the first field that names its Service.
    service_field: String,
    is_shared: bool,
}

/// Map entries that are declared or skipped together, such as those of a path.
#[derive(Default)]
struct Part {
    field: String,
    problem: Option<Finding>,
    /// The positions of its backends.
    backends: Vec<usize>,
    entries: Vec<EntryGroup>,
    /// The entries without the path's canary, for when a validator rejects those with it.
    without_canary: Option<Vec<EntryGroup>>,
    /// The data with which the path is closed if this part fails. Only an Ingress with options has it.
    closing: Option<ClosedFallback>,
}

struct ClosedFallback {
    route: PartialRoute,
    path: String,
    /// Whether it is known which requests the route matches, and that it is not closed already.
    has_target: bool,
    is_guarded: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum CanaryUse {
    Included,
    Omitted,
}

/// The backends and the entries of a part.
type PartResult = std::result::Result<(Vec<Backend>, Vec<EntryGroup>), Finding>;

/// Returns the path of the Service's name in a part: the default backend, a rule with TLS passthrough, or a path.
fn service_field(part: &str, kind: BackendKind) -> String {
    if kind == BackendKind::Tcp {
        format!("{part}.http.paths[0].backend.service.name")
    } else if part == "spec.defaultBackend" {
        format!("{part}.service.name")
    } else {
        format!("{part}.backend.service.name")
    }
}

fn encode(
    translation: &mut Translation,
    encoder: Encoder,
    route: &PartialRoute,
    target: Target,
) -> std::result::Result<Vec<EntryGroup>, Finding> {
    encoder
        .groups(translation, &mut route.clone().with_target(target))
        .map_err(|problem| Finding::invalid(problem, FIX_ROUTE))
}

// === impl RouteBuilder ===

impl<'a> RouteBuilder<'a> {
    pub(super) fn new(
        translation: &mut Translation,
        metadata: &'a Metadata,
        applied: &'a AppliedAnnotations,
    ) -> Result<Self> {
        Ok(Self {
            metadata,
            applied,
            encoder: Encoder::read(translation)?,
            listed_options: listed::is_requested(translation)?.then(|| applied.plain.to_options()),
            positions: BTreeMap::new(),
            backends: Vec::new(),
            closed_services: BTreeMap::new(),
            parts: Vec::new(),
            implicit_routes: Vec::new(),
        })
    }

    pub(super) fn add_plan(&mut self, translation: &mut Translation, Plan { paths, annotated }: Plan) -> Result<()> {
        let mut bytes = 0;
        for path in paths {
            let routed = if path.problem.is_none() && self.is_closed_by_service(translation, &path.backend)? {
                path.route
                    .hosts
                    .iter()
                    .for_each(|host| guard_all_spellings(translation, host));
                let entries = encode(translation, self.encoder, &path.route, Target::new(CLOSED_BACKEND));
                entries.map(|entries| (Vec::new(), entries))
            } else {
                self.route(translation, &path, annotated.as_ref(), CanaryUse::Included)
            };

            bytes += routed
                .iter()
                .flat_map(|(_, groups)| groups)
                .map(EntryGroup::value_bytes)
                .sum::<usize>();
            if bytes > MAX_BYTES {
                let message = format!("the settings of all paths need more than {MAX_BYTES} bytes");
                return Err(Stop::invalid(message, "split the Ingress, or shorten its lists"));
            }

            let without_canary = if routed.as_ref().is_ok_and(|(backends, _)| backends.len() > 1) {
                self.route(translation, &path, annotated.as_ref(), CanaryUse::Omitted)
                    .ok()
            } else {
                None
            };
            let PlannedPath {
                field,
                route,
                path,
                target,
                ..
            } = path;
            let closing = target.map(|target| ClosedFallback {
                route,
                path,
                has_target: target.index.is_some(),
                is_guarded: target.is_guarded,
            });
            self.add_part(field, routed, closing).without_canary = without_canary.map(|(_, entries)| entries);
        }

        match annotated {
            Some(annotated) => self.implicit_routes = annotated.routes.into_iter().map(Route::from).collect(),
            None => self.add_backend_settings(translation),
        }
        Ok(())
    }

    /// Returns whether the Service of a backend asks for access control that nothing enforces.
    pub(super) fn is_closed_by_service(
        &mut self,
        translation: &mut Translation,
        backend: &IngressBackend,
    ) -> Result<bool> {
        let Some(ServiceRef { name, .. }) = backend.service() else {
            return Ok(false);
        };
        if let Some(is_closed) = self.closed_services.get(name) {
            return Ok(*is_closed);
        }

        let mut keys = UnenforcedKeys::find_on_service(translation, "Ingress", &self.metadata.namespace, name)?;
        keys.remove_copies_of(self.metadata);
        let is_closed = keys.report(translation, self.applied.protection)?;
        self.closed_services.insert(name.clone(), is_closed);
        Ok(is_closed)
    }

    /// Sends the TLS connections for each host to its only path.
    pub(super) fn add_passthrough(&mut self, spec: &Spec, settings: &Backend) {
        for (index, rule) in spec.rules.iter().enumerate() {
            let service = match rule.paths() {
                [path] if !rule.host().is_empty() && path.text() == "/" => path.backend.service(),
                _ => None,
            };
            let routed = service.map(|service| {
                let mut backend = self.backend(service, settings.clone());
                backend.name.push_str(":tls");
                let entries = self.passthrough_entries(rule.host(), &backend.name);
                (vec![backend], entries)
            });
            let message = "TLS passthrough needs a host, and exactly one path / with a Service";
            let problem = || Finding::invalid(message, "paths are encrypted, so use one rule for each host");
            self.add_part(format!("spec.rules[{index}]"), routed.ok_or_else(problem), None);
        }
    }

    fn passthrough_entries(&self, host: &str, backend: &str) -> Vec<EntryGroup> {
        let mut target = self.applied.connection_target.clone();
        if target.policy.is_empty() {
            return vec![EntryGroup::single("tls-hosts.map", host.to_owned(), backend.to_owned())];
        }

        backend.clone_into(&mut target.backend);
        let route = RouteEntries {
            value: target.encode(&self.metadata.id()),
            ..RouteEntries::default()
        };
        let mut entries = listed::entries(&[target.listed], &route);
        entries.push(EntryGroup::single("tls-hosts.map", host.to_owned(), route.value));
        entries
    }

    /// Declares each backend and each part alone. A part is skipped if one of its backends has failed.
    pub(super) fn declare(self, translation: &mut Translation) -> Result<()> {
        let mut is_declared = Vec::new();
        for UsedBackend {
            backend,
            field,
            service_field,
            ..
        } in self.backends
        {
            let label = PartLabel::new(field).at(service_field);
            let declared = translation.try_part(label, |translation| {
                declaration::declare(translation, backend, BackendOwner::Ingress)
            })?;
            is_declared.push(declared.is_some());
        }

        for part in self.parts {
            let has_backends = part.backends.iter().all(|position| is_declared[*position]);
            if has_backends && part.declare(translation)? {
                continue;
            }
            if let Some(closing) = &part.closing {
                closing.close(translation, self.encoder, &self.metadata.namespace, &part.field)?;
            }
        }

        for route in self.implicit_routes {
            let label = PartLabel::new(format!("the implicit route for {}", route.hosts[0]));
            translation.try_part(label, |translation| self.encoder.declare(translation, route))?;
        }
        Ok(())
    }

    /// Declares the redirect and the HSTS of an Ingress without options, which are looked up by the backend.
    fn add_backend_settings(&self, translation: &mut Translation) {
        for UsedBackend { backend, .. } in &self.backends {
            let given = |field| backend.policy.get(field).and_then(Value::as_str);
            let redirect = if backend.kind == BackendKind::Misdirected {
                Some("true")
            } else {
                given("redirect")
            };
            for (map, value) in [("https-redirect.map", redirect), ("hsts.map", given("hsts"))] {
                if let Some(value) = value {
                    translation.map_entry(map, &backend.name, value);
                }
            }
        }
    }

    fn add_part(&mut self, field: String, routed: PartResult, closing: Option<ClosedFallback>) -> &mut Part {
        let part = match routed {
            Ok((backends, entries)) => {
                let backends = backends
                    .into_iter()
                    .map(|backend| self.backend_position(backend, &field))
                    .collect();
                Part {
                    backends,
                    entries,
                    ..Part::default()
                }
            }
            Err(problem) => Part {
                problem: Some(problem),
                ..Part::default()
            },
        };
        self.parts.push(Part { field, closing, ..part });
        self.parts.last_mut().expect("a part was added")
    }

    fn backend_position(&mut self, backend: Backend, field: &str) -> usize {
        let position = *self
            .positions
            .entry(backend.name.clone())
            .or_insert(self.backends.len());
        match self.backends.get_mut(position) {
            None => {
                let service_field = service_field(field, backend.kind);
                self.backends.push(UsedBackend {
                    backend,
                    field: field.to_owned(),
                    service_field,
                    is_shared: false,
                });
            }
            Some(used) if !used.is_shared && used.field != field => {
                used.field.push_str(", like each other path with its backend,");
                used.is_shared = true;
            }
            Some(_) => {}
        }
        position
    }

    fn route(
        &self,
        translation: &mut Translation,
        path: &PlannedPath,
        annotated: Option<&AnnotatedPlan>,
        canary: CanaryUse,
    ) -> PartResult {
        let (mut target, mut backends) = path.problem.clone().map_or_else(|| self.target(path, annotated), Err)?;
        if canary == CanaryUse::Omitted {
            target.policy.canary = None;
            backends.truncate(1);
        }
        if let Some(options) = self.listed_options.as_ref().filter(|_| !backends.is_empty()) {
            if !options.is_empty() {
                let facts = target.listed.get_or_insert_default();
                listed::add_options(facts, options);
                if annotated.is_none() {
                    listed::add_origins(facts, options, &self.applied.sources);
                }
            }
            listed::add_port_numbers(translation, &mut target, &backends);
        }

        Ok((backends, encode(translation, self.encoder, &path.route, target)?))
    }

    fn target(
        &self,
        path: &PlannedPath,
        annotated: Option<&AnnotatedPlan>,
    ) -> std::result::Result<(Target, Vec<Backend>), Finding> {
        let planned = match path.target.as_ref().zip(annotated) {
            Some((own, annotated)) if let Some(index) = own.index => Some((own, annotated, index)),
            None if !self.applied.is_closed => None,
            _ => return Ok((Target::new(CLOSED_BACKEND), Vec::new())),
        };
        let service = path
            .backend
            .service()
            .ok_or_else(|| Finding::invalid("a backend of an Ingress must be a Service", "set backend.service"))?;
        let Some((own, annotated, index)) = planned else {
            let misdirected = self.applied.passthrough.as_ref().map(|_| Backend {
                kind: BackendKind::Misdirected,
                ..Backend::default()
            });
            let backend = self.backend(service, misdirected.unwrap_or_else(|| self.applied.backend.clone()));
            return Ok((Target::new(&backend.name), vec![backend]));
        };
        let with_variant = |service, variant: Option<usize>| {
            self.with_variant(service, variant.map(|index| &annotated.variants[index]))
        };
        let mut target = annotated.targets[index].clone();
        let mut backends = vec![with_variant(service, own.variant)];
        target
            .backend
            .clone_from(own.fallback.as_ref().unwrap_or(&backends[0].name));
        if let Some(((service, variant), canary)) = own.canary.as_ref().zip(target.policy.canary.as_mut()) {
            backends.push(with_variant(service, *variant));
            canary.backend.clone_from(&backends[1].name);
        }
        Ok((target, backends))
    }

    /// Returns a backend of an Ingress with options. Its settings cannot change at run time, so they are part of its name.
    fn with_variant(&self, service: &ServiceRef, variant: Option<&BackendVariant>) -> Backend {
        let mut backend = self.backend(
            service,
            Backend {
                policy: OptionMap::new(),
                ..self.applied.backend.clone()
            },
        );
        let Some(BackendVariant {
            balance,
            policy,
            keywords,
            rules,
            directives,
            is_upstream,
        }) = variant.cloned()
        else {
            return backend;
        };
        backend.keywords.extend(into_map(keywords));
        if !rules.is_empty() {
            backend.rules.get_or_insert_default().overlay(rules);
        }
        let kind = BackendKind::Timed;
        let balance = Some(balance);
        let policy = into_map(policy);
        let mut backend = Backend {
            kind,
            balance,
            policy,
            directives,
            is_upstream,
            ..backend
        };
        let rules = BackendRules::for_backend(&backend, self.applied.haproxy);
        let settings = json!([backend.balance, rules, backend.keywords, backend.policy, is_upstream]);
        backend.name.extend([":", &text::digest(&settings.to_string(), 4)[..3]]);
        backend
    }

    fn backend(&self, service: &ServiceRef, settings: Backend) -> Backend {
        let Metadata {
            namespace,
            name: ingress,
            ..
        } = self.metadata;
        let port = service.port.to_string();
        let name_with = |ingress: &str| [namespace, ingress, &service.name, &port].join("_");
        let mut name = name_with(ingress);
        if name.len() > MAX_NAME {
            // Logs and metrics split the name, so only the Ingress's part is shortened.
            name = shortened(name_with(&format!(
                "{}-{}",
                ingress.chars().take(67).collect::<String>(),
                text::digest(ingress, 32)
            )));
        }
        Backend {
            name,
            namespace: namespace.clone(),
            service: service.name.clone(),
            port: service.port.clone(),
            ..settings
        }
    }
}

// === impl Part ===

impl Part {
    /// Returns whether it has succeeded.
    fn declare(&self, translation: &mut Translation) -> Result<bool> {
        let declared = translation.try_part(PartLabel::new(&self.field), |translation| match &self.problem {
            Some(problem) => Err(Stop::Failed(problem.clone())),
            None => declare_entries(translation, &self.entries),
        })?;
        let Some(entries) = self.without_canary.as_ref().filter(|_| declared.is_none()) else {
            return Ok(declared.is_some());
        };

        let is_served = translation.unless_rejected(|translation| declare_entries(translation, entries))?;
        if is_served {
            let message = format!("{} is served without its canary", self.field);
            let finding = Finding::warning(Reason::UnsupportedValue, message, "fix or delete the canary Ingress");
            translation.warn(&finding.at(&self.field));
        }
        Ok(is_served)
    }
}

// === impl ClosedFallback ===

impl ClosedFallback {
    /// Closes the path of a failed part, so that its requests reach no other route.
    fn close(&self, translation: &mut Translation, encoder: Encoder, namespace: &str, field: &str) -> Result<()> {
        if self.has_target {
            let closed = translation.try_part(PartLabel::new(field), |translation| {
                let entries = encode(translation, encoder, &self.route, Target::new(CLOSED_BACKEND));
                declare_entries(translation, &entries.map_err(Stop::Failed)?)
            })?;
            if closed.is_some() {
                translation.warn(&closed_routes());
                return Ok(());
            }
        }

        // The path's match is unknown, so everything below its literal start is closed.
        if self.is_guarded && !self.route.hosts.is_empty() {
            for host in &self.route.hosts {
                close_route(
                    translation,
                    namespace,
                    ClosedRequests::Prefix { host, path: &self.path },
                );
                guard_all_spellings(translation, host);
            }
            translation.warn(&closed_routes());
        }
        Ok(())
    }
}
