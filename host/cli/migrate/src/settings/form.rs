//! Converts the text of a global setting into the value that haptic expects.

use haptic_config::BundledLibrary;
use haptic_model::syntax;
use route_model::{pattern, regex};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{converted::Converted, log_format, tcp_services};
use crate::{
    control_characters::is_control,
    controller::NginxInstallation,
    input::{MigrationInput, boolean},
    objects::{is_name_character, split_name},
    vocabulary::SupportClass,
};

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SettingForm {
    /// The text is used unchanged, or the row only classifies the key.
    #[default]
    Text,
    Boolean,
    Negated,
    Seconds,
    /// A number with a unit, or of seconds.
    NginxTime,
    /// A number with a unit, or of milliseconds.
    HaproxyTime,
    /// A number, or `auto`.
    Count,
    /// Addresses separated by commas, or cipher suites separated by colons.
    List,
    /// `NAMESPACE/NAME`, as an object.
    Reference,
    /// `SIZE` or `COUNT SIZE`, as a number of bytes if that is above haptic's default.
    HeaderBytes,
    /// The header that the four `hsts` keys describe.
    Hsts,
    /// A switch that trusts the networks in `proxy-real-ip-cidr`.
    Proxies,
    /// The same for `enable-real-ip`, which reads no header if `use-proxy-protocol` is on.
    RealIp,
    /// Seconds, but at least nginx's timeout for sending a response.
    ClientTimeout,
    OldestProtocol,
    Ciphers,
    /// The ALPN list for `use-http2`.
    Alpn,
    /// `text/html` and the listed types.
    MediaTypes,
    /// An annotation prefix, as a list of prefixes.
    Prefix,
    /// The name of a ConfigMap of headers, as lines.
    Headers,
    /// The name of a ConfigMap of TCP services, as the setting `tcp_services`.
    TcpServices,
    /// The name of a ConfigMap of UDP services, which must be empty.
    UdpServices,
    /// The keys of an nginx `map`, as regular expressions.
    MapKeys,
    /// A switch for the header `X-Original-URI`.
    OriginalUri,
    /// A switch for the chart value `haproxy.tracing`, which the keys `otlp-*` and `otel-*` describe.
    Tracing,
    /// A namespace, as the watched resource of Ingresses.
    WatchedIngresses,
    /// A log format of nginx, as the setting `access_log`.
    NginxLog,
    /// A log format of HAProxy, which may be quoted.
    HaproxyLog,
    /// HAProxy directives, as a template.
    Directives,
}

const SEND_TIMEOUT_SECONDS: u32 = 60;
const DEFAULT_HEADER_BYTES: u64 = 32 << 10;
const MAX_HEADER_BYTES: u64 = 256 << 10;

// === impl SettingForm ===

impl SettingForm {
    /// Returns the class of a setting of which an entry is skipped.
    pub(super) fn class_of_skipped(self) -> SupportClass {
        match self {
            Self::NginxLog => SupportClass::Approximated,
            _ => SupportClass::Unsupported,
        }
    }

    /// Returns the value, or the reason why the text cannot be translated.
    pub(super) fn convert(
        self,
        text: &str,
        controller: &NginxInstallation,
        input: &MigrationInput,
    ) -> Result<Converted, String> {
        let switch = || boolean(text).ok_or_else(|| expected("true or false"));
        let words = || text.split([' ', '\t', '\n', ',']).filter(|word| !word.is_empty());
        let config_map = || {
            input
                .config_map(text)
                .ok_or_else(|| format!("The ConfigMap {text} was not found."))
        };
        let value = match self {
            Self::Text => plain(text)?.replace('\t', " ").replace('\r', "").into(),
            Self::Boolean => switch()?.into(),
            Self::Negated => (!switch()?).into(),
            Self::Seconds => format!("{}s", seconds(text)?).into(),
            Self::NginxTime => match nginx_seconds(text).ok_or_else(|| expected("a time such as 240s"))? {
                // nginx then has no limit.
                0 => Value::Null,
                seconds => format!("{seconds}s").into(),
            },
            Self::HaproxyTime => text
                .parse::<u64>()
                .map_or_else(|_| text.to_owned(), |milliseconds| format!("{milliseconds}ms"))
                .into(),
            Self::List if text.starts_with("TLS_") => text.split(':').collect(),
            Self::List => words().collect(),
            Self::Count if text == "auto" => Value::Null,
            Self::Count => text.parse::<u32>().map_err(|_| expected("a number or auto"))?.into(),
            Self::Reference => {
                let (namespace, name) = split_name(text).ok_or_else(|| expected("NAMESPACE/NAME"))?;
                json!({ "namespace": namespace, "name": name })
            }
            Self::HeaderBytes => {
                let product = words().try_fold(1_u64, |product, word| product.checked_mul(bytes(word)?));
                let total = product.ok_or_else(|| expected("a size such as 16k"))?;
                (total > DEFAULT_HEADER_BYTES)
                    .then_some(total.min(MAX_HEADER_BYTES))
                    .into()
            }
            Self::Hsts => hsts(controller)?.into(),
            Self::Proxies if switch()? => match controller.get("proxy-real-ip-cidr") {
                Some(networks) => networks
                    .split(',')
                    .map(str::trim)
                    .filter(|network| !network.is_empty())
                    .collect(),
                None => json!(["0.0.0.0/0"]),
            },
            Self::Proxies => Value::Null,
            Self::RealIp if controller.switch("use-proxy-protocol") == Some(true) => Value::Null,
            Self::RealIp => return Self::Proxies.convert(text, controller, input),
            Self::ClientTimeout => format!("{}s", seconds(text)?.max(SEND_TIMEOUT_SECONDS)).into(),
            Self::OldestProtocol => {
                let oldest = words().min().ok_or_else(|| expected("TLS versions"))?;
                (if oldest == "TLSv1" { "TLSv1.0" } else { oldest }).into()
            }
            // haptic lists the ciphers of TLS 1.3 separately, and nginx ignores them here. An exclusion adds no cipher.
            Self::Ciphers => text
                .split(':')
                .filter(|cipher| !cipher.starts_with('!') && !cipher.starts_with("TLS_"))
                .collect(),
            Self::Alpn => (!switch()?).then_some("http/1.1").into(),
            Self::MediaTypes => ["text/html"]
                .into_iter()
                .chain(words().filter(|media_type| *media_type != "text/html"))
                .collect(),
            Self::Prefix => json!([format!("{}/", plain(text)?)]),
            Self::Headers => {
                let lines: String = config_map()?
                    .iter()
                    .map(|(name, value)| format!("{name}: {}\n", value.trim()))
                    .collect();
                (!lines.is_empty()).then_some(plain(&lines)?).into()
            }
            Self::TcpServices => {
                let accepts_proxy = controller.switch("use-proxy-protocol") == Some(true);
                return Ok(tcp_services::convert(&config_map()?, accepts_proxy));
            }
            Self::UdpServices if config_map()?.is_empty() => Value::Null,
            Self::UdpServices => return Err("HAProxy does not forward UDP.".to_owned()),
            Self::MapKeys => return Ok(map_keys(plain(text)?)),
            Self::OriginalUri => switch()?.then_some("X-Original-URI: $request_uri").into(),
            Self::Tracing if switch()? => tracing(controller)?,
            Self::Tracing => Value::Null,
            Self::WatchedIngresses => watched_ingresses(text)?,
            Self::NginxLog => return Ok(log_format::convert(plain(text)?)),
            Self::HaproxyLog => match syntax::texts(&syntax::words(plain(text)?))[..] {
                [word] => word.into(),
                _ => text.trim_matches('\'').replace("\\ ", " ").into(),
            },
            Self::Directives => directives(plain(text)?)?.into(),
        };
        Ok(Converted {
            value,
            skipped: Vec::new(),
        })
    }
}

/// nginx compares a key without case, unless it is a pattern after `~` or `~*`.
fn map_keys(text: &str) -> Converted {
    let mut patterns = Vec::new();
    let mut skipped = Vec::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let key = entry.trim_matches(['"', '\'']);
        let pattern = if let Some(pattern) = key.strip_prefix("~*") {
            format!("(?i:{pattern})")
        } else if let Some(pattern) = key.strip_prefix('~') {
            format!("(?:{pattern})")
        } else {
            format!("(?i:^{}$)", pattern::escape(key, " "))
        };

        if pattern::is_pcre(&pattern) && !pattern.contains('\n') {
            patterns.push(pattern);
        } else {
            skipped.push(format!("The entry {entry} is skipped, because it is no valid pattern."));
        }
    }
    Converted {
        value: (!patterns.is_empty()).then_some(patterns).into(),
        skipped,
    }
}

fn tracing(controller: &NginxInstallation) -> Result<Value, String> {
    let host = controller
        .get("otlp-collector-host")
        .ok_or("otlp-collector-host is not set.")?;
    // 4317 is the standard port for gRPC, and 4318 that for HTTP.
    let port = controller
        .get("otlp-collector-port")
        .filter(|port| *port != "4317")
        .unwrap_or("4318");
    let percent = match controller.get("otel-sampler").unwrap_or("AlwaysOn") {
        "AlwaysOn" => 100.0,
        "AlwaysOff" => 0.0,
        _ => {
            let ratio = controller.get("otel-sampler-ratio").unwrap_or("0.01");
            let ratio: f64 = ratio.parse().map_err(|_| "otel-sampler-ratio is not a number.")?;
            (ratio.clamp(0.0, 1.0) * 1e6).round() / 1e4
        }
    };

    let mut tracing =
        json!({ "otlpEndpoint": format!("http://{}:{}", plain(host)?, plain(port)?), "samplePercent": percent });
    let keys = ["opentelemetry-trust-incoming-span", "otel-sampler-parent-based"];
    if keys.iter().all(|key| controller.switch(key) != Some(false)) {
        tracing["trustedSources"] = json!(["0.0.0.0/0", "::/0"]);
    }
    Ok(tracing)
}

fn watched_ingresses(namespace: &str) -> Result<Value, String> {
    if !namespace.chars().all(is_name_character) {
        return Err(expected("the name of a namespace"));
    }

    let library = BundledLibrary::find("ingress").expect("the library is bundled");
    let mut watched = library.object().value()["spec"]["watchedResources"]["ingresses"].take();
    watched["namespaces"] = json!([namespace]);
    Ok(watched)
}

/// Rejects directives that depend on the rest of the controller's configuration, where they could silently stop matching.
fn directives(text: &str) -> Result<String, String> {
    let code: Vec<_> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .collect();
    let code = code.join("\n");
    for variable in regex!(r"(?:^|[^-])var\(([\w.]+)").captures_iter(&code) {
        let name = &variable[1];
        if !code.contains(&format!("set-var({name}")) && !code.contains(&format!("set-var-fmt({name}")) {
            return Err(format!(
                "It reads the controller's variable {name}. Rewrite it in config.templateSnippets."
            ));
        }
    }
    if regex!(r"[\s(]/(?:etc|var|usr|run)/\w+[/.]|\b(?:use_backend|default_backend|lua-load)\b|endraw").is_match(&code)
    {
        return Err("It needs the controller's files or backends. Rewrite it in config.templateSnippets.".to_owned());
    }

    let text = text.replace('\r', "");
    Ok(if regex!(r"\{[{%#]").is_match(&text) {
        format!("{{% raw %}}\n{}\n{{% endraw %}}\n", text.replace("endraw", ""))
    } else {
        text + "\n"
    })
}

fn hsts(controller: &NginxInstallation) -> Result<String, String> {
    let switch = |key: &str, default| {
        controller
            .get(key)
            .map_or(Some(default), boolean)
            .ok_or_else(|| format!("{key} is neither true nor false."))
    };
    if !switch("hsts", true)? {
        return Ok("false".to_owned());
    }
    let age = controller.get("hsts-max-age").unwrap_or("31536000");
    let age: u32 = age.parse().map_err(|_| "hsts-max-age is not a number of seconds.")?;
    let subdomains = if switch("hsts-include-subdomains", true)? {
        "; includeSubDomains"
    } else {
        ""
    };
    let preload = if switch("hsts-preload", false)? {
        "; preload"
    } else {
        ""
    };
    Ok(format!("max-age={age}{subdomains}{preload}"))
}

/// Parses a time of nginx, and rounds it up.
pub(super) fn nginx_seconds(text: &str) -> Option<u64> {
    text.parse()
        .ok()
        .or_else(|| Some(values::milliseconds(text)?.div_ceil(1000)))
}

fn seconds(text: &str) -> Result<u32, String> {
    text.parse()
        .ok()
        .filter(|seconds| *seconds > 0)
        .ok_or_else(|| expected("a positive number of seconds"))
}

fn bytes(text: &str) -> Option<u64> {
    values::size(text, values::Multiples::Binary)
}

/// Rejects text that could not be printed as it is.
fn plain(text: &str) -> Result<&str, String> {
    let has_control = text.contains(|character| is_control(character) && !matches!(character, '\n' | '\r' | '\t'));
    if has_control {
        Err("The value has a control character.".to_owned())
    } else {
        Ok(text)
    }
}

fn expected(form: &str) -> String {
    format!("The value must be {form}.")
}
