//! Resolves the Secrets, Services and URLs that options refer to. Each step reports why it has no result.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use route_model::{Destination, regex};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    api_keys,
    facts::NamespaceHosts,
    passwords,
    trust::{SharedProtocol, Trust, UrlAuthor},
    url::{self, NameKind},
};
use crate::{
    checks::{self, DeclaredCheck},
    dependencies::{Dependency, Purpose},
    destinations,
    isolation::Isolation,
    options::{CertificateMode, OptionMap, Options, UserFormat, is_on},
    platform,
    secrets::{Authority, DataObject, Revocations},
    services::{Endpoint, EndpointSlice, ServicePort, ServiceSpec},
    translation::{
        Collection, Detail, Finding, Parsed, PartLabel, Reason, Resource, Result, Setting, Stop, Translation,
        settings::{EXTERNAL_NAMES, UNENFORCED_ACCESS_CONTROL, UnenforcedAccess},
        to_text,
    },
};

/// The objects that other namespaces may use, as `NAMESPACE/NAME`, `NAMESPACE/*` or `*`.
const SHARED_CONFIG_MAP_NAMES: Setting<BTreeSet<String>> = Setting::new("shared_configmaps");
const SHARED_SECRET_NAMES: Setting<BTreeSet<String>> = Setting::new("shared_secrets");
const SHARED_SERVICE_NAMES: Setting<BTreeSet<String>> = Setting::new("shared_services");

/// The `policy` of each backend that all Ingresses share, by namespace, Service, port and the end of its name.
pub(crate) const SHARED_SERVICES: Collection<(String, String, u64, String), Value> =
    Collection::new("annotation-services");

/// The references of one namespace.
#[derive(Clone, Copy)]
pub(crate) struct References<'a> {
    pub(crate) namespace: &'a str,
}

/// The results of resolving the references in a set of options.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ResolvedReferences {
    /// Whether a restriction cannot be enforced.
    pub(crate) is_closed: bool,
    pub(crate) auth: Option<Destination>,
    pub(crate) mirror: Option<Destination>,
    pub(crate) fallback: Option<String>,
    pub(crate) errors: Option<String>,
    /// The backend's directives, if the operator allows them.
    pub(crate) directives: Option<String>,
    /// The object's own checks, in their order.
    pub(crate) checks: Vec<DeclaredCheck>,
    pub(crate) services: ReferencedServices,
}

/// The Services behind the references of the same names.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReferencedServices {
    pub(crate) auth: Option<Dependency>,
    pub(crate) mirror: Option<Dependency>,
    pub(crate) fallback: Option<Dependency>,
}

/// The destination for a URL, and its Service as `NAMESPACE/NAME` if it has one.
struct LocatedUrl {
    destination: Destination,
    service: Option<String>,
}

const FIX_SERVICE: &str = "create the Service or fix the reference";

/// An option and its value. It may refer to any namespace if it is the operator's default.
#[derive(Clone, Copy)]
struct ReferringOption<'a>(&'a str, &'a str);

impl ResolvedReferences {
    /// Returns the Services of the references and of the checks.
    pub(crate) fn dependencies(&self) -> impl Iterator<Item = Dependency> {
        let ReferencedServices { auth, mirror, fallback } = &self.services;
        let referenced = [auth, mirror, fallback].into_iter().flatten().cloned();
        referenced.chain(checks::dependencies(&self.checks))
    }
}

impl LocatedUrl {
    fn dependency(&self, purpose: Purpose, option: &str) -> Option<Dependency> {
        Some(Dependency::new(purpose, self.service.as_ref()?).named_by(option))
    }
}

impl References<'_> {
    pub(crate) fn resolve(
        self,
        translation: &mut Translation,
        options: &Options,
        hosts: &[String],
    ) -> Result<ResolvedReferences> {
        let mut resolved = self.resolve_access(translation, options, hosts)?;
        if let Some(auth) = resolved.auth.as_ref().filter(|_| is_on(options.like_nginx)) {
            let url = options.auth_url.as_deref().unwrap_or_default();
            let is_operators = platform::has_value(translation, self.namespace, "auth-url", url)?;
            url::mark_auth_endpoint(translation, if is_operators { "" } else { self.namespace }, auth, hosts);
        }
        if let Some(service) = &options.error_service {
            let protocol = Trust::Default.service_protocol("http", None);
            resolved.errors = self.share_service(translation, ReferringOption("error-service", service), protocol)?;
        }
        if let Some(service) = &options.fallback_service {
            let protocol = Trust::Default.service_protocol("http", None);
            resolved.fallback =
                self.share_service(translation, ReferringOption("fallback-service", service), protocol)?;
            if resolved.fallback.is_some() {
                let dependency = Dependency::new(Purpose::Fallback, split_port(service).0);
                resolved.services.fallback = Some(dependency.named_by("fallback-service"));
            }
        } else if options.error_service.is_none()
            && options
                .error_statuses
                .as_ref()
                .is_some_and(|statuses| !statuses.is_empty())
        {
            let message = "the backend's errors are not replaced, because no Service has the error pages";
            let hint = "set haptic.rs/error-service or a default backend, on the Ingress or in the setting \
                default_annotations";
            translation.warn(&Finding::warning(Reason::IgnoredAnnotation, message, hint));
        }
        if let Some(url) = &options.mirror_url {
            let ca = options
                .mirror_ca_secret
                .as_deref()
                .map(|secret| ReferringOption("mirror-ca-secret", secret));
            if let Some(trust) = self.trust(translation, url, ca, options.mirror_skip_tls_verify)?
                && let Some(located) = self.locate(translation, ReferringOption("mirror-url", url), &trust, hosts)?
            {
                resolved.services.mirror = located.dependency(Purpose::Mirror, "mirror-url");
                resolved.mirror = Some(located.destination);
            }
        }
        Ok(resolved)
    }

    /// Resolves only the references that can close the routes.
    pub(crate) fn resolve_access(
        self,
        translation: &mut Translation,
        options: &Options,
        hosts: &[String],
    ) -> Result<ResolvedReferences> {
        let closes = UNENFORCED_ACCESS_CONTROL.value(translation)? == UnenforcedAccess::Close;
        let mut resolved = ResolvedReferences::default();
        let secrets = [
            ("backend-ca-secret", &options.backend_ca_secret),
            ("backend-client-secret", &options.backend_client_secret),
        ];
        for (option, secret) in secrets {
            if let Some(secret) = secret.as_ref().filter(|secret| secret.contains('/')) {
                resolved.is_closed |=
                    !self.is_permitted(translation, Resource::Secrets, secret, ReferringOption(option, secret))?;
            }
        }
        if let Some(text) = options.backend_directives.as_ref().filter(|text| !text.is_empty()) {
            let is_allowed = allows_directives(translation)?;
            let restricts = regex!(r"\b(?:deny|reject|tarpit|silent-drop|auth|return|redirect|lua)\b").is_match(text);
            resolved.directives = is_allowed.then(|| text.clone());
            resolved.is_closed |= restricts && !is_allowed && closes;
        }
        if let Some(secret) = &options.basic_auth_secret {
            let format = options.basic_auth_format.unwrap_or_default();
            resolved.is_closed |= !self.declare_users(translation, secret, format)?;
        }
        if let Some(secret) = &options.api_key_secret {
            resolved.is_closed |= !self.declare_api_keys(translation, secret)?;
        }
        if let Some(url) = &options.auth_url {
            let ca = options
                .auth_ca_secret
                .as_deref()
                .map(|secret| ReferringOption("auth-ca-secret", secret));
            let service = options.auth_service.as_deref();
            if let Some(trust) = self.trust(translation, url, ca, options.auth_skip_tls_verify)?
                && let Some(located) = self.locate_auth(translation, url, service, &trust, hosts)?
            {
                resolved.services.auth = located.dependency(Purpose::Authentication, "auth-url");
                resolved.auth = Some(located.destination);
            }
            resolved.is_closed |= resolved.auth.is_none();
        } else if is_on(options.default_auth) && closes {
            let message = "the Ingress asks for the default authentication, but there is none";
            let hint = "set an auth-url in the setting default_annotations, or remove the annotation";
            translation.warn(&Finding::warning(Reason::UnresolvedReference, message, hint));
            resolved.is_closed = true;
        }
        let is_implied = options.client_ca_secret.is_some() || options.client_subject_pattern.is_some();
        if options
            .client_certificate
            .map_or(is_implied, |mode| mode != CertificateMode::Off)
        {
            resolved.is_closed |= !self.verifies_clients(translation, options.client_ca(), hosts)?;
        }
        Ok(resolved)
    }

    /// Returns whether a check may read a Secret. Unlike other options, it may not use one in another namespace merely
    /// because `default_annotations` names the same Secret.
    pub(crate) fn may_read(self, translation: &mut Translation, option: &str, secret: &str) -> Result<bool> {
        self.is_permitted(translation, Resource::Secrets, secret, ReferringOption(option, ""))
    }

    /// Returns whether an option with this value may read the ConfigMap `NAMESPACE/NAME`.
    pub(crate) fn may_read_config_map(
        self,
        translation: &mut Translation,
        option: &str,
        config_map: &str,
        value: &str,
    ) -> Result<bool> {
        self.is_permitted(
            translation,
            Resource::ConfigMaps,
            config_map,
            ReferringOption(option, value),
        )
    }

    /// Returns whether a Secret can verify client certificates.
    pub(crate) fn has_client_ca(self, translation: &mut Translation, secret: &str) -> Result<bool> {
        if !self.is_permitted(
            translation,
            Resource::Secrets,
            secret,
            ReferringOption("client-ca-secret", secret),
        )? {
            return Ok(false);
        }
        let (namespace, name) = secret.split_once('/').unwrap_or((self.namespace, secret));
        let Some(authority) = read_authority(translation, namespace, name)? else {
            translation.warn_at_option("client-ca-secret", missing_secret(secret));
            return Ok(false);
        };
        let invalid_list = (authority.revocations == Revocations::Invalid).then(|| "ca.crl is not PEM".to_owned());
        let Some(problem) = authority.error.or(invalid_list) else {
            return Ok(true);
        };
        let message = format!("Secret {secret} cannot verify client certificates: {problem}");
        let finding = Finding::warning(
            Reason::UnresolvedReference,
            message,
            "store the CA certificates as PEM under ca.crt",
        );
        translation.warn_at_option("client-ca-secret", finding.referring_to("Secret", secret));
        Ok(false)
    }

    /// Returns whether all hosts verify their clients with this Secret.
    fn verifies_clients(self, translation: &mut Translation, secret: Option<&str>, hosts: &[String]) -> Result<bool> {
        let Some(secret) = secret else {
            let message = "the Ingress asks for client certificates, but names no CA";
            translation.warn(&Finding::invalid(message, "add the annotation for the CA's Secret"));
            return Ok(false);
        };
        if !self.has_client_ca(translation, secret)? {
            return Ok(false);
        }
        let mut verifies = true;
        let hint = "use one CA for each host";
        for host in hosts {
            let facts = NamespaceHosts::for_namespace(self.namespace).facts(translation, host)?;
            translation.warn(&match facts.client_ca() {
                Some(used) if used == secret => continue,
                // The Ingresses of a host change their CA one after the other, so an error would deny each of them.
                Some(used) => Finding::warning(
                    Reason::RouteConflict,
                    format!("host {host} already verifies clients with Secret {used}"),
                    hint,
                ),
                None => Finding::invalid("client certificates need a host in every rule", hint),
            });
            verifies = false;
        }
        Ok(verifies)
    }

    /// Returns whether anybody can log in.
    pub(crate) fn declare_users(self, translation: &mut Translation, secret: &str, format: UserFormat) -> Result<bool> {
        let data = self.read_secret(translation, ReferringOption("basic-auth-secret", secret), format)?;
        let namespace = secret
            .split_once('/')
            .map_or(self.namespace, |(namespace, _)| namespace);
        Ok(data.is_some_and(|data| passwords::declare(translation, namespace, secret, format, &data)))
    }

    /// Returns whether any API key is usable.
    fn declare_api_keys(self, translation: &mut Translation, secret: &str) -> Result<bool> {
        let data = self.read_secret(translation, ReferringOption("api-key-secret", secret), UserFormat::Map)?;
        Ok(data.is_some_and(|data| api_keys::declare(translation, secret, &data)))
    }

    /// Returns all entries of a Secret for the format `map`, and otherwise only `auth`.
    fn read_secret(
        self,
        translation: &mut Translation,
        source: ReferringOption<'_>,
        format: UserFormat,
    ) -> Result<Option<BTreeMap<String, String>>> {
        let secret = source.1;
        if !self.is_permitted(translation, Resource::Secrets, secret, source)? {
            return Ok(None);
        }
        let (namespace, name) = secret.split_once('/').unwrap_or((self.namespace, secret));
        let key = [namespace, name];
        if !translation.exists(Resource::Secrets, &key)? {
            translation.warn_at_option(source.0, missing_secret(secret));
            return Ok(None);
        }

        let encoded = secret_entries(translation, key, "data", format)?;
        let plain = secret_entries(translation, key, "stringData", format)?;

        // An undecodable value or byte becomes U+FFFD, which is invalid as a password hash and as an API key.
        let decoded = encoded
            .into_iter()
            .map(|(key, value)| (key, decode(&value).unwrap_or("\u{fffd}".to_owned())));
        Ok(Some(
            decoded
                .chain(plain.into_iter().map(|(key, value)| (key, to_text(&value))))
                .collect(),
        ))
    }

    /// Returns the certificates that the server of a URL may have, or `None` if its CA is not usable.
    fn trust(
        self,
        translation: &mut Translation,
        url: &str,
        ca: Option<ReferringOption<'_>>,
        skips_verification: Option<bool>,
    ) -> Result<Option<Trust>> {
        let Some(source @ ReferringOption(option, secret)) = ca else {
            return Ok(Some(if is_on(skips_verification) {
                Trust::Any
            } else {
                Trust::Default
            }));
        };
        if !url.starts_with("https") {
            translation.warn(&Finding::invalid(
                format!("{option} is set, but its URL has no TLS"),
                "use an https URL",
            ));
            return Ok(None);
        }
        if !self.is_permitted(translation, Resource::Secrets, secret, source)? {
            return Ok(None);
        }

        let (namespace, name) = secret.split_once('/').unwrap_or((self.namespace, secret));
        let Some(authority) = read_authority(translation, namespace, name)? else {
            translation.warn_at_option(option, missing_secret(secret));
            return Ok(None);
        };
        if let Some(problem) = authority.error {
            let message = format!("Secret {secret} in {option} cannot verify a server: {problem}");
            let hint = "store the CA certificates as PEM under ca.crt";
            let finding = Finding::warning(Reason::UnresolvedReference, message, hint);
            translation.warn_at_option(option, finding.referring_to("Secret", secret));
            return Ok(None);
        }
        Ok(Some(Trust::Authority(format!("{namespace}/{name}"))))
    }

    fn locate_auth(
        self,
        translation: &mut Translation,
        url: &str,
        service: Option<&str>,
        trust: &Trust,
        hosts: &[String],
    ) -> Result<Option<LocatedUrl>> {
        let Some(service) = service else {
            return self.locate(translation, ReferringOption("auth-url", url), trust, hosts);
        };
        let protocol = trust.service_protocol(if url.starts_with("https") { "https" } else { "http" }, None);
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let (host, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let backend = self.share_service(translation, ReferringOption("auth-service", service), protocol)?;
        Ok(backend.map(|backend| LocatedUrl {
            destination: Destination {
                backend,
                host: host.to_owned(),
                path: path.to_owned(),
                ..Destination::default()
            },
            service: Some(split_port(service).0.to_owned()),
        }))
    }

    /// Returns the destination for a URL. A Service's name needs no DNS.
    fn locate(
        self,
        translation: &mut Translation,
        source: ReferringOption<'_>,
        trust: &Trust,
        hosts: &[String],
    ) -> Result<Option<LocatedUrl>> {
        let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;
        let url = match url::read(source.0, source.1, self.namespace, hosts, domain) {
            Ok(url) => url,
            Err(finding) => {
                translation.warn(&finding);
                return Ok(None);
            }
        };

        let Some(service) = url.service.clone() else {
            return self.locate_by_dns(translation, source, trust, url, hosts);
        };
        if url.name_kind == NameKind::Other && !service_exists(translation, &service)? {
            return self.locate_by_dns(translation, source, trust, url, hosts);
        }
        if !self.is_permitted(translation, Resource::Services, &service, source)? {
            return Ok(None);
        }

        // An ExternalName is verified under its own name.
        let is_external = service_spec(translation, &service)?.is_some_and(|spec| spec.is_external());
        let server_name = (!is_external).then(|| url.written_name());
        let protocol = trust.service_protocol(&url.scheme, server_name.as_deref());
        let shared = if matches!(url.name_kind, NameKind::PodOfService | NameKind::PodAddress) {
            None
        } else {
            share_port(translation, source.0, &service, &url.remote.port.to_string(), protocol)?
        };
        let Some(backend) = shared else {
            return self.locate_by_dns(translation, source, trust, url, hosts);
        };
        let destination = Destination {
            backend,
            host: url.remote.host,
            path: url.remote.path,
            ..Destination::default()
        };
        Ok(Some(LocatedUrl {
            destination,
            service: Some(service),
        }))
    }

    /// Returns the destination for a URL that names no Service, or `None` if it is a forbidden address.
    fn locate_by_dns(
        self,
        translation: &mut Translation,
        ReferringOption(option, value): ReferringOption<'_>,
        trust: &Trust,
        url: url::Url,
        hosts: &[String],
    ) -> Result<Option<LocatedUrl>> {
        // Any other Service of such a URL has been reported as missing.
        let service = url.service.clone().filter(|_| url.name_kind == NameKind::PodOfService);
        let is_default = platform::has_value(translation, self.namespace, option, value)?;
        let is_operators = is_default || translation.own_namespace()? == self.namespace;
        if is_operators && Isolation::read(translation)? != Isolation::Off {
            let destination = trust.remote(translation, option, url, UrlAuthor::Operator);
            return Ok(Some(LocatedUrl { destination, service }));
        }

        let name = url
            .remote
            .address
            .as_ref()
            .or(url.remote.name.as_ref())
            .cloned()
            .unwrap_or_default();
        let names = if name == "$host" {
            hosts
        } else {
            std::slice::from_ref(&name)
        };
        for name in names {
            if let Some(finding) = destinations::check(translation, &format!("the {option}"), name)? {
                translation.warn_at_option(option, finding.error_if(true));
                return Ok(None);
            }
        }
        let destination = trust.remote(translation, option, url, UrlAuthor::Tenant);
        Ok(Some(LocatedUrl { destination, service }))
    }

    /// Returns the backend for `NAMESPACE/NAME[:PORT]`.
    fn share_service(
        self,
        translation: &mut Translation,
        source: ReferringOption<'_>,
        protocol: SharedProtocol,
    ) -> Result<Option<String>> {
        let (name, port) = split_port(source.1);
        if !self.is_permitted(translation, Resource::Services, name, source)? {
            return Ok(None);
        }
        share_port(translation, source.0, name, port, protocol)
    }

    fn is_permitted(
        self,
        translation: &mut Translation,
        resource: Resource,
        reference: &str,
        ReferringOption(option, value): ReferringOption<'_>,
    ) -> Result<bool> {
        let owner = reference.split('/').next().unwrap_or_default();
        if owner == self.namespace {
            return Ok(true);
        }

        let setting = match resource {
            Resource::ConfigMaps => SHARED_CONFIG_MAP_NAMES,
            Resource::Services => SHARED_SERVICE_NAMES,
            _ => SHARED_SECRET_NAMES,
        };
        let shared = setting.get(translation)?;
        let is_shared = shared.contains("*") || shared.contains(reference) || shared.contains(&format!("{owner}/*"));
        let is_open = resource == Resource::Services && EXTERNAL_NAMES.get(translation)?.cross_namespace;
        if is_shared || is_open || platform::has_value(translation, self.namespace, option, value)? {
            return Ok(true);
        }

        let kind = resource.kind();
        let message = format!("{option} refers to {kind} {reference} in another namespace");
        let hint = format!(
            "use one in the same namespace, or add it to the setting shared_{}",
            resource.name()
        );
        let finding = Finding::error(Reason::ReferenceNotPermitted, message, &hint);
        translation.warn_at_option(option, finding.referring_to(kind, reference));
        Ok(false)
    }
}

/// Returns the backend for a port of `NAMESPACE/NAME`, which all Ingresses share. The empty port selects the first.
fn share_port(
    translation: &mut Translation,
    option: &str,
    service: &str,
    wanted: &str,
    protocol: SharedProtocol,
) -> Result<Option<String>> {
    let Some((namespace, name)) = service.split_once('/') else {
        return Ok(None);
    };
    let Some(spec) = ServiceSpec::read(translation, namespace, name)? else {
        translation.warn_at_option(option, missing_service(service));
        return Ok(None);
    };

    let port = spec.tcp_ports().find(|port| is_selected(port, wanted));
    let Some(number) = port.and_then(|port| u64::try_from(port.port).ok()) else {
        translation.warn_at_option(option, missing_port(service, wanted));
        return Ok(None);
    };

    let SharedProtocol { suffix, policy } = protocol;
    SHARED_SERVICES.emit(translation, (namespace, name, number, &suffix), &policy);
    Ok(Some(format!("{namespace}_-_{name}_{number}:{suffix}")))
}

fn is_selected(port: &ServicePort, wanted: &str) -> bool {
    wanted.is_empty() || port.port.to_string() == wanted || port.name == wanted
}

/// Splits `NAMESPACE/NAME[:PORT]`. The port is empty if there is none.
fn split_port(service: &str) -> (&str, &str) {
    service.split_once(':').unwrap_or((service, ""))
}

fn service_spec(translation: &mut Translation, service: &str) -> Result<Option<ServiceSpec>> {
    match service.split_once('/') {
        Some((namespace, name)) => ServiceSpec::read(translation, namespace, name),
        None => Ok(None),
    }
}

fn service_exists(translation: &mut Translation, service: &str) -> Result<bool> {
    match service.split_once('/') {
        Some((namespace, name)) => translation.exists(Resource::Services, &[namespace, name]),
        None => Ok(false),
    }
}

/// Returns whether a tenant's text may be printed as configuration, and reports it otherwise.
fn allows_directives(translation: &mut Translation) -> Result<bool> {
    let label = PartLabel::new("the annotation with HAProxy directives");
    let allowed = translation.try_part(label, |translation| {
        if Isolation::read(translation)? == Isolation::Strict {
            let message = "the setting untrusted_tenants does not allow HAProxy directives";
            return Err(Stop::invalid(message.to_owned(), "remove the annotation"));
        }
        translation.require_raw_text()
    })?;
    Ok(allowed.is_some())
}

/// Returns `None` without the Secret.
fn read_authority(translation: &mut Translation, namespace: &str, name: &str) -> Result<Option<Authority>> {
    let secret = DataObject::secret(translation, namespace, name)?;
    secret.map(|secret| secret.authority(translation)).transpose()
}

/// Returns the entries in a field of a Secret that a format has.
fn secret_entries(translation: &mut Translation, key: [&str; 2], field: &str, format: UserFormat) -> Result<OptionMap> {
    if format != UserFormat::Map {
        let file = translation.object_field(Resource::Secrets, &key, &[field, "auth"])?;
        return Ok(file.into_iter().map(|file| ("auth".to_owned(), file)).collect());
    }

    // The parser's message would quote the value.
    let Parsed(entries) = translation
        .object_field(Resource::Secrets, &key, &[field])?
        .unwrap_or_default();
    Ok(entries.map_err(|_| format!("{field} of Secret {} is not a map", key.join("/")))?)
}

fn missing_secret(secret: &str) -> Finding {
    let message = format!("Secret {secret} does not exist");
    let hint = "correct the name or create the Secret; Secrets are watched only if the library ssl is loaded";
    Finding::warning(Reason::UnresolvedReference, message, hint)
        .referring_to("Secret", secret)
        .with_detail(Detail::NotFound)
}

fn missing_service(service: &str) -> Finding {
    let message = format!("Service {service} does not exist");
    Finding::warning(Reason::UnresolvedReference, message, FIX_SERVICE)
        .referring_to("Service", service)
        .with_detail(Detail::NotFound)
}

fn missing_port(service: &str, port: &str) -> Finding {
    let message = format!("Service {service} has no port {port} for TCP");
    let finding = Finding::warning(Reason::UnresolvedReference, message, FIX_SERVICE);
    finding
        .referring_to("Service", service)
        .with_port(port)
        .with_detail(Detail::PortNotFound)
}

fn decode(value: &Value) -> Option<String> {
    let encoded: String = value.as_str()?.split_ascii_whitespace().collect();
    let bytes = BASE64_STANDARD.decode(encoded).ok()?;
    Some(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

/// Returns whether a Service has a ready endpoint, or needs none.
pub(crate) fn has_endpoints(translation: &mut Translation, namespace: &str, service: &str) -> Result<bool> {
    let kind: Option<String> =
        translation.object_field(Resource::Services, &[namespace, service], &["spec", "type"])?;
    if kind.is_some_and(|kind| kind == "ExternalName") {
        return Ok(true);
    }

    let slices = EndpointSlice::read_all(translation, namespace, service)?;
    Ok(slices.iter().flat_map(|slice| &slice.endpoints).any(Endpoint::is_ready))
}
