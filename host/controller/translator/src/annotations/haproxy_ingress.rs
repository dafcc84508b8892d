//! Combines the keys of haproxy-ingress into options.

use crate::translation::{Finding, Reason, Result, non_empty, pair};
use route_model::{Header, PathType, regex};

use super::{haproxy_forms::AllowList, oauth, reader::TableReader};
use crate::{
    ingress::Spec,
    options::{BackendProtocol, HttpsRedirect, OptionMap, Options, Rate, fields, is_on, positive},
};

fields!(Parameters("ingress-") {
    rewrite: String,
    ssl_redirect: bool,
    headers: Vec<Header>,
    request_set: Vec<Header>,
    request_add: Vec<Header>,
    response_set: Vec<Header>,
    response_add: Vec<Header>,
    hsts: bool,
    hsts_age: u64,
    hsts_subdomains: bool,
    hsts_preload: bool,
    rps: u64,
    allowlist: AllowList,
    whitelist: AllowList,
    auth: OptionMap,
    oauth: bool,
    oauth_prefix: String,
    oauth_headers: Vec<String>,
    cert_header: bool,
    protocol: BackendProtocol,
    secure: bool,
    client_secret: String,
    ca_secret: String,
    sni: String,
    verify_name: String,
    balance: OptionMap,
    config_early: String,
    config: String,
    config_late: String,
    affinity: bool,
    cookie_name: String,
    cross_site: bool,
    check_interval: u64,
});

struct KeyCombiner {
    given: Options,
    own: Parameters,
    /// The parameters of the operator's defaults, overridden by `own`.
    effective: Parameters,
    derived: Options,
}

pub(super) fn finish(reader: &mut TableReader<'_, '_>) -> Result<()> {
    let given = reader.options.clone();
    let own = reader.parameters()?;
    let mut keys = KeyCombiner {
        given,
        own,
        effective: reader.with_defaults()?,
        derived: Options::default(),
    };
    keys.paths();
    keys.headers();
    keys.addresses(
        reader
            .options
            .deny_list
            .clone()
            .or(reader.input.defaults.deny_list.clone())
            .unwrap_or_default(),
    );
    keys.authentication(reader)?;
    keys.backends(&reader.input.spec);
    reader.options.overlay(keys.derived);
    keys.own
        .auth
        .iter()
        .chain(&keys.own.balance)
        .try_for_each(|values| reader.options.set_all(values))?;
    reader.remove_parameters::<Parameters>();
    Ok(())
}

impl KeyCombiner {
    fn paths(&mut self) {
        let Self {
            given, own, derived, ..
        } = self;
        if given.path_type == Some(PathType::Regex) {
            derived.regex_case = Some(true);
        }
        derived.replace_match = own.rewrite.as_ref().map(|target| target.replace('\\', "$"));
        derived.replace_prefix = own
            .rewrite
            .take()
            .map(|target| regex!(r"\\[1-9]").replace_all(&target, "").into());
        derived.https_redirect = own.ssl_redirect.map(HttpsRedirect::with_tls_if);
    }

    fn headers(&mut self) {
        let Self {
            given,
            own,
            effective,
            derived,
        } = self;
        let both = |set: Option<Vec<Header>>, add| [set, add].map(Option::unwrap_or_default).concat();
        let mut request = both(own.request_set.take().or(own.headers.take()), own.request_add.take());
        let mut removed = given.remove_request_headers.take().unwrap_or_default();
        // Backends trust these headers, so a client's own never pass.
        if given.client_ca_secret.is_some() {
            request.push(pair("X-SSL-Client-DN", "$ssl_client_s_dn"));
            request.push(pair("X-SSL-Client-CN", "$ssl_client_s_dn_cn"));
            request.push(pair("X-SSL-Client-SHA1", "$ssl_client_fingerprint"));
            removed.push("X-SSL-Client-SHA2".to_owned());
            if is_on(effective.cert_header) {
                request.push(pair("X-SSL-Client-Cert", "$ssl_client_der"));
            } else {
                removed.push("X-SSL-Client-Cert".to_owned());
            }
        }
        derived.request_headers = non_empty(request);
        derived.remove_request_headers = non_empty(removed);
        derived.response_headers = non_empty(both(own.response_set.take(), own.response_add.take()));
        if own.hsts.or(own.hsts_subdomains).or(own.hsts_preload).is_some() || own.hsts_age.is_some() {
            let subdomains = if is_on(effective.hsts_subdomains) {
                "; includeSubDomains"
            } else {
                ""
            };
            let preload = if is_on(effective.hsts_preload) { "; preload" } else { "" };
            let value = format!(
                "max-age={}{subdomains}{preload}",
                effective.hsts_age.unwrap_or(15_768_000)
            );
            derived.hsts = Some(if effective.hsts == Some(false) {
                "false".to_owned()
            } else {
                value
            });
        }
        if let (Some(pattern), Some(origins)) = (&given.cors_origin_pattern, &given.cors_origins)
            && !origins.iter().any(|origin| origin == "*")
        {
            let listed = origins.join("|").replace('.', r"\.").replace('*', "[^/]+");
            derived.cors_origin_pattern = Some(format!("{pattern}|^(?:{listed})$"));
        }
    }

    fn addresses(&mut self, denied: Vec<String>) {
        let Self { own, derived, .. } = self;
        let AllowList { networks, exceptions } = own.allowlist.take().or(own.whitelist.take()).unwrap_or_default();
        derived.allow_list = non_empty(networks);
        derived.deny_list = non_empty(exceptions).map(|exceptions| [denied, exceptions].concat());
        derived.rate_limit = positive(own.rps).map(|rate| vec![Rate(rate, 1000, rate - 1)]);
    }

    fn authentication(&mut self, reader: &mut TableReader<'_, '_>) -> Result<()> {
        let Self {
            given,
            own,
            effective,
            derived,
        } = self;
        if own.auth.is_some() {
            derived.auth_response_headers = given.auth_response_headers.take().or(Some(vec!["*".to_owned()]));
            derived.auth_signin_parameter = Some(String::new());
            derived.auth_fail_any = given.auth_signin.is_some().then_some(true);
            derived.auth_relay = given.auth_signin.is_none().then_some(true);
        } else if own.oauth.is_some() {
            let prefix = effective
                .oauth_prefix
                .as_deref()
                .unwrap_or(oauth::DEFAULT_PATH)
                .trim_end_matches('/');
            let Some(service) = oauth::find_service(reader.translation, reader.input, prefix)? else {
                let message = format!(
                    "annotation haproxy-ingress.github.io/oauth: no Ingress in this namespace has the path {prefix}"
                );
                let hint = "add that path with the Service of oauth2-proxy, or set oauth-uri-prefix";
                reader.close(
                    Finding::warning(Reason::UnresolvedReference, message, hint).at_optional(reader.field("oauth")),
                );
                return Ok(());
            };

            derived.auth_url = Some(format!("http://$host{prefix}/auth"));
            derived.auth_service = Some(format!("{}/{service}", reader.input.namespace));
            derived.auth_signin = Some(format!("{prefix}/start?rd=$escaped_request_uri"));
            derived.auth_fail_any = Some(true);
            derived.auth_exempt_path = Some(format!("{prefix}/"));
            derived.auth_response_headers = effective
                .oauth_headers
                .take()
                .or(Some(vec!["X-Auth-Request-Email".to_owned()]));
        }
        Ok(())
    }

    fn backends(&mut self, spec: &Spec) {
        let Self {
            given,
            own,
            effective,
            derived,
        } = self;
        let protocol = match own.protocol {
            protocol if !is_on(own.secure) => protocol,
            Some(BackendProtocol::H2c | BackendProtocol::H2) => Some(BackendProtocol::H2),
            _ => Some(BackendProtocol::Https),
        };
        derived.backend_protocol = protocol;
        if protocol.is_some_and(BackendProtocol::has_tls) {
            let name = match effective.verify_name.as_deref().or(own.sni.as_deref()) {
                Some("host" | "sni") => spec.hosts().find(|host| !host.is_empty() && !host.starts_with('*')),
                name => name,
            };
            derived.backend_server_name = name.map(str::to_ascii_lowercase);
            derived.backend_ca_secret = effective.ca_secret.take();
            derived.backend_client_secret = own.client_secret.take();
        }
        let directives = [own.config_early.take(), own.config.take(), own.config_late.take()]
            .into_iter()
            .flatten();
        derived.backend_directives = non_empty(directives.collect()).map(|lines| lines.join("\n"));
        derived.check_interval = positive(given.check_interval).or(own.check_interval);
        derived.affinity_cookie =
            is_on(own.affinity).then(|| effective.cookie_name.take().unwrap_or("INGRESSCOOKIE".to_owned()));
        derived.affinity_cookie_same_site = is_on(own.cross_site).then(|| "None".to_owned());
        derived.affinity_cookie_secure = own.cross_site;
    }
}
