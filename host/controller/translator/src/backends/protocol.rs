//! The server keywords for the protocol of a backend, with its CAs and client certificates.

use crate::translation::{Detail, Finding, Reason, Result, Translation};
use serde_json::{Value, json};

use super::{Backend, BackendInput, BackendKind, GatewayUse, Outage, into_map};
use crate::{
    gateway::policies::BackendTlsPolicy,
    ingress::{
        backend::{self, ProtocolInput, SecretFile},
        trust::{self, SYSTEM_CA},
    },
    options::OptionMap,
    secrets::{self, DataObject, OnInvalidPair},
    services::ServicePort,
    trusted_cas,
};

const CLEARTEXT_HTTP2: [&str; 3] = ["kubernetes.io/h2c", "h2c", "http2"];

/// The keywords, or why the backend must have no servers.
type Keywords = std::result::Result<OptionMap, Outage>;

struct Connection<'a> {
    backend: &'a Backend,
    port: &'a ServicePort,
    server_name: String,
    is_external: bool,
    has_health_check: bool,
}

pub(super) fn keywords(
    translation: &mut Translation,
    input: &BackendInput,
    port: &ServicePort,
    external: Option<&str>,
) -> Result<Keywords> {
    let backend = &input.backend;
    let app_protocol = port.app_protocol.clone().filter(|_| input.use_app_protocol);
    let connection = || Connection {
        backend,
        port,
        server_name: external.map_or_else(
            || format!("{}.{}.svc", backend.service, backend.namespace),
            str::to_owned,
        ),
        is_external: external.is_some(),
        has_health_check: backend.keywords.get("check").is_some_and(|check| check == true),
    };
    let mut keywords = match &backend.gateway {
        Some(gateway) => connection().gateway_keywords(translation, gateway)?,
        None if backend.kind == BackendKind::Shared => connection().shared_keywords(translation, app_protocol)?,
        None if backend.kind == BackendKind::Tcp || (backend.policy.is_empty() && app_protocol.is_none()) => {
            Ok(OptionMap::new())
        }
        None => connection().policy_keywords(translation, backend.policy.clone(), app_protocol)?,
    };

    if external.is_some()
        && let Ok(keywords) = &keywords
    {
        report_external(translation, backend, keywords);
    }

    if let Ok(keywords) = &mut keywords
        && let Some(file) = keywords.get_mut("ca_file").filter(|file| **file == SYSTEM_CA)
    {
        *file = trusted_cas::file(translation)?.into();
    }
    Ok(keywords)
}

fn report_external(translation: &mut Translation, backend: &Backend, keywords: &OptionMap) {
    let Some(name) = keywords.get("verifyhost").and_then(Value::as_str) else {
        return;
    };
    let subject = format!("the ExternalName {}", backend.label());

    trust::report_address(translation, &subject, name, "backend-skip-tls-verify");
    if keywords.get("ca_file").is_some_and(|file| file == SYSTEM_CA) {
        trust::list_for_preflight(translation, &format!("{name} ({subject})"));
    }
}

fn report_missing(translation: &mut Translation, file: &SecretFile) -> Outage {
    let secret = file.secret.join("/");
    let message = format!("Secret {secret} does not exist or has no {}", file.key);
    let hint = "create the Secret and load the library ssl; until then clients get 503";
    let option = if file.keyword == "crt" {
        "backend-client-secret"
    } else {
        "backend-ca-secret"
    };

    let finding = Finding::warning(Reason::UnresolvedReference, &message, hint).with_detail(Detail::NotFound);
    translation.warn_at_option(option, finding.referring_to("Secret", &secret));
    Outage("SecretNotFound", message)
}

/// Declares the client certificate of a Gateway, which has checked its use of the Secret `NAMESPACE/NAME`.
fn declare_gateway_client(translation: &mut Translation, reference: &str) -> Result<String> {
    let (namespace, name) = reference.split_once('/').unwrap_or_default();
    let secret = DataObject::secret(translation, namespace, name)?;
    let secret =
        secret.ok_or_else(|| format!("the client certificate of the Gateway, Secret {reference}, is missing"))?;
    secret.declare_key_pair(translation, &secret.file_name(), OnInvalidPair::Fail)
}

impl Connection<'_> {
    fn policy_keywords(
        &self,
        translation: &mut Translation,
        policy: OptionMap,
        app_protocol: Option<String>,
    ) -> Result<Keywords> {
        let protocol = backend::protocol(ProtocolInput {
            policy,
            app_protocol,
            namespace: self.backend.namespace.clone(),
            service: self.backend.service.clone(),
            server_name: self.server_name.clone(),
            is_external: self.is_external,
            has_check: self.has_health_check,
        });
        if let Some(finding) = protocol.problem {
            translation.warn(&finding);
            return Ok(Err(Outage("InvalidTLSSettings", finding.message)));
        }
        let mut keywords = into_map(protocol.keywords.unwrap_or_default());
        let mut outage = None;
        for file in protocol.files {
            let [namespace, name] = &file.secret;
            let secret = DataObject::secret(translation, namespace, name)?;
            let text = secret.as_ref().map(|secret| secret.text(&file.key)).transpose()?;
            match secret.zip(text) {
                Some((secret, text)) if !text.is_empty() => {
                    let path = if file.keyword == "crt" {
                        secret.declare_key_pair(translation, &file.name, OnInvalidPair::KeepLast)?
                    } else {
                        translation.host.ca_file(&file.name, &text)?
                    };
                    keywords.insert(file.keyword.to_owned(), path.into());
                }
                Some(_) if file.is_optional => {}
                _ => outage = Some(report_missing(translation, &file)),
            }
        }
        Ok(outage.map_or(Ok(keywords), Err))
    }

    /// Returns the keywords for a Service that an option names. Its BackendTLSPolicy wins over the other options.
    fn shared_keywords(&self, translation: &mut Translation, app_protocol: Option<String>) -> Result<Keywords> {
        let Some(policy) = self.tls_policy(translation)? else {
            return self.policy_keywords(translation, self.backend.policy.clone(), app_protocol);
        };
        if let Some(outage) = self.policy_outage(&policy) {
            let hint = format!("fix the policy; until then {} gets no requests", self.backend.label());
            translation.warn(&Finding::warning(Reason::UnresolvedReference, &outage.1, &hint));
            return Ok(Err(outage));
        }

        let mut keywords = self.policy_keywords(translation, into_map(json!({ "protocol": "https" })), None)?;
        if let Ok(keywords) = &mut keywords {
            keywords.extend(self.verification(translation, &policy)?);
        }
        Ok(keywords)
    }

    fn gateway_keywords(&self, translation: &mut Translation, gateway: &GatewayUse) -> Result<Keywords> {
        let Backend {
            policy: given, kind, ..
        } = self.backend;
        let has_policy = gateway.has_tls_policies && gateway.protocol != "tcp";
        let policy = if has_policy {
            self.tls_policy(translation)?
        } else {
            None
        };
        if let Some(outage) = policy.as_ref().and_then(|policy| self.policy_outage(policy)) {
            return Ok(Err(outage));
        }
        let named = given.get("protocol").and_then(Value::as_str);
        let is_http = *kind != BackendKind::Tcp;
        let chosen = named
            .or(self.port.app_protocol.as_deref())
            .filter(|_| is_http)
            .unwrap_or_default()
            .to_lowercase();
        let is_h2c = CLEARTEXT_HTTP2.contains(&&*chosen);
        let is_http2 = gateway.protocol == "grpc" || is_h2c || ["h2", "grpc", "grpcs"].contains(&&*chosen);
        let has_tls = policy.is_some() || ["https", "wss", "kubernetes.io/wss", "h2", "grpcs"].contains(&&*chosen);
        let protocol = match (has_tls, is_http2) {
            (true, true) => "h2",
            (true, false) => "https",
            (false, true) => "h2c",
            (false, false) => "http",
        };
        // A BackendTLSPolicy wins over the CA and the name of a RoutePolicy.
        let mut own = given.clone();
        own.retain(|field, _| policy.is_none() || field.starts_with("client"));
        own.insert("protocol".to_owned(), protocol.into());
        let mut keywords = match self.policy_keywords(translation, own, None)? {
            Ok(keywords) => keywords,
            outage => return Ok(outage),
        };
        keywords.retain(|keyword, _| is_http || keyword != "alpn");
        if let Some(policy) = &policy {
            keywords.extend(self.verification(translation, policy)?);
        }
        if has_tls && !gateway.client.is_empty() && !keywords.contains_key("crt") {
            keywords.insert(
                "crt".to_owned(),
                declare_gateway_client(translation, &gateway.client)?.into(),
            );
        }
        // Few servers accept WebSockets over HTTP/2, and a port that declares it usually speaks HTTP/1.1 too.
        if gateway.protocol == "http" && named.is_none() && is_h2c {
            keywords.insert("ws".to_owned(), "h1".into());
        }
        Ok(Ok(keywords))
    }

    fn tls_policy(&self, translation: &mut Translation) -> Result<Option<BackendTlsPolicy>> {
        let port = &self.port.name;
        BackendTlsPolicy::for_port(translation, &self.backend.namespace, &self.backend.service, port)
    }

    fn policy_outage(&self, policy: &BackendTlsPolicy) -> Option<Outage> {
        let problem = policy.backend_problem(&self.backend.namespace)?;
        Some(Outage("InvalidBackendTLSPolicy", problem.1))
    }

    fn verification(&self, translation: &mut Translation, policy: &BackendTlsPolicy) -> Result<OptionMap> {
        let file = format!("gateway_{}_{}_ca.pem", self.backend.namespace, policy.name);
        let authorities = if policy.uses_system_authorities {
            SYSTEM_CA.to_owned()
        } else {
            let pem = secrets::join_pem(translation, &policy.authorities, "ca.crt")?;
            translation.host.ca_file(&file, &pem)?
        };
        let name = &policy.hostname;
        Ok(into_map(json!({
            "sni": format!("str({name})"), "check_sni": self.has_health_check.then_some(name),
            "verify": "required", "verifyhost": name, "ca_file": authorities,
        })))
    }
}
