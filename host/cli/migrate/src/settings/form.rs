//! Converts the text of a global setting into the value that haptic expects.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    control_characters::is_control,
    controller::NginxInstallation,
    input::{MigrationInput, boolean},
    objects::split_name,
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
}

const SEND_TIMEOUT_SECONDS: u32 = 60;
const DEFAULT_HEADER_BYTES: u64 = 32 << 10;
const MAX_HEADER_BYTES: u64 = 256 << 10;
/// The ports on which the chart's HAProxy pods already listen.
const POD_PORTS: [u16; 5] = [5555, 5557, 8080, 8404, 8443];

// === impl SettingForm ===

impl SettingForm {
    /// Returns the value, `Null` if nothing needs to be set, or the reason why the text cannot be translated.
    pub(super) fn convert(
        self,
        text: &str,
        controller: &NginxInstallation,
        input: &MigrationInput,
    ) -> Result<Value, String> {
        let switch = || boolean(text).ok_or_else(|| expected("true or false"));
        let words = || text.split([' ', '\t', '\n', ',']).filter(|word| !word.is_empty());
        let config_map = || {
            input
                .config_map(text)
                .ok_or_else(|| format!("The ConfigMap {text} was not found."))
        };
        Ok(match self {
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
            Self::RealIp => Self::Proxies.convert(text, controller, input)?,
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
            Self::TcpServices => tcp_services(&config_map()?)?,
            Self::UdpServices if config_map()?.is_empty() => Value::Null,
            Self::UdpServices => return Err("HAProxy does not forward UDP.".to_owned()),
        })
    }
}

/// Turns the setting `tcp_services` into the chart value `haproxy.tcpServices`.
pub(super) fn chart_tcp_services(services: &Value) -> Value {
    let mut chart = json!({});
    for (name, service) in services.as_object().into_iter().flatten() {
        let backend =
            json!({ "namespace": service["namespace"], "name": service["service"], "port": service["service_port"] });
        chart[name] = json!({ "port": service["port"], "backend": backend, "sendProxy": service["send_proxy"] });
        let public = name.strip_prefix("tcp-").and_then(|port| port.parse::<u16>().ok());
        if let Some(port) = public.filter(|port| service["port"] != *port) {
            chart[name]["servicePort"] = port.into();
        }
    }
    chart
}

/// Parses entries of the form `PORT: NAMESPACE/SERVICE:PORT[:PROXY[:PROXY]]`.
fn tcp_services(entries: &BTreeMap<String, String>) -> Result<Value, String> {
    let mut services = Value::Null;
    let mut taken: Vec<u16> = entries
        .keys()
        .filter_map(|port| port.parse().ok())
        .chain(POD_PORTS)
        .collect();
    for (key, target) in entries {
        let invalid = || format!("The entry {key} is not of the form PORT: NAMESPACE/SERVICE:PORT.");
        let public: u16 = key
            .parse()
            .ok()
            .filter(|port| ![0, 80, 443].contains(port))
            .ok_or_else(invalid)?;
        let parts: Vec<&str> = target.trim().split(':').collect();
        let [service, service_port, options @ ..] = parts.as_slice() else {
            return Err(invalid());
        };
        let (namespace, service) = split_name(service).ok_or_else(invalid)?;
        if options.first() == Some(&"PROXY") {
            return Err(format!(
                "The entry {key} expects a PROXY header. Use proxy_protocol_sources, for all ports."
            ));
        }
        if options.iter().any(|option| !["", "PROXY"].contains(option)) {
            return Err(format!(
                "The entry {key} has an option for TLS, checks or PROXY version 2. Use a Gateway."
            ));
        }
        // HAProxy runs unprivileged, so the Service maps a low port to a high one.
        let port = if public < 1024 || POD_PORTS.contains(&public) {
            (10000 + public..=u16::MAX)
                .find(|port| !taken.contains(port))
                .ok_or_else(invalid)?
        } else {
            public
        };
        taken.push(port);
        let service_port = service_port
            .parse::<u16>()
            .map_or_else(|_| json!(service_port), Value::from);
        services[format!("tcp-{public}")] = json!({
            "port": port, "namespace": namespace, "service": service, "service_port": service_port,
            "send_proxy": options.get(1) == Some(&"PROXY"),
        });
    }
    Ok(services)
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
