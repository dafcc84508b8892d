//! The values of nginx's variables.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bstr::ByteSlice as _;
use route_model::text;
use sha1::{Digest as _, Sha1};

use super::{PolicyEvaluation, PolicyResult};
use crate::{
    EngineError, TlsSession,
    headers::is_same_name,
    paths,
    pattern::Groups,
    template::{TemplatePart, parts},
};

const MAX_EXPANDED_BYTES: usize = 512 * 1024;

pub(crate) fn check_expansion(bytes: usize) -> Result<(), EngineError> {
    if bytes < MAX_EXPANDED_BYTES {
        Ok(())
    } else {
        Err(EngineError::ExpansionTooLarge)
    }
}

/// Returns the value of the first `NAME=VALUE` with this name in any case.
fn find_pair<'t>(mut pairs: impl Iterator<Item = &'t [u8]>, name: &str) -> Option<&'t [u8]> {
    pairs.find_map(|pair| {
        let (own, value) = pair.split_once_str("=")?;
        own.trim_ascii()
            .eq_ignore_ascii_case(name.as_bytes())
            .then(|| value.trim_ascii_start())
    })
}

fn escape_except(text: &[u8], kept: &[u8]) -> Vec<u8> {
    paths::encode(text, |byte| !byte.is_ascii_alphanumeric() && !kept.contains(&byte))
}

impl PolicyEvaluation<'_> {
    /// Expands a text. The `$5` of `US$5` stays text if no pattern has that group, unless the route follows nginx.
    pub(super) fn expand(&mut self, text: &str) -> PolicyResult<Vec<u8>> {
        let is_missing = |part| matches!(part, TemplatePart::Group(index) if index >= self.rules.groups.len());
        let has_snippets = self.target.model.policy.path.is_some();
        if self.target.is_nginx() || has_snippets || !parts(text).any(is_missing) {
            return self.expand_with(text, None, <[u8]>::to_vec);
        }

        let mut groups = self.rules.groups.clone();
        groups.extend((groups.len()..10).map(|index| format!("${index}").into_bytes()));
        self.expand_with(text, Some(&groups), <[u8]>::to_vec)
    }

    /// Expands a text with `groups`, or else with those of the latest match. They are written by `escape`.
    pub(super) fn expand_with(
        &mut self,
        text: &str,
        groups: Option<&Groups>,
        escape: fn(&[u8]) -> Vec<u8>,
    ) -> PolicyResult<Vec<u8>> {
        let mut expanded = Vec::with_capacity(text.len());
        for part in parts(text) {
            let value = match part {
                TemplatePart::Text(text) => {
                    expanded.extend(text.bytes());
                    continue;
                }
                TemplatePart::Group(index) => groups
                    .unwrap_or(&self.rules.groups)
                    .get(index)
                    .map_or_default(|group| escape(group)),
                TemplatePart::Variable(name) => {
                    // Even a variable without a value may have scanned a long header.
                    self.environment.charge(self.tenant())?;
                    self.variable(&name)?
                }
            };
            self.rules.expanded_bytes += value.len();
            check_expansion(self.rules.expanded_bytes)?;
            expanded.extend(value);
        }
        Ok(expanded)
    }

    pub(super) fn variable(&mut self, name: &str) -> PolicyResult<Vec<u8>> {
        let request = self.request;
        let header = |name| self.headers.last(name).unwrap_or_default();
        let target = if self.rules.is_returning {
            self.sent_target()
        } else {
            request.target
        };
        let text = match name {
            "host" => request.host,
            "server_name" => {
                let configured_name = self.target.model.policy.variables.iter().find(|[own, _]| own == name);
                configured_name.map_or(request.host, |[_, host]| host.as_bytes())
            }
            "scheme" | "pass_access_scheme" => self.scheme(),
            "https" => if self.is_https { "on" } else { "" }.as_bytes(),
            "request_id" | "req_id" => request.id,
            "msec" => {
                let now = self.environment.now();
                return Ok(format!("{}.{:03}", now.as_secs(), now.subsec_millis()).into());
            }
            "request_method" => request.method,
            "request_uri" => target,
            "escaped_request_uri" => return Ok(escape_except(target, b"._~!*'()-")),
            "uri" | "document_uri" => self.rules.path(),
            "args" | "query_string" => &self.rules.query,
            "is_args" => if self.rules.query.is_empty() { "" } else { "?" }.as_bytes(),
            "server_protocol" => return Ok(format!("HTTP/{}", request.version).into()),
            "server_port" => header("x-forwarded-port"),
            "http_host" => header("host"),
            "best_http_host" => self.best_host(),
            "content_type" => header("content-type"),
            "content_length" => header("content-length"),
            "remote_addr" | "binary_remote_addr" | "proxy_add_x_forwarded_for" => {
                return Ok(self.client.map_or_default(|client| client.to_string()).into());
            }
            "remote_user" => &self.identity.user,
            "namespace" => self.tenant().as_bytes(),
            "ingress_name" => request.route.rsplit('/').next().unwrap_or_default().as_bytes(),
            _ => return self.family_variable(name),
        };
        Ok(text.to_vec())
    }

    fn family_variable(&mut self, name: &str) -> PolicyResult<Vec<u8>> {
        let header = name.strip_prefix("http_").map(|rest| rest.replace('_', "-"));
        // The proxy replaces these headers, but nginx's variables have the client's own.
        if let Some((header, sent)) = header
            .as_ref()
            .and_then(|header| Some((header, self.request.forwarding.get(header)?)))
        {
            return Ok(if self.target.is_nginx() {
                sent.to_vec()
            } else {
                self.headers.joined(header).unwrap_or_default()
            });
        }
        if let Some(rest) = name.strip_prefix("ssl_") {
            let session = self.environment.tls_session()?;
            if let Some(value) = self.tls_variable(rest, &session) {
                return Ok(value);
            }
        }
        if let Some((_, value)) = self.rules.variables.iter().rfind(|(own, _)| *own == name) {
            return Ok(value.clone());
        }
        let returned = || self.rules.auth_response.iter().flat_map(|response| &response.headers);
        let value = if let Some(header) = header {
            self.read_header(header.as_bytes())
        } else if let Some(cookie) = name.strip_prefix("cookie_") {
            self.cookie(cookie)
        } else if let Some(argument) = name.strip_prefix("arg_") {
            find_pair(self.rules.query.split_str("&"), argument).map(<[u8]>::to_vec)
        } else if let Some(header) = name.strip_prefix("upstream_http_").map(|rest| rest.replace('_', "-")) {
            Some(bstr::join(
                ", ",
                returned()
                    .filter(|(own, _)| own == header.as_bytes())
                    .map(|(_, value)| value),
            ))
        } else if let Some(cookie) = name.strip_prefix("upstream_cookie_") {
            let cookies = returned().filter(|(own, _)| own == b"set-cookie");
            find_pair(cookies.filter_map(|(_, value)| value.split_str(";").next()), cookie).map(<[u8]>::to_vec)
        } else {
            None
        };
        Ok(value.unwrap_or_default())
    }

    /// Returns a header, or else one that spells its name with `_`. Records what rules read.
    fn read_header(&mut self, name: &[u8]) -> Option<Vec<u8>> {
        let spelling = || {
            self.headers
                .iter()
                .find(|(own, _)| is_same_name(own, name))
                .map(|(own, _)| own)
        };
        let value = self.headers.joined(name).or_else(|| self.headers.joined(spelling()?))?;
        if self.rules.is_running {
            self.rules.read_headers.push((name.to_vec(), value.clone()));
        }
        Some(value)
    }

    pub(super) fn cookie(&self, name: &str) -> Option<Vec<u8>> {
        find_pair(
            self.headers.values("cookie").flat_map(|header| header.split_str(";")),
            name,
        )
        .map(<[u8]>::to_vec)
    }

    fn tls_variable(&self, name: &str, session: &TlsSession) -> Option<Vec<u8>> {
        let is_verified = self.identity.has_verified_certificate;
        let certificate = &session.certificate;
        let certificate_value = match name {
            "protocol" => return Some(session.protocol.clone()),
            "cipher" => return Some(session.cipher.clone()),
            "client_verify" if is_verified => return Some("SUCCESS".into()),
            "client_verify" if self.request.listener.is_some() && !certificate.is_empty() => {
                return Some("FAILED".into());
            }
            "client_verify" => return Some("NONE".into()),
            "client_s_dn" => session.subject.clone(),
            "client_i_dn" => session.issuer.clone(),
            "client_s_dn_cn" => session.common_name.clone(),
            "client_der" => BASE64_STANDARD.encode(certificate).into(),
            "client_serial" => text::hex(&session.serial).to_ascii_uppercase().into(),
            "client_fingerprint" => text::hex(&Sha1::digest(certificate)).into(),
            "client_escaped_cert" => {
                let lines = bstr::join("\n", BASE64_STANDARD.encode(certificate).as_bytes().chunks(64));
                escape_except(
                    &[
                        b"-----BEGIN CERTIFICATE-----\n",
                        &lines[..],
                        b"\n-----END CERTIFICATE-----\n",
                    ]
                    .concat(),
                    b"._~-",
                )
            }
            _ => return None,
        };
        Some(if is_verified { certificate_value } else { Vec::new() })
    }
}
