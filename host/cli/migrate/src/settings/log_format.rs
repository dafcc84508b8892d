//! Translates `log-format-upstream` into the setting `access_log`.

use route_model::regex;
use serde_json::{Map, Value, json};

use super::converted::Converted;

const MAX_REQUEST_HEADERS: usize = 4;
const MAX_OWN_FIELDS: usize = 8;

/// The headers that a format reads.
#[derive(Default)]
struct LoggedHeaders {
    request: Vec<String>,
    /// The value of `access_log.own_fields`.
    response: Map<String, Value>,
}

pub(super) fn convert(text: &str) -> Converted {
    // ingress-nginx puts single quotes around the text, so a long format can close and open them.
    let joined = regex!(r"'\s+'").replace_all(text, "");
    let line = regex!(r"\s+").replace_all(&joined, " ").replace('%', "%%");

    let mut headers = LoggedHeaders::default();
    let mut missing = Vec::new();
    let mut format = String::new();
    let mut end = 0;
    for found in regex!(r"\$\w+|\$\{\w+\}").find_iter(&line) {
        let name = found.as_str().trim_matches(['$', '{', '}']).to_ascii_lowercase();
        let translated = variable(&name).or_else(|| headers.add(&name));
        if translated.is_none() {
            missing.push(format!("${name}"));
        }
        format.extend([&line[end..found.start()], translated.as_deref().unwrap_or("-")]);
        end = found.end();
    }
    format.push_str(&line[end..]);

    let mut value = json!({ "log_format": format, "request_headers": headers.request });
    if !headers.response.is_empty() {
        value["own_fields"] = headers.response.into();
    }
    let note = format!("These variables are always `-`: {}.", missing.join(", "));
    Converted {
        value,
        skipped: Vec::from_iter((!missing.is_empty()).then_some(note)),
    }
}

fn variable(name: &str) -> Option<String> {
    let format = match name {
        "remote_addr" | "proxy_add_x_forwarded_for" | "proxy_protocol_addr" | "the_real_ip" => "${client}",
        "remote_port" => "%cp",
        "hostname" => "%H",
        "time_local" => "%trl",
        "time_iso8601" => "${time}",
        "msec" => "%Ts.%ms",
        "request" => "${method} ${uri} ${protocol}",
        "request_method" => "${method}",
        "request_uri" => "${uri}",
        "uri" | "document_uri" => "${path}",
        "args" | "query_string" => "${query}",
        "server_protocol" => "${protocol}",
        "scheme" | "pass_access_scheme" => "${scheme}",
        "host" | "http_host" | "best_http_host" | "server_name" => "${host}",
        "req_id" | "request_id" | "http_x_request_id" => "${request_id}",
        "request_length" => "${bytes_received}",
        "bytes_sent" | "body_bytes_sent" | "upstream_response_length" => "${bytes_sent}",
        "status" => "${status}",
        "upstream_status" => "%[server_status]",
        "upstream_addr" => "${server_address}",
        "proxy_upstream_name" => "${backend}",
        "namespace" => "${namespace}",
        "ingress_name" => "${ingress}",
        "service_name" => "${service}",
        "ssl_protocol" => "${tls_version}",
        "ssl_cipher" => "%sslc",
        "opentelemetry_trace_id" => "${trace_id}",
        "opentelemetry_span_id" => "${span_id}",
        "request_time" => return Some(seconds("txn.timer.total")),
        "upstream_connect_time" => return Some(seconds("bc.timer.connect")),
        "upstream_header_time" | "upstream_response_time" => return Some(seconds("res.timer.hdr")),
        _ => return None,
    };
    Some(format.to_owned())
}

/// Prints a timer's milliseconds as seconds with three decimals, or `-` if the request has not reached that step.
fn seconds(timer: &str) -> String {
    format!(r"%[{timer},regsub(^,000),regsub('^0*(\d+)(\d{{3}})$','\1.\2'),regsub(^000-1$,-)]")
}

impl LoggedHeaders {
    /// Returns the field for a variable that names a header, unless there are too many.
    fn add(&mut self, variable: &str) -> Option<String> {
        if let Some(name) = variable.strip_prefix("http_") {
            let header = name.replace('_', "-");
            if !self.request.contains(&header) {
                if self.request.len() == MAX_REQUEST_HEADERS {
                    return None;
                }
                self.request.push(header);
            }
            return Some(format!("${{header_{name}}}"));
        }

        let name = variable
            .strip_prefix("sent_http_")
            .or(variable.strip_prefix("upstream_http_"))?;
        let field = format!("response_{name}");
        if self.response.len() == MAX_OWN_FIELDS && !self.response.contains_key(&field) {
            return None;
        }
        let placeholder = format!("${{{field}}}");
        self.response
            .insert(field, format!("res.fhdr({})", name.replace('_', "-")).into());
        Some(placeholder)
    }
}
