//! The options that annotations set. Each feature exists once, and the tables map the keys of every controller onto it.

mod choices;

use route_model::{Block, Header, PathType, Replacement};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use translation::text_of;

pub(crate) use self::choices::{BackendProtocol, CertificateMode, IgnoreCase, ProxyProtocol, Satisfy, UserFormat};
use crate::checks::Family;

/// The option that an Ingress has if the setting `default_annotations` has checks. No annotation can unset it.
pub(crate) const DEFAULT_CHECKS: &str = "default-checks";

/// Options by name, as the tables and templates see them.
pub(crate) type OptionMap = Map<String, Value>;

/// Defines a typed view of the options whose names are a prefix and a field's name, with `-` for `_`.
/// A [`Role`] after the type marks an option as part of access control.
macro_rules! options {
    ($name:ident($prefix:literal) { $($field:ident: $type:ty $(=> $role:ident)?,)* }) => {
        #[derive(Default)]
        pub(crate) struct $name {
            $(pub(crate) $field: Option<$type>,)*
        }

        impl $crate::options::View for $name {
            const PREFIX: &str = $prefix;
            const ROLES: &[(&str, $crate::options::Role)] = &[$($((stringify!($field), $crate::options::Role::$role),)?)*];

            fn fields(&mut self) -> Vec<(&'static str, &mut dyn $crate::options::Field)> {
                vec![$((stringify!($field), &mut self.$field)),*]
            }
        }
    };
}
pub(crate) use options;

options!(Options("") {
    // The defaults of a controller
    like_nginx: bool,
    default_backend_for_all: bool,
    redirect_by_own_tls: bool,
    passthrough_address_lists: bool,
    // Paths and redirects
    path_type: PathType,
    ignore_case: IgnoreCase,
    regex_case: bool,
    trim_path_slash: bool,
    use_regex: bool,
    rewrite_target: String,
    rewrite_other_paths_only: bool,
    rewrite_below_prefix: bool,
    forwarded_prefix: String,
    replace_match: String,
    replace_prefix: String,
    replace_path: Vec<Replacement>,
    redirect: String,
    redirect_code: u16,
    relative_redirects: bool,
    app_root: String,
    host_aliases: Vec<String>,
    www_redirect: bool,
    redirect_from: Vec<String>,
    redirect_from_code: u16,
    https_redirect: HttpsRedirect,
    https_redirect_code: u64,
    https_redirect_port: u64,
    hsts: String,
    hsts_behind_proxy: bool,
    tls_passthrough: bool,
    // Headers
    upstream_host: String,
    request_headers: Vec<Header>,
    response_headers: Vec<Header>,
    remove_request_headers: Vec<String>,
    remove_response_headers: Vec<String>,
    replace_location: Vec<Replacement>,
    replace_cookie_path: Vec<Replacement>,
    replace_cookie_domain: Vec<Replacement>,
    access_log: bool,
    underscores_in_headers: bool,
    backend_server_header: bool,
    cors: bool,
    cors_preflight: bool,
    cors_origins: Vec<String>,
    cors_origin_pattern: String,
    cors_methods: Vec<String>,
    cors_headers: Vec<String>,
    cors_expose: Vec<String>,
    cors_credentials: bool,
    cors_max_age: u64,
    // Limits
    max_body_size: u64,
    request_buffering: bool,
    rate_limit: Vec<Rate> => Limit,
    connection_limit: u64 => Limit,
    limit_status: u64 => Limit,
    limit_exempt: Vec<String> => Limit,
    bandwidth_limit: u64,
    // Access control
    client_address_header: String => Parameter,
    allow_list: Vec<String> => Restriction,
    deny_list: Vec<String> => Restriction,
    satisfy: Satisfy => Parameter,
    server_block: Block => Restriction,
    server_block_closes: bool,
    location_block: Block => Restriction,
    basic_auth_secret: String => Restriction,
    basic_auth_format: UserFormat => Parameter,
    basic_auth_realm: String => Parameter,
    basic_auth_forward: bool => Parameter,
    api_key_secret: String => Restriction,
    api_key_header: String => Parameter,
    api_key_consumer_header: String => Parameter,
    default_auth: bool => Switch,
    auth_url: String => Restriction,
    auth_service: String => Parameter,
    auth_method: String => Parameter,
    auth_signin: String => Parameter,
    auth_signin_parameter: String => Parameter,
    auth_request_headers: Vec<Header> => Parameter,
    auth_response_headers: Vec<String> => Parameter,
    auth_always_set_cookie: bool => Parameter,
    auth_redirects: bool => Parameter,
    auth_fail_any: bool => Parameter,
    auth_relay: bool => Parameter,
    auth_exempt_path: String => Parameter,
    auth_block: Block => Restriction,
    client_ca_secret: String => Restriction,
    client_certificate: CertificateMode => Switch,
    client_subject_pattern: String => Restriction,
    client_error_page: String => Parameter,
    client_pass_certificate: bool => Parameter,
    // Backends
    load_balance: String,
    hash_by: String,
    backend_protocol: BackendProtocol,
    backend_ca_secret: String,
    backend_ca_key: String,
    backend_client_secret: String,
    backend_client_optional: bool,
    backend_server_name: String,
    backend_snippet: String,
    backend_directives: String,
    response_timeout: u64,
    tunnel_timeout: u64,
    connect_timeout: u64,
    queue_timeout: u64,
    retries: u64,
    retry_on: Vec<String>,
    affinity_cookie: String,
    affinity_cookie_path: String,
    affinity_cookie_rule_path: bool,
    affinity_cookie_domain: String,
    affinity_cookie_same_site: String,
    affinity_cookie_max_age: u64,
    affinity_cookie_secure: bool,
    affinity_private: bool,
    service_upstream: bool,
    proxy_protocol: ProxyProtocol,
    server_max_connections: u64,
    server_max_queue: u64,
    check: bool,
    check_path: String,
    check_request: Vec<String>,
    check_interval: u64,
    check_timeout: u64,
    check_port: u64,
    check_rise: u64,
    check_fall: u64,
    slow_start: u64,
    outlier_errors: u64,
    outlier_ejection_time: u64,
    error_statuses: Vec<u64>,
    fallback_service: String,
    mirror_url: String,
    mirror_host: String,
    mirror_body: bool,
    // Canaries
    canary: bool,
    canary_header: String,
    canary_header_value: String,
    canary_header_pattern: String,
    canary_cookie: String,
    canary_weight: u64,
    canary_weight_total: u64,
    canary_affinity: bool,
});

/// The part that an option has in access control. Each object enforces such options on its own.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Role {
    /// It can deny a client merely by being set.
    Restriction,
    /// It can deny a client unless it is `false` or `off`.
    Switch,
    /// It changes how a restriction works.
    Parameter,
    /// It limits how often a client is served.
    Limit,
}

/// A number of requests, their period in milliseconds, and how many more than one may come at once.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Rate(pub(crate) u64, pub(crate) u64, pub(crate) u64);

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub(crate) enum HttpsRedirect {
    Never,
    Always,
    /// Only for hosts that have a certificate.
    WithTls,
}

pub(crate) trait View: Default {
    const PREFIX: &str;
    /// The fields that are part of access control.
    const ROLES: &[(&str, Role)];

    fn fields(&mut self) -> Vec<(&'static str, &mut dyn Field)>;

    fn has(option: &str) -> bool {
        let name = option.strip_prefix(Self::PREFIX);
        Self::default().fields().iter().any(|(field, _)| name.is_some_and(|name| is_named(field, name)))
    }

    /// Reads the view's options. The others belong to another view, or only templates read them.
    fn read(options: &OptionMap) -> Result<Self, String> {
        let mut view = Self::default();
        let mut fields = view.fields();
        for (option, value) in options {
            let Some(name) = option.strip_prefix(Self::PREFIX) else { continue };
            if let Some((_, field)) = fields.iter_mut().find(|(field, _)| is_named(field, name)) {
                field.set(value).map_err(|error| format!("option {option}: {error}"))?;
            }
        }
        Ok(view)
    }

    /// Lays the options that are set over `options`.
    fn write(mut self, options: &mut OptionMap) {
        for (name, field) in self.fields() {
            options.extend(field.get().map(|value| (Self::PREFIX.to_owned() + &name.replace('_', "-"), value)));
        }
    }
}

pub(crate) trait Field {
    fn get(&self) -> Option<Value>;
    fn set(&mut self, value: &Value) -> Result<(), String>;
}

/// Returns whether an option can deny a client merely by being set.
pub(crate) fn restricts_access(option: &str) -> bool {
    Role::of(option) == Some(Role::Restriction)
}

/// Returns whether an option with this value, or with this annotation text, can deny a client.
pub(crate) fn restricts(option: &str, value: &Value) -> bool {
    match Role::of(option) {
        Some(Role::Restriction) => true,
        Some(Role::Switch) => !["false", "off"].contains(&&*text_of(value).trim().to_lowercase()),
        _ => false,
    }
}

/// Returns the options that can deny a client, apart from those of the checks.
pub(crate) fn restricting_options() -> impl Iterator<Item = String> {
    let fields = Options::ROLES.iter().filter(|(_, role)| matches!(role, Role::Restriction | Role::Switch));
    fields.map(|(field, _)| field.replace('_', "-"))
}

pub(crate) fn is_on(flag: Option<bool>) -> bool {
    flag == Some(true)
}

/// Returns a number unless it is 0, which disables its feature.
pub(crate) fn positive(number: Option<u64>) -> Option<u64> {
    number.filter(|number| *number > 0)
}

fn is_named(field: &str, option: &str) -> bool {
    field.len() == option.len() && field.bytes().map(|it| if it == b'_' { b'-' } else { it }).eq(option.bytes())
}

impl<T: Serialize + for<'de> Deserialize<'de>> Field for Option<T> {
    fn get(&self) -> Option<Value> {
        self.as_ref().map(|value| json!(value))
    }

    fn set(&mut self, value: &Value) -> Result<(), String> {
        // An operator's table may give a number or a Boolean as text, or the reverse.
        let other_spelling = || match value {
            Value::String(text) => {
                text.parse::<u64>().map(Value::from).ok().or(text.parse::<bool>().map(Value::from).ok())
            }
            Value::Bool(_) | Value::Number(_) => Some(value.to_string().into()),
            _ => None,
        };
        *self = translation::parse(value).or_else(|error| translation::parse(&other_spelling().ok_or(error)?))?;
        Ok(())
    }
}

// === impl Role ===

impl Role {
    /// Returns the mark of an option. Every option of a check is a restriction.
    pub(crate) fn of(option: &str) -> Option<Self> {
        if option == DEFAULT_CHECKS || Family::of(option).is_some() {
            return Some(Self::Restriction);
        }
        Options::ROLES.iter().find(|(field, _)| is_named(field, option)).map(|(_, role)| *role)
    }
}

// === impl Options ===

impl Options {
    /// Returns the Secret that verifies clients, unless their certificates are off.
    pub(crate) fn client_ca(&self) -> Option<&str> {
        self.client_ca_secret.as_deref().filter(|_| self.client_certificate != Some(CertificateMode::Off))
    }
}

// === impl HttpsRedirect ===

impl HttpsRedirect {
    pub(crate) fn with_tls_if(is_enabled: bool) -> Self {
        if is_enabled { Self::WithTls } else { Self::Never }
    }
}

impl From<Value> for HttpsRedirect {
    fn from(value: Value) -> Self {
        match value {
            Value::Bool(false) => Self::Never,
            Value::String(text) if text == "tls" => Self::WithTls,
            _ => Self::Always,
        }
    }
}

impl From<HttpsRedirect> for Value {
    fn from(redirect: HttpsRedirect) -> Self {
        if redirect == HttpsRedirect::WithTls { "tls".into() } else { (redirect == HttpsRedirect::Always).into() }
    }
}
